"""Applies the events of `core.records.import_events`."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Protocol

from flowplane_engine.core.records import events as e
from flowplane_engine.core.records.import_rows import ImportLedger

if TYPE_CHECKING:
    from collections.abc import Callable

    from flowplane_engine.core.tables.instances import ElementInstance


class _Tables(Protocol):
    """What these events change in `State`."""

    instances: dict[int, ElementInstance]
    import_ledger: ImportLedger

    def correct_starts(self, time: int, count: int) -> None: ...


def find_import_appliers(state: _Tables) -> dict[type[e.Event], Callable[[Any], None]]:
    """Return the functions that apply these events to a state."""

    def reset(event: e.LedgerReset) -> None:
        state.import_ledger = ImportLedger(source=event.source)

    def note_deployment(event: e.DeploymentImported) -> None:
        state.import_ledger.deployments[event.former_id] = event.keys

    def note_tree(event: e.TreeNoted) -> None:
        if event.entry is None:
            del state.import_ledger.trees[event.former_id]
        else:
            state.import_ledger.trees[event.former_id] = event.entry
        if event.started:
            state.correct_starts(event.time, event.started)

    def restore_element(event: e.ElementRestored) -> None:
        state.instances[event.key].entered_children = event.entered_children

    return {
        e.LedgerReset: reset,
        e.DeploymentImported: note_deployment,
        e.TreeNoted: note_tree,
        e.ElementRestored: restore_element,
        e.TreeDiscarded: lambda _: None,
    }
