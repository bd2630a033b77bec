"""The planner: tables for the contentious cases, and properties for the rest."""

from __future__ import annotations

from dataclasses import replace
from typing import Any
from uuid import UUID

import pytest
from hypothesis import given
from hypothesis import strategies as st

from provisioning.domain.enums import StepKind
from provisioning.domain.health import assess
from provisioning.domain.spec import (
    STOP_GRACE_SECONDS,
    BackupRef,
    DesiredCluster,
    DesiredData,
    DesiredRelease,
    DesiredSize,
    Lifecycle,
    ObservedCluster,
    ObservedNode,
    ReleaseState,
    TaskState,
)
from provisioning.forecast import list_steps
from provisioning.planner import (
    Action,
    DiscardPrevious,
    FinishDeletion,
    PrepareRelease,
    RemoveCluster,
    RepairDrift,
    RestoreData,
    RetireNodes,
    StartEngine,
    StopEngine,
    TakeBackup,
    Wait,
    next_action,
)
from tests.provisioning.snapshots import HEALTHY, HEALTHY_NODE, NOTHING, RELEASE, SIZE, STOPPED, desired

NEXT = DesiredRelease("1.2.1")
ROLLING = replace(NEXT, rolls_from=("1.2.0",))
THREE = DesiredSize(nodes=3, partitions=3, replication_factor=3, memory_mib=640, heap_mib=160, disk_mib=1024)
FOUR = replace(THREE, nodes=4)
BACKUP = BackupRef(UUID(int=2), 7)
DRIFT = "Service gateway is missing"


def of_three(**overrides: Any) -> DesiredCluster:
    return desired(**{"size": THREE, **overrides})


DIGEST_OF_THREE = of_three().digest
NODES = (0, 1, 2)
ROLLED_BACK = of_three(release=replace(RELEASE, rolls_from=("1.2.1",)))


def observed_cluster(*observed_nodes: ObservedNode, **overrides: Any) -> ObservedCluster:
    """Return an available cluster with the given nodes, or with three healthy ones."""
    all_nodes = observed_nodes or tuple(up(node_id) for node_id in NODES)
    fields = {"exists": True, "available": True, "release": ReleaseState.READY, **overrides}
    return ObservedCluster(nodes=all_nodes, **fields)


def up(node_id: int, **overrides: Any) -> ObservedNode:
    return replace(HEALTHY_NODE, node_id=node_id, digest=DIGEST_OF_THREE, **overrides)


def down(node_id: int, **overrides: Any) -> ObservedNode:
    return ObservedNode(node_id, digest=DIGEST_OF_THREE, release="1.2.0", **overrides)


def single_node(**overrides: Any) -> ObservedCluster:
    """Return the healthy single-node cluster, with overrides for its node."""
    return replace(HEALTHY, nodes=(replace(HEALTHY_NODE, **overrides),))


# --- one node ---------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("observed", "expected"),
    [
        (NOTHING, PrepareRelease()),
        (replace(NOTHING, release=ReleaseState.FAILED), PrepareRelease()),
        (replace(NOTHING, release=ReleaseState.PREPARING), Wait(StepKind.PREPARE_RELEASE)),
        (replace(NOTHING, release=ReleaseState.READY), StartEngine((0,))),
        (STOPPED, StartEngine((0,))),
        (replace(STOPPED, drift=DRIFT), StartEngine((0,))),
        (replace(HEALTHY, available=False), Wait(StepKind.AWAIT_HEALTHY)),
        (HEALTHY, None),
        (single_node(digest="old"), StopEngine((0,))),
        (single_node(stopping=True, stopping_seconds=1), Wait(StepKind.STOP_ENGINE)),
        (single_node(stopping=True, stopping_seconds=STOP_GRACE_SECONDS), StopEngine((0,))),
    ],
)
def test_next_action_for_a_running_cluster(observed: ObservedCluster, expected: Action | None) -> None:
    assert next_action(desired(), observed) == expected


