"""Reads and checks the sign-in settings. docs/sign-in.md describes them."""

from __future__ import annotations

from dataclasses import dataclass

from django.core.exceptions import ImproperlyConfigured

from config.env import Environment


@dataclass(frozen=True, slots=True)
class SignInSettings:
    """How users get an account and sign in."""

    has_mfa: bool
    operators_need_mfa: bool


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
    return SignInSettings(has_mfa, operators_need_mfa)
