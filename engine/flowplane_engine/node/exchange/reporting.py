"""Reports this node to the other cells, and gives its partitions what the core must know of theirs."""

from __future__ import annotations

from collections import Counter
from dataclasses import replace
from typing import TYPE_CHECKING

from flowplane_engine.core.limits.cell_facts import RemotePartitions
from flowplane_engine.core.partitioning import FIRST_PARTITION
from flowplane_engine.core.tables.instances import SignalSubscription
from flowplane_engine.node.cells.reports import NodeReport, PartitionReport
from flowplane_engine.storage.layout import FORMAT

if TYPE_CHECKING:
    from collections.abc import Mapping

    from flowplane_engine.core.state.state import State
    from flowplane_engine.node.exchange.receiving import ShipmentReceiver
    from flowplane_engine.node.partitions.node import Node
    from flowplane_engine.node.partitions.replica import Replica


class CellReporter:
    """Announces at once what other cells must act on. The rest of a report can wait for the links' next tick."""

    def __init__(self, node: Node, receivers: Mapping[int, ShipmentReceiver]) -> None:
        self._node = node
        self._receivers = receivers
        self._terms: dict[int, int] = {}
        self._news: dict[int, tuple[object, ...]] = {}
        node.cells.describe = self._describe
        node.cells.listeners.append(self._follow_reports)
        for replica in node.replicas.values():
            replica.listeners.append(self._notice_change)

    def _notice_change(self, replica: Replica) -> None:
        if not replica.partition.accepts_commands:
            if self._news.pop(replica.id, None):
                del self._terms[replica.id]
                self._node.cells.announce()
            return
        state = replica.state
        stopped = self._receivers[replica.id].list_stopped_subscriptions()
        news = (replica.known_partitions, bool(state.signals), stopped, len(state.latest))
        if news != self._news.get(replica.id):
            self._news[replica.id] = news
            self._terms.setdefault(replica.id, replica.log.last_position)
            self._node.cells.announce()

    def _describe(self) -> NodeReport:
        node = self._node
        layout = node.layout
        own = next(member for member in node.members if member.node_id == layout.node_id)
        leads = {}
        for partition, term in self._terms.items():
            replica = node.replicas[partition]
            if replica.partition.accepts_commands:
                leads[partition] = PartitionReport(
                    term=term,
                    known_partitions=replica.known_partitions,
                    elements=replica.state.count_elements(),
                    has_signals=bool(replica.state.signals),
                    stopped_subscriptions=self._receivers[partition].list_stopped_subscriptions(),
                    signal_starts=_count_signal_starts(replica.state),
                )
        return NodeReport(
            cell=layout.cell,
            # The load is rounded, so that an idle node's reports do not change.
            member=replace(own, node_id=node.cells.own_id, load=round(own.load, 1)),
            is_ready=(node.is_ready or bool(leads)) and not node.is_cut_off and node.state != "stopping",
            max_format=FORMAT,
            leads=leads,
            ready_for=node.growth.ready_for if node.is_ready else 0,
        )

    def _follow_reports(self) -> None:
        node = self._node
        reports = node.cells.partitions
        earlier = node.first_replica.partition.cells.reported
        # Signals that are thrown while the first partition is down start their instances when it returns.
        signal_starts = reports.get(FIRST_PARTITION, earlier).signal_starts
        remote = RemotePartitions(
            has_signals=any(report.has_signals for report in reports.values()),
            stopped_subscriptions=frozenset().union(*(report.stopped_subscriptions for report in reports.values())),
            signal_starts=signal_starts,
        )
        for replica in node.replicas.values():
            replica.partition.cells.reported = remote
            if earlier.stopped_subscriptions - remote.stopped_subscriptions:
                replica.partition.request_commit()


def _count_signal_starts(state: State) -> dict[str, int]:
    if state.partition != FIRST_PARTITION or not state.signal_subscriptions:
        return {}
    names: Counter[str] = Counter()
    for process in state.latest.values():
        if definition := state.instances.get(process.key):
            names.update(wait.name for wait in definition.waits if isinstance(wait, SignalSubscription))
    return dict(names)
