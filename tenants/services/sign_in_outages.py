"""Records that a sign-in provider fails. Only the web process may reach one, so no periodic job can probe it."""

from __future__ import annotations

from datetime import timedelta

from django.core.cache import cache
from django.db import transaction

from tenants import audit
from tenants.actor import SYSTEM
from tenants.federation.oidc_client import CodeRefused, ProtocolError
from tenants.models import IdentityProvider
from tenants.outbound import OutboundFailed
from tenants.scoping import acting_in

_KEY = "company-sign-in-failure"
_REMEMBERED_FOR = timedelta(hours=1)


def is_outage(error: BaseException | None) -> bool:
    """Return whether the provider or its setup is at fault. Any visitor can bring a wrong code."""
    if isinstance(error, CodeRefused):
        return str(error) not in ("invalid_grant", "invalid_request", "400", "413")
    return isinstance(error, (OutboundFailed, ProtocolError))


def record_failure() -> None:
    """Raise the alert about the installation's provider."""
    cache.set(_KEY, True, _REMEMBERED_FOR.total_seconds())


def record_success() -> None:
    """End that alert."""
    cache.delete(_KEY)


def is_failing() -> bool:
    """Return whether the installation's provider has failed lately, and has signed nobody in since."""
    return bool(cache.get(_KEY))


@transaction.atomic
def record_failure_of(provider: IdentityProvider) -> None:
    """Tell an organization about its own provider, which no operator can repair."""
    with acting_in(provider.organization_id):
        audit.record_once(
            SYSTEM, action="identity_provider.failed", target=provider, changes={}, within=_REMEMBERED_FOR
        )
