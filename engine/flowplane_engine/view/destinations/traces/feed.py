"""Reads the queue of spans that `view.history.traces` writes."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Final

from flowplane_engine.view.destinations.traces.spans import Span, read_spans
from flowplane_engine.view.feeds.journal import COPIED, Feed, Journal, Page
from flowplane_engine.view.history.large_trees import ON_SHORTENING

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Callable, Sequence

    from flowplane_engine.core.flow.tracing import Tracer
    from flowplane_engine.view.feeds.journal import Position, Subscriber

# The batch size of OpenTelemetry's SDKs, which collectors therefore accept.
PAGE_SPANS: Final = 512
_LAST_OF_PAGE: Final = f"SELECT max(number) FROM (SELECT number FROM unsent_spans ORDER BY number LIMIT {PAGE_SPANS})"
_COUNT_LOSS: Final = """
UPDATE span_positions SET lost_count = lost_count + 1
WHERE EXISTS (SELECT 1 FROM unsent_spans WHERE instance = old.key);"""
_COUNT_OMISSION: Final = """
UPDATE span_positions SET lost_count = lost_count + 1
WHERE EXISTS (SELECT 1 FROM unsent_spans WHERE instance = new.key AND element IN (SELECT key FROM omitted_elements));"""


class SpanJournal(Journal):
    """Has no trigger on the elements, which would make the view pay for those that are not sampled."""

    entries = "unsent_spans"
    positions = "span_positions"
    schema = ""

    def _list_triggers(self, _exports: Sequence[Subscriber]) -> list[tuple[str, str]]:
        return [("DELETE ON instances", _COUNT_LOSS), (ON_SHORTENING, _COUNT_OMISSION)]

    def _begin_again(self, _mark: str) -> None:
        """A rebuild queues its spans by itself, so nothing is ever copied."""
        self.database.execute("UPDATE span_positions SET source = ?", (COPIED,))


class SpanFeed(Feed[Span]):
    """Reads the spans in the order in which they ended."""

    journal = SpanJournal

    def __init__(
        self,
        database: sqlite3.Connection,
        tracer: Tracer,
        since: int,
        find_business_key: Callable[[int], str | None] | None,
    ) -> None:
        """Spans that ended before `since` are left out."""
        self._database = database
        self._tracer = tracer
        self._since = since
        self._find_business_key = find_business_key

    def read(self, position: Position) -> Page[Span]:
        """Begin with the first entry, because those that were sent are deleted."""
        last = self._database.execute(_LAST_OF_PAGE).fetchone()[0] or position.change
        if position.copies_from:
            spans = self._database.execute(
                "SELECT number, instance, ended_at FROM unsent_spans WHERE number <= ?", (last,)
            )
            if sent := [str(number) for number, *end in spans.fetchall() if not position.needs_copy(*end)]:
                self._database.execute(f"DELETE FROM unsent_spans WHERE number IN ({', '.join(sent)})")
        found = read_spans(self._database, self._tracer, last, self._since)
        if self._find_business_key is not None:
            for span in found:
                if key := self._find_business_key(int(span.attributes["bpmn.instance.key"])):
                    span.attributes["bpmn.instance.business_key"] = key
        return Page(replace(position, change=last), found)
