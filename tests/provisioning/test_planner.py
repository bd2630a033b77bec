"""The planner: tables for the contentious cases, and properties for the rest."""

from __future__ import annotations

from dataclasses import replace
from typing import Any
from uuid import UUID

import pytest
from hypothesis import given
from hypothesis import strategies as st

from provisioning.planner import (
    Action,
    CloseCluster,
    LetGo,
    PrepareRelease,
    Rebalance,
    RemoveCluster,
    Rescale,
    RestoreData,
    RetireBrokers,
    StartEngine,
    StopEngine,
    TakeBackup,
    Wait,
    foresee,
    is_steady,
    plan,
)
from provisioning.spec import (
    STOP_GRACE_SECONDS,
    BackupRef,
    DesiredCluster,
    DesiredData,
    DesiredRelease,
    DesiredSize,
    Lifecycle,
    ObservedBroker,
    ObservedCluster,
    ReleaseState,
    Work,
)
from provisioning.states import StepKind
from tests.provisioning.snapshots import DIGEST, HEALTHY, NOTHING, RELEASE, SIZE, STOPPED, WELL, desired

NEXT = DesiredRelease("1.0.1")
ROLLING = replace(NEXT, rolls_from=("1.0.0",))
THREE = DesiredSize(brokers=3, partitions=3, replication_factor=3, memory_mib=640, heap_mib=160, disk_mib=1024)
FOUR = replace(THREE, brokers=4)
BACKUP = BackupRef(UUID(int=2), 7)


def of_three(**overrides: Any) -> DesiredCluster:
    return desired(**{"size": THREE, **overrides})


DIGEST_OF_THREE = of_three().digest
NODES = (0, 1, 2)


def seen(*observed_nodes: ObservedBroker, **overrides: Any) -> ObservedCluster:
    """Return an available cluster with the given nodes, or with three healthy ones."""
    all_nodes = observed_nodes or tuple(well(node_id) for node_id in NODES)
    fields = {"exists": True, "available": True, "members": NODES, "release": ReleaseState.READY, **overrides}
    return ObservedCluster(brokers=all_nodes, **fields)


def well(node_id: int, **overrides: Any) -> ObservedBroker:
    return replace(WELL, node=node_id, digest=DIGEST_OF_THREE, **overrides)


def down(node_id: int, **overrides: Any) -> ObservedBroker:
    return ObservedBroker(node_id, digest=DIGEST_OF_THREE, release="1.0.0", **overrides)


def one(**overrides: Any) -> ObservedCluster:
    """Return the healthy single-node cluster, with overrides for its node."""
    return replace(HEALTHY, brokers=(replace(WELL, **overrides),))


# --- one node ---------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("observed", "expected"),
    [
        (NOTHING, PrepareRelease()),
        (replace(NOTHING, release=ReleaseState.FAILED), PrepareRelease()),
        (replace(NOTHING, release=ReleaseState.PREPARING), Wait(StepKind.PREPARE_RELEASE)),
        (replace(NOTHING, release=ReleaseState.READY), StartEngine((0,))),
        (STOPPED, StartEngine((0,))),
        (replace(HEALTHY, available=False), Wait(StepKind.AWAIT_HEALTHY)),
        (HEALTHY, None),
        (one(digest="old"), StopEngine((0,))),
        (one(stopping=True, stopping_seconds=1), Wait(StepKind.STOP_ENGINE)),
        (one(stopping=True, stopping_seconds=STOP_GRACE_SECONDS), StopEngine((0,))),
    ],
)
def test_next_action_for_a_running_cluster(observed: ObservedCluster, expected: Action | None) -> None:
    assert plan(desired(), observed) == expected


@pytest.mark.parametrize(
    ("observed", "expected"),
    [
        (NOTHING, None),
        (STOPPED, None),
        (HEALTHY, StopEngine((0,))),
        (one(digest="old"), StopEngine((0,))),
        (replace(STOPPED, entrance=True), StopEngine(())),
        (replace(STOPPED, entrance=False), None),
    ],
)
def test_a_suspended_cluster_is_only_stopped(observed: ObservedCluster, expected: Action | None) -> None:
    assert plan(desired(Lifecycle.SUSPENDED), observed) == expected