@pytest.mark.parametrize(
    ("observed", "expected"),
    [
        (NOTHING, None),
        (STOPPED, None),
        (HEALTHY, StopEngine((0,))),
        (single_node(digest="old"), StopEngine((0,))),
        (replace(HEALTHY, drift=DRIFT), StopEngine((0,))),
        (replace(STOPPED, drift=DRIFT), None),
    ],
)
def test_a_suspended_cluster_is_only_stopped(observed: ObservedCluster, expected: Action | None) -> None:
    assert next_action(desired(Lifecycle.SUSPENDED), observed) == expected


@pytest.mark.parametrize(
    ("observed", "expected"), [(NOTHING, FinishDeletion()), (STOPPED, RemoveCluster()), (HEALTHY, RemoveCluster())]
)
def test_a_deleted_cluster_is_removed_until_nothing_is_left(observed: ObservedCluster, expected: Action) -> None:
    assert next_action(desired(Lifecycle.DELETED), observed) == expected


def test_an_outdated_engine_serves_until_its_replacement_can_start() -> None:
    serving = replace(single_node(digest="old"), release=ReleaseState.ABSENT)
    assert next_action(desired(), serving) == PrepareRelease()
    assert next_action(desired(), replace(serving, release=ReleaseState.PREPARING)) == Wait(StepKind.PREPARE_RELEASE)
    assert next_action(desired(), replace(serving, release=ReleaseState.READY)) == StopEngine((0,))


def test_a_healthy_engine_is_left_alone_when_its_release_folder_is_gone() -> None:
    assert next_action(desired(), replace(HEALTHY, release=ReleaseState.ABSENT)) is None


# --- several nodes ----------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("observed", "expected"),
    [
        (replace(NOTHING, release=ReleaseState.READY), StartEngine(NODES)),
        (observed_cluster(), None),
        (observed_cluster(drift=""), None),
        (observed_cluster(drift=DRIFT), RepairDrift()),
        (observed_cluster(up(0), down(1), up(2)), StartEngine((1,))),
        (observed_cluster(up(0), up(1, healthy=False), up(2)), Wait(StepKind.AWAIT_HEALTHY)),
        (observed_cluster(available=False), Wait(StepKind.AWAIT_HEALTHY)),
    ],
)
def test_next_action_for_three_nodes(observed: ObservedCluster, expected: Action | None) -> None:
    assert next_action(of_three(), observed) == expected


def test_nodes_restart_one_at_a_time_and_only_while_the_others_are_healthy() -> None:
    target = of_three(audience="a/2")
    ahead = up(2, release="1.2.0")
    assert next_action(target, observed_cluster()) == StopEngine((2,), StepKind.ROLLING_RESTART)
    stopping = observed_cluster(up(0), up(1), up(2, stopping=True, healthy=False))
    assert next_action(target, stopping) == Wait(StepKind.ROLLING_RESTART)
    assert next_action(target, observed_cluster(up(0), up(1), down(2))) == StartEngine((2,), StepKind.ROLLING_RESTART)
    updated = replace(ahead, digest=target.digest)
    booting = observed_cluster(up(0), up(1), replace(updated, healthy=False))
    assert next_action(target, booting) == Wait(StepKind.ROLLING_RESTART)
    assert next_action(target, observed_cluster(up(0), up(1), updated)) == StopEngine((1,), StepKind.ROLLING_RESTART)
    lost = observed_cluster(up(0), down(1), updated)
    assert next_action(target, lost) == StartEngine((1,), StepKind.ROLLING_RESTART), "a second node was stopped"


def test_an_incompatible_release_restarts_all_nodes_at_once() -> None:
    assert next_action(of_three(release=NEXT), observed_cluster()) == StopEngine(NODES)
    assert next_action(of_three(release=ROLLING), observed_cluster()) == StopEngine((2,), StepKind.ROLLING_RESTART)
    half = observed_cluster(up(0, stopping=True), down(1), down(2))
    assert next_action(of_three(release=NEXT), half) == Wait(StepKind.STOP_ENGINE), (
        "a new node started next to an old one"
    )


