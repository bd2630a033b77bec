"""Reset a second factor from a shell, for the day on which no operator can sign in."""

from __future__ import annotations

from typing import Any

from django.core.management.base import BaseCommand, CommandError, CommandParser

from common.errors import Conflict
from tenants.actor import SYSTEM
from tenants.models import User
from tenants.services.support import reset_second_factor


class Command(BaseCommand):
    """Run it as `flowplane_system`."""

    help = "Remove a person's second factors and end their sessions."

    def add_arguments(self, parser: CommandParser) -> None:
        """The person's login."""
        parser.add_argument("email")

    def handle(self, *args: Any, email: str, **options: Any) -> None:
        """Reset it, or say why not."""
        user = User.objects.filter(email__iexact=email).first()
        if user is None:
            raise CommandError(f"No account has the address {email}.")
        try:
            reset_second_factor(actor=SYSTEM, user=user)
        except Conflict as error:
            raise CommandError(error.message) from error
        self.stdout.write(f"{user.email} can sign in with the password alone.")
