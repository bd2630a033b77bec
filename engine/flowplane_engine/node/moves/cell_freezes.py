"""Passes a freeze on to the other cells, and learns when they have stopped their work."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.core.records.freeze import Freeze

if TYPE_CHECKING:
    from collections.abc import Callable

    from flowplane_engine.node.partitions.node import Node

_FACT: Final = "seal"


class _FreezeFact(msgspec.Struct, frozen=True):
    """A node's newest freeze, and whether its whole cell is quiet for that one."""

    freeze: Freeze
    is_quiet: bool


class CellFreezes:
    """Cells exchange freezes in any order, as the nodes of one cell do."""

    def __init__(self, node: Node, is_own_cell_quiet: Callable[[], bool]) -> None:
        self._node = node
        self._is_own_cell_quiet = is_own_cell_quiet
        self._announced = b""
        self._facts: list[tuple[int, _FreezeFact]] = []
        node.cells.share(_FACT, self._describe)
        node.cells.listeners.append(self._follow_reports)

    def are_others_quiet(self, number: int) -> bool:
        """Return whether every other cell with data is quiet for a freeze. One that is not reached may be serving."""
        quiet = {cell for cell, fact in self._facts if fact.is_quiet and fact.freeze.sealed_for == number}
        return quiet | {self._node.layout.cell} >= set(self._node.list_cells())

    def announce_change(self) -> None:
        """Tell the other cells now, if anything has changed."""
        if (fact := self._describe()) != self._announced:
            self._announced = fact
            self._node.cells.announce()

    def _describe(self) -> bytes:
        freeze = self._node.freeze.current
        if not freeze.number:
            return b""
        return msgspec.msgpack.encode(_FreezeFact(freeze, self._is_own_cell_quiet()))

    def _follow_reports(self) -> None:
        self._facts = [
            (report.cell, msgspec.msgpack.decode(report.facts[_FACT], type=_FreezeFact))
            for report in self._node.cells.reports.values()
            if report.facts.get(_FACT)
        ]
        for _, fact in self._facts:
            self._node.freeze.follow_other_cell(fact.freeze)
