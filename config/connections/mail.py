"""FLOWPLANE_EMAIL_URL: an SMTP server, or a folder that the mailbox page shows."""

from __future__ import annotations

from dataclasses import dataclass, field
from pathlib import Path
from typing import Literal
from urllib.parse import urlsplit

from config.connections.url import Url, split_url

Encryption = Literal["implicit", "starttls", "none"]

_EXAMPLE = "smtp://user:password@host:587"
_PORTS: dict[Encryption, int] = {"implicit": 465, "starttls": 587, "none": 25}
_OAUTH_PARAMETERS = ("oauth_token_url", "oauth_client_id", "oauth_scope")


@dataclass(frozen=True)
class OAuthClient:
    """Where a mail server's access tokens come from. The client's secret takes the place of the password."""

    token_url: str
    client_id: str
    scope: str


@dataclass(frozen=True)
class MailServer:
    """An SMTP server. `ignored` names the URL's parameters that have no effect."""

    host: str
    port: int
    encryption: Encryption
    user: str
    password: str = field(repr=False)
    ignored: tuple[str, ...]
    oauth: OAuthClient | None = None


def read_mail_url(text: str) -> MailServer | Path:
    """Return the server, or the mailbox's folder.

    Raises:
        ImproperlyConfigured: the URL cannot be used.
    """
    if text.startswith("mailbox:"):
        return Path(urlsplit(text).path)
    url = split_url("FLOWPLANE_EMAIL_URL", text, schemes=("smtp", "smtps", "mailbox"), example=_EXAMPLE)
    (host, port), *others = url.hosts
    # An @ without a user is the end of a password with an unescaped question mark.
    if not host or others or ("@" in text and not url.user):
        raise url.error(f"must name one host, as in {_EXAMPLE}, with user and password percent-encoded.")
    encryption: Encryption = "starttls" if url.read_flag("tls", default=True) else "none"
    if url.scheme == "smtps" or port == _PORTS["implicit"]:
        encryption = "implicit"
    if encryption == "none" and url.password:
        raise url.error("would send its password in clear text. Remove tls=false or the password.")
    if not (url.user + url.password).isascii():
        raise url.error("has a user or password outside ASCII, which Python's SMTP client cannot send.")
    ignored = tuple(f"{name} in {url.variable}" for name in url.parameters if name not in ("tls", *_OAUTH_PARAMETERS))
    return MailServer(host, port or _PORTS[encryption], encryption, url.user, url.password, ignored, _read_oauth(url))


def _read_oauth(url: Url) -> OAuthClient | None:
    if url.parameters.keys().isdisjoint(_OAUTH_PARAMETERS):
        return None
    client = OAuthClient(*(url.parameters.get(name, "") for name in _OAUTH_PARAMETERS))
    if not (client.token_url.startswith("https://") and client.client_id and url.user and url.password):
        raise url.error(
            "needs for OAuth an https address in oauth_token_url, an oauth_client_id, the mailbox as its user, "
            "and the client's secret as its password."
        )
    return client
