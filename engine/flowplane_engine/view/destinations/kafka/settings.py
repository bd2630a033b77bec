"""The address and credentials of a Kafka."""

from __future__ import annotations

import re
from datetime import datetime
from typing import TYPE_CHECKING, Annotated, Final, NamedTuple, Self, TypedDict

import msgspec

from flowplane_engine.protocol.routes.changes import (
    merge,
    require_again,
)
from flowplane_engine.protocol.types import Json, about
from flowplane_engine.support.sigv4 import REGION_PATTERN
from flowplane_engine.view.outbound.certificates import Certificate, clean_certificate, find_pem
from flowplane_shared.addresses import UNENCRYPTED, check_url, is_allowed, parse_url

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from flowplane_shared.addresses import Target

_Text = Annotated[str, msgspec.Meta(max_length=2000)]
_MAX_PEM: Final = 20_000
_LongText = Annotated[str, msgspec.Meta(max_length=_MAX_PEM)]
_MECHANISMS: Final = ("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER", "AWS_MSK_IAM")
_MAX_EXTENSIONS: Final = 20
_DEFAULT_PORT: Final = 9092
_MAX_SERVERS: Final = 10


class _Login(NamedTuple):
    """One kind of credentials for SASL. Its first mechanism is the default, and its first member removes it."""

    mechanisms: tuple[str, ...]
    if_incomplete: str
    required: tuple[str, ...]
    optional: tuple[str, ...] = ()

    @property
    def members(self) -> tuple[str, ...]:
        return self.required + self.optional


_LOGINS: Final = (
    _Login(_MECHANISMS[:3], "SASL needs both a user name and a password.", ("username", "password")),
    _Login(
        ("OAUTHBEARER",),
        "OAuth needs a token URL, a client ID and a client secret.",
        ("oauth_client_id", "oauth_client_secret", "oauth_token_url"),
        ("oauth_scope", "oauth_audience", "oauth_ca_certificate", "sasl_extensions"),
    ),
    _Login(
        ("AWS_MSK_IAM", "OAUTHBEARER"),
        "AWS IAM needs your own access key ID and secret access key.",
        ("aws_access_key_id", "aws_secret_access_key"),
        ("aws_session_token", "aws_region"),
    ),
)
_SECRETS: Final = ("password", "oauth_client_secret", "aws_secret_access_key", "aws_session_token", "client_key")


def _added(description: str, **keywords: bool) -> msgspec.Meta:
    return about(description, blank=True, since="1.7.0", **keywords)


class _ShownIfSet(TypedDict, total=False):
    oauth_token_origin: Annotated[str, about("The scheme and host of the OAuth token URL.")]
    oauth_scope: Annotated[str, about("What the OAuth client asks for, separated by spaces.")]
    oauth_audience: Annotated[str, about("For whom the OAuth client asks its tokens to be issued.")]
    aws_region: Annotated[str, about("The region for which requests to Amazon MSK are signed.")]
    client_certificate_expires_at: Annotated[datetime, about("When the certificate for mutual TLS stops being valid.")]


class Kafka(_ShownIfSet):
    """A Kafka, without its credentials."""

    bootstrap_servers: Annotated[str, about("`HOST:PORT`, separated by commas.")]
    tls: Annotated[bool, about("Whether connections are encrypted.")]
    sasl_mechanism: Annotated[str | None, about("How the cluster signs in, such as `PLAIN`. Null without SASL.")]


