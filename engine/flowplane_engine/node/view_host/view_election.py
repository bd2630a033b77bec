"""Decides from the heartbeats which view is active.

This only decides who tries. The lease among the settings decides who may write
(`view.settings.replication.replicator`). `node.cluster.heartbeats` decides when a node counts as dead, and
`view_keeper` decides how long a chosen view waits before it takes over.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.protocol.roles import EARLIER_VIEW_NODE, Fitness, ViewReport

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from flowplane_engine.storage.layout import Layout

# A view that starts may yet find a gap in its files, so it goes ahead only if no other gets ready in this time.
_PATIENCE_SECONDS: Final = 20.0


class Election:
    """What one node knows about the cluster's views at one moment.

    Attributes:
        views: the reports of the running nodes that have a view.
        has_earlier_view: node 0 runs a release before 1.7.0, whose view is the only one.
        is_mixed: some node runs such a release. A rollback would then lose what the view of node 0 does not have.
    """

    def __init__(self, layout: Layout, reports: Mapping[int, ViewReport | None]) -> None:
        self.views = {node_id: report for node_id, report in reports.items() if report and node_id < layout.replicas}
        self.has_earlier_view = EARLIER_VIEW_NODE in reports and reports[EARLIER_VIEW_NODE] is None
        self._is_complete = all(node_id in reports for node_id in range(layout.replicas))
        self._majority = layout.majority
        self.is_mixed = None in reports.values()

    @property
    def active(self) -> int | None:
        """The node whose view answers requests."""
        if self.has_earlier_view:
            return EARLIER_VIEW_NODE
        terms = {node_id: view.term for node_id, view in sorted(self.views.items()) if view.is_active}
        return max(terms, key=terms.__getitem__, default=None)

    @property
    def generation(self) -> int:
        """The newest generation, or 0."""
        if self.has_earlier_view:
            return 0
        return max((view.generation for view in self.views.values()), default=0)

    def choose_founder(self, vacant_seconds: float = 0) -> int | None:
        """Return the node whose files begin a generation.

        All nodes must run, because any may have the best files. But a restore or its rollback gives each node the whole
        history, so a majority that has it waits only for a while.
        """
        has_history = sum(view.is_restoring for view in self.views.values()) >= self._majority
        may_begin = self._is_complete or (has_history and vacant_seconds >= _PATIENCE_SECONDS)
        if self.generation or self.has_earlier_view or not may_begin:
            return None
        ranks = {node_id: (view.has_files, view.term, -node_id) for node_id, view in self._list_candidates().items()}
        return max(ranks, key=ranks.__getitem__, default=None)

    def choose_successor(self, vacant_seconds: float) -> int | None:
        """Return the node that should make its view active, if none is."""
        ranks = {
            node_id: (view.fitness, -view.last_gap, view.term, -node_id)
            for node_id, view in self._list_candidates().items()
            if view.generation == self.generation != 0 and view.fitness
        }
        best = max(ranks, key=ranks.__getitem__, default=None)
        is_early = best is not None and ranks[best][0] == Fitness.STARTING and vacant_seconds < _PATIENCE_SECONDS
        if is_early or self.active is not None:
            return None
        return best

    def choose_source(self, own_id: int, tried: Sequence[int] = ()) -> int | None:
        """Return the node whose files are the best to copy. Among equals, it is the least tried one, or this one."""
        ranks = {
            node_id: (
                view.has_files,
                view.rebuilt_at,
                min(view.fitness, Fitness.BEHIND),
                -view.last_gap,
                view.is_replicated,
                -tried.count(node_id),
                node_id == own_id,
            )
            for node_id, view in self.views.items()
            if view.generation == self.generation != 0 and not view.is_restoring
        }
        return max(ranks, key=ranks.__getitem__, default=None)

    def has_other_current(self, node_id: int | None) -> bool:
        """Return whether another node's view could replace this one's at once."""
        others = (view for other_id, view in self._list_candidates().items() if other_id != node_id and view.is_needed)
        return any(view.fitness == Fitness.CURRENT and view.generation == self.generation for view in others)

    def has_other_with_space(self, node_id: int) -> bool:
        """Return whether another node can keep the history that this one has no disk space for."""
        others = (view for other_id, view in self._list_candidates().items() if other_id != node_id and view.has_room)
        return any(view.fitness >= Fitness.STARTING and view.generation == self.generation for view in others)

    def is_quiet_for(self, freeze_number: int) -> bool:
        """Return whether the active view has stopped for a freeze.

        It has the lease, so no unreachable view can write.
        """
        return {view.quiet_for for view in self.views.values() if view.is_active} == {freeze_number}

    def _list_candidates(self) -> dict[int, ViewReport]:
        return {
            node_id: view for node_id, view in self.views.items() if node_id == EARLIER_VIEW_NODE or not self.is_mixed
        }
