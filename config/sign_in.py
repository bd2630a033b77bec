"""Reads and checks the sign-in settings. docs/sign-in.md describes them."""

from __future__ import annotations

import re
from dataclasses import dataclass

import idna
from django.core.exceptions import ImproperlyConfigured

from config.env import Environment

_SIGN_UP_MODES = ("open", "closed", "domain", "invitation")


@dataclass(frozen=True, slots=True)
class SignInSettings:
    """How users get an account and sign in. Domains are in lower-case ASCII."""

    has_mfa: bool
    operators_need_mfa: bool
    sign_up: str
    sign_up_domains: tuple[str, ...]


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
    return SignInSettings(has_mfa, operators_need_mfa, _read_sign_up(env, has_domains=bool(domains)), domains)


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
