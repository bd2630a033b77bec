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
    except Exception as error:  # noqa: BLE001 - report any failure and keep the node running
        reason = explain_failure(kind, error)
        logger.error("%s_failed reason=%s", kind, reason)
        return reason
    return None


def explain_failure(kind: str, error: Exception) -> Reason:
    """Return the reason to report for an error, and log one that was not expected."""
    if isinstance(error, TransferFailed):
        if error.reason is Reason.NODE_FAILED and error.__cause__ is not None:
            logger.error("%s_broke_off reason=%s", kind, describe_failure(error.__cause__))
        return error.reason
    if isinstance(error, TimeoutError):
        return Reason.TIMED_OUT
    logger.error("%s_broke_off reason=%s", kind, describe_failure(error))
    if isinstance(error, OSError) and error.errno == errno.ENOSPC:
        return Reason.DISK_FULL
    return Reason.NODE_FAILED
