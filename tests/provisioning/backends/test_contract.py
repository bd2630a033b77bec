"""The backend contract, tested with real engines and a stock client in both kinds of region."""

from __future__ import annotations

import pickle
import shutil
import signal
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

import pytest

from common.errors import Permanent
from provisioning.backends.base import FoundCluster
from provisioning.backends.engine.node import DAMAGE_MESSAGE
from provisioning.errors import Fenced, RegionUnreachable
from provisioning.planner import DiscardPrevious, next_action
from provisioning.spec import BackupRef, DesiredCluster, DesiredData, ObservedCluster, ReleaseState, TaskState
from tests.provisioning.backends.conftest import THREE_NODES, local_region
from tests.provisioning.backends.contract import await_change, await_observed, converge, follow, with_retries
from tests.provisioning.backends.contract_stages import (
    BROKEN,
    LocalEngines,
    Stage,
    back_up,
    client,
    find_nodes,
    install_releases,
    new_cluster,
    reconcile_fully,
    suspend,
)
from tests.provisioning.backends.kubernetes_stage import NEXT, KubernetesStage, real_region
from tests.provisioning.backends.tokens import make_key

pytestmark = [pytest.mark.engine, pytest.mark.timeout(600)]

START_AND_DIE = """
import os, pickle, signal, sys
backend, settings, desired, token = pickle.load(sys.stdin.buffer)
backend(settings).start(desired, desired.node_ids, fencing_token=token)
os.kill(os.getpid(), signal.SIGKILL)
"""


@pytest.fixture(scope="module", params=["local", pytest.param("kubernetes", marks=pytest.mark.kubernetes)])
def stage(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Stage]:
    if request.param == "kubernetes":
        kubernetes = request.getfixturevalue("kubernetes")
        with real_region(kubernetes, tmp_path_factory.mktemp("region")) as region:
            yield KubernetesStage(region, kubernetes)
        return
    with local_region(request.getfixturevalue("open_folder"), request.getfixturevalue("region_ports")) as local:
        releases = install_releases(local.region_home)
        yield LocalEngines(replace(local, releases=releases, store=request.getfixturevalue("backup_store")))


@pytest.fixture(scope="module")
def shared(stage: Stage) -> Iterator[DesiredCluster]:
    """A healthy cluster in which instances 1 and 2 wait. Each test must leave it in this state."""
    with new_cluster(stage) as desired:
        fill(stage, desired)
        yield desired


@pytest.fixture
def cluster(stage: Stage) -> Iterator[DesiredCluster]:
    with new_cluster(stage) as desired:
        yield desired


def fill(stage: Stage, desired: DesiredCluster) -> ObservedCluster:
    """Start a cluster, and instances 1 and 2 in it."""
    observed = reconcile_fully(stage, desired)
    with client(stage, desired) as engine:
        engine.deploy()
        engine.create(1, 2)
    return observed


def waiting(stage: Stage, desired: DesiredCluster) -> set[int]:
    with client(stage, desired) as engine:
        return engine.list_waiting()


def reach(stage: Stage, desired: DesiredCluster, predicate: Callable[[ObservedCluster], bool]) -> ObservedCluster:
    return converge(stage.backend, desired, stage.next_token, predicate)


def roll_out(stage: Stage, desired: DesiredCluster) -> ObservedCluster:
    """Make a change up to the point where the rollback data would be deleted."""
    return reach(stage, desired, lambda observed: next_action(desired, observed) == DiscardPrevious())


def find(stage: Stage, desired: DesiredCluster) -> FoundCluster | None:
    found = with_retries(lambda: list(stage.backend.inventory()))
    return next((cluster for cluster in found if cluster.cluster_id == desired.cluster_id), None)


# --- life cycle ---


def test_stopping_or_deleting_a_missing_cluster_succeeds(stage: Stage) -> None:
    desired = stage.desired()
    for _ in range(2):
        observed = with_retries(stage.backend.observe, desired)
        assert (observed.exists, observed.running, observed.endpoint) == (False, False, None)
        assert observed.release is ReleaseState.READY
        with_retries(stage.backend.stop, desired, desired.node_ids, fencing_token=stage.next_token())
        assert with_retries(stage.backend.delete, desired.cluster_id, fencing_token=stage.next_token())