def test_a_rolling_upgrade_is_rolled_back_one_node_at_a_time() -> None:
    first, second = (replace(up(node_id), digest="later", release="1.2.1") for node_id in (2, 1))
    rolling = StepKind.ROLLING_RESTART
    assert next_action(ROLLED_BACK, observed_cluster(up(0), second, first)) == StopEngine((2,), rolling)
    unhealthy = replace(second, healthy=False)
    assert next_action(ROLLED_BACK, observed_cluster(up(0), unhealthy, first)) == StopEngine((1,), rolling)
    crashed = replace(unhealthy, running=False, responds=False)
    assert next_action(ROLLED_BACK, observed_cluster(up(0), crashed, first)) == StartEngine((1,), rolling)


def test_an_unhealthy_node_is_replaced_first_and_alone() -> None:
    """Otherwise it would block the rolling restart, even if the change would fix it."""
    target = of_three(audience="a/2")
    updated = replace(up(2), digest=target.digest)
    unhealthy = up(0, healthy=False)
    assert next_action(target, observed_cluster(unhealthy, up(1), up(2))) == StopEngine((0,), StepKind.ROLLING_RESTART)
    assert next_action(target, observed_cluster(unhealthy, up(1), up(2), available=False)) == Wait(
        StepKind.ROLLING_RESTART
    ), "it may hold records that the log has lost"
    assert next_action(target, observed_cluster(unhealthy, up(1), updated)) == StopEngine(
        (0,), StepKind.ROLLING_RESTART
    )
    assert next_action(of_three(release=ROLLING), observed_cluster(unhealthy, up(1), up(2))) == StopEngine(
        (0,), StepKind.ROLLING_RESTART
    )
    two = observed_cluster(unhealthy, up(1, healthy=False), up(2))
    assert next_action(target, two) == Wait(StepKind.ROLLING_RESTART), "a second node was stopped"
    current = observed_cluster(up(0), up(1), replace(updated, healthy=False))
    assert next_action(target, current) == Wait(StepKind.ROLLING_RESTART), "a serving node was stopped"
    assert next_action(target, observed_cluster(available=False)) == Wait(StepKind.ROLLING_RESTART)
    joining = observed_cluster(up(0), up(1), up(2), up(3, healthy=False))
    assert next_action(replace(target, size=FOUR), joining) == StopEngine((3,), StepKind.ROLLING_RESTART)


LATER = of_three(release=ROLLING)


@pytest.mark.parametrize(
    ("target", "observed"),
    [
        (LATER, observed_cluster(drift=DRIFT, release=ReleaseState.PREPARING)),
        (LATER, observed_cluster(drift=DRIFT)),
        (of_three(release=NEXT), observed_cluster(drift=DRIFT)),
        (of_three(), observed_cluster(up(0), down(1), up(2), drift=DRIFT)),
        (of_three(), observed_cluster(up(0), down(1), up(2), drift=DRIFT, release=ReleaseState.ABSENT)),
        (of_three(), observed_cluster(up(0), up(1), up(2, stopping=True), drift=DRIFT)),
        (of_three(data=DesiredData(5, BACKUP)), observed_cluster(drift=DRIFT, data=TaskState.RUNNING)),
    ],
)
def test_drift_is_repaired_before_any_other_action(target: DesiredCluster, observed: ObservedCluster) -> None:
    assert next_action(target, observed) == RepairDrift()
    assert next_action(target, replace(observed, drift="")) != RepairDrift()


def test_drift_is_not_repaired_while_all_nodes_are_stopping() -> None:
    stopping = observed_cluster(*(up(node_id, stopping=True) for node_id in NODES), drift=DRIFT)
    assert next_action(of_three(release=NEXT), stopping) == Wait(StepKind.STOP_ENGINE)


