"""Reads and checks the sign-in settings. docs/admin/sign-in.md describes them."""

from __future__ import annotations

import re
import ssl
from dataclasses import dataclass, field
from urllib.parse import urlsplit

import idna
from django.core.exceptions import ImproperlyConfigured

from config.env import Environment

_SIGN_UP_MODES = ("open", "closed", "domain", "invitation")
_LOOPBACK_HOSTS = ("localhost", "127.0.0.1", "::1")


@dataclass(frozen=True, slots=True)
class OidcSettings:
    """The installation's OpenID Connect provider.

    Attributes:
        trusted_domains: addresses here count as verified if the provider does not say whether they are.
        trusts_unverified: they also do if the provider says that they are not.
        required_claims: the names and values that every sign-in must have.
        is_only: only operators may sign in without the provider.
    """

    issuer: str
    client_id: str
    client_secret: str = field(repr=False)
    name: str
    ca_file: str
    trusted_domains: tuple[str, ...]
    trusts_unverified: bool
    required_claims: tuple[tuple[str, str], ...]
    is_only: bool


@dataclass(frozen=True, slots=True)
class SignInSettings:
    """How users get an account and sign in. Domains are in lower-case ASCII."""

    has_mfa: bool
    operators_need_mfa: bool
    sign_up: str
    sign_up_domains: tuple[str, ...]
    oidc: OidcSettings | None


def read_sign_in_settings(env: Environment) -> SignInSettings:
    """Return the settings. Raises `ImproperlyConfigured`, naming the variable."""
    has_mfa = env.flag("MFA", "on")
    # Without MFA nobody could set a factor up, so the default follows it.
    operators_need_mfa = env.flag("OPERATOR_MFA", "on" if has_mfa else "off")
    if operators_need_mfa and not has_mfa:
        raise ImproperlyConfigured(
            "FLOWPLANE_OPERATOR_MFA is on, but with FLOWPLANE_MFA=off no operator can set up a second factor. "
            "Remove one of them."
        )
    domains = _read_domains("SIGN_UP_DOMAINS", env.text("SIGN_UP_DOMAINS", ""))
    sign_up = _read_sign_up(env, has_domains=bool(domains))
    return SignInSettings(has_mfa, operators_need_mfa, sign_up, domains, _read_oidc(env))


def _read_oidc(env: Environment) -> OidcSettings | None:
    client = env.all_or_none("OIDC_ISSUER", "OIDC_CLIENT_ID", "OIDC_CLIENT_SECRET")
    name, ca_file, is_only = env.text("OIDC_NAME", ""), env.text("OIDC_CA_FILE", ""), env.flag("OIDC_ONLY", "off")
    trusted_domains = _read_domains("OIDC_TRUSTED_DOMAINS", env.text("OIDC_TRUSTED_DOMAINS", ""))
    trusts_unverified, claims = env.flag("OIDC_TRUST_UNVERIFIED", "off"), env.text("OIDC_REQUIRED_CLAIMS", "")
    if trusts_unverified and not trusted_domains:
        raise ImproperlyConfigured("FLOWPLANE_OIDC_TRUST_UNVERIFIED needs FLOWPLANE_OIDC_TRUSTED_DOMAINS.")
    if client is None:
        options = {"NAME": name, "CA_FILE": ca_file, "ONLY": is_only, "TRUSTED_DOMAINS": trusted_domains}
        options["REQUIRED_CLAIMS"] = claims
        if given := [f"FLOWPLANE_OIDC_{option}" for option, value in options.items() if value]:
            raise ImproperlyConfigured(f"FLOWPLANE_OIDC_ISSUER must be set too, because {given[0]} is.")
        return None
    # Providers often show the discovery document's address instead.
    issuer = env.web_address("OIDC_ISSUER").strip().removesuffix("/.well-known/openid-configuration").rstrip("/")
    if issuer.startswith("http://") and urlsplit(issuer).hostname not in _LOOPBACK_HOSTS:
        raise ImproperlyConfigured(f"FLOWPLANE_OIDC_ISSUER is “{issuer}”, but must start with https://.")
    if ca_file:
        try:
            ssl.create_default_context(cafile=ca_file)
        except OSError:
            raise ImproperlyConfigured(
                "FLOWPLANE_OIDC_CA_FILE must name a readable file with certificates in PEM format."
            ) from None
    return OidcSettings(
        issuer=issuer,
        client_id=client["OIDC_CLIENT_ID"].strip(),
        client_secret=client["OIDC_CLIENT_SECRET"].strip(),
        name=name.strip() or "your company account",
        ca_file=ca_file,
        trusted_domains=trusted_domains,
        trusts_unverified=trusts_unverified,
        required_claims=_read_claims(claims),
        is_only=is_only,
    )


def _read_claims(text: str) -> tuple[tuple[str, str], ...]:
    claims: dict[str, str] = {}
    for entry in filter(str.strip, text.split(";")):
        name, _, value = map(str.strip, entry.partition("="))
        if not (name and value) or name in claims:
            raise ImproperlyConfigured(
                f"FLOWPLANE_OIDC_REQUIRED_CLAIMS contains “{entry}”, but must be like hd=example.com;groups=staff, "
                "with each name once."
            )
        claims[name] = value
    return tuple(claims.items())


def _read_sign_up(env: Environment, *, has_domains: bool) -> str:
    text = env.text("SIGN_UP", "domain" if has_domains else "open")
    mode = text.strip().lower()
    if mode not in _SIGN_UP_MODES:
        raise ImproperlyConfigured(f"FLOWPLANE_SIGN_UP is “{text}”, but must be one of: {', '.join(_SIGN_UP_MODES)}.")
    if mode == "domain" and not has_domains:
        raise ImproperlyConfigured("FLOWPLANE_SIGN_UP_DOMAINS must be set too, because FLOWPLANE_SIGN_UP is domain.")
    if mode == "open" and has_domains:
        raise ImproperlyConfigured(
            "FLOWPLANE_SIGN_UP is open, but FLOWPLANE_SIGN_UP_DOMAINS restricts it. Remove one of them."
        )
    return mode


def _read_domains(name: str, text: str) -> tuple[str, ...]:
    domains = []
    for entry in re.findall(r"[^\s,;]+", text) or filter(None, [text]):
        try:
            domains.append(idna.encode(entry.removeprefix("@").removesuffix("."), uts46=True).decode())
        except UnicodeError:
            raise ImproperlyConfigured(
                f"FLOWPLANE_{name} contains “{entry}”, but must be domains such as example.com, separated by commas. "
                "List each subdomain: there are no wildcards."
            ) from None
    return tuple(dict.fromkeys(domains))
