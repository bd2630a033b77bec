"""When a request is repeated, what a status means, and which headers a tenant may set."""

from __future__ import annotations

import re
import time
from contextlib import suppress
from email.utils import parsedate_to_datetime
from enum import Enum, auto
from http import HTTPStatus
from itertools import count
from typing import TYPE_CHECKING, Final, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Container, Iterator

_MAX_RETRY_AFTER_SECONDS: Final = 600.0
# More than any pause needs, and few enough for a float.
_MAX_DOUBLINGS: Final = 32
HEADER_NAME: Final = re.compile(r"[!#$%&'*+.^_`|~0-9a-z-]+")
_OWN_HEADERS: Final = re.compile("host|connection|content-.*|transfer-encoding|te|upgrade|expect")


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
    """All in which the sender treats one kind of server differently from another.

    Attributes:
        noun: what errors call the server.
        timeout_seconds: for a whole request.
        max_response_bytes: about as much of a response's body is read.
        deferring: the statuses that ask for a retry, if the server's protocol has its own list.
        obeys_retry_after: after such a status, the next request waits as long as that header says.
    """

    noun: str = "receiver"
    timeout_seconds: float = 30
    max_response_bytes: int = 0
    deferring: Container[int] = (HTTPStatus.REQUEST_TIMEOUT, HTTPStatus.TOO_MANY_REQUESTS, *range(500, 1000))
    obeys_retry_after: bool = False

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


def read_retry_after(retry_after: bytes) -> float:
    """Return the seconds that a header Retry-After asks for, by a number or a date."""
    seconds = 0.0
    with suppress(ValueError, OverflowError):
        text = retry_after.decode()
        seconds = float(text) if text.isdigit() else parsedate_to_datetime(text).timestamp() - time.time()
    return min(max(seconds, 0), _MAX_RETRY_AFTER_SECONDS)


def clean_header(name: str, value: str) -> tuple[str, str]:
    """Return a tenant's header without what people add in typing. Raises `ValueError`."""
    name, value = name.strip().removesuffix(":").lower(), value.strip()
    if not HEADER_NAME.fullmatch(name) or not re.fullmatch("[ -~]+", value):
        raise ValueError("A header needs a name without spaces, and a value of one line. Both must be ASCII.")
    if _OWN_HEADERS.fullmatch(name):
        raise ValueError("The export sets the headers about the connection and the content itself. Leave them out.")
    return name, value
