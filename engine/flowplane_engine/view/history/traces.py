"""Notes what the spans of sampled instances need beyond the other tables."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.core.flow.tracing import is_sampled

if TYPE_CHECKING:
    import sqlite3

    from flowplane_engine.core.records.events import InstanceStarted, JobFailed

_MAX_CACHED: Final = 10_000
# A job may fail forever, and nothing of a running instance is deleted.
MAX_NOTED_ATTEMPTS: Final = 32


class Traces:
    """Writes the tables `traced_instances`, `unsent_spans` and `failed_attempts`."""

    def __init__(self, database: sqlite3.Connection) -> None:
        self._execute = database.execute
        # So that an instance that is not sampled costs no statement.
        self._is_traced: dict[int, bool] = {}

    def add_instance(self, event: InstanceStarted) -> None:
        """Store the `traceparent` of a sampled instance."""
        if self._remember(event.key, is_sampled(event.traceparent)):
            self._execute("REPLACE INTO traced_instances VALUES (?, ?)", (event.key, event.traceparent))

    def end_span(self, instance: int, key: int, parent: int | None, state: str, now: int) -> None:
        """Queue the span of an element that ends."""
        is_traced = self._is_traced.get(instance)
        if is_traced is None:
            found = self._execute("SELECT 1 FROM traced_instances WHERE instance = ?", (instance,)).fetchone()
            is_traced = self._remember(instance, found is not None)
        if is_traced:
            self._execute(
                "INSERT OR IGNORE INTO unsent_spans VALUES (NULL, ?, ?, ?, ?, ?, strftime('%s') * 1000)",
                (instance, key, parent, state, now),
            )

    def add_failure(self, event: JobFailed, now: int) -> None:
        """Store a failed attempt of a sampled instance's job."""
        self._execute(
            "INSERT INTO failed_attempts SELECT e.instance, e.key, ?, e.worker, ? "
            "FROM waits w CROSS JOIN traced_instances USING (instance) CROSS JOIN elements e ON e.key = w.owner "
            "WHERE w.key = ? AND e.attempts <= ?",
            (now, event.retries, event.key, MAX_NOTED_ATTEMPTS),
        )

    def _remember(self, instance: int, is_traced: bool) -> bool:
        if len(self._is_traced) >= _MAX_CACHED:
            self._is_traced.clear()
        self._is_traced[instance] = is_traced
        return is_traced
