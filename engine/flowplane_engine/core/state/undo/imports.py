"""Undoes the events of an import."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.core.records import events as e
from flowplane_engine.core.state.state import HOUR_MS
from flowplane_engine.core.state.undo.entries import plan_all, plan_attribute, restore_entry

if TYPE_CHECKING:
    from flowplane_engine.core.state.state import State
    from flowplane_engine.core.state.undo.entries import Plan, Undo


def _plan_tree(state: State, event: e.TreeNoted) -> Undo:
    trees = state.import_ledger.trees
    hour = event.time // HOUR_MS
    return plan_all(
        (restore_entry, trees, event.former_id, trees.get(event.former_id)),
        (restore_entry, state.started_by_hour, hour, state.started_by_hour.get(hour)),
    )


PLANS: Final[dict[type[e.Event], Plan]] = {
    e.LedgerReset: lambda state, _: plan_attribute(state, "import_ledger"),
    e.DeploymentImported: lambda state, event: (restore_entry, state.import_ledger.deployments, event.former_id, None),
    e.TreeNoted: _plan_tree,
    e.ElementRestored: lambda state, event: plan_attribute(state.instances[event.key], "entered_children"),
    e.TreeDiscarded: lambda *_: plan_all(),
}