# Without the defaults, release 1.6.0 can read a setting that uses no later member.
class KafkaConnection(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True, omit_defaults=True):
    """How a Kafka is reached. No response has the credentials or the certificates.

    SASL takes a user, an OAuth client or an AWS key. In a change, one replaces the other, and an empty `username`,
    `oauth_client_id`, `aws_access_key_id` or `client_certificate` removes all that belongs to it.
    """

    bootstrap_servers: Annotated[_Text, about("`HOST:PORT`, separated by commas.")]
    tls: Annotated[bool, about("True by default. False works only in the networks that an operator has allowed.")] = (
        True
    )
    ca_certificate: Certificate = ""
    sasl_mechanism: Annotated[
        _Text,
        about(
            "`PLAIN`, the default with a user, `SCRAM-SHA-256` or `SCRAM-SHA-512`. "
            "`OAUTHBEARER` and `AWS_MSK_IAM` follow from their credentials.",
            examples=_MECHANISMS,
            blank=True,
        ),
    ] = ""
    username: Annotated[_Text, about("For SASL.", blank=True)] = ""
    password: Annotated[_Text, about("For SASL.", exact=True, blank=True)] = ""
    oauth_token_url: Annotated[_Text, _added("Gets the client credentials. HTTPS with a public address.")] = ""
    oauth_client_id: Annotated[_Text, _added("For the token URL.")] = ""
    oauth_client_secret: Annotated[_Text, _added("A new token URL needs it again.")] = ""
    oauth_scope: Annotated[_Text, _added("Separated by spaces. For Event Hubs, its namespace's by default.")] = ""
    oauth_audience: Annotated[_Text, _added("If the token URL needs one.")] = ""
    oauth_ca_certificate: Annotated[_LongText, _added("As `ca_certificate`, but for the token URL.")] = ""
    sasl_extensions: Annotated[
        _Text, _added("With OAuth. Confluent Cloud needs `logicalCluster=lkc-…,identityPoolId=pool-…`.")
    ] = ""
    aws_access_key_id: Annotated[_Text, _added("For Amazon MSK with IAM.")] = ""
    aws_secret_access_key: Annotated[_Text, _added("Of that key.")] = ""
    aws_session_token: Annotated[_LongText, _added("Of a temporary key, which you must replace in time.")] = ""
    aws_region: Annotated[_Text, _added("By default the one in the servers' names.")] = ""
    client_certificate: Annotated[_LongText, _added("In PEM, with its chain. It works with or without SASL.")] = ""
    client_key: Annotated[_LongText, _added("In PEM, unless `client_certificate` includes it.")] = ""
    client_key_password: Annotated[_Text, _added("Of an encrypted key. It is not stored.", exact=True)] = ""

    def __repr__(self) -> str:
        return "KafkaConnection()"

    @property
    def servers(self) -> list[Target]:
        """The bootstrap servers. Raises `ValueError`."""
        return [_parse_server(text) for text in re.findall(r"""[^\s,;"']+""", self.bootstrap_servers)]

    def find_region(self) -> str:
        """Return the region for which IAM's tokens are signed, or ""."""
        found = re.search(r"\.kafka(?:-serverless)?\.([a-z0-9-]+)\.amazonaws\.com", self.bootstrap_servers)
        return self.aws_region or (found[1] if found else "")

    def find_scope(self) -> str:
        """Return the scope to ask a token for, or "". Event Hubs accepts only that of its namespace."""
        host = self.servers[0].host
        return self.oauth_scope or (f"https://{host}/.default" if host.endswith(".servicebus.windows.net") else "")

    def read_extensions(self) -> dict[str, str]:
        """Return the SASL extensions, written as for librdkafka or in a JAAS line. Raises `ValueError`."""
        text = re.sub(r"""["'\\]""", "", self.sasl_extensions).strip(" \t\r\n,;")
        # A comma within a value stays, as in a list of identity pools.
        if text:
            parts = re.split(r"[\s,;]+(?=\w+ *=)", text)
        else:
            parts = []
        found = [re.fullmatch(r"(?:extension_)?(?!auth\b)([A-Za-z]+) *= *([ -~]+)", it) for it in parts]
        if not all(found) or len(found) > _MAX_EXTENSIONS:
            raise ValueError(
                f"Give up to {_MAX_EXTENSIONS} SASL extensions as name=value, with only letters in a name."
            )
        return {it[1]: it[2] for it in found if it}

    def describe(self) -> Kafka:
        """Return what may be shown."""
        shown: Kafka = {
            "bootstrap_servers": self.bootstrap_servers,
            "tls": self.tls,
            "sasl_mechanism": self.sasl_mechanism or None,
        }
        if self.oauth_token_url:
            shown["oauth_token_origin"] = parse_url(self.oauth_token_url, allows_http=True).origin
            shown["oauth_scope"], shown["oauth_audience"] = self.oauth_scope, self.oauth_audience
        if self.aws_region:
            shown["aws_region"] = self.aws_region
        if self.client_certificate:
            # Few views need X.509, so it is loaded at its first use.
            from flowplane_engine.view.outbound.client_certificates import read_expiry  # noqa: PLC0415

            shown["client_certificate_expires_at"] = read_expiry(self.client_certificate)
        return shown

    def change(self, given: Json) -> Self:
        """Return the settings with these members, not yet cleaned. Raises `ValueError`."""
        given = dict.fromkeys(self._list_replaced(given), "") | given
        changed = merge(self, given)
        if not {*changed.servers} <= {*self.servers} or (self.tls and not changed.tls):
            require_again(given, **{name: getattr(self, name) for name in _SECRETS})
        if changed.oauth_token_url.strip() != self.oauth_token_url:
            require_again(given, oauth_client_secret=self.oauth_client_secret)
        return changed

    def clean(self, networks: Sequence[str]) -> Self:
        """Return the settings without what people add in typing and pasting. Raises `ValueError`.

        A name's addresses may change, so those are checked at each connection.
        """
        _check_servers(servers := self.servers, networks, tls=self.tls)
        if self.ca_certificate.strip() and not self.tls:
            raise ValueError("A CA certificate needs TLS. Turn TLS on, or leave the certificate out.")
        members = {name: getattr(self, name).strip() for it in _LOGINS for name in it.members if name != "password"}
        members |= {
            "bootstrap_servers": ",".join(dict.fromkeys(join_address(it.host, it.port) for it in servers)),
            "ca_certificate": _clean_authority(self.ca_certificate),
            "oauth_ca_certificate": _clean_authority(self.oauth_ca_certificate),
            "aws_region": self.aws_region.strip().lower(),
        }
        cleaned = msgspec.structs.replace(self, **members, **self._clean_client_certificate())
        mechanism = _choose_mechanism(cleaned)
        _check_token_settings(cleaned, networks)
        return msgspec.structs.replace(cleaned, sasl_mechanism=mechanism)

    def _list_replaced(self, given: Json) -> Iterator[str]:
        """Yield the stored members that a change makes obsolete."""
        named = [it for it in _LOGINS if given.get(it.members[0], "").strip()]
        for login in _LOGINS:
            first = login.members[0]
            if getattr(self, first) and login not in named and (named or given.get(first) == ""):
                yield from (*login.members, "sasl_mechanism")
        if given.get("aws_access_key_id", self.aws_access_key_id).strip() != self.aws_access_key_id:
            yield from ("aws_secret_access_key", "aws_session_token")
        pasted = given.get("client_certificate", "") + given.get("client_key", "")
        if given.get("client_certificate") == "" or ("PRIVATE KEY" in pasted and "CERTIFICATE" in pasted):
            yield from ("client_certificate", "client_key")

    def _clean_client_certificate(self) -> dict[str, str]:
        certificate = key = ""
        if (self.client_certificate + self.client_key).strip():
            from flowplane_engine.view.outbound.client_certificates import clean_pair  # noqa: PLC0415

            if not self.tls:
                raise ValueError("A client certificate needs TLS. Turn TLS on, or leave the certificate out.")
            certificate, key = clean_pair(self.client_certificate, self.client_key, self.client_key_password)
        return {
            "client_certificate": _check_length(certificate),
            "client_key": _check_length(key),
            "client_key_password": "",
        }