def test_several_nodes_are_rejected_before_anything_is_created(stage: Stage) -> None:
    desired = stage.desired(size=THREE_NODES)
    with pytest.raises(Permanent, match="one node and one partition"):
        with_retries(stage.backend.start, desired, desired.node_ids, fencing_token=stage.next_token())
    assert not with_retries(stage.backend.observe, desired).exists


def test_an_engine_outlives_its_starter_is_listed_and_is_fully_deleted(stage: Stage, cluster: DesiredCluster) -> None:
    manifest = {"name": "orders", "organization": "acorn", "release": cluster.release.version}
    payload = pickle.dumps(
        (type(stage.backend), stage.settings, replace(cluster, manifest=manifest), stage.next_token())
    )
    assert (
        subprocess.run([sys.executable, "-c", START_AND_DIE], input=payload, check=False).returncode == -signal.SIGKILL
    )

    observed = await_observed(stage.backend, cluster, lambda observed: observed.available)
    assert (observed.waits_for, observed.last_exit, observed.restarts, observed.healthy_partitions) == ("", "", 1, 1)
    assert observed.node(0).digest == cluster.digest
    found = find(stage, cluster)
    assert found is not None
    assert {**manifest, "audience": cluster.audience}.items() <= found.manifest.items()
    assert int(found.manifest["spec_generation"]) == cluster.spec_generation
    assert found.fencing_token > 0
    assert found.since is not None
    assert found.since.tzinfo is not None
    assert all(part.endswith(".") for part in found.parts)
    assert any(
        str(cluster.cluster_id) in resource
        for resource in with_retries(stage.backend.list_resources, cluster.cluster_id)
    )

    with_retries(stage.backend.delete, cluster.cluster_id, fencing_token=stage.next_token())
    gone = await_observed(stage.backend, cluster, lambda observed: not observed.exists)
    assert (gone.nodes, gone.endpoint, find(stage, cluster), find_nodes(cluster)) == ((), None, None, [])
    assert not with_retries(stage.backend.list_resources, cluster.cluster_id)


@pytest.mark.smoke
def test_only_the_clusters_own_tokens_are_accepted(stage: Stage, shared: DesiredCluster) -> None:
    with client(stage, shared) as engine:
        statuses = {name: engine.probe(token) for name, token in stage.issuer.bad_tokens(shared.audience).items()}
    assert statuses == dict.fromkeys(statuses, "UNAUTHENTICATED")


def test_a_running_engine_accepts_both_new_and_old_keys(stage: Stage, shared: DesiredCluster) -> None:
    with client(stage, shared) as engine:
        stage.issuer.keys.append(make_key("second"))
        token = stage.issuer.token(shared.audience)
        assert engine.probe(token) == "UNAUTHENTICATED"
        with_retries(stage.backend.publish_keys, stage.issuer.jwks())
        engine.await_ready(token)
        assert engine.list_waiting() == {1, 2}


def test_a_restart_keeps_data_and_address_and_a_new_audience_invalidates_tokens(
    stage: Stage, cluster: DesiredCluster
) -> None:
    before = fill(stage, cluster)
    stopped = suspend(stage, cluster)
    assert (stopped.exists, stopped.last_exit, find_nodes(cluster)) == (True, "", [])
    # A new watch reports every existing cluster.
    with follow(stage.another_backend()) as changes:
        await_change(changes, cluster.cluster_id, lambda: True)

    changed = replace(cluster, audience=f"{cluster.cluster_id}/2")
    after = reconcile_fully(stage, changed)

    assert (after.endpoint, after.restarts, after.node(0).digest) == (before.endpoint, 2, changed.digest)
    with client(stage, changed) as engine:
        assert engine.probe(stage.issuer.token(cluster.audience)) == "UNAUTHENTICATED"
        assert engine.complete_waiting() == {1, 2}


def test_a_killed_engine_is_detected_and_restarted_with_its_instances(stage: Stage, shared: DesiredCluster) -> None:
    before = with_retries(stage.backend.observe, shared)
    (node,) = find_nodes(shared)
    with follow(stage.backend, shared.cluster_id, node.kill) as changes:
        await_change(changes, shared.cluster_id, lambda: bool(with_retries(stage.backend.observe, shared).last_exit))
    after = reconcile_fully(stage, shared)

    assert after.restarts == before.restarts + 1
    assert after.last_exit.startswith("The engine exited unexpectedly: its process was killed")
    assert waiting(stage, shared) == {1, 2}


