"""Keeps the change log within its limits, and selects from it. The first partition and the view each have a part."""

from __future__ import annotations

from collections import Counter
from operator import attrgetter
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.core.records.changes import Change, Fields

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

# The limits are for each setting and each kind, so that a script which keeps changing one value displaces no others.
MAX_OF_SUBJECT: Final = 100
MAX_OF_KIND: Final = 1000
MAX_SUBJECT_BYTES: Final = 512 * 1024
MAX_KIND_BYTES: Final = 1024 * 1024


class ChangeFilter(msgspec.Struct, frozen=True):
    """Which entries are wanted.

    Attributes:
        text: a part of a setting's name or id, of a model's id, or of a note.
        resource_keys: only the deployments that have added one of these versions.
        related_to: only the entry with this id, and the others about its subject.
        before_id, limit: the page, where 0 leaves nothing out.
    """

    kinds: tuple[str, ...] = ()
    text: str = ""
    author: str = ""
    resource_keys: frozenset[int] = frozenset()
    related_to: int = 0
    before_id: int = 0
    limit: int = 0


class ChangePage(msgspec.Struct):
    """Entries, the newest first. With `related_to`, `current` has the values that its subject has now."""

    changes: list[Change]
    total: int
    current: Fields | None = None


def add_change(log: Sequence[Change], change: Change) -> list[Change]:
    """Return a log with an entry, which may replace one of the same id. The oldest entry comes first."""
    if log and change.id <= log[-1].id:
        return [change if it.id == change.id else it for it in log]
    surplus = find_surplus([*(it for it in log if it.kind == change.kind), change])
    return [*(it for it in log if it.id not in surplus), change]


def find_surplus(of_kind: Sequence[Change]) -> set[int]:
    """Return the ids of the oldest entries, which exceed a limit. Each setting's own limits spare its last entry."""
    counts = Counter[str]()
    sizes = Counter[str]()
    kept_count = kept_bytes = 0
    surplus = set()
    for change in reversed(of_kind):
        size = len(msgspec.msgpack.encode(change))
        counts[change.subject] += 1
        sizes[change.subject] += size
        count = counts[change.subject]
        if count > MAX_OF_SUBJECT or (count > 1 and sizes[change.subject] > MAX_SUBJECT_BYTES):
            surplus.add(change.id)
            continue
        kept_count += 1
        kept_bytes += size
        if kept_count > MAX_OF_KIND or (kept_count > 1 and kept_bytes > MAX_KIND_BYTES):
            surplus.add(change.id)
    return surplus


def find_change(log: Iterable[Change], change_id: int) -> Change | None:
    """Return the entry with an id."""
    return next((it for it in log if it.id == change_id), None)


def select_changes(log: Sequence[Change], wanted: ChangeFilter) -> ChangePage:
    """Return one page of the matching entries."""
    found = [it for it in log if _matches(it, wanted)]
    if wanted.related_to:
        change = find_change(found, wanted.related_to)
        found = list(filter(change.shares_subject, found)) if change else []
    page = [it for it in found if not wanted.before_id or it.id < wanted.before_id]
    page.sort(key=attrgetter("id"), reverse=True)
    return ChangePage(page[: wanted.limit or None], len(found))


def _matches(change: Change, wanted: ChangeFilter) -> bool:
    if (wanted.kinds and change.kind not in wanted.kinds) or wanted.author not in ("", change.author):
        return False
    if wanted.resource_keys and wanted.resource_keys.isdisjoint(it.key for it in change.versions):
        return False
    texts = change.name, change.subject, change.note, *(it.model_id for it in change.versions)
    return any(wanted.text.casefold() in it.casefold() for it in texts)
