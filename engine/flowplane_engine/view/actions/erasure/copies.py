"""Gives the other cells their copies of the first cell's erasures. Each cell keeps its own progress."""

from __future__ import annotations

from typing import TYPE_CHECKING

from msgspec.structs import replace

if TYPE_CHECKING:
    from flowplane_engine.protocol.erasures import Erasure
    from flowplane_engine.protocol.messages import ViewSettings
    from flowplane_engine.view.actions.erasure.erasures import Erasures


def list_for_cell(erasures: Erasures, settings: ViewSettings, cell: int, known_ids: set[str]) -> list[Erasure]:
    """Return the erasures that a cell lacks."""
    missing = (it for it in erasures.list_with_restored() if it.is_of_cluster and it.id not in known_ids)
    return [it.copy_for(cell, tuple(settings.key_sources.intersection(it.key_sources))) for it in missing]


def adopt_erasures(erasures: Erasures, settings: ViewSettings, copies: list[Erasure]) -> None:
    """Store copies. One without `key_sources` was made for another cluster's data. Raises `OSError`."""
    missing = [it for it in copies if it.id not in erasures.entries]
    if missing:
        erasures.add(*(replace(it, key_sources=it.key_sources and settings.own_sources) for it in missing))