@pytest.mark.parametrize(
    ("observed", "expected"), [(NOTHING, CloseCluster()), (STOPPED, RemoveCluster()), (HEALTHY, RemoveCluster())]
)
def test_a_deleted_cluster_is_removed_until_nothing_is_left(observed: ObservedCluster, expected: Action) -> None:
    assert plan(desired(Lifecycle.DELETED), observed) == expected


def test_an_outdated_engine_serves_until_its_replacement_can_start() -> None:
    serving = replace(one(digest="old"), release=ReleaseState.ABSENT)
    assert plan(desired(), serving) == PrepareRelease()
    assert plan(desired(), replace(serving, release=ReleaseState.PREPARING)) == Wait(StepKind.PREPARE_RELEASE)
    assert plan(desired(), replace(serving, release=ReleaseState.READY)) == StopEngine((0,))


def test_a_healthy_engine_is_left_alone_when_its_release_folder_is_gone() -> None:
    assert plan(desired(), replace(HEALTHY, release=ReleaseState.ABSENT)) is None


# --- several nodes ----------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("observed", "expected"),
    [
        (replace(NOTHING, release=ReleaseState.READY), StartEngine(NODES)),
        (seen(), None),
        (seen(entrance=True), None),
        (seen(entrance=False), StartEngine(())),
        (seen(well(0), down(1), well(2)), StartEngine((1,))),
        (seen(well(0), well(1, healthy=False), well(2)), Wait(StepKind.AWAIT_HEALTHY)),
        (seen(available=False), Wait(StepKind.AWAIT_HEALTHY)),
        (seen(is_balanced=False), Rebalance()),
    ],
)
def test_next_action_for_three_nodes(observed: ObservedCluster, expected: Action | None) -> None:
    assert plan(of_three(), observed) == expected


def test_nodes_restart_one_at_a_time_and_only_while_the_others_are_healthy() -> None:
    target = of_three(audience="a/2")
    ahead = well(2, release="1.0.0")
    assert plan(target, seen()) == StopEngine((2,), StepKind.ROLL_BROKERS)
    stopping = seen(well(0), well(1), well(2, stopping=True, healthy=False))
    assert plan(target, stopping) == Wait(StepKind.ROLL_BROKERS)
    assert plan(target, seen(well(0), well(1), down(2))) == StartEngine((2,), StepKind.ROLL_BROKERS)
    updated = replace(ahead, digest=target.digest)
    booting = seen(well(0), well(1), replace(updated, healthy=False))
    assert plan(target, booting) == Wait(StepKind.ROLL_BROKERS)
    assert plan(target, seen(well(0), well(1), updated)) == StopEngine((1,), StepKind.ROLL_BROKERS)
    lost = seen(well(0), down(1), updated)
    assert plan(target, lost) == StartEngine((1,), StepKind.ROLL_BROKERS), "a second node was stopped"


def test_an_incompatible_release_restarts_all_nodes_at_once() -> None:
    assert plan(of_three(release=NEXT), seen()) == StopEngine(NODES)
    assert plan(of_three(release=ROLLING), seen()) == StopEngine((2,), StepKind.ROLL_BROKERS)
    half = seen(well(0, stopping=True), down(1), down(2))
    assert plan(of_three(release=NEXT), half) == Wait(StepKind.STOP_ENGINE), "a new node started next to an old one"


def test_a_rollback_stops_only_the_upgraded_node() -> None:
    """Stopping all nodes would cause downtime, and mix rollback data with writes acknowledged since."""
    upgraded = replace(well(2), digest="later", release="1.0.1", healthy=False)
    assert plan(of_three(), seen(well(0), well(1), upgraded)) == StopEngine((2,), StepKind.ROLL_BROKERS)
    stopping = replace(upgraded, stopping=True)
    assert plan(of_three(), seen(well(0), well(1), stopping)) == Wait(StepKind.ROLL_BROKERS)
    flapping = seen(well(0), well(1, healthy=False), stopping)
    assert plan(of_three(), flapping) == Wait(StepKind.ROLL_BROKERS), "one failed health check stopped all nodes"
    stopped = replace(upgraded, running=False, answers=False)
    assert plan(of_three(), seen(well(0), well(1), stopped)) == StartEngine((2,), StepKind.ROLL_BROKERS)
    joining = well(3, healthy=False)
    assert plan(of_three(size=FOUR), seen(well(0), well(1), upgraded, joining)) == StopEngine(
        (2,), StepKind.ROLL_BROKERS
    )


