"""When a request is repeated, and what a status means."""

from __future__ import annotations

from enum import Enum, auto
from http import HTTPStatus
from itertools import count
from typing import TYPE_CHECKING, Final, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Container, Iterator

# More than any pause needs, and few enough for a float.
_MAX_DOUBLINGS: Final = 32


class Backoff(NamedTuple):
    """Pauses that double with each failure in a row."""

    first_seconds: float
    max_seconds: float

    def after(self, failures: int) -> float:
        """Return the seconds to wait after this many failures."""
        return min(self.first_seconds * 2.0 ** min(failures - 1, _MAX_DOUBLINGS), self.max_seconds)

    def pauses(self) -> Iterator[float]:
        """Yield the seconds to wait after each failure."""
        return map(self.after, count(1))


ALERT_BACKOFF: Final = Backoff(5, 900)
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
    """All in which the HTTP client treats one kind of server differently from another.

    Attributes:
        noun: what errors call the server.
        timeout_seconds: for a whole request.
        max_response_bytes: about as much of a response's body is read.
        deferring: the statuses that ask for a retry, if the server's protocol has its own list.
    """

    noun: str = "receiver"
    timeout_seconds: float = 30
    max_response_bytes: int = 0
    deferring: Container[int] = (HTTPStatus.REQUEST_TIMEOUT, HTTPStatus.TOO_MANY_REQUESTS, *range(500, 1000))

    def classify(self, status: int) -> Outcome:
        """Return what a status means."""
        if status < HTTPStatus.MULTIPLE_CHOICES:
            return Outcome.ACCEPTED
        if status < HTTPStatus.BAD_REQUEST:
            return Outcome.REDIRECTED
        return Outcome.DEFERRED if status in self.deferring else Outcome.REJECTED

    def describe_refusal(self, status: int) -> str | None:
        """Return a sentence, unless this status confirms a request."""
        outcome = self.classify(status)
        advice = " Redirects are not followed, so use the final URL." if outcome is Outcome.REDIRECTED else ""
        return None if outcome is Outcome.ACCEPTED else f"The {self.noun} responded with {status}.{advice}"
