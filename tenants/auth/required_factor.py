"""An organization's requirement of a second factor. As for operators, the session must have shown a present one."""

from __future__ import annotations

from django.conf import settings
from django.db.models import Exists, QuerySet
from django.http import HttpRequest
from django.urls import reverse

from tenants.auth.second_factor import shown_factors
from tenants.errors import SecondFactorRequired
from tenants.models import Membership


def with_shown_factor(request: HttpRequest, memberships: QuerySet[Membership]) -> QuerySet[Membership]:
    """Let the query for a session's memberships read what `unmet` needs."""
    shown = shown_factors(request)
    return memberships if shown.query.is_empty() else memberships.annotate(has_shown_factor=Exists(shown))


def is_required(membership: Membership) -> bool:
    """Return whether the member needs a factor. Nobody does once the installation offers none."""
    return membership.organization.requires_second_factor and settings.SIGN_IN.has_mfa


def unmet(membership: Membership) -> SecondFactorRequired | None:
    """Return the refusal of a membership from `with_shown_factor`, or None."""
    if not is_required(membership) or getattr(membership, "has_shown_factor", False):
        return None
    return SecondFactorRequired(
        f"“{membership.organization.name}” requires a second factor. Set one up, or confirm the one that you have.",
        url=f"{settings.PUBLIC_URL}{reverse('member_second_factor')}",
        action="Continue with a second factor",
    )
