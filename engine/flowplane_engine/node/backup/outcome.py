"""Runs a transfer so that no failure of it can stop the node."""

from __future__ import annotations

import asyncio
import errno
import logging
from typing import TYPE_CHECKING, Final

from flowplane_engine.node.backup.contents import Reason, TransferFailed
from flowplane_engine.support.redaction import describe_failure

if TYPE_CHECKING:
    from collections.abc import Awaitable

logger = logging.getLogger(__name__)

TIMEOUT_SECONDS: Final = 900.0


async def run_transfer(kind: str, work: Awaitable[None], seconds: float = TIMEOUT_SECONDS) -> Reason | None:
    """Return why the work has failed, and log that. Return None if it has succeeded."""
    try:
        async with asyncio.timeout(seconds):
            await work
    except TransferFailed as error:
        reason = error.reason
    except TimeoutError:
        reason = Reason.TIMED_OUT
    except Exception as error:  # noqa: BLE001 - report any failure and keep the node running
        logger.error("%s_broke_off reason=%s", kind, describe_failure(error))
        is_full = isinstance(error, OSError) and error.errno == errno.ENOSPC
        if is_full:
            reason = Reason.DISK_FULL
        else:
            reason = Reason.NODE_FAILED
    else:
        return None
    logger.error("%s_failed reason=%s", kind, reason)
    return reason
