"""Tries a server while somebody waits. The setting is saved whatever the result, because a server may just be down."""

from __future__ import annotations

import asyncio
import logging
from typing import TYPE_CHECKING, Annotated, Final, Literal, NotRequired, TypedDict

from flowplane_engine.protocol.types import about
from flowplane_engine.support.redaction import describe_failure
from flowplane_engine.view.outbound.errors import RemoteFailed

if TYPE_CHECKING:
    from collections.abc import Awaitable

logger = logging.getLogger(__name__)

# This is well below the time for which a node and the control plane wait for the view.
PROBE_SECONDS: Final = 3.0


class Probe(TypedDict):
    """The result of trying the server. The setting is saved in any case."""

    outcome: Annotated[
        Literal["passed", "inconclusive", "failed"], about("If it is `inconclusive`, only real use will tell.")
    ]
    detail: str


class Probed(TypedDict):
    """A setting that was just saved."""

    probe: NotRequired[
        Annotated[Probe, about("From engine 1.7.0 on, after a creation or a change, unless it is paused.")]
    ]


class Inconclusive(Exception):
    """The server responds, but does not show whether real requests will succeed."""


async def run_probe(attempt: Awaitable[str], seconds: float = PROBE_SECONDS) -> Probe:
    """Await an attempt, which returns a sentence on what it has seen, or raises `RemoteFailed` or `Inconclusive`."""
    seconds = min(max(seconds, 0), PROBE_SECONDS)
    try:
        async with asyncio.timeout(seconds):
            return {"outcome": "passed", "detail": await attempt}
    except Inconclusive as error:
        return {"outcome": "inconclusive", "detail": str(error)}
    except RemoteFailed as error:
        return {"outcome": "failed", "detail": str(error)}
    except TimeoutError:
        detail = f"The server did not respond within {seconds:.0f} s. It is slow, or a firewall is in the way."
        return {"outcome": "inconclusive", "detail": detail}
    except Exception as error:  # noqa: BLE001 - the response must arrive, because only it has the new secret
        logger.error("probe_crashed reason=%s", describe_failure(error))
        return {"outcome": "failed", "detail": "The test failed unexpectedly. An operator finds the reason in the log."}