@pytest.mark.parametrize(
    "others",
    [
        (well(0), well(1, healthy=False)),
        (well(0), down(1)),
        (well(0), replace(well(1), stopping=True)),
        (well(0), replace(well(1), digest="old")),
        (well(0), replace(well(1), digest="later", release="1.0.1")),
    ],
)
def test_all_nodes_stop_if_many_are_incompatible_or_the_others_are_unhealthy(
    others: tuple[ObservedBroker, ...],
) -> None:
    upgraded = replace(well(2), digest="later", release="1.0.1")
    running = tuple(node.node for node in (*others, upgraded) if node.running)
    assert plan(of_three(), seen(*others, upgraded)) == StopEngine(running)


def test_an_unhealthy_node_is_replaced_first_and_alone() -> None:
    """Otherwise it would block the rolling restart, even if the change would fix it."""
    target = of_three(audience="a/2")
    updated = replace(well(2), digest=target.digest)
    unhealthy = well(0, healthy=False)
    assert plan(target, seen(unhealthy, well(1), well(2))) == StopEngine((0,), StepKind.ROLL_BROKERS)
    assert plan(target, seen(unhealthy, well(1), well(2), available=False)) == StopEngine((0,), StepKind.ROLL_BROKERS)
    assert plan(target, seen(unhealthy, well(1), updated)) == StopEngine((0,), StepKind.ROLL_BROKERS)
    assert plan(of_three(release=ROLLING), seen(unhealthy, well(1), well(2))) == StopEngine((0,), StepKind.ROLL_BROKERS)
    two = seen(unhealthy, well(1, healthy=False), well(2))
    assert plan(target, two) == Wait(StepKind.ROLL_BROKERS), "a second node was stopped"
    current = seen(well(0), well(1), replace(updated, healthy=False))
    assert plan(target, current) == Wait(StepKind.ROLL_BROKERS), "a serving node was stopped"
    assert plan(target, seen(available=False)) == Wait(StepKind.ROLL_BROKERS)
    joining = seen(well(0), well(1), well(2), well(3, healthy=False))
    assert plan(replace(target, size=FOUR), joining) == StopEngine((3,), StepKind.ROLL_BROKERS)


LATER = of_three(release=ROLLING)


@pytest.mark.parametrize(
    ("target", "observed"),
    [
        (LATER, seen(entrance=False, release=ReleaseState.PREPARING)),
        (LATER, seen(entrance=False)),
        (of_three(release=NEXT), seen(entrance=False)),
        (of_three(), seen(well(0), down(1), well(2), entrance=False)),
        (of_three(), seen(well(0), down(1), well(2), entrance=False, release=ReleaseState.ABSENT)),
        (of_three(), seen(well(0), well(1), well(2, stopping=True), entrance=False)),
        (of_three(data=DesiredData(5, BACKUP)), seen(entrance=False, data=Work.RUNNING)),
    ],
)
def test_a_missing_proxy_is_restarted_before_any_other_action(
    target: DesiredCluster, observed: ObservedCluster
) -> None:
    assert plan(target, observed) == StartEngine((), StepKind.START_ENGINE)
    assert plan(target, replace(observed, entrance=True)) != StartEngine((), StepKind.START_ENGINE)


def test_the_proxy_is_not_started_while_all_nodes_are_stopping() -> None:
    stopping = seen(*(well(node_id, stopping=True) for node_id in NODES), entrance=False)
    assert plan(of_three(release=NEXT), stopping) == Wait(StepKind.STOP_ENGINE)


def test_a_new_node_starts_before_it_joins() -> None:
    target = of_three(size=FOUR)
    assert plan(target, seen()) == StartEngine((3,))
    joined = [well(node_id) for node_id in NODES]
    assert plan(target, seen(*joined, well(3, answers=False, healthy=False))) == Wait(StepKind.AWAIT_HEALTHY)
    assert plan(target, seen(*joined, well(3, healthy=False))) == Rescale()
    assert plan(target, seen(*joined, well(3, healthy=False), is_rescaling=True)) == Wait(StepKind.RESCALE)
    assert plan(target, seen(*joined, well(3), members=(0, 1, 2, 3))) is None


def test_a_node_is_retired_only_after_it_has_left_the_membership() -> None:
    all_nodes = [well(node_id) for node_id in range(4)]
    assert plan(of_three(), seen(*all_nodes, members=(0, 1, 2, 3))) == Rescale()
    dead = seen(*all_nodes[:3], down(3), members=(0, 1, 2, 3))
    assert plan(of_three(), dead) == StartEngine((3,)), "its partitions must be handed over"
    assert plan(of_three(), seen(*all_nodes)) == RetireBrokers((3,))
    assert plan(of_three(), seen(*all_nodes[:3], down(3))) == RetireBrokers((3,))


