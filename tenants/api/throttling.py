"""Rate limits of the REST API and of the token endpoint."""

from __future__ import annotations

from time import monotonic
from typing import TYPE_CHECKING, ClassVar

from django.conf import settings
from django.core.cache import caches
from rest_framework.permissions import SAFE_METHODS
from rest_framework.request import Request
from rest_framework.throttling import SimpleRateThrottle

from common import pools
from common.errors import Temporary
from tenants.actor import Actor

if TYPE_CHECKING:
    # REST framework's views import the throttle classes, so a runtime import would be circular.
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
    """Count a failed request. Valid requests are not counted here, so they still succeed from the same address."""
    _count("token_failures", address, f"Too many token requests from this address have failed. {reason}")


def count_device_code(address: str) -> None:
    """Count a request for a device code. It needs no secret, so it has the same limit as failures."""
    _count("token_failures", f"device:{address}", "This address has started too many logins. Try again in a minute.")


def _count(kind: str, subject: str, message: str) -> None:
    if not (limit := settings.API_REQUESTS[kind]):
        return
    window, elapsed = divmod(monotonic(), TOKEN_WINDOW_SECONDS)
    counts, key = caches["requests"], f"{kind}:{subject}:{window}"
    # The cache evicts past windows when it is full.
    counts.add(key, 0, timeout=None)
    if counts.incr(key) > limit:
        raise TooManyTokenRequests(message, retry_after_seconds=TOKEN_WINDOW_SECONDS - elapsed)


class OrganizationThrottle(SimpleRateThrottle):
    """Limits an organization's requests per ten seconds, across all its members and credentials.

    Each web process counts separately, because its own time is the shared resource. This also works without Redis.
    """

    cache = caches["requests"]
    timer = staticmethod(monotonic)
    is_for_reads: ClassVar[bool]

    def get_rate(self) -> str | None:
        """Return the configured limit for this kind of request, or None for no limit."""
        return str(settings.API_REQUESTS[str(self.scope)] or "") or None

    def parse_rate(self, rate: str | None) -> tuple[int | None, int | None]:
        """Return the limit and the window in seconds."""
        return (int(rate), WINDOW_SECONDS) if rate else (None, None)

    def get_cache_key(self, request: Request, view: APIView) -> str | None:
        """Return the counter's key, or None if the request is anonymous or belongs to the other throttle."""
        actor = request.auth
        if not isinstance(actor, Actor) or (request.method in SAFE_METHODS) is not self.is_for_reads:
            return None
        if pools.is_repeated():  # its first run was counted
            return None
        return f"{self.scope}:{actor.organization_id or actor.principal_id}"


class ReadThrottle(OrganizationThrottle):
    """Limits read requests."""

    scope = "reads"
    is_for_reads = True


class WriteThrottle(OrganizationThrottle):
    """Limits write requests."""

    scope = "writes"
    is_for_reads = False