def clean_topic(text: str) -> str:
    """Return a topic's name without spaces around it. Raises `ValueError`."""
    if not re.fullmatch(r"(?!\.\.?$)[A-Za-z0-9._-]{1,249}", text := text.strip()):
        raise ValueError("A topic's name must have 1 to 249 letters, digits, dots, - or _.")
    return text


def join_address(host: str, port: int) -> str:
    """Return HOST:PORT."""
    if ":" in host:
        return f"[{host}]:{port}"
    return f"{host}:{port}"


def _parse_server(text: str) -> Target:
    # Providers show their servers with the protocol in front, as in SASL_SSL://HOST:PORT.
    address = re.sub(r"^[\w+]+://", "", text).rstrip("/")
    try:
        server = parse_url(
            f"https://{address}" if re.search(r":\d+$", address) else f"https://{address}:{_DEFAULT_PORT}"
        )
    except ValueError:
        server = None
    if server is None or server.path != "/":
        raise ValueError("Each bootstrap server must be HOST:PORT, such as kafka.example.com:9092.")
    return server


def _check_servers(servers: list[Target], networks: Sequence[str], *, tls: bool) -> None:
    if not 0 < len(servers) <= _MAX_SERVERS:
        raise ValueError(f"Give 1 to {_MAX_SERVERS} bootstrap servers, separated by commas.")
    addresses = [server.host for server in servers if server.is_address]
    if not all(is_allowed(address, networks) for address in addresses):
        raise ValueError("A server's address is not public. Use a public one, or ask an operator to allow its network.")
    if not tls and not (networks and all(is_allowed(it, networks, is_encrypted=False) for it in addresses)):
        raise ValueError(f"{UNENCRYPTED} Turn TLS on.")


def _clean_authority(text: str) -> str:
    # A pasted file may also have a private key, which must not be stored here.
    return _check_length(clean_certificate("\n".join(find_pem(text, "CERTIFICATE")) or text))


def _check_length(pem: str) -> str:
    """Cleaning may add line breaks, and a stored text beyond its limit could not be read again."""
    if len(pem) > _MAX_PEM:
        raise ValueError(f"A key or a list of certificates has at most {_MAX_PEM:,} characters with its line breaks.")
    return pem


def _choose_mechanism(settings: KafkaConnection) -> str:
    typed = re.sub("[ _]", "-", settings.sasl_mechanism.strip().upper()).replace("AWS-MSK-IAM", "AWS_MSK_IAM")
    if typed not in ("", *_MECHANISMS):
        raise ValueError(f"The SASL mechanism must be one of {', '.join(_MECHANISMS)}.")
    used = [it for it in _LOGINS if any(getattr(settings, name) for name in it.members)]
    if len(used) > 1:
        raise ValueError("Give the settings of only one: a user, an OAuth client or an AWS key.")
    if not (login := next(iter(used or (it for it in _LOGINS if typed in it.mechanisms)), None)):
        return ""
    if not all(getattr(settings, name) for name in login.required):
        raise ValueError(login.if_incomplete)
    if typed not in ("", *login.mechanisms):
        raise ValueError(f"The SASL mechanism {typed} does not fit these credentials. Leave it out.")
    if typed and settings.username:
        return typed
    return login.mechanisms[0]


def _check_token_settings(settings: KafkaConnection, networks: Sequence[str]) -> None:
    settings.read_extensions()
    if settings.oauth_token_url:
        try:
            check_url(settings.oauth_token_url, networks, allows_http=True)
        except ValueError as error:
            raise ValueError(f"The token URL cannot be used. {error}") from None
    if settings.aws_access_key_id and not re.fullmatch(REGION_PATTERN, settings.find_region()):
        raise ValueError("Give the AWS region of these servers, such as eu-central-1.")
