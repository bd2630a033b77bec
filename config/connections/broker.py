"""FLOWPLANE_BROKER_URL: Redis over TCP, TLS or a unix socket, or the master that Sentinel names."""

from __future__ import annotations

import re
import socket
import ssl
from dataclasses import dataclass, field, replace
from typing import Any
from urllib.parse import quote, urlencode

from config.connections.url import Url, split_url

_SCHEMES = ("redis", "rediss", "redis+socket", "sentinel")
_EXAMPLE = "redis://:password@host:6379/0"
# A request must not wait for a broker that is down: the database holds the work, and a message only announces it.
_TIMEOUTS = {"socket_connect_timeout": 1, "socket_timeout": 2}
# A worker only waits for messages, so nothing else would tell it of a server that has gone without a word.
_KEEPALIVE = {
    getattr(socket, name): value
    for name, value in {"TCP_KEEPIDLE": 4, "TCP_KEEPINTVL": 2, "TCP_KEEPCNT": 3, "TCP_USER_TIMEOUT": 10_000}.items()
    if hasattr(socket, name)
}
_TRANSPORT = {**_TIMEOUTS, "max_retries": 0, "socket_keepalive": True, "socket_keepalive_options": _KEEPALIVE}
_TLS_FILES = ("ssl_ca_certs", "ssl_certfile", "ssl_keyfile")
_TLS_TEXTS = (*_TLS_FILES, "ssl_ca_path", "ssl_ca_data", "ssl_ciphers", "ssl_password")
_TLS = (*_TLS_TEXTS, "ssl_cert_reqs", "ssl_check_hostname")
_VERIFY_MODES = {name: mode for mode in ssl.VerifyMode for name in (mode.name.removeprefix("CERT_").lower(), mode.name)}
_SENTINEL = ("master_name", "sentinel_username", "sentinel_password")
_READ_BY_CELERY = ("credential_provider", "heartbeat")


@dataclass(frozen=True)
class Broker:
    """Celery's `broker_url`, `broker_use_ssl` and `broker_transport_options`."""

    url: str = field(repr=False)
    tls: dict[str, Any] | None = field(repr=False)
    transport_options: dict[str, Any] = field(repr=False)


def read_broker_url(text: str) -> Broker:
    """Read one URL, or several separated by semicolons, as in Celery. A parameter applies to all of them.

    Raises:
        ImproperlyConfigured: a URL or one of its parameters cannot be used.
    """
    urls = [
        split_url("FLOWPLANE_BROKER_URL", entry, schemes=_SCHEMES, example=_EXAMPLE)
        for entry in re.split(r";\s*(?=[\w+]+://)", text)
    ]
    url = replace(urls[0], parameters={name: value for entry in urls for name, value in entry.parameters.items()})
    if any(entry.scheme != url.scheme for entry in urls):
        raise url.error("mixes several schemes. Use the same scheme in all its URLs.")
    # redis-cli reads a lone word before the @ as the password, and Celery reads it as the user.
    if "credential_provider" not in url.parameters and any(one.user and not one.is_password_given for one in urls):
        raise url.error("has no : before its @. Write :password@ or user:password@, or user:@ if there is no password.")
    if url.scheme == "redis+socket":
        if url.hosts != (("", None),) or not url.path:
            raise url.error("must name a socket like redis+socket:///run/redis/redis.sock.")
        url.refuse_other_parameters(("virtual_host",))
        url.require_numbers("virtual_host")
        return Broker(text.strip(), None, dict(_TRANSPORT))
    is_sentinel = url.scheme == "sentinel"
    url.refuse_other_parameters(("ssl", *_TLS, *_READ_BY_CELERY, *(_SENTINEL if is_sentinel else ())))
    tls = _read_tls(url)
    addresses = ";".join(_format(entry, host, port) for entry in urls for host, port in entry.hosts)
    return Broker(addresses, tls, {**_TRANSPORT, **(_read_sentinel(url, tls) if is_sentinel else {})})


def _read_tls(url: Url) -> dict[str, Any] | None:
    parameters = url.parameters
    is_implied = url.scheme == "rediss" or not parameters.keys().isdisjoint(_TLS)
    if not url.read_flag("ssl", default=is_implied):
        if is_implied:
            raise url.error("has ssl=false together with rediss:// or an ssl_ parameter. Remove one of them.")
        return None
    url.require_one_of("ssl_cert_reqs", _VERIFY_MODES)
    url.require_files(*_TLS_FILES)
    # Celery's default accepts any certificate.
    mode = _VERIFY_MODES[parameters.get("ssl_cert_reqs", "required")]
    return {
        "ssl_cert_reqs": mode,
        # See `common.tls_clients`.
        "ssl_exclude_verify_flags": [ssl.VERIFY_X509_STRICT],
        "ssl_check_hostname": url.read_flag("ssl_check_hostname", default=mode is not ssl.CERT_NONE),
        **{name: parameters[name] for name in _TLS_TEXTS if name in parameters},
    }


def _read_sentinel(url: Url, tls: dict[str, Any] | None) -> dict[str, Any]:
    if not url.parameters.get("master_name"):
        raise url.error("needs a master_name, as in sentinel://:password@one:26379,two:26379/0?master_name=mymaster.")
    return {
        "master_name": url.parameters["master_name"],
        "sentinel_kwargs": {
            "username": url.parameters.get("sentinel_username"),
            "password": url.parameters.get("sentinel_password"),
            # The client would retry a dead sentinel for seconds before it asks the next one.
            "retry": None,
            **_TIMEOUTS,
            **({"ssl": True, **tls} if tls else {}),
        },
    }


def _format(url: Url, host: str, port: int | None) -> str:
    """Return the URL of one server, escaping everything that Celery could misread."""
    database = url.path.strip("/") or "0"
    if not database.isdecimal():
        raise url.error(f"must end in the number of a database, as in {_EXAMPLE}.")
    login = f"{quote(url.user, safe='')}:{quote(url.password, safe='')}@" if url.user or url.password else ""
    server = (f"[{host}]" if ":" in host else host) + (f":{port}" if port else "")
    query = urlencode({name: value for name, value in url.parameters.items() if name in _READ_BY_CELERY})
    return f"{url.scheme}://{login}{server}/{database}?{query}".removesuffix("?")