def test_a_node_that_has_exited_starts_before_a_new_one() -> None:
    assert next_action(of_three(size=FOUR), observed_cluster(up(0), down(1), up(2))) == StartEngine((1,))
    stopped = observed_cluster(down(0), down(1), down(2), available=False)
    assert next_action(of_three(size=FOUR), stopped) == StartEngine((0, 1, 2, 3))


def test_a_new_node_only_has_to_start() -> None:
    target = of_three(size=FOUR)
    assert next_action(target, observed_cluster()) == StartEngine((3,))
    others = [up(node_id) for node_id in NODES]
    assert next_action(target, observed_cluster(*others, up(3, healthy=False))) == Wait(StepKind.AWAIT_HEALTHY)
    assert next_action(target, observed_cluster(*others, up(3))) is None


@pytest.mark.parametrize("surplus", [up(3), up(3, healthy=False), up(3, stopping=True), down(3)])
def test_a_node_is_retired_only_while_the_desired_nodes_are_healthy(surplus: ObservedNode) -> None:
    assert next_action(of_three(), observed_cluster(up(0), up(1), up(2), surplus)) == RetireNodes((3,))
    unhealthy = observed_cluster(up(0), up(1, healthy=False), up(2), surplus)
    assert next_action(of_three(), unhealthy) == Wait(StepKind.AWAIT_HEALTHY)
    assert next_action(of_three(), observed_cluster(up(0), down(1), up(2), surplus)) == StartEngine((1,))


# --- data -------------------------------------------------------------------------------------------------------------

RESTORED = of_three(data=DesiredData(5, BACKUP))


def stale(**overrides: Any) -> ObservedCluster:
    """Return three nodes that still run on the data from before a restore."""
    return observed_cluster(*(up(node_id, has_desired_data=False) for node_id in NODES), **overrides)


def test_previous_data_is_served_until_the_restored_data_is_ready() -> None:
    assert next_action(RESTORED, stale(data=TaskState.ABSENT)) == RestoreData()
    assert next_action(RESTORED, stale(data=TaskState.RUNNING)) == Wait(StepKind.RESTORE_DATA)
    assert next_action(RESTORED, stale(data=TaskState.FAILED)) == RestoreData()
    assert next_action(RESTORED, stale(data=TaskState.ABSENT, release=ReleaseState.ABSENT)) == PrepareRelease()
    assert next_action(RESTORED, stale()) == StopEngine(NODES)
    stopped = observed_cluster(*(down(node_id, has_desired_data=False) for node_id in NODES), available=False)
    assert next_action(RESTORED, stopped) == StartEngine(NODES, StepKind.START_ENGINE)


def test_nodes_on_different_timelines_never_run_together() -> None:
    mixed = observed_cluster(up(0), up(1, has_desired_data=False), down(2))
    action = next_action(RESTORED, mixed)
    assert isinstance(action, StopEngine)
    assert 1 in action.node_ids
    surplus = observed_cluster(down(0), down(1), down(2), up(3, has_desired_data=False))
    assert next_action(RESTORED, surplus) == StopEngine((3,))


def test_rollback_data_is_discarded_once_the_cluster_is_healthy() -> None:
    assert next_action(of_three(), observed_cluster(keeps_previous=True)) == DiscardPrevious()
    assert next_action(of_three(), observed_cluster(keeps_previous=True, available=False)) == Wait(
        StepKind.AWAIT_HEALTHY
    )


def test_a_backup_is_taken_by_a_healthy_engine() -> None:
    target = of_three(backup=BACKUP)
    assert next_action(target, observed_cluster()) == TakeBackup()
    assert next_action(target, observed_cluster(backup=TaskState.RUNNING)) == Wait(StepKind.TAKE_BACKUP)
    assert next_action(target, observed_cluster(backup=TaskState.FAILED)) == TakeBackup()
    assert next_action(target, observed_cluster(backup=TaskState.DONE)) is None
    assert next_action(target, observed_cluster(available=False)) == Wait(StepKind.AWAIT_HEALTHY)
    assert next_action(target, observed_cluster(up(0), down(1), up(2))) == StartEngine((1,))


