"""Finds the work that a defect keeps from being done, and that has no instance to show an incident."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.core.records import requests
from flowplane_engine.protocol.messages import Defect

if TYPE_CHECKING:
    from collections.abc import Iterable

    from flowplane_engine.core.state.state import State
    from flowplane_engine.node.partitions.node import Node

DEFERRED_FACT: Final = "deferred changes"
# This stands for any setting, among the keys of versions.
SETTINGS_KEY: Final = 0


def find_changed_key(request: requests.PartitionRequest) -> int:
    """Return the key of the version that a request adds or deletes, or else `SETTINGS_KEY`."""
    if isinstance(request, requests.AddProcess | requests.AddResource | requests.DeleteResource):
        return request.key
    return SETTINGS_KEY


def list_own_deferred(node: Node) -> set[int]:
    """Return the keys of the changes that a partition of this cell has failed to apply."""
    failed = (it.request for state in node.list_states() for it in (*state.deferred_requests, *state.skipped_requests))
    return {find_changed_key(request) for request in failed if not isinstance(request, requests.ReturnMessage)}


def list_deferred(node: Node) -> set[int]:
    """Like `list_own_deferred`, for all cells."""
    facts = filter(None, (report.facts.get(DEFERRED_FACT) for report in node.cells.reports.values()))
    return list_own_deferred(node).union(*map(msgspec.msgpack.decode, facts))


def describe_defects(node: Node) -> dict[int, Defect]:
    """Return the first defect of each of this cell's partitions that has one."""
    return node.list_peer_defects() | find_defects_in(node.list_states())


def find_defects_in(states: Iterable[State]) -> dict[int, Defect]:
    """Like `describe_defects`, for some states. Only a leader's state has skipped requests and failed pages."""
    defects = {}
    for state in states:
        if failed := state.deferred_requests or state.skipped_requests:
            defects[state.partition] = Defect(_name_request(failed[0].request), failed[0].time)
        elif state.pages.failed_pages:
            work = f"the timers of the instance or message {min(state.pages.failed_pages)}"
            defects[state.partition] = Defect(work, state.now)
    return defects


def _name_request(request: requests.PartitionRequest) -> str:
    match request:
        case requests.AddProcess():
            return f"version {request.version} of the process “{request.process_id}”"
        case requests.AddDecisions():
            return f"version {request.version} of the file “{request.resource_name}”"
        case requests.AddForm():
            return f"version {request.version} of the form “{request.form_id}”"
        case requests.DeleteResource():
            return f"the deletion of the version with the key {request.key}"
        case requests.ReturnMessage():
            return f"the message with the key {request.delivery.message_key}"
        case requests.GrantShare() | requests.ReportShare():
            return f"the limit of the job type “{request.job_type}”"
        case requests.SetClusterVariables():
            return "the cluster variables"
    return "a pause, a limit or an added partition"
