"""Read settings from the environment. An unknown or missing FLOWPLANE_ variable prevents startup.

`FLOWPLANE_NAME_FILE` can replace `FLOWPLANE_NAME`. The value is then the file's content, without surrounding
whitespace.
"""

from __future__ import annotations

import re
import shutil
from collections.abc import Callable, Mapping
from ipaddress import IPv4Network, IPv6Network, ip_network
from pathlib import Path
from typing import overload
from urllib.parse import urlsplit

from cryptography.fernet import Fernet
from django.core.exceptions import ImproperlyConfigured

from billing.pricing.money import is_currency
from common.client_variables import CLIENT_VARIABLES

PREFIX = "FLOWPLANE_"
# Stored sessions and credentials depend on every character of these.
_KEEP_BYTE_ORDER_MARK = (f"{PREFIX}SECRET_KEY_FILE", f"{PREFIX}CREDENTIAL_PEPPER_FILE")


class Environment:
    """A strict settings reader. Read every supported variable, then call `refuse_unknown`."""

    def __init__(self, variables: Mapping[str, str]) -> None:
        self._variables = {name: value for name, value in variables.items() if name.startswith(PREFIX)}
        self._known: set[str] = set()
        self.defaults: dict[str, object] = {}  # of all that was read, for the manual's reference

    @overload
    def text(self, name: str) -> str: ...
    @overload
    def text[Value](self, name: str, default: Value) -> str | Value: ...
    def text(self, name: str, default: object = ...) -> object:
        """Return the variable's text. Without a default, it must be set and not empty."""
        variable, file_variable = PREFIX + name, f"{PREFIX}{name}_FILE"
        self._known |= {variable, file_variable}
        self.defaults.setdefault(name, default)
        if variable in self._variables and file_variable in self._variables:
            raise ImproperlyConfigured(f"{variable} and {file_variable} are both set. Remove one of them.")
        if file_variable in self._variables:
            return _read(file_variable, Path(self._variables[file_variable]))
        if value := self._variables.get(variable, ""):
            return value
        if default is ...:
            raise ImproperlyConfigured(f"{variable} is not set. Set it (or {file_variable}) and start again.")
        return default

    def all_or_none(self, *names: str) -> dict[str, str] | None:
        """Return the values of variables that must be set together, or None if none is set."""
        values = {name: self.text(name, "") for name in names}
        missing = [PREFIX + name for name, value in values.items() if not value]
        if len(missing) == len(names):
            return None
        if missing:
            given = sorted(PREFIX + name for name, value in values.items() if value)
            raise ImproperlyConfigured(f"{', '.join(missing)} must be set too, because {', '.join(given)} is.")
        return values

    def number(self, name: str, default: int | None = None) -> int:
        """Return a whole number, 0 or above."""
        return self._parse(name, None if default is None else str(default), int, "a whole number", lambda n: n >= 0)

    def optional_number(self, name: str) -> int | None:
        """Return a whole number, or None when the variable is not set."""
        return self.number(name) if self.text(name, None) is not None else None

    def optional_days(self, name: str, *, at_least: int) -> int | None:
        """Return a period in days, or None when the variable is not set."""
        if self.text(name, None) is None:
            return None
        allowed = range(at_least, 36_501)
        return self._parse(name, None, int, f"a number of days from {at_least} to {allowed[-1]}", allowed.__contains__)

    def percent(self, name: str, default: int) -> int:
        """Return a whole number from 0 to 100, which may end in %."""
        expected = "a whole number from 0 to 100"
        return self._parse(name, str(default), lambda text: int(text.rstrip("%")), expected, range(101).__contains__)

    def flag(self, name: str, default: str) -> bool:
        """Return True for `on` and False for `off`."""
        return self.one_of(name, ("on", "off"), default) == "on"

    def one_of(self, name: str, allowed: tuple[str, ...], default: str | None = None) -> str:
        """Return one of the allowed values."""
        return self._parse(name, default, str, "one of: " + ", ".join(allowed), lambda word: word in allowed)

    def currency(self, name: str, default: str) -> str:
        """Return an ISO 4217 code, in upper case."""
        return self._parse(name, default, str.upper, "a currency’s three letters, such as EUR", is_currency)

    def port_range(self, name: str, default: str) -> range:
        """Return the inclusive range `FIRST-LAST`."""

        def parse(text: str) -> range:
            first, last = (int(part) for part in text.split("-"))
            return range(first, last + 1)

        return self._parse(
            name, default, parse, "a range of ports such as 26500-26999", lambda r: 1024 <= r.start < r.stop <= 65536
        )

    def web_address(self, name: str) -> str:
        """Return an http or https URL without a trailing slash."""
        expected = "an address such as https://flowplane.example"
        return self._parse(name, None, str, expected, is_web_address).rstrip("/")

    def optional_web_address(self, name: str) -> str | None:
        """Return such a URL, or None when the variable is not set."""
        return self.web_address(name) if self.text(name, None) is not None else None

    def web_addresses(self, name: str) -> tuple[str, ...]:
        """Parse comma-separated http or https URLs. Return () if the variable is not set."""

        def parse(text: str) -> tuple[str, ...]:
            return tuple(address.strip().rstrip("/") for address in text.split(",") if address.strip())

        expected = "addresses such as https://flowplane.example, separated by commas"
        return self._parse(name, "", parse, expected, lambda addresses: all(map(is_web_address, addresses)))

    def networks(self, name: str) -> tuple[IPv4Network | IPv6Network, ...]:
        """Parse IP addresses or networks, separated by commas or spaces. Return () if the variable is not set."""

        def parse(text: str) -> tuple[IPv4Network | IPv6Network, ...]:
            return tuple(ip_network(entry, strict=False) for entry in text.replace(",", " ").split())

        return self._parse(name, "", parse, "IP addresses or networks such as 127.0.0.1,10.0.0.0/8", lambda _: True)

    def addresses_by_region(self, name: str) -> dict[str, tuple[str, int]]:
        """Parse comma-separated `REGION=HOST:PORT` into each region's host and port."""

        def parse(text: str) -> dict[str, tuple[str, int]]:
            addresses = {}
            for entry in text.replace(",", " ").split():
                found = re.fullmatch(r"([\w-]+)=([\w.-]+):(\d+)", entry)
                if not found or found[1] in addresses or int(found[3]) not in range(1, 65536):
                    raise ValueError(entry)
                addresses[found[1]] = (found[2], int(found[3]))
            return addresses

        expected = "at most one address for each region, such as north=edge:443,south=10.0.0.7:443"
        return self._parse(name, "", parse, expected, lambda _: True)

    def program(self, name: str) -> str:
        """Return the absolute path of an executable file, or "" if the variable is not set."""

        def is_valid(path: str) -> bool:
            return not path or (Path(path).is_absolute() and shutil.which(path) is not None)

        return self._parse(name, "", str, "the absolute path of an executable file", is_valid)

    def fernet_keys(self, name: str) -> tuple[str, ...]:
        """Parse comma-separated Fernet keys. Errors never quote the keys."""
        keys = tuple(key.strip() for key in self.text(name).split(","))
        try:
            for key in keys:
                Fernet(key)
        except ValueError:
            raise ImproperlyConfigured(
                f"{PREFIX}{name} must be Fernet keys, separated by commas: 32 random bytes each, as URL-safe base64."
            ) from None
        return keys

    def accept_without_effect(self, *names: str) -> list[str]:
        """Accept obsolete settings and return those that are set. Their values and files are never read."""
        variables = {variable for name in names for variable in (PREFIX + name, f"{PREFIX}{name}_FILE")}
        self._known |= variables
        self.defaults |= dict.fromkeys(names)
        return sorted(variables & self._variables.keys())

    def refuse_unknown(self) -> None:
        """Raise if a FLOWPLANE_ variable is set but was never read. It is most likely misspelt."""
        if unknown := sorted(self._variables.keys() - self._known - CLIENT_VARIABLES):
            raise ImproperlyConfigured(
                f"{', '.join(unknown)}: no such setting. Correct the name or remove it from the environment."
            )

    def _parse[Value](
        self,
        name: str,
        default: str | None,
        parse: Callable[[str], Value],
        expected: str,
        is_valid: Callable[[Value], bool],
    ) -> Value:
        text = self.text(name) if default is None else self.text(name, default)
        try:
            value = parse(text)
            if is_valid(value):
                return value
        except ValueError:
            pass
        if "@" in text:
            raise ImproperlyConfigured(f"{PREFIX}{name} must be {expected}, without a user or password.")
        raise ImproperlyConfigured(f"{PREFIX}{name} is “{text}”, but must be {expected}.")


def is_web_address(text: str) -> bool:
    """Return whether this is an http or https URL without a user, query or fragment."""
    try:
        parts = urlsplit(text)
        has_port = parts.port is None or parts.port > 0
    except ValueError:
        return False
    is_bare = not parts.query and not parts.fragment and not parts.username
    return text.startswith(("http://", "https://")) and bool(parts.hostname) and has_port and is_bare


def _read(variable: str, path: Path) -> str:
    try:
        value = path.read_text(encoding="utf-8" if variable in _KEEP_BYTE_ORDER_MARK else "utf-8-sig").strip()
    except UnicodeError:
        raise ImproperlyConfigured(f"{variable} names a file that is not UTF-8 text. Save it as UTF-8.") from None
    except OSError as error:
        raise ImproperlyConfigured(f"{variable} names a file that cannot be read: {error.strerror}.") from error
    if not value:
        raise ImproperlyConfigured(f"{variable} names an empty file.")
    return value
