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
from flowplane_engine.view.stalls.stall import Reason, Stall

if TYPE_CHECKING:
    from flowplane_engine.protocol.messages import ViewSettings
    from flowplane_engine.view.sources.position import Position, Tally
    from flowplane_engine.view.sources.source import Source

_SUMMARY: Final = "A restore has taken back the messages of a Kafka source"


def follow_timeline(source: Source, position: Position, settings: ViewSettings, now: int) -> bool:
    """Relate the position to the engine's present data, before the source reads. Return whether the tally changed."""
    tally = position.tally
    earlier = tally.timeline
    if source.message is None or earlier == settings.timeline:
        return False
    tally.timeline = settings.timeline
    tally.missed = []
    # The timeline goes back in a copy, and with the rollback of a restore.
    if not tally.has_begun or (earlier or 0) >= settings.timeline:
        return True
    if restored := _read_offsets(settings):
        packed = restored.positions.get(source.id, b"")
        reads_all = source.start == "earliest" and source.created_at > restored.time
        position.compare_with_backup(
            packed and zlib.decompress(packed), 0 if reads_all else max(restored.time, source.created_at)
        )
        tally.restored_at = now
        tally.backup_time = restored.time
    elif earlier is not None:
        tally.loss = Loss(
            now, _SUMMARY, "The backup's offsets are not known. Let the source go back to the restored time."
        )
    return True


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
