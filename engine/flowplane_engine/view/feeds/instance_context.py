"""What lets a receiver relate an exported record to its own data: the business key and the trace."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.core.flow.tracing import clean_traceparent
from flowplane_engine.view.queries.business_keys import identify_instance, read_key

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Mapping

    from flowplane_engine.core.flow.tracing import Tracer
    from flowplane_engine.protocol.key_variables import KeyVariable

_ROOT: Final = "SELECT coalesce((SELECT root FROM instances WHERE key = ?1), ?1)"


def find_business_key(database: sqlite3.Connection, choices: Mapping[str, KeyVariable], instance: int) -> str | None:
    """Return an instance's business key, or else that of its top-level instance."""
    if own := identify_instance(database, choices, instance)[1]:
        return own
    (root,) = database.execute(_ROOT, (instance,)).fetchone()
    return identify_instance(database, choices, root)[1]


def find_traceparent(database: sqlite3.Connection, tracer: Tracer, instance: int) -> str:
    """Return the context of an instance's span. Without a span, it is that of its variable `traceparent`, or ""."""
    if traced := database.execute(
        "SELECT traceparent FROM traced_instances WHERE instance = ?", (instance,)
    ).fetchone():
        _, trace_id, _, flags = traced[0].split("-")
        return f"00-{trace_id}-{tracer.derive_span_id(instance)}-{flags}"
    (root,) = database.execute(_ROOT, (instance,)).fetchone()
    return clean_traceparent(read_key(database, root, "traceparent") or "")
