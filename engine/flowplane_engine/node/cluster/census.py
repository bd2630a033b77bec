"""Which nodes still have their data, and what follows from that for a node whose log server has no files.

Raft relies on each server to remember what it has acknowledged. Empty servers that voted could elect a leader that
lacks acknowledged records, and no node would notice.

Design: docs/design/log.md#lost-disks
"""

from __future__ import annotations

from typing import TYPE_CHECKING

import msgspec

from flowplane_engine.node.partitions.data_loss import DataLoss

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping

    from flowplane_engine.storage.layout import Layout


class DataReport(msgspec.Struct, frozen=True, omit_defaults=True):
    """What a node has of the cluster's data. The defaults describe a node of a release that does not report this.

    Attributes:
        lacks_log: its log server has no files, and is not running.
        has_read_records: it knows that the cluster's current logs have had records.
        is_founder: it is about to create new logs that continue its snapshots.
        complete_until: the last time at which it knew that it had every record, or 0.
        is_outdated: another cell knows of records that the logs lack.
        has_diverged, is_known_elsewhere: see `Node`.
    """

    lacks_log: bool = False
    has_read_records: bool = True
    is_founder: bool = False
    complete_until: int = 0
    is_outdated: bool = False
    has_diverged: bool = False
    is_known_elsewhere: bool = False


class Census:
    """The reports of all nodes that one node can reach, with its own."""

    def __init__(
        self,
        layout: Layout,
        reports: Mapping[int, DataReport],
        known_survivors: Collection[int] = (),
        *,
        requires_data: bool,
    ) -> None:
        """`known_survivors` are the nodes with data that were seen since the loss.

        The cluster does not continue while one of them restarts.
        """
        self._known_survivors = known_survivors
        self._layout = layout
        self._reports = reports
        self._requires_data = requires_data
        self._empty = sorted(node_id for node_id, report in reports.items() if report.lacks_log)
        self._surviving = sorted(node_id for node_id, report in reports.items() if report.has_read_records)
        self.absent_nodes = [node_id for node_id in range(layout.replicas) if node_id not in reports]
        self.has_founder = any(report.is_founder for report in reports.values())

    @property
    def may_begin(self) -> bool:
        """Whether the cluster may get new logs. Any absent node might know that it has had logs before."""
        if self.absent_nodes or self._surviving:
            return False
        return self.has_founder or not self._requires_data

    @property
    def has_majority(self) -> bool:
        """Whether a majority of the log servers' nodes can be reached, and have their files."""
        return self._layout.replicas - len(self.absent_nodes) - len(self._empty) >= self._layout.majority

    def find_loss(self) -> DataLoss | None:
        """Describe the loss, if it is certain that most log servers have lost their files, or have outdated ones."""
        outdated = {node_id for node_id, report in self._reports.items() if report.is_outdated}
        are_most_empty = len(self._empty) >= self._layout.majority
        if not (are_most_empty or outdated) or self.may_begin:
            return None
        if self.absent_nodes and not self._surviving:
            # The cluster may be new, or its founder may still be preparing its data.
            return None
        last = self._layout.replicas - 1
        if not self._surviving and self._reports[last].is_known_elsewhere:
            # What the other cells know is enough to begin again, so one empty node stands in for a survivor.
            return DataLoss(self._empty, [last], [], None, last, is_outdated=True)
        complete_until = max(report.complete_until for report in self._reports.values())
        absent = sorted({*self.absent_nodes, *self._known_survivors} - self._reports.keys())
        have_all_stopped = are_most_empty or outdated.union(self._empty) == self._reports.keys()
        # Nodes without a log server go first. They are heard only for as long as a survivor's log server runs.
        if self._surviving and not absent and have_all_stopped:
            next_node = self._surviving[-1]
        else:
            next_node = None
        if outdated:
            # The nodes may have taken an older copy for complete.
            return DataLoss(self._empty, self._surviving, absent, None, next_node, is_outdated=True)
        return DataLoss(self._empty, self._surviving, absent, complete_until or None, next_node)