def test_the_last_written_region_record_is_read_back(stage: Stage) -> None:
    for content in ({"written": 1}, {"written": 2, "clusters": ["a", "b"]}):
        with_retries(stage.backend.write_region_record, content)
        assert with_retries(stage.another_backend().read_region_record) == content


# --- fences ---


def test_start_is_idempotent_and_a_stale_worker_is_fenced(stage: Stage, shared: DesiredCluster) -> None:
    nodes, before = find_nodes(shared), with_retries(stage.backend.observe, shared)
    old, other, backup = stage.next_token(), stage.another_backend(), BackupRef(shared.cluster_id, 99)
    with_retries(stage.another_backend().start, shared, shared.node_ids, fencing_token=stage.next_token())
    for call in (
        lambda: other.start(shared, shared.node_ids, fencing_token=old),
        lambda: other.stop(shared, shared.node_ids, fencing_token=old),
        lambda: other.back_up(replace(shared, backup=backup), fencing_token=old),
        lambda: other.restore(replace(shared, data=DesiredData(1, backup)), fencing_token=old),
        lambda: other.discard_previous(shared, fencing_token=old),
        lambda: other.delete(shared.cluster_id, fencing_token=old),
    ):
        with pytest.raises(Fenced):
            with_retries(call)

    assert reconcile_fully(stage, shared).restarts == before.restarts
    assert find_nodes(shared) == nodes != []


def test_a_stale_worker_cannot_recreate_a_deleted_cluster(stage: Stage) -> None:
    desired, old = stage.desired(), stage.next_token()
    with_retries(stage.backend.delete, desired.cluster_id, fencing_token=stage.next_token())

    with pytest.raises(Fenced):
        with_retries(stage.another_backend().start, desired, desired.node_ids, fencing_token=old)
    # The worker must undo its partial start, because the cluster is no longer reconciled.
    await_observed(stage.backend, desired, lambda observed: not observed.exists)
    assert find_nodes(desired) == []


# --- backups ---


def back_up_under_load(stage: Stage, desired: DesiredCluster) -> BackupRef:
    """Take a backup while instances 3, 4, 5 and so on are created."""
    finished = threading.Event()
    with client(stage, desired) as engine, ThreadPoolExecutor(1) as pool:

        def create() -> None:
            for number in range(3, 500):
                engine.create(number)
                if finished.wait(0.01):
                    return

        load = pool.submit(create)
        try:
            return back_up(stage, desired, 1)
        finally:
            finished.set()
            load.result()


def test_a_backup_is_restored_in_place_and_rolled_back(stage: Stage, cluster: DesiredCluster) -> None:
    before = fill(stage, cluster)
    restored = replace(cluster, data=DesiredData(1, back_up_under_load(stage, cluster)))
    with client(stage, cluster) as engine:
        engine.create(1000)
        latest = engine.list_waiting()

    fetched = reach(stage, restored, lambda observed: observed.data is TaskState.DONE)
    assert (fetched.restarts, fetched.node(0).has_desired_data) == (before.restarts, False)
    assert waiting(stage, cluster) == latest

    assert roll_out(stage, restored).endpoint == before.endpoint
    with client(stage, restored) as engine:
        numbers = engine.complete_waiting()
    assert {1, 2} <= numbers == set(range(1, len(numbers) + 1)), "a consistent snapshot has no gaps"

    assert not reconcile_fully(stage, cluster).keeps_previous
    assert waiting(stage, cluster) == latest


def test_a_failed_restore_leaves_the_engine_serving(stage: Stage, shared: DesiredCluster) -> None:
    nodes = find_nodes(shared)
    wrong = replace(shared, data=DesiredData(1, BackupRef(shared.cluster_id, 404)))
    failed = reach(stage, wrong, lambda observed: observed.data is TaskState.FAILED)

    assert "does not have this backup" in failed.data_detail
    assert not failed.node(0).has_desired_data
    assert reconcile_fully(stage, shared).available
    assert (find_nodes(shared), waiting(stage, shared)) == (nodes, {1, 2})


