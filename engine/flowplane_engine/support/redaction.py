"""Describes unexpected exceptions for the log, without their messages: these may hold workflow data."""

from __future__ import annotations

import traceback
from pathlib import Path

FRAMES = 6


def describe_failure(error: BaseException) -> str:
    """Name an exception's type and where it came from, the innermost place first."""
    frames = traceback.extract_tb(error.__traceback__)[-FRAMES:]
    locations = [f"{Path(frame.filename).name}:{frame.lineno} {frame.name}" for frame in reversed(frames)]
    return f"{type(error).__name__} at {' < '.join(locations) or 'an unknown location'}"