# --- simulation -------------------------------------------------------------------------------------------------------

NEW = (StepKind.PREPARE_RELEASE, StepKind.START_ENGINE, StepKind.AWAIT_HEALTHY)
REPLACED = (StepKind.STOP_ENGINE, StepKind.START_ENGINE, StepKind.AWAIT_HEALTHY)


@pytest.mark.parametrize(
    ("target", "observed", "steps"),
    [
        (desired(), NOTHING, NEW),
        (of_three(), NOTHING, NEW),
        (desired(), STOPPED, (StepKind.START_ENGINE, StepKind.AWAIT_HEALTHY)),
        (desired(audience="a/2"), HEALTHY, REPLACED),
        (of_three(audience="a/2"), observed_cluster(), (StepKind.ROLLING_RESTART, StepKind.AWAIT_HEALTHY)),
        (desired(Lifecycle.SUSPENDED), HEALTHY, (StepKind.STOP_ENGINE,)),
        (desired(Lifecycle.DELETED), HEALTHY, (StepKind.REMOVE, StepKind.FINISH_DELETION)),
        (desired(), HEALTHY, ()),
        (desired(), replace(HEALTHY, drift=DRIFT), (StepKind.REPAIR_DRIFT,)),
        (of_three(size=FOUR), observed_cluster(), (StepKind.START_ENGINE, StepKind.AWAIT_HEALTHY)),
        (
            of_three(),
            observed_cluster(*(up(node) for node in range(4))),
            (StepKind.RETIRE_NODES,),
        ),
        (desired(release=NEXT), HEALTHY, (*REPLACED, StepKind.DISCARD_PREVIOUS)),
        (of_three(release=NEXT), observed_cluster(), REPLACED),
        (
            of_three(release=ROLLING),
            observed_cluster(),
            (StepKind.ROLLING_RESTART, StepKind.AWAIT_HEALTHY),
        ),
        (of_three(backup=BACKUP), observed_cluster(), (StepKind.TAKE_BACKUP,)),
        (RESTORED, stale(data=TaskState.ABSENT), (StepKind.RESTORE_DATA, *REPLACED, StepKind.DISCARD_PREVIOUS)),
    ],
)
def test_simulation_returns_the_expected_steps(
    target: DesiredCluster, observed: ObservedCluster, steps: tuple[StepKind, ...]
) -> None:
    assert list_steps(target, observed) == steps


def test_simulation_terminates_with_an_unknown_node_digest() -> None:
    unknown = observed_cluster(replace(up(0), digest="", healthy=False), up(1, healthy=False), up(2), available=False)
    assert list_steps(of_three(), unknown) == (StepKind.ROLLING_RESTART, StepKind.START_ENGINE, StepKind.AWAIT_HEALTHY)


def test_simulation_terminates_while_a_replaced_node_is_stopping() -> None:
    upgraded = replace(up(2, stopping=True), digest="later", release="1.2.1")
    replaced = observed_cluster(up(0), up(1), up(2, stopping=True, healthy=False))
    assert list_steps(of_three(audience="a/2"), replaced) == (StepKind.ROLLING_RESTART, StepKind.AWAIT_HEALTHY)
    assert StepKind.STOP_ENGINE not in list_steps(ROLLED_BACK, observed_cluster(up(0), up(1), upgraded))


def test_the_digest_matches_that_of_running_engines() -> None:
    """Otherwise a Flowplane upgrade alone would restart every engine."""
    assert desired(release=DesiredRelease("1.0.0")).digest == "620a5261c365140f"
    assert of_three(size=FOUR).digest == DIGEST_OF_THREE


# --- properties -------------------------------------------------------------------------------------------------------

