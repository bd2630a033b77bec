"""Describes unexpected exceptions for the log, without their messages: these may hold workflow data."""

from __future__ import annotations

import logging
import traceback
from pathlib import Path

FRAMES = 6


def describe_failure(error: BaseException) -> str:
    """Name an exception's type and where it came from, the innermost place first."""
    frames = traceback.extract_tb(error.__traceback__)[-FRAMES:]
    locations = [f"{Path(frame.filename).name}:{frame.lineno} {frame.name}" for frame in reversed(frames)]
    return f"{type(error).__name__} at {' < '.join(locations) or 'an unknown location'}"


def start_logging() -> None:
    """Send this process's log to its standard error."""
    logging.basicConfig(format="%(asctime)s %(levelname)s %(name)s %(message)s", level=logging.INFO)
    logging.getLogger("asyncio").addFilter(_redact)


def _redact(record: logging.LogRecord) -> bool:
    """The event loop reports a failure that nothing waits for with its message, and with a callback's arguments."""
    if record.exc_info and (error := record.exc_info[1]):
        record.msg, record.args, record.exc_info = "task_failed reason=%s", (describe_failure(error),), None
    return True
