"""Predict the steps of a change, for previews and for an operation's progress. This module has no side effects."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace

from provisioning.domain.enums import StepKind
from provisioning.domain.spec import DesiredCluster, ObservedCluster, ObservedNode, ReleaseState, TaskState
from provisioning.planner import (
    Action,
    FinishDeletion,
    NodeIds,
    RemoveCluster,
    RepairDrift,
    RetireNodes,
    SetFreeze,
    StartEngine,
    StopEngine,
    next_action,
)


def list_steps(desired: DesiredCluster, observed: ObservedCluster) -> tuple[StepKind, ...]:
    """Return the remaining steps, by running the planner against the expected result of each action."""
    steps: list[StepKind] = []
    while action := next_action(desired, observed):
        if not steps or steps[-1] is not action.step:
            steps.append(action.step)
        if isinstance(action, FinishDeletion):
            break
        observed = _expected_after(action, desired, observed)
    return tuple(steps)


def _expected_after(action: Action, desired: DesiredCluster, observed: ObservedCluster) -> ObservedCluster:
    """Return the state that should be observed once the action has succeeded."""
    # Assume that a data loss is resolved. No action succeeds before that, so a forecast would never end.
    observed = replace(observed, data_loss=None)
    match action:
        case StartEngine():
            return _after_start(action.node_ids, desired, observed)
        case StopEngine():
            nodes = _with_stopped(observed.nodes, action.node_ids)
            all_stopped = not any(node.running for node in nodes)
            return replace(observed, nodes=nodes, available=not all_stopped and observed.available)
        case SetFreeze():
            number = desired.placement.frozen_for
            nodes = tuple(replace(node, frozen_for=number, is_frozen=bool(number)) for node in observed.nodes)
            return replace(observed, nodes=nodes)
        case RepairDrift():
            return replace(observed, drift="")
        case RetireNodes():
            return replace(
                observed, nodes=tuple(node for node in observed.nodes if node.node_id not in action.node_ids)
            )
        case RemoveCluster() | FinishDeletion():
            return ObservedCluster(release=observed.release)
        case _:
            return _after_step(action.step, desired, observed)


def _after_start(node_ids: NodeIds, desired: DesiredCluster, observed: ObservedCluster) -> ObservedCluster:
    before = [observed.node(node_id) for node_id in node_ids]
    others = [node for node in observed.nodes if node.node_id not in node_ids]
    started = [
        ObservedNode(node_id, running=True, digest=desired.digest, release=desired.release.version)
        for node_id in node_ids
    ]
    is_upgraded = any(node.release not in ("", desired.release.version) for node in before)
    is_restored = any(not node.has_desired_data for node in before)
    # With several nodes, an upgrade keeps no copy of the data. A copy would lack what the others acknowledge later.
    keeps_copy = is_restored or (is_upgraded and desired.size.nodes == 1)
    return replace(
        observed,
        exists=True,
        nodes=tuple(sorted([*others, *started], key=lambda node: node.node_id)),
        drift="",
        available=observed.available and bool(others),
        keeps_previous=observed.keeps_previous or keeps_copy,
    )


def _with_stopped(nodes: Iterable[ObservedNode], stopped_ids: NodeIds) -> tuple[ObservedNode, ...]:
    """Return all nodes as they are observed once those with these ids have stopped."""
    updated = []
    for node in nodes:
        if node.node_id in stopped_ids:
            updated.append(replace(node, running=False, stopping=False, responds=False, healthy=False))
        else:
            updated.append(node)
    return tuple(updated)


def _after_step(step: StepKind, desired: DesiredCluster, observed: ObservedCluster) -> ObservedCluster:
    stopping_ids = tuple(node.node_id for node in observed.nodes if node.stopping)
    match step:
        case StepKind.PREPARE_RELEASE:
            return replace(observed, release=ReleaseState.READY)
        case StepKind.RESTORE_DATA:
            return replace(observed, data=TaskState.DONE)
        case StepKind.AWAIT_HEALTHY | StepKind.ROLLING_RESTART:
            nodes = _with_stopped(observed.nodes, stopping_ids)
            healthy = tuple(replace(node, healthy=node.running, responds=node.running) for node in nodes)
            return replace(observed, nodes=healthy, available=True, open_partitions=desired.size.partitions)
        case StepKind.TAKE_BACKUP:
            return replace(observed, backup=TaskState.DONE)
        case StepKind.DISCARD_PREVIOUS:
            return replace(observed, keeps_previous=False)
        case _:
            return replace(observed, nodes=_with_stopped(observed.nodes, stopping_ids))
