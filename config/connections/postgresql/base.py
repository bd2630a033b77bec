"""Django's PostgreSQL backend, with limits on how long a server may be silent.

TCP notices only a peer that is gone. A proxy in front of a failed server still acknowledges every packet.
"""

from __future__ import annotations

import time
from collections.abc import Generator
from functools import partial
from typing import Any

import psycopg
from django.db.backends.postgresql import base

from tenants.db_errors import NoResponse

HEALTH_CHECK_SECONDS = 5.0
# By role. The owner's migrations and backups may take any time.
STATEMENT_SECONDS = {"flowplane_app": 25.0, "flowplane_system": 120.0}


class DatabaseWrapper(base.DatabaseWrapper):
    """Closes a connection that stays silent, so that the next request or task opens a new one."""

    _is_checking_health = False

    def get_new_connection(self, conn_params: dict[str, Any]) -> Any:
        """Connect, and watch each of the connection's waits."""
        connection = super().get_new_connection(conn_params)
        connection.wait = partial(self._wait, connection)
        return connection

    def is_usable(self) -> bool:
        """Return whether the server responds promptly."""
        self._is_checking_health = True
        try:
            return super().is_usable()
        finally:
            self._is_checking_health = False

    def _wait(self, connection: psycopg.Connection[Any], steps: Generator[Any, Any, Any], **options: Any) -> Any:
        return type(connection).wait(connection, self._watch(connection, steps), **options)

    def _watch(self, connection: psycopg.Connection[Any], steps: Generator[Any, Any, Any]) -> Generator[Any, Any, Any]:
        """Pass on psycopg's steps. It resumes them several times a second, also if the socket is not ready."""
        # While a password is changed, the role has a second login with this suffix.
        role = self.settings_dict["USER"].removesuffix("_next")
        limit = HEALTH_CHECK_SECONDS if self._is_checking_health else STATEMENT_SECONDS.get(role)
        silent_seconds = 0.0
        try:
            awaited = next(steps)
            while True:
                began_at = time.monotonic()
                ready = yield awaited
                # A long pause of this process is not the server's silence.
                silent_seconds = 0.0 if ready else silent_seconds + min(time.monotonic() - began_at, 1.0)
                if limit and silent_seconds > limit:
                    connection.pgconn.finish()
                    raise NoResponse(f"The database has not responded for {limit:g} s.")
                awaited = steps.send(ready)
        except StopIteration as end:
            return end.value