def test_no_node_is_retired_without_a_membership_report() -> None:
    all_nodes = [well(node_id) for node_id in range(4)]
    assert plan(of_three(), seen(*all_nodes, members=())) == Wait(StepKind.AWAIT_HEALTHY)
    assert plan(of_three(), seen(*all_nodes[:3], down(3), members=())) == Wait(StepKind.AWAIT_HEALTHY)
    # A single node's membership is not observed. The backend checks it before deleting anything.
    left = replace(HEALTHY, brokers=(WELL, ObservedBroker(1)))
    assert plan(desired(), left) == RetireBrokers((1,))


# --- data -------------------------------------------------------------------------------------------------------------

RESTORED = of_three(data=DesiredData(5, BACKUP))


def stale(**overrides: Any) -> ObservedCluster:
    """Return three nodes that still run on the data from before a restore."""
    return seen(*(well(node_id, has_wished_data=False) for node_id in NODES), **overrides)


def test_previous_data_is_served_until_the_restored_data_is_ready() -> None:
    assert plan(RESTORED, stale(data=Work.ABSENT)) == RestoreData()
    assert plan(RESTORED, stale(data=Work.RUNNING)) == Wait(StepKind.RESTORE_DATA)
    assert plan(RESTORED, stale(data=Work.FAILED)) == RestoreData()
    assert plan(RESTORED, stale(data=Work.ABSENT, release=ReleaseState.ABSENT)) == PrepareRelease()
    assert plan(RESTORED, stale()) == StopEngine(NODES)
    stopped = seen(*(down(node_id, has_wished_data=False) for node_id in NODES), available=False)
    assert plan(RESTORED, stopped) == StartEngine(NODES, StepKind.START_ENGINE)


def test_nodes_on_different_timelines_never_run_together() -> None:
    mixed = seen(well(0), well(1, has_wished_data=False), down(2))
    action = plan(RESTORED, mixed)
    assert isinstance(action, StopEngine)
    assert 1 in action.nodes


def test_rollback_data_is_discarded_once_the_cluster_is_healthy() -> None:
    assert plan(of_three(), seen(keeps_former=True)) == LetGo()
    assert plan(of_three(), seen(keeps_former=True, available=False)) == Wait(StepKind.AWAIT_HEALTHY)


def test_a_backup_is_taken_by_a_healthy_engine() -> None:
    target = of_three(backup=BACKUP)
    assert plan(target, seen()) == TakeBackup()
    assert plan(target, seen(backup=Work.RUNNING)) == Wait(StepKind.TAKE_BACKUP)
    assert plan(target, seen(backup=Work.FAILED)) == TakeBackup()
    assert plan(target, seen(backup=Work.DONE)) is None
    assert plan(target, seen(available=False)) == Wait(StepKind.AWAIT_HEALTHY)
    assert plan(target, seen(well(0), down(1), well(2))) == StartEngine((1,))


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
        (of_three(audience="a/2"), seen(), (StepKind.ROLL_BROKERS, StepKind.AWAIT_HEALTHY)),
        (desired(Lifecycle.SUSPENDED), HEALTHY, (StepKind.STOP_ENGINE,)),
        (desired(Lifecycle.DELETED), HEALTHY, (StepKind.REMOVE, StepKind.CLOSE)),
        (desired(), HEALTHY, ()),
        (of_three(size=FOUR), seen(), (StepKind.START_ENGINE, StepKind.AWAIT_HEALTHY, StepKind.RESCALE)),
        (
            of_three(),
            seen(*(well(node) for node in range(4)), members=(0, 1, 2, 3)),
            (StepKind.RESCALE, StepKind.RETIRE_BROKERS),
        ),
        (desired(release=NEXT), HEALTHY, (*REPLACED, StepKind.LET_GO)),
        (of_three(release=NEXT), seen(), (*REPLACED, StepKind.LET_GO)),
        (of_three(release=ROLLING), seen(), (StepKind.ROLL_BROKERS, StepKind.AWAIT_HEALTHY, StepKind.LET_GO)),
        (of_three(backup=BACKUP), seen(), (StepKind.TAKE_BACKUP,)),
        (RESTORED, stale(data=Work.ABSENT), (StepKind.RESTORE_DATA, *REPLACED, StepKind.LET_GO)),
    ],
)
def test_simulation_returns_the_expected_steps(
    target: DesiredCluster, observed: ObservedCluster, steps: tuple[StepKind, ...]
) -> None:
    assert foresee(target, observed) == steps


