"""Rate limits of the REST API and of the token endpoint."""

from __future__ import annotations

from time import monotonic
from typing import TYPE_CHECKING, ClassVar

from django.conf import settings
from django.core.cache import caches
from rest_framework.permissions import SAFE_METHODS
from rest_framework.request import Request
from rest_framework.throttling import SimpleRateThrottle

from common.errors import Temporary
from tenants.actor import Actor

if TYPE_CHECKING:
    # The framework imports its throttles first.
    from rest_framework.views import APIView

WINDOW_SECONDS = 10
TOKEN_WINDOW_SECONDS = 60


class TooManyTokenRequests(Temporary):
    """A secret or an address has used up its requests for this minute."""

    code = "too_many_requests"
    http_status = 429


def count_token(secret_id: str) -> None:
    """Count an authenticated request. Only a secret's holders can use up its limit; a client id is not enough."""
    _count("tokens", secret_id, "This secret has requested too many tokens. Reuse each token until it expires.")


def count_token_failure(address: str, reason: str) -> None:
    """Count a refused request. Valid ones never come here, so they pass from the same address."""
    _count("token_failures", address, f"Too many token requests from this address have failed. {reason}")


def _count(kind: str, whose: str, refusal: str) -> None:
    if not (limit := settings.API_REQUESTS[kind]):
        return
    window, elapsed = divmod(monotonic(), TOKEN_WINDOW_SECONDS)
    counts, key = caches["requests"], f"{kind}:{whose}:{window}"
    # The cache evicts past windows when it is full.
    counts.add(key, 0, timeout=None)
    if counts.incr(key) > limit:
        raise TooManyTokenRequests(refusal, retry_after_seconds=TOKEN_WINDOW_SECONDS - elapsed)


class OrganizationThrottle(SimpleRateThrottle):
    """So many requests within ten seconds, by all members and programs of an organization together.

    Each web process counts for itself: what is shared out is its time, and counting goes on without Redis.
    """

    cache = caches["requests"]
    timer = staticmethod(monotonic)
    is_for_reads: ClassVar[bool]

    def get_rate(self) -> str | None:
        """The setting of this kind of request; None: no limit."""
        return str(settings.API_REQUESTS[str(self.scope)] or "") or None

    def parse_rate(self, rate: str | None) -> tuple[int | None, int | None]:
        """The setting's number, within our window."""
        return (int(rate), WINDOW_SECONDS) if rate else (None, None)

    def get_cache_key(self, request: Request, view: APIView) -> str | None:
        """Whose request it is; None when it is of the other kind, or anybody may make it."""
        actor = request.auth
        if not isinstance(actor, Actor) or (request.method in SAFE_METHODS) is not self.is_for_reads:
            return None
        return f"{self.scope}:{actor.organization_id or actor.principal_id}"


class ReadThrottle(OrganizationThrottle):
    """Of what only reads."""

    scope = "reads"
    is_for_reads = True


class WriteThrottle(OrganizationThrottle):
    """Of what asks for a change."""

    scope = "writes"
    is_for_reads = False
