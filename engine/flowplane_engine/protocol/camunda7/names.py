"""Ids and times. An id is a key, except that of a definition, which looks like "order:3:2251799813685249"."""

from __future__ import annotations

import re
from contextvars import ContextVar
from functools import lru_cache
from typing import Any, Final

from flowplane_engine.languages.bpmn.assignments import read_time, write_time

# No row has this key. It stands for an id that the engine cannot have made, and that no import has kept.
UNKNOWN_KEY: Final = -1
# The routes at which a node asks the view for the receivers of a message, and for the tasks that a filter lets it lock.
RECEIVERS_PATH: Final = "/message/receivers"
# Here it asks for the top-level instances that use some versions.
ROOTS_PATH: Final = "/process-definition/roots"
# Here it reports the requests that have got 501.
UNSUPPORTED_PATH: Final = "/unsupported-calls"
# The id is any key of the cell that is asked.
CANDIDATES_PATH: Final = "/external-task/candidates/{id}"
FORMER_IDS_PATH: Final = "/former-ids/{id}"
# Here a node reads the details of a failure, which its client gets as plain text.
LOGGED_DETAILS_PATH: Final = "/logged-details/{id}"

# The cluster's zone, for a time without an offset. Whoever begins the work on a request sets it.
TIME_ZONE: Final = ContextVar("time zone", default="")

_KEY: Final = re.compile("[1-9][0-9]{0,17}")


def read_id(given: Any) -> int:
    """Return the key in an id."""
    digits = str(given).rpartition(":")[2]
    if _KEY.fullmatch(digits):
        return int(digits)
    return UNKNOWN_KEY


def write_definition_id(model_id: str, version: int, key: int) -> str:
    """Return the id of a version of a process or a decision."""
    return f"{model_id}:{version}:{key}"


def read_date(given: Any) -> str:
    """Return a client's time as the engine stores it. Raises `ValueError`, whose text says what it expects."""
    # The JavaScript client writes its zone as "UTC+00:00".
    return read_time(re.sub("(UTC|GMT)(?=[-+])", "", str(given)), TIME_ZONE.get())


def write_date(stored: str) -> str:
    """Return a time in the only format that the Java client reads."""
    return read_time(stored).replace("Z", "+0000")


# The tasks of one fetch have the same deadline.
@lru_cache(maxsize=1)
def write_moment(milliseconds: int) -> str:
    """Like `write_date`, for the milliseconds since 1970."""
    return write_time(milliseconds).replace("Z", "+0000")