def test_simulation_terminates_with_an_unknown_node_digest() -> None:
    unknown = seen(replace(well(0), digest="", healthy=False), well(1, healthy=False), well(2), available=False)
    assert foresee(of_three(), unknown) == (StepKind.ROLL_BROKERS, StepKind.START_ENGINE, StepKind.AWAIT_HEALTHY)


def test_simulation_terminates_while_a_replaced_node_is_stopping() -> None:
    upgraded = replace(well(2, stopping=True), digest="later", release="1.0.1")
    replaced = seen(well(0), well(1), well(2, stopping=True, healthy=False))
    assert foresee(of_three(audience="a/2"), replaced) == (StepKind.ROLL_BROKERS, StepKind.AWAIT_HEALTHY)
    assert StepKind.STOP_ENGINE not in foresee(of_three(), seen(well(0), well(1), upgraded))


def test_the_digest_matches_that_of_running_engines() -> None:
    """Otherwise a Flowplane upgrade alone would restart every engine."""
    assert DIGEST == "620a5261c365140f"
    assert of_three(size=FOUR).digest == DIGEST_OF_THREE


# --- properties -------------------------------------------------------------------------------------------------------

MAX_NODES = 4
WISHES = st.builds(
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
    target = draw(WISHES)
    any_node = st.builds(
        ObservedBroker,
        node=st.just(0),
        running=st.booleans(),
        stopping=st.booleans(),
        stopping_seconds=st.floats(0, 100),
        digest=st.sampled_from(["", "old", target.digest]),
        release=st.sampled_from(["", "1.0.0", "1.0.1"]),
        answers=st.booleans(),
        healthy=st.booleans(),
        has_wished_data=st.booleans(),
    )
    node_ids = draw(st.sets(st.integers(0, MAX_NODES - 1)))
    nodes = tuple(replace(draw(any_node), node=node_id) for node_id in sorted(node_ids))
    observed = st.builds(
        ObservedCluster,
        exists=st.just(bool(node_ids)),
        brokers=st.just(nodes),
        entrance=st.sampled_from([None, True, False]),
        available=st.booleans(),
        members=st.sampled_from([(), *{tuple(sorted(node_ids)), tuple(target.nodes)}]),
        is_rescaling=st.booleans(),
        is_balanced=st.booleans(),
        release=st.sampled_from(ReleaseState),
        data=st.sampled_from(Work),
        backup=st.sampled_from(Work),
        keeps_former=st.booleans(),
    )
    return target, draw(observed)


def world_after(action: Action, target: DesiredCluster, observed: ObservedCluster) -> ObservedCluster:
    """Return the state after an action succeeds or a wait ends. Written independently of `planner.simulate`."""
    nodes = {node.node: node for node in observed.brokers}
    match action:
        case StartEngine(node_ids):
            nodes |= {
                node_id: ObservedBroker(node_id, running=True, digest=target.digest, release=target.release.version)
                for node_id in node_ids
            }
            entrance = None if observed.entrance is None else True
            return with_brokers(observed, nodes, exists=True, entrance=entrance, available=False)
        case StopEngine(node_ids):
            nodes |= {node_id: replace(nodes[node_id], running=False, stopping=False) for node_id in node_ids}
            entrance = observed.entrance and any(node.running for node in nodes.values())
            return with_brokers(observed, nodes, available=False, entrance=entrance)
        case RetireBrokers(node_ids):
            return with_brokers(observed, {node_id: node for node_id, node in nodes.items() if node_id not in node_ids})
        case Rescale() | Wait(StepKind.RESCALE):
            return replace(observed, members=tuple(target.nodes), is_rescaling=False)
        case RemoveCluster():
            return ObservedCluster(release=observed.release)
        case _:
            return world_in_time(action.step, observed, nodes)


def world_in_time(step: StepKind, observed: ObservedCluster, by_id: dict[int, ObservedBroker]) -> ObservedCluster:
    match step:
        case StepKind.PREPARE_RELEASE:
            return replace(observed, release=ReleaseState.READY)
        case StepKind.RESTORE_DATA:
            return replace(observed, data=Work.DONE)
        case StepKind.TAKE_BACKUP:
            return replace(observed, backup=Work.DONE)
        case StepKind.REBALANCE:
            return replace(observed, is_balanced=True)
        case StepKind.LET_GO:
            return replace(observed, keeps_former=False)
        case _:
            settled = {
                node_id: replace(
                    node, running=node.running and not node.stopping, stopping=False, answers=True, healthy=True
                )
                for node_id, node in by_id.items()
            }
            running = tuple(node_id for node_id, node in settled.items() if node.running)
            return with_brokers(observed, settled, available=bool(running), members=observed.members or running)


def with_brokers(observed: ObservedCluster, by_id: dict[int, ObservedBroker], **overrides: Any) -> ObservedCluster:
    return replace(observed, brokers=tuple(by_id[node_id] for node_id in sorted(by_id)), **overrides)


@given(worlds())
def test_the_planner_converges_from_any_observed_state(
    world: tuple[DesiredCluster, ObservedCluster],
) -> None:
    target, observed = world
    for _ in range(40):
        action = plan(target, observed)
        if action is None or isinstance(action, CloseCluster):
            break
        observed = world_after(action, target, observed)
    else:
        pytest.fail(f"still not converged: {observed}")
    match target.lifecycle:
        case Lifecycle.RUNNING:
            assert is_steady(target, observed)
            assert {node.node for node in observed.brokers} == set(target.nodes)
            assert all(node.running and node.digest == target.digest for node in observed.brokers)
            assert all(node.has_wished_data for node in observed.brokers)
            assert observed.data is Work.DONE
            assert not observed.keeps_former
        case Lifecycle.SUSPENDED:
            assert not observed.running
        case Lifecycle.DELETED:
            assert not observed.exists


@given(worlds())
def test_simulation_terminates(world: tuple[DesiredCluster, ObservedCluster]) -> None:
    steps = foresee(*world)
    assert len(steps) < 30


@given(worlds())
def test_an_engine_is_never_started_beside_a_running_one(world: tuple[DesiredCluster, ObservedCluster]) -> None:
    target, observed = world
    if isinstance(action := plan(target, observed), StartEngine):
        assert target.lifecycle is Lifecycle.RUNNING
        if not action.nodes:
            assert observed.entrance is False
            assert any(node.running and not node.stopping for node in observed.brokers)
            return
        assert not any(observed.broker(node_id).running for node_id in action.nodes)
        assert observed.release is ReleaseState.READY
        assert observed.data is Work.DONE
        assert not any(
            node.running and not node.has_wished_data for node in observed.brokers if node.node in target.nodes
        )


@given(worlds())
def test_a_rolling_restart_stops_one_node_at_a_time(world: tuple[DesiredCluster, ObservedCluster]) -> None:
    target, observed = world
    action = plan(target, observed)
    if isinstance(action, StopEngine) and action.step is StepKind.ROLL_BROKERS:
        fresh = [node_id for node_id in action.nodes if not observed.broker(node_id).stopping]
        assert len(fresh) <= 1
        if fresh:
            members = set(observed.members or target.nodes)
            others = [observed.broker(node_id) for node_id in members - {*action.nodes}]
            assert all(node.running and node.healthy and not node.stopping for node in others)
            assert (
                is_steady(target, observed)
                or not observed.broker(fresh[0]).healthy
                or is_alien(target, observed, fresh)
            )
            assert target.size.replication_factor > 1


def is_alien(target: DesiredCluster, observed: ObservedCluster, node_ids: list[int]) -> bool:
    """Return whether these nodes run a release that cannot run next to the desired one."""
    compatible = {target.release.version, *target.release.rolls_from}
    return all(observed.broker(node_id).release not in compatible for node_id in node_ids)


@given(worlds())
def test_data_is_deleted_only_when_the_desired_state_requires_it(world: tuple[DesiredCluster, ObservedCluster]) -> None:
    target, observed = world
    action = plan(target, observed)
    if isinstance(action, RemoveCluster):
        assert target.lifecycle is Lifecycle.DELETED
    if isinstance(action, RetireBrokers):
        assert not set(action.nodes) & {*target.nodes, *observed.members}
        assert observed.members or target.size.brokers == 1
    if isinstance(action, LetGo):
        assert is_steady(target, observed)