MAX_NODES = 4
DESIRED_STATES = st.builds(
    desired,
    st.sampled_from(Lifecycle),
    size=st.sampled_from([SIZE, THREE, FOUR]),
    release=st.sampled_from([RELEASE, NEXT, ROLLING]),
    data=st.sampled_from([DesiredData(), DesiredData(5, BACKUP)]),
    backup=st.sampled_from([None, BACKUP]),
)


@st.composite
def worlds(draw: st.DrawFn) -> tuple[DesiredCluster, ObservedCluster]:
    """Draw a desired state and an arbitrary observed state, reachable or not."""
    target = draw(DESIRED_STATES)
    any_node = st.builds(
        ObservedNode,
        node_id=st.just(0),
        running=st.booleans(),
        stopping=st.booleans(),
        stopping_seconds=st.floats(0, 100),
        digest=st.sampled_from(["", "old", target.digest]),
        release=st.sampled_from(["", "1.2.0", "1.2.1"]),
        responds=st.booleans(),
        healthy=st.booleans(),
        has_desired_data=st.booleans(),
    )
    node_ids = draw(st.sets(st.integers(0, MAX_NODES - 1)))
    nodes = tuple(replace(draw(any_node), node_id=node_id) for node_id in sorted(node_ids))
    observed = st.builds(
        ObservedCluster,
        exists=st.just(bool(node_ids)),
        nodes=st.just(nodes),
        drift=st.sampled_from(["", DRIFT]),
        available=st.booleans(),
        release=st.sampled_from(ReleaseState),
        data=st.sampled_from(TaskState),
        backup=st.sampled_from(TaskState),
        keeps_previous=st.booleans(),
    )
    return target, draw(observed)


def world_after(action: Action, target: DesiredCluster, observed: ObservedCluster) -> ObservedCluster:
    """Return the state after an action succeeds or a wait ends. Written independently of `forecast.list_steps`."""
    nodes = {node.node_id: node for node in observed.nodes}
    match action:
        case StartEngine(node_ids):
            nodes |= {
                node_id: ObservedNode(node_id, running=True, digest=target.digest, release=target.release.version)
                for node_id in node_ids
            }
            return with_nodes(observed, nodes, exists=True, available=False)
        case StopEngine(node_ids):
            nodes |= {node_id: replace(nodes[node_id], running=False, stopping=False) for node_id in node_ids}
            return with_nodes(observed, nodes, available=False)
        case RepairDrift():
            return replace(observed, drift="")
        case RetireNodes(node_ids):
            return with_nodes(observed, {node_id: node for node_id, node in nodes.items() if node_id not in node_ids})
        case RemoveCluster():
            return ObservedCluster(release=observed.release)
        case _:
            return world_after_waiting(action.step, observed, nodes)


def world_after_waiting(step: StepKind, observed: ObservedCluster, by_id: dict[int, ObservedNode]) -> ObservedCluster:
    match step:
        case StepKind.PREPARE_RELEASE:
            return replace(observed, release=ReleaseState.READY)
        case StepKind.RESTORE_DATA:
            return replace(observed, data=TaskState.DONE)
        case StepKind.TAKE_BACKUP:
            return replace(observed, backup=TaskState.DONE)
        case StepKind.DISCARD_PREVIOUS:
            return replace(observed, keeps_previous=False)
        case _:
            settled = {
                node_id: replace(
                    node, running=node.running and not node.stopping, stopping=False, responds=True, healthy=True
                )
                for node_id, node in by_id.items()
            }
            running = tuple(node_id for node_id, node in settled.items() if node.running)
            return with_nodes(observed, settled, available=bool(running))


def with_nodes(observed: ObservedCluster, by_id: dict[int, ObservedNode], **overrides: Any) -> ObservedCluster:
    return replace(observed, nodes=tuple(by_id[node_id] for node_id in sorted(by_id)), **overrides)


