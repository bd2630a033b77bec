"""Tells an outage of the database from an error that one row has caused."""

from __future__ import annotations

import psycopg
from django.db import InterfaceError, OperationalError
from psycopg.errors import IdleInTransactionSessionTimeout, ReadOnlySqlTransaction


class NoResponse(psycopg.OperationalError):
    """The database has been silent for longer than a statement may take, so its connection was given up."""


def is_unavailable(error: BaseException) -> bool:
    """Return whether a statement failed because the database is down, is read-only, or closed the session.

    Such an error is not caused by a row, and the connection may be lost. Django reports the last two cases as
    `InternalError`, which it also raises for bad rows and bugs, so the cause is checked.
    """
    causes = (IdleInTransactionSessionTimeout, ReadOnlySqlTransaction)
    return isinstance(error, OperationalError | InterfaceError) or isinstance(error.__cause__, causes)
