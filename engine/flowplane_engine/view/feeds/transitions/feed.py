"""Reads transitions so that those of each instance are in the log's order.

An export first copies the history, instance by instance. It leaves out what has happened since the copy began, and then
gets that from the journal.
"""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Final

from flowplane_engine.view.feeds.journal import COPIED, Feed, Page
from flowplane_engine.view.feeds.transitions.history import list_history
from flowplane_engine.view.feeds.transitions.journal import NOTE_COLUMNS, Note, TransitionJournal
from flowplane_engine.view.feeds.transitions.transition import Transition, read_transition

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Callable, Iterator

    from flowplane_engine.view.feeds.journal import Position

PAGE_NOTES: Final = 1000
# For a page of one transition, most of a long list would be read in vain.
_SINGLE_NOTES: Final = 16
# A page is held in memory several times while it is sent.
_PAGE_CHARACTERS: Final = 500_000
# The `source` of a position, before it is COPIED.
_NOT_BEGUN: Final = 0
_COPYING: Final = 1

_NEXT_NOTES: Final = f"SELECT number, {NOTE_COLUMNS} FROM transitions WHERE number > ? ORDER BY number LIMIT ?"
_NEXT_INSTANCES: Final = """
SELECT key, CASE WHEN is_partial THEN started_at END, ended_at FROM instances WHERE key > ? ORDER BY key LIMIT ?"""
_LATER: Final = "SELECT change, key, name FROM transitions WHERE instance = ? AND number > ?"


class TransitionFeed(Feed[Transition]):
    """Reads the transitions that an export `wants`. With `since`, it copies none from before that time.

    With `is_single`, a page has one of them, so the position is stored after each request.
    """

    journal = TransitionJournal

    def __init__(
        self,
        database: sqlite3.Connection,
        wants: Callable[[Transition], bool],
        *,
        includes_variables: bool,
        since: int,
        is_single: bool = False,
        complete: Callable[[Transition], Transition] = lambda it: it,
    ) -> None:
        """`complete` adds to each wanted transition."""
        self._complete = complete
        self._database = database
        self._wants = wants
        self._includes_variables = includes_variables
        self._since = since
        self._is_single = is_single

    @property
    def _limit(self) -> int:
        return _SINGLE_NOTES if self._is_single else PAGE_NOTES

    def read(self, position: Position) -> Page[Transition]:
        """Return the next page."""
        page: Page[Transition] = Page(replace(position), [])
        if position.source == _NOT_BEGUN:
            # The tables have all that was noted until now, such as the whole log after a rebuild.
            (last,) = self._database.execute("SELECT max(number) FROM transitions").fetchone()
            page.position.source = _COPYING
            page.position.change = last or position.change
            return page
        characters = 0
        if position.is_copying:
            notes = self._copy(page.position)
        else:
            notes = self._follow(page.position)
        for count, note in enumerate(notes, 1):
            if (transition := self._read(note)) is not None:
                page.records.append(transition)
                characters += sum(len(value) for value in transition.members.values() if isinstance(value, str))
            if count >= self._limit or characters > _PAGE_CHARACTERS or (self._is_single and page.records):
                page.is_full = True
                break
        return page

    def _read(self, note: Note) -> Transition | None:
        if note.change == "set" and not self._includes_variables:
            return None
        transition = read_transition(self._database, note)
        if transition and self._wants(transition):
            return self._complete(transition)
        return None

    def _follow(self, position: Position) -> Iterator[Note]:
        """Yield notes, each after moving the position behind it."""
        for number, *note in self._database.execute(_NEXT_NOTES, (position.change, self._limit)).fetchall():
            position.change = number
            yield Note(*note)

    def _copy(self, position: Position) -> Iterator[Note]:
        """Yield notes, each after moving the position behind it."""
        yield from _finish_instance(position)
        instances = self._database.execute(_NEXT_INSTANCES, (position.row, self._limit)).fetchall()
        for key, restored_at, ended_at in instances:
            if (ended_at is None or ended_at >= self._since) and position.needs_copy(key, ended_at):
                position.begun = self._list_earlier(key, restored_at, position)
                yield from _finish_instance(position)
            position.row = key
        if len(instances) < self._limit:
            position.source = COPIED
            position.row = 0

    def _list_earlier(self, instance: int, restored_at: int | None, position: Position) -> list[Note]:
        later = set(self._database.execute(_LATER, (instance, position.change)))
        # What a snapshot has brought bears the snapshot's time, and may have happened before `since`.
        if self._since and restored_at:
            since = max(self._since, restored_at + 1)
        else:
            since = self._since
        history = list_history(self._database, instance, includes_variables=self._includes_variables)
        return [note for note in history if note.time >= since and (note.change, note.key, note.name) not in later]


def _finish_instance(position: Position) -> Iterator[Note]:
    for note in position.begun[position.offset :]:
        position.offset += 1
        yield note
    if position.begun:
        position.row = position.begun[0].instance
        position.begun = ()
        position.offset = 0
