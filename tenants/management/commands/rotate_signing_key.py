"""Rotate the token signing key. The clock process publishes the new key to the regions within seconds."""

from __future__ import annotations

from typing import Any

from django.core.management.base import BaseCommand, CommandParser

from tenants import services
from tenants.actor import SYSTEM


class Command(BaseCommand):
    """Must run as `flowplane_system`."""

    help = (
        "Create a new token signing key. Old keys stay valid until their last token has expired. "
        "Also encrypt all stored secrets again, with the first master key."
    )

    def add_arguments(self, parser: CommandParser) -> None:
        """Add the option for compromised keys."""
        parser.add_argument(
            "--withdraw",
            dest="revoke_old",
            action="store_true",
            help="after a compromise: stop publishing the old keys. Also revoke access to each cluster.",
        )

    def handle(self, *args: Any, revoke_old: bool, **options: Any) -> None:
        """Rotate the key."""
        services.rotate_signing_key(actor=SYSTEM, revoke_old=revoke_old)
        self.stdout.write(
            "The new key is published." if not revoke_old else "The new key is active. All others are revoked."
        )