@pytest.mark.smoke
def test_a_clone_starts_from_its_backup_and_never_empty(stage: Stage, shared: DesiredCluster) -> None:
    with new_cluster(stage, data=DesiredData(1, BackupRef(shared.cluster_id, 1))) as clone:
        failed = reach(stage, clone, lambda observed: observed.data is TaskState.FAILED)
        assert "the backup is missing" in failed.data_detail
        assert not failed.available

        back_up(stage, shared, 1)
        reconcile_fully(stage, clone)
        with client(stage, clone) as engine:
            engine.create(3)
            assert engine.complete_waiting() == {1, 2, 3}
    assert waiting(stage, shared) == {1, 2}


def test_lost_data_is_not_replaced_by_the_source_backup(stage: Stage, shared: DesiredCluster) -> None:
    with new_cluster(stage, data=DesiredData(1, back_up(stage, shared, 3))) as clone:
        reconcile_fully(stage, clone)
        suspend(stage, clone)
        shutil.rmtree(stage.data_folder(clone))

        if isinstance(stage, KubernetesStage):
            lost = reach(stage, clone, lambda observed: bool(observed.damage) or observed.available)
            assert (lost.damage, lost.failed_starts > 0) == (DAMAGE_MESSAGE, True)
        else:
            with pytest.raises(RegionUnreachable, match="data is missing"):
                stage.backend.start(clone, clone.node_ids, fencing_token=stage.next_token())


def test_deleting_a_backup_keeps_the_others(stage: Stage, shared: DesiredCluster) -> None:
    dropped, kept = back_up(stage, shared, 2), back_up(stage, shared, 20)
    # A worker that missed the backup's completion repeats the request.
    with_retries(stage.backend.back_up, replace(shared, backup=kept), fencing_token=stage.next_token())
    assert (
        await_observed(
            stage.backend,
            replace(shared, backup=kept),
            lambda observed: observed.backup in {TaskState.DONE, TaskState.FAILED},
        ).backup
        is TaskState.DONE
    )
    while not with_retries(stage.backend.drop_backup, dropped):
        pass

    for backup, outcome in ((dropped, TaskState.FAILED), (kept, TaskState.DONE)):
        restored = replace(shared, data=DesiredData(backup.number, backup))
        assert (
            reach(stage, restored, lambda observed: observed.data in {TaskState.DONE, TaskState.FAILED}).data is outcome
        )


def test_damaged_data_is_reported_and_replaced_by_a_backup(stage: Stage, cluster: DesiredCluster) -> None:
    fill(stage, cluster)
    restored = replace(cluster, data=DesiredData(1, back_up(stage, cluster, 1)))
    suspend(stage, cluster)
    (stage.data_folder(cluster) / "format").write_text("?")

    damaged = reach(stage, cluster, lambda observed: bool(observed.damage))
    assert damaged.damage == DAMAGE_MESSAGE
    assert damaged.last_exit.endswith("its data is damaged.")

    assert reconcile_fully(stage, restored).damage == ""
    assert waiting(stage, restored) == {1, 2}


# --- upgrades ---


def test_instances_survive_an_upgrade_and_a_rollback(stage: Stage, cluster: DesiredCluster) -> None:
    fill(stage, cluster)
    upgraded = replace(cluster, release=NEXT)
    assert roll_out(stage, upgraded).node(0).release == "1.0.1"
    with client(stage, upgraded) as engine:
        engine.create(3)

    assert reconcile_fully(stage, cluster).node(0).release == "1.0.0"
    assert waiting(stage, cluster) == {1, 2, 3}

    roll_out(stage, upgraded)
    assert not reconcile_fully(stage, upgraded).keeps_previous
    with client(stage, upgraded) as engine:
        assert engine.complete_waiting() == {1, 2, 3}


def test_a_release_that_never_starts_is_rolled_back(stage: Stage, cluster: DesiredCluster) -> None:
    fill(stage, cluster)
    broken = replace(cluster, release=BROKEN)
    failed = reach(stage, broken, lambda observed: bool(observed.last_exit) or "its image" in observed.waits_for)
    assert (failed.available, failed.node(0).release) == (False, BROKEN.version)

    assert reconcile_fully(stage, cluster).node(0).release == "1.0.0"
    assert waiting(stage, cluster) == {1, 2}
