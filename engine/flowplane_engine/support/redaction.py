"""Describes unexpected exceptions for the log, without their messages: these may hold workflow data."""

from __future__ import annotations

import logging
import sys
import threading
import traceback
from pathlib import Path

from flowplane_engine.languages.defects import DEFECTS

logger = logging.getLogger(__name__)

FRAMES = 6


def describe_failure(error: BaseException) -> str:
    """Name an exception's type and where it came from, the innermost place first."""
    while isinstance(error, BaseExceptionGroup):
        error = error.exceptions[0]
    frames = traceback.extract_tb(error.__traceback__)[-FRAMES:]
    locations = [f"{Path(frame.filename).name}:{frame.lineno} {frame.name}" for frame in reversed(frames)]
    return f"{type(error).__name__} at {' < '.join(locations) or 'an unknown location'}"


def start_logging() -> None:
    """Send this process's log to its standard error, including what Python would print there about an exception."""
    handler = logging.StreamHandler()
    handler.addFilter(_redact)
    logging.basicConfig(format="%(asctime)s %(levelname)s %(name)s %(message)s", level=logging.INFO, handlers=[handler])
    DEFECTS.log = lambda error: logger.error("expression_failed reason=%s", describe_failure(error))
    sys.excepthook = lambda _kind, error, _trace: _report(error)
    threading.excepthook = lambda failure: _report(failure.exc_value)
    sys.unraisablehook = lambda failure: _report(failure.exc_value)


def _report(error: BaseException | None) -> None:
    if error is not None:
        logger.error("task_failed", exc_info=error)


def _redact(record: logging.LogRecord) -> bool:
    """A library's own text goes too: the event loop's has the arguments of a failed callback."""
    if record.exc_info and (error := record.exc_info[1]):
        record.msg, record.args, record.exc_info = "task_failed reason=%s", (describe_failure(error),), None
    return True
