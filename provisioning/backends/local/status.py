"""A cache of each node's status. The watch process writes it, so observers need not query the node."""

from __future__ import annotations

import time
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import asdict, fields, replace

from flowplane_shared.sleep import SleepPhase
from provisioning.backends.engine.node import NodeReport, NodeStatus, report_of_sleeper
from provisioning.backends.local.client import node_of
from provisioning.backends.local.files import read_json, write_json
from provisioning.backends.local.layout import NodeFolder
from provisioning.backends.local.process import ProcessId
from provisioning.backends.local.sleep import find_phase, lacks_room
from provisioning.domain.client_limits import NodeClients
from provisioning.domain.data_loss import DataLoss
from provisioning.domain.sleep import ObservedSleep
from provisioning.errors import RegionUnreachable

# How long a saved status is used instead of a request.
FRESH_SECONDS = 5.0


def save_report(node: NodeFolder, process: ProcessId, report: NodeReport) -> None:
    """Save the status that a process has just reported."""
    loss = report.data_loss.to_json() if report.data_loss else None
    content = {**asdict(report), "data_loss": loss, "at": time.monotonic()}
    # The cluster may be deleted, or its disk full. Observers then query the node themselves.
    try:
        write_json(node.status, {**process.to_record(), **content})
    except OSError:
        with suppress(OSError):
            node.status.unlink()


def forget_reports(nodes: Iterable[NodeFolder]) -> None:
    """Delete saved statuses that are known to be outdated."""
    for node in nodes:
        node.status.unlink(missing_ok=True)


def ask_for_report(node: NodeFolder, process: ProcessId) -> NodeReport:
    """Return a running node's status without waking it."""
    if lacks_room(node.data, process):
        return NodeReport(NodeStatus.NO_RESPONSE, sleep=ObservedSleep(lacks_room=True))
    if (phase := find_phase(node.data, process)) is None:
        report = node_of(node).report()
        # It may have fallen asleep during the request.
        if report.status is NodeStatus.SERVING or (phase := find_phase(node.data, process)) is None:
            return report
    return report_of_sleeper(phase)


def find_report(node: NodeFolder, process: ProcessId) -> tuple[NodeReport, float]:
    """Return a running node's status with its age in seconds: the saved one if it is fresh, or else a new one."""
    with suppress(RegionUnreachable, LookupError, ValueError, TypeError):
        saved = read_json(node.status)
        age_seconds = time.monotonic() - saved["at"]
        if ProcessId.from_record(saved) == process and age_seconds < FRESH_SECONDS:
            report = NodeReport(**{field.name: saved[field.name] for field in fields(NodeReport)})
            if (phase := saved["sleep"]["phase"]) not in (None, SleepPhase.OFF):
                # The watch asks such a node rarely. The age still tells the caller that a watch runs.
                return ask_for_report(node, process), age_seconds
            report = replace(report, sleep=ObservedSleep(**saved["sleep"] | {"phase": phase and SleepPhase(phase)}))
            # JSON has no tuples.
            state, message = report.history
            damaged = tuple((number, found_at) for number, found_at in report.damaged_backups)
            report = replace(report, history=(state, message), damaged_backups=damaged)
            report = replace(report, unreachable_cells=tuple(report.unreachable_cells))
            report = replace(report, clients=NodeClients.from_status(saved["clients"]))
            loss = DataLoss.from_json(saved["data_loss"]) if saved["data_loss"] else None
            return replace(report, status=NodeStatus(report.status), data_loss=loss), age_seconds
    return ask_for_report(node, process), 0.0