@given(worlds())
def test_the_planner_converges_from_any_observed_state(
    world: tuple[DesiredCluster, ObservedCluster],
) -> None:
    target, observed = world
    for _ in range(40):
        action = next_action(target, observed)
        if action is None or isinstance(action, FinishDeletion):
            break
        observed = world_after(action, target, observed)
    else:
        pytest.fail(f"still not converged: {observed}")
    match target.lifecycle:
        case Lifecycle.RUNNING:
            assert assess(target, observed).is_whole
            assert {node.node_id for node in observed.nodes} == set(target.node_ids)
            assert all(node.running and node.digest == target.digest for node in observed.nodes)
            assert all(node.has_desired_data for node in observed.nodes)
            assert observed.data is TaskState.DONE
            assert not observed.keeps_previous
            assert not observed.drift
        case Lifecycle.SUSPENDED:
            assert not observed.running
        case Lifecycle.DELETED:
            assert not observed.exists


@given(worlds())
def test_simulation_terminates(world: tuple[DesiredCluster, ObservedCluster]) -> None:
    steps = list_steps(*world)
    assert len(steps) < 30


@given(worlds())
def test_an_engine_is_never_started_beside_a_running_one(world: tuple[DesiredCluster, ObservedCluster]) -> None:
    target, observed = world
    if isinstance(action := next_action(target, observed), StartEngine):
        assert target.lifecycle is Lifecycle.RUNNING
        assert action.node_ids
        assert not any(observed.node(node_id).running for node_id in action.node_ids)
        assert observed.release is ReleaseState.READY
        assert observed.data is TaskState.DONE
        assert not any(
            node.running and not node.has_desired_data for node in observed.nodes if node.node_id in target.node_ids
        )


@given(worlds())
def test_drift_is_repaired_exactly_when_a_node_keeps_running(world: tuple[DesiredCluster, ObservedCluster]) -> None:
    target, observed = world
    keeps_running = target.lifecycle is Lifecycle.RUNNING and any(
        node.running and not node.stopping for node in observed.nodes
    )
    assert (next_action(target, observed) == RepairDrift()) == (bool(observed.drift) and keeps_running)


@given(worlds())
def test_a_rolling_restart_stops_one_node_at_a_time(world: tuple[DesiredCluster, ObservedCluster]) -> None:
    target, observed = world
    action = next_action(target, observed)
    if isinstance(action, StopEngine) and action.step is StepKind.ROLLING_RESTART:
        fresh = [node_id for node_id in action.node_ids if not observed.node(node_id).stopping]
        assert len(fresh) <= 1
        if fresh:
            node_ids = set(target.node_ids)
            others = [observed.node(node_id) for node_id in node_ids - {*action.node_ids}]
            assert all(node.running and node.healthy and not node.stopping for node in others)
            assert assess(target, observed).is_whole or not observed.node(fresh[0]).healthy
            assert target.size.replication_factor > 1
            assert observed.available


@given(worlds())
def test_data_is_deleted_only_when_the_desired_state_requires_it(world: tuple[DesiredCluster, ObservedCluster]) -> None:
    target, observed = world
    action = next_action(target, observed)
    if isinstance(action, RemoveCluster):
        assert target.lifecycle is Lifecycle.DELETED
    if isinstance(action, RetireNodes):
        assert not set(action.node_ids) & set(target.node_ids)
        assert assess(target, observed).is_whole
    if isinstance(action, DiscardPrevious):
        assert assess(target, observed).is_whole


@pytest.mark.parametrize(
    ("has_failed_start", "expected"),
    [(True, StopEngine((2,), StepKind.ROLLING_RESTART)), (False, Wait(StepKind.ROLLING_RESTART))],
)
def test_a_change_without_a_majority_begins_with_a_node_that_earlier_settings_kept_down(
    has_failed_start: bool, expected: Action
) -> None:
    pending = [down(node_id, running=True, has_failed_start=has_failed_start) for node_id in (1, 2)]
    observed = observed_cluster(up(0, healthy=False), *pending, available=False)

    assert next_action(of_three(requested_restarts=1), observed) == expected
