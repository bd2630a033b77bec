"""Finds the records whose messages a restore has taken back. Outside events stay, so this is only for messages."""

from __future__ import annotations

import zlib
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.protocol.entries import RestoredOffsets
from flowplane_engine.storage.versions import RESTORED_OFFSETS
from flowplane_engine.view.sources.losses import Loss
from flowplane_engine.view.sources.position import Departure
from flowplane_engine.view.stalls.stall import Reason, Stall

if TYPE_CHECKING:
    from flowplane_engine.protocol.messages import ViewSettings
    from flowplane_engine.view.sources.position import Position, Tally
    from flowplane_engine.view.sources.source import Source

_SUMMARY: Final = "A restore has taken back the messages of a Kafka source"
_KEPT_DEPARTURES: Final = 3


def follow_timeline(source: Source, position: Position, settings: ViewSettings, now: int) -> bool:
    """Relate the position to the engine's present data, before the source reads. Return whether the tally changed."""
    tally = position.tally
    if source.message is None or (tally.timeline, tally.origin) == (settings.timeline, settings.origin):
        return False
    # A move changes only the origin.
    if tally.has_begun and tally.timeline != settings.timeline:
        _compare_with_data(source, position, settings, now)
    tally.timeline = settings.timeline
    tally.origin = settings.origin
    return True


def _compare_with_data(source: Source, position: Position, settings: ViewSettings, now: int) -> None:
    tally = position.tally
    restored = _read_offsets(settings)
    packed = restored.positions.get(source.id, b"") if restored else b""
    backup = packed and zlib.decompress(packed)
    departure = next((it for it in tally.departures if it.origin == settings.origin), None)
    is_unchanged = backup == position.dump()
    is_rollback = (tally.timeline or 0) > settings.timeline
    if is_rollback and departure:
        tally.departures.remove(departure)
        _note_missed(source, position, departure.dump, departure.time, now)
        return
    if tally.timeline is not None and not is_rollback:
        _note_departure(position, now)
    if is_unchanged:
        # As in a copy, the position is the backup's own, with any offer that was open then.
        return
    # After a rollback, these offsets are those of an older restore, and the data has got more since.
    if restored and not (is_rollback and backup):
        _note_missed(source, position, backup, restored.time, now)
    elif is_rollback and not (tally.departures or backup):
        # The source began after the restore that is rolled back.
        _note_missed(source, position, b"", source.created_at - 1, now)
    elif tally.timeline is not None:
        tally.missed = []
        tally.loss = Loss(
            now, _SUMMARY, "The backup's offsets are not known. Let the source go back to the restored time."
        )


def _note_departure(position: Position, now: int) -> None:
    tally = position.tally
    earlier = tally.departures
    # Dumps within dumps would double the size with each restore.
    tally.departures = []
    tally.departures = [Departure(tally.origin, now, position.dump()), *earlier][:_KEPT_DEPARTURES]


def _note_missed(source: Source, position: Position, dump: bytes, time: int, now: int) -> None:
    position.tally.restored_at = now
    position.tally.backup_time = time
    reads_all = source.start == "earliest" and source.created_at > time
    position.compare_with_backup(dump, 0 if reads_all else max(time, source.created_at))


def find_missed(source_id: str, tally: Tally) -> Stall | None:
    """Return a stall until a person has decided about the missed records."""
    if not tally.missed:
        return None
    explanation = "The source had read records after the restored time. The restored instances have not got them."
    advice = "Let the source read these records again from the backup's offsets, or dismiss them."
    return Stall(
        Reason.LAGGING_SOURCE, _SUMMARY, explanation, advice, 0, tally.restored_at, source_id, variant="restore"
    )


def _read_offsets(settings: ViewSettings) -> RestoredOffsets | None:
    with suppress(OSError, msgspec.MsgspecError, UnicodeError):
        restored = msgspec.json.decode(Path(settings.data, RESTORED_OFFSETS).read_bytes(), type=RestoredOffsets)
        if restored.timeline == settings.timeline:
            return restored
    return None
