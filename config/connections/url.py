"""Split a server's URL. It may contain a password, so errors never quote it."""

from __future__ import annotations

import os
import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from urllib.parse import unquote

from django.core.exceptions import ImproperlyConfigured

# urlsplit() cannot read a list of hosts, and its errors quote parts of the password.
_URL = re.compile(
    r"(?P<scheme>[a-zA-Z][a-zA-Z0-9+]*)://(?:(?P<user>[^:/?#]*)(?::(?P<password>[^/?#]*))?@)?"
    r"(?P<hosts>[^@/?#]*)(?P<path>/[^@?#]*)?(?:\?(?P<query>[^#]*))?"
)
_HOST = re.compile(r"(?:\[(?P<ipv6>[\w:.%]+)\]|(?P<name>[\w.%-]*))(?::(?P<port>[0-9]{0,5}))?")
_PARAMETER = re.compile(r"([\w.-]+)(?:=(.*))?")
# A parameter about TLS, inside the value of another one.
_TLS_PARAMETER = re.compile(
    r"(?:ssl(?:mode|rootcert|cert|key|crl|negotiation|_(?:ca|cert|key|check|min)\w+)?|channel_binding|require_auth)\s*=",
    re.IGNORECASE,
)
_FLAGS = {
    **dict.fromkeys(("true", "on", "yes", "1", "require", "required", ""), True),
    **dict.fromkeys(("false", "off", "no", "0"), False),
}


@dataclass(frozen=True)
class Url:
    """The decoded parts of a URL, and the variable that held it."""

    variable: str
    scheme: str
    # A mistyped URL can have its password here.
    user: str = field(repr=False)
    password: str = field(repr=False)
    is_password_given: bool
    hosts: tuple[tuple[str, int | None], ...]
    path: str
    parameters: Mapping[str, str] = field(repr=False)

    def error(self, problem: str) -> ImproperlyConfigured:
        """Return an error that starts with the variable's name."""
        return ImproperlyConfigured(f"{self.variable} {problem}")

    def refuse_other_parameters(self, known: Collection[str]) -> None:
        """Refuse parameters that would have no effect: unknown ones, and those that became part of another's value."""
        unknown = sorted(self.parameters.keys() - set(known))
        if unknown and any("@" in value for value in self.parameters.values()):
            # The names may be pieces of a password with an unescaped question mark.
            raise self.error("has a parameter that is not supported, or a password that is not percent-encoded.")
        if unknown:
            raise self.error(f"has parameters that are not supported: {', '.join(unknown)}. Correct or remove them.")
        for name, value in self.parameters.items():
            if not name.endswith("password") and _TLS_PARAMETER.search(value):
                raise self.error(f"has another parameter inside the value of {name}. Separate parameters with &.")

    def require_one_of(self, name: str, allowed: Collection[str]) -> None:
        """Refuse any other value of this parameter."""
        if name in self.parameters and self.parameters[name] not in allowed:
            raise self.error(f"has an invalid {name}. Use one of: {', '.join(allowed)}.")

    def require_files(self, *names: str) -> None:
        """Refuse when one of these parameters names a file that cannot be read."""
        for name in names:
            if (file := self.parameters.get(name)) and not (os.access(file, os.R_OK) and Path(file).is_file()):
                raise self.error(f"names a file in {name} that cannot be read.")

    def require_numbers(self, *names: str) -> None:
        """Refuse when one of these parameters is not a whole number."""
        for name in names:
            if not self.parameters.get(name, "0").isdecimal():
                raise self.error(f"has an invalid {name}. Use a whole number.")

    def read_flag(self, name: str, *, default: bool) -> bool:
        """Read a parameter that is true or false."""
        value = _FLAGS.get(self.parameters.get(name, str(default)).lower())
        if value is None:
            raise self.error(f"has an invalid {name}. Use true or false.")
        return value


def split_url(variable: str, text: str, *, schemes: Collection[str], example: str) -> Url:
    """Split the variable's text.

    Raises:
        ImproperlyConfigured: it has another scheme, or is not a URL.
    """
    scheme = text.strip().partition("://")[0].lower()
    if scheme not in schemes:
        raise ImproperlyConfigured(f"{variable} must start with {' or '.join(f'{name}://' for name in schemes)}.")
    try:
        parts = _match(_URL, text.strip())
        hosts = tuple(_split_host(host) for host in parts["hosts"].split(","))
        pairs = [_match(_PARAMETER, pair) for pair in (parts["query"] or "").split("&") if pair]
    except ValueError:
        raise ImproperlyConfigured(
            f"{variable} must look like {example}. In a password, write / as %2F, ? as %3F, # as %23 and % as %25."
        ) from None
    user, password, path = (unquote(parts[name] or "") for name in ("user", "password", "path"))
    parameters = {pair[1]: unquote(pair[2] or "") for pair in pairs}
    if len(parameters) < len({pair[0] for pair in pairs}):
        raise ImproperlyConfigured(f"{variable} gives one parameter several values. Keep one of them.")
    if "\0" in unquote(text):
        raise ImproperlyConfigured(f"{variable} contains %00, which would truncate it. Write a % as %25.")
    return Url(variable, scheme, user, password, parts["password"] is not None, hosts, path, parameters)


def _split_host(text: str) -> tuple[str, int | None]:
    parts = _match(_HOST, text)
    port = int(parts["port"]) if parts["port"] else None
    if port is not None and not 0 < port <= 65535:
        raise ValueError
    return unquote(parts["ipv6"] or parts["name"]), port


def _match(pattern: re.Pattern[str], text: str) -> re.Match[str]:
    if found := pattern.fullmatch(text):
        return found
    raise ValueError
