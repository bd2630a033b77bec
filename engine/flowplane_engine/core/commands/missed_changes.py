"""Finds the deployments, deletions and settings that a partition has confirmed without applying them.

Before data format 7, no log can keep a request that has failed (`core.commands.failed_requests`), so the first
partition must send it again.
"""

from __future__ import annotations

from hashlib import blake2b
from typing import TYPE_CHECKING

import msgspec
from msgspec.structs import replace

from flowplane_engine.core.commands.failed_requests import list_subjects
from flowplane_engine.core.partitioning import FIRST_PARTITION
from flowplane_engine.core.records import requests

if TYPE_CHECKING:
    from collections.abc import Iterator

    from flowplane_engine.core.state.state import State


class Inventory(msgspec.Struct):
    """What a partition has after `received` requests of the first one. `variables` is a digest."""

    received: int
    deployed: set[int]
    deleted: set[int]
    controls: requests.Controls
    variables: bytes
    job_limits: dict[str, requests.JobAmount]
    has_deferred: bool


def take_inventory(state: State) -> Inventory:
    """Describe a partition's versions and settings."""
    return Inventory(
        received=state.received.get(FIRST_PARTITION, 0),
        deployed=set(state.catalogue.deployed),
        deleted=set(state.catalogue.deleted),
        # Each partition shifts these times when its clock is set back.
        controls=replace(state.controls, pauses=()),
        variables=blake2b(msgspec.msgpack.encode(state.cluster_variables.rows), digest_size=16).digest(),
        job_limits={job_type: share.grant.limit for job_type, share in state.job_shares.own.items()},
        has_deferred=bool(state.deferred_requests),
    )


def list_missed(first: State, receiver: int, inventory: Inventory) -> list[requests.PartitionRequest] | None:
    """Return the requests that a partition needs again, or None if that cannot be told now."""
    outbox = first.outboxes[receiver]
    if inventory.has_deferred or not outbox.delivered <= inventory.received <= outbox.sent:
        return None
    differences = list(_list_differences(first, inventory))
    if not differences:
        return []
    in_transit = {subject for _, it in outbox.read(inventory.received, outbox.sent) for subject in list_subjects(it)}
    return [request for request in differences if in_transit.isdisjoint(list_subjects(request))] or None


def _list_differences(first: State, other: Inventory) -> Iterator[requests.PartitionRequest]:
    own = take_inventory(first)
    if own.controls != other.controls:
        yield first.controls
    if own.variables != other.variables:
        yield requests.SetClusterVariables(first.cluster_variables.rows, is_complete=True)
    for job_type in sorted(own.job_limits.keys() | other.job_limits.keys()):
        if own.job_limits.get(job_type) != other.job_limits.get(job_type):
            yield requests.GrantShare(job_type, own.job_limits.get(job_type, requests.NO_JOBS))
    if missing := own.deployed - other.deployed - other.deleted:
        yield from (resource for resource in first.resources.by_key.values() if resource.key in missing)
        yield from (process for process in first.processes.list_packed() if process.key in missing)
    yield from map(requests.DeleteResource, sorted(own.deleted & other.deployed))
