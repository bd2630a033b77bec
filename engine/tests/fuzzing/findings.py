"""Notices the failures of a target, also those that the engine only logs, and keeps one input for each."""

import logging
import sys
import traceback
from pathlib import Path

from flowplane_engine.languages.defects import DEFECTS


class TooSlow(BaseException):
    """An input takes too much CPU time. This passes the engine's guards, which catch `Exception`."""


class _ErrorHandler(logging.Handler):
    def __init__(self):
        super().__init__(logging.ERROR)
        self.errors = []

    def emit(self, record):
        _, error, _ = record.exc_info or sys.exc_info()
        self.errors.append(error or AssertionError(record.getMessage()))


def list_failures(read, data):
    """Return the exceptions that reading an input raises or logs."""
    handler = _ErrorHandler()
    logging.root.addHandler(handler)
    log = DEFECTS.log
    DEFECTS.log = handler.errors.append
    try:
        read(data)
    except (Exception, TooSlow) as error:  # noqa: BLE001 - the fuzzer goes on after a finding
        handler.errors.append(error)
    finally:
        DEFECTS.log = log
        logging.root.removeHandler(handler)
    return handler.errors


def keep_finding(folder, error, data):
    """Write an input and its traceback, unless a shorter input has failed at the same place."""
    frames = traceback.extract_tb((error.__cause__ or error).__traceback__)
    own = [frame for frame in frames if "flowplane_engine" in frame.filename] or frames
    place = f"{Path(own[-1].filename).stem}-{own[-1].lineno}" if own else "log"
    path = folder / f"{type(error).__name__}-{place}.input"
    if not path.exists() or len(data) < path.stat().st_size:
        path.write_bytes(data)
        path.with_suffix(".txt").write_text("".join(traceback.format_exception(error)), errors="replace")
