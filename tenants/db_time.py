"""Database time, the only time source. A host's clock may be an hour off, and hosts never agree exactly."""

from __future__ import annotations

from datetime import datetime

from django.db import connection


def database_now() -> datetime:
    """Return the value of `Now()`, for code that cannot use an expression. One statement."""
    with connection.cursor() as cursor:
        cursor.execute("SELECT statement_timestamp()")
        now: datetime = cursor.fetchone()[0]
    return now
