"""Reset a second factor from a shell, for when no operator can sign in."""

from __future__ import annotations

from typing import Any

from django.conf import settings
from django.core.management.base import BaseCommand, CommandError, CommandParser

from common.errors import Conflict
from tenants.actor import SYSTEM
from tenants.models import User
from tenants.services.operator.support import reset_second_factor


class Command(BaseCommand):
    """Must run as `flowplane_system`."""

    help = "Remove a user's second factors and end their sessions."

    def add_arguments(self, parser: CommandParser) -> None:
        """Add the user's e-mail address."""
        parser.add_argument("email")

    def handle(self, *args: Any, email: str, **options: Any) -> None:
        """Reset the user's second factors."""
        user = User.objects.filter(email__iexact=email).first()
        if user is None:
            raise CommandError(f"No account has the address {email}.")
        try:
            reset_second_factor(actor=SYSTEM, user=user)
        except Conflict as error:
            raise CommandError(error.message) from error
        self.stdout.write(f"{user.email} can sign in with the password alone.")
        if user.is_staff and settings.SIGN_IN.operators_need_mfa:
            self.stdout.write("The operator site will ask them to set up a new second factor.")
