"""Gives the other cells their copies of the first cell's erasures. Each cell keeps its own progress."""

from __future__ import annotations

from typing import TYPE_CHECKING

from msgspec.structs import replace

if TYPE_CHECKING:
    from flowplane_engine.protocol.erasures import Erasure
    from flowplane_engine.protocol.messages import ViewSettings
    from flowplane_engine.view.actions.erasure.erasures import Erasures


def list_for_cell(erasures: Erasures, settings: ViewSettings, cell: int, known_ids: set[str]) -> list[Erasure]:
    """Return the erasures that a cell lacks. A deletion names only keys of its own cell, and so stays there."""
    copies = []
    for erasure in erasures.list_with_restored():
        if erasure.id in known_ids or erasure.is_deletion or erasure.for_cell:
            continue
        # A cell that was added later has nothing to erase, unless a restore brings it something.
        finished_at = 0 if cell in erasure.cell_times else erasure.created_at
        copies.append(
            replace(
                erasure,
                created_at=erasure.cell_times.get(cell, erasure.created_at),
                key_sources=tuple(settings.key_sources.intersection(erasure.key_sources)),
                erased_at=finished_at,
                clean_at=finished_at,
            )
        )
    return copies


def adopt_erasures(erasures: Erasures, settings: ViewSettings, copies: list[Erasure]) -> None:
    """Store copies. One without `key_sources` was made for another cluster's data. Raises `OSError`."""
    missing = [it for it in copies if it.id not in erasures.entries]
    if missing:
        erasures.add(*(replace(it, key_sources=it.key_sources and settings.own_sources) for it in missing))
