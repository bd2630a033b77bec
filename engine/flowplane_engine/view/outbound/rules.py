"""When a request is repeated, and what a status means."""

from __future__ import annotations

from enum import Enum, auto
from http import HTTPStatus
from typing import TYPE_CHECKING, Final, NamedTuple

from flowplane_shared.backoff import Backoff
from flowplane_shared.webhooks import TEMPORARY_STATUSES

if TYPE_CHECKING:
    from collections.abc import Container

EXPORT_BACKOFF: Final = Backoff(1, 60)
SOURCE_BACKOFF: Final = Backoff(0.25, 15)


class Outcome(Enum):
    """What a status says about a request."""

    ACCEPTED = auto()
    REDIRECTED = auto()
    # The same request may succeed later.
    DEFERRED = auto()
    REJECTED = auto()


class HttpRules(NamedTuple):
    """The settings of the HTTP client that depend on the kind of server.

    Attributes:
        noun: what errors call the server.
        timeout_seconds: for a whole request.
        max_response_bytes: about as much of a response's body is read.
        deferring: the statuses that ask for a retry, if the server's protocol has its own list.
    """

    noun: str = "receiver"
    timeout_seconds: float = 30
    max_response_bytes: int = 0
    deferring: Container[int] = (*TEMPORARY_STATUSES, *range(600, 1000))

    def classify(self, status: int) -> Outcome:
        """Return what a status means."""
        if status < HTTPStatus.MULTIPLE_CHOICES:
            return Outcome.ACCEPTED
        if status < HTTPStatus.BAD_REQUEST:
            return Outcome.REDIRECTED
        if status in self.deferring:
            return Outcome.DEFERRED
        return Outcome.REJECTED

    def describe_refusal(self, status: int) -> str | None:
        """Return a sentence, unless this status confirms a request."""
        outcome = self.classify(status)
        advice = ""
        if outcome is Outcome.REDIRECTED:
            advice = " Redirects are not followed, so use the final URL."
        if outcome is Outcome.ACCEPTED:
            return None
        return f"The {self.noun} responded with {status}.{advice}"
