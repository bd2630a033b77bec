"""Tries a server while somebody waits. The setting is saved whatever the result, because a server may just be down."""

import asyncio
import logging
from contextvars import ContextVar
from typing import TYPE_CHECKING, Annotated, Final, Literal, NotRequired, TypedDict

from flowplane_engine.protocol.types import about
from flowplane_engine.support.redaction import describe_failure
from flowplane_engine.view.outbound.errors import RemoteFailed

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

logger = logging.getLogger(__name__)

# A server that says nothing is given up after this time.
PROBE_SECONDS: Final = 3.0
# A server that responds may need many round trips. This is below the time for which a node waits for the view.
_RESPONDING_SECONDS: Final = 7.0
_on_response: ContextVar[Callable[[], None]] = ContextVar("on_response", default=lambda: None)


class Probe(TypedDict):
    """The result of trying the server. The setting is saved in any case."""

    outcome: Annotated[
        Literal["passed", "inconclusive", "failed"], about("If it is `inconclusive`, only real use will tell.")
    ]
    detail: Annotated[str, about("What the try has shown, for people.")]


class Probed(TypedDict):
    """A setting that was just saved."""

    probe: NotRequired[
        Annotated[Probe, about("From engine 1.7.0 on, after a creation or a change, unless it is paused.")]
    ]


class Inconclusive(Exception):
    """The server responds, but does not show whether real requests will succeed."""


def note_response() -> None:
    """Tell the probe that has caused a request, if there is one, that the server has responded."""
    _on_response.get()()


async def run_probe(attempt: Awaitable[str], seconds: float = _RESPONDING_SECONDS) -> Probe:
    """Await an attempt, which returns a sentence on what it has seen, or raises `RemoteFailed` or `Inconclusive`."""
    seconds = min(max(seconds, 0), max(PROBE_SECONDS, _RESPONDING_SECONDS))
    began_at = asyncio.get_running_loop().time()
    limit = asyncio.timeout(min(seconds, PROBE_SECONDS))
    has_responded = False

    def extend() -> None:
        nonlocal has_responded
        if not (has_responded or limit.expired()):
            has_responded = True
            limit.reschedule(began_at + seconds)

    token = _on_response.set(extend)
    try:
        async with limit:
            return {"outcome": "passed", "detail": await attempt}
    except Inconclusive as error:
        return {"outcome": "inconclusive", "detail": str(error)}
    except RemoteFailed as error:
        return {"outcome": "failed", "detail": str(error)}
    except TimeoutError:
        if has_responded:
            detail = (
                f"The server responds, but the test did not finish within {seconds:.0f} s. "
                "It is slow, or names another host that does not respond."
            )
        else:
            seconds = min(seconds, PROBE_SECONDS)
            detail = f"The server did not respond within {seconds:.0f} s. It is slow, or a firewall is in the way."
        return {"outcome": "inconclusive", "detail": detail}
    except Exception as error:  # noqa: BLE001 - the response must arrive, because only it has the new secret
        logger.error("probe_crashed reason=%s", describe_failure(error))
        return {"outcome": "failed", "detail": "The test failed unexpectedly. An operator finds the reason in the log."}
    finally:
        _on_response.reset(token)
