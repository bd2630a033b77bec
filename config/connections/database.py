"""FLOWPLANE_DATABASE_URL: a PostgreSQL connection URI, whose parameters apply to every connection."""

from __future__ import annotations

import os
import re
import ssl
from collections.abc import Mapping
from typing import Any

from psycopg import pq

from config.connections.url import Url, split_url

_EXAMPLE = "postgresql://role:password@host:5432/flowplane?sslmode=verify-full"
# libpq's names for Django's own keys. All other parameters are Django's OPTIONS.
_KEYWORDS = {"NAME": "dbname", "USER": "user", "PASSWORD": "password", "HOST": "host", "PORT": "port"}
# libpq checks values only when it connects, where a typing error would look like an outage.
_CHOICES = {
    "sslmode": ("disable", "allow", "prefer", "require", "verify-ca", "verify-full"),
    "sslnegotiation": ("postgres", "direct"),
    "ssl_min_protocol_version": ("TLSv1", "TLSv1.1", "TLSv1.2", "TLSv1.3"),
    "channel_binding": ("disable", "prefer", "require"),
    "gssencmode": ("disable", "prefer", "require"),
    "load_balance_hosts": ("disable", "random"),
    "target_session_attrs": ("any", "read-write", "primary"),
    "client_encoding": ("UTF8", "utf8", "UTF-8", "utf-8"),
}
_NUMBERS = ("connect_timeout", "keepalives", "tcp_user_timeout")
# A server that fails over closes no connection, and by default the kernel would wait a quarter of an hour for it.
_TIMEOUTS = {
    "connect_timeout": "5",
    "tcp_user_timeout": "10000",
    "keepalives_idle": "4",
    "keepalives_interval": "2",
    "keepalives_count": "3",
}
_PARAMETER_IN_PATH = re.compile(r"=|[?&;]\s*ssl", re.IGNORECASE)
_PASSWORD_IN_ROLE = re.compile(r"[:;]|^flowplane_(?:owner|app|system)[\s,=|]")


def read_database_url(text: str) -> dict[str, Any]:
    """Return an entry of Django's DATABASES.

    Raises:
        ImproperlyConfigured: the URL or one of its parameters cannot be used.
    """
    url = split_url("FLOWPLANE_DATABASE_URL", text, schemes=("postgresql", "postgres"), example=_EXAMPLE)
    _check_parameters(url)
    _check_separators(url)
    parameters = {
        "dbname": url.path.strip("/"),
        "user": url.user,
        "password": url.password,
        "host": ",".join(host for host, _ in url.hosts),
        "port": ",".join(str(port or "") for _, port in url.hosts),
        **_TIMEOUTS,
        **{name: value for name, value in url.parameters.items() if name != "ssl"},
        **_complete_tls(url),
    }
    if not parameters["dbname"]:
        raise url.error(f"names no database. It must look like {_EXAMPLE}.")
    if "," in parameters["host"]:
        # libpq's default would accept a standby.
        parameters.setdefault("target_session_attrs", "primary")
    return {
        "ENGINE": "config.connections.postgresql",
        **{key: parameters[keyword] for key, keyword in _KEYWORDS.items()},
        "OPTIONS": {name: value for name, value in parameters.items() if name not in _KEYWORDS.values()},
        "ATOMIC_REQUESTS": True,
        "CONN_MAX_AGE": 60,
        "CONN_HEALTH_CHECKS": True,
    }


def to_libpq(database: Mapping[str, Any]) -> dict[str, Any]:
    """Return libpq's parameters for an entry of Django's DATABASES, for connections that Django does not make."""
    return {**database["OPTIONS"], **{keyword: database[key] for key, keyword in _KEYWORDS.items() if database[key]}}


def _check_parameters(url: Url) -> None:
    # libpq marks secrets and debugging options. Only the password can reach pg_dump outside its command line.
    ordinary = (option.keyword.decode() for option in pq.Conninfo.parse(b"") if not option.dispchar)
    url.refuse_other_parameters({*ordinary, "password", "ssl"})
    for name, allowed in _CHOICES.items():
        url.require_one_of(name, allowed)
    url.require_numbers(*(name for name in url.parameters if name.startswith(_NUMBERS)))
    if url.parameters.get("port", "").strip("0123456789,"):
        raise url.error("has an invalid port. Use numbers, separated by commas.")
    # libpq ignores a missing file, and so skips the check that needs it.
    url.require_files("sslcert", "sslkey", "sslcrl", "passfile")
    if url.parameters.get("sslrootcert") != "system":
        url.require_files("sslrootcert")


def _check_separators(url: Url) -> None:
    """Refuse names that took in what follows them. The server's errors would quote these names."""
    if _PARAMETER_IN_PATH.search(url.path):
        raise url.error(
            f"has a parameter inside the database's name. Put ? before the first parameter, as in {_EXAMPLE}. "
            "If that is the name, give it as ?dbname=NAME."
        )
    if not url.is_password_given and _PASSWORD_IN_ROLE.search(url.user):
        raise url.error(
            f"seems to have its password inside the role's name. Put a plain : between them, as in {_EXAMPLE}. "
            "If that is the name, give it as ?user=NAME."
        )


def _complete_tls(url: Url) -> dict[str, str]:
    if url.parameters.get("sslrootcert") == "system":
        url.require_one_of("sslmode", ("verify-full",))
        # The OpenSSL in psycopg's wheel does not know where this system keeps its CA certificates.
        return {"sslmode": "verify-full", "sslrootcert": ssl.get_default_verify_paths().cafile or "system"}
    if url.read_flag("ssl", default=False):
        url.require_one_of("sslmode", ("require", "verify-ca", "verify-full"))
        return {"sslmode": url.parameters.get("sslmode", "require")}
    if url.parameters.keys() & {"sslrootcert", "sslcert"}:
        # libpq would fall back to clear text, but a URL that names a certificate expects TLS.
        return {"sslmode": url.parameters.get("sslmode") or os.environ.get("PGSSLMODE", "require")}
    return {}
