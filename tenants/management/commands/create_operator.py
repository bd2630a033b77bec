"""Create an operator who can sign in before mail works."""

from __future__ import annotations

import sys
from getpass import getpass
from pathlib import Path
from typing import Any

from django.conf import settings
from django.core.exceptions import ValidationError
from django.core.management.base import BaseCommand, CommandError, CommandParser
from django.core.validators import validate_email
from django.db import DatabaseError
from django.urls import reverse

from common.errors import ControlPlaneError
from tenants.actor import SYSTEM
from tenants.federation.claims import MAX_ADDRESS_LENGTH
from tenants.services.accounts import find_owner
from tenants.services.operator.operators import appoint_operator


class Command(BaseCommand):
    """Runs as any of the three database roles. Running it again changes nothing."""

    help = "Create an operator whose address counts as confirmed, or make an existing account an operator."

    def add_arguments(self, parser: CommandParser) -> None:
        """Add the address and the sources of the password. An argument would show it in the process list."""
        address = parser.add_mutually_exclusive_group(required=True)
        address.add_argument("address", nargs="?", help="the operator's e-mail address")
        address.add_argument("--email", help="the e-mail address, given as an option")
        source = parser.add_mutually_exclusive_group()
        source.add_argument("--password-stdin", action="store_true", help="read the password from standard input")
        source.add_argument("--password-file", type=Path, metavar="FILE", help="read the password from this file")
        parser.add_argument(
            "--reset-password", action="store_true", help="replace an account's password and unlink company sign-in"
        )

    def handle(self, *args: Any, **options: Any) -> None:
        """Appoint the operator, and say where to sign in."""
        address = _clean_address(options["address"] or options["email"] or "")
        try:
            owner = find_owner(address=address)
            keeps_password = owner is not None and not options["reset_password"]
            password = None if keeps_password else _read_password(options["password_file"], options["password_stdin"])
            user = appoint_operator(actor=SYSTEM, address=address, password=password)
        except ControlPlaneError as error:
            raise CommandError(f"{error.message} Nothing was changed.") from error
        except DatabaseError as error:
            raise CommandError(
                "The database is unreachable, read-only or not migrated. Check FLOWPLANE_DATABASE_URL, and migrate it "
                f"first. PostgreSQL says: {str(error).partition(chr(10))[0]}"
            ) from error
        self.stdout.write(f"{user.email} is {'already' if owner and owner.is_staff else 'now'} an operator.")
        if keeps_password:
            self.stdout.write("The account already existed, so its password is unchanged. --reset-password sets one.")
        self.stdout.write(f"Sign in at {settings.PUBLIC_URL}{reverse('admin:index')}")
        if settings.SIGN_IN.operators_need_mfa:
            self.stdout.write("The operator site needs a second factor: have an authenticator app or a key ready.")


def _clean_address(text: str) -> str:
    address = text.strip().lower()
    try:
        validate_email(address)
    except ValidationError:
        raise CommandError(f"“{text}” is not an e-mail address. Give one such as name@example.com.") from None
    if len(address) > MAX_ADDRESS_LENGTH:
        raise CommandError(f"This address has {len(address)} characters. The maximum is {MAX_ADDRESS_LENGTH}.")
    return address


def _read_password(file: Path | None, is_piped: bool) -> str:
    try:
        if file:
            text = file.read_text(encoding="utf-8-sig")
        elif is_piped:
            text = sys.stdin.buffer.read().decode("utf-8-sig")
        else:
            text = _prompt()
    except OSError as error:
        raise CommandError(f"The password cannot be read from {file or 'standard input'}: {error.strerror}.") from None
    except UnicodeError:
        raise CommandError("The password is not UTF-8 text. Save it as UTF-8.") from None
    password = text.rstrip("\r\n")
    if not password.strip():
        raise CommandError("The password is empty. Nothing was changed.")
    if any(character in password for character in "\r\n\0"):
        raise CommandError("The password must be one line of text. Nothing was changed.")
    return password


def _prompt() -> str:
    if not sys.stdin.isatty():
        raise CommandError("There is no terminal to ask for a password. Use --password-stdin or --password-file.")
    try:
        password, repeated = getpass("Password: "), getpass("Password (again): ")
    except EOFError, KeyboardInterrupt:
        raise CommandError("Cancelled. Nothing was changed.") from None
    if password != repeated:
        raise CommandError("The two passwords differ. Nothing was changed.")
    return password
