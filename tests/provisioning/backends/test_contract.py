"""The backend contract, tested with real engines and a stock client in both kinds of region."""

from __future__ import annotations

import pickle
import shutil
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator
from dataclasses import replace
from datetime import UTC, datetime

import pytest

from embedded.http_client import wait_for
from provisioning.backends.base import FoundCluster
from provisioning.backends.engine.access import read_changes, send_revocations
from provisioning.backends.engine.log_excerpt import RESTARTED
from provisioning.backends.engine.node import DAMAGE_MESSAGE, NodeStatus
from provisioning.backends.engine.stores.archive import RestorePoint
from provisioning.backends.engine.stores.cleanup import StoreFolder
from provisioning.domain.spec import (
    BackupRef,
    DesiredCluster,
    DesiredData,
    ObservedCluster,
    ReleaseState,
    RestoreFault,
    TaskState,
)
from provisioning.errors import Fenced, RegionUnreachable
from provisioning.planner import DiscardPrevious, next_action
from tests.e2e.clusters import mark_time
from tests.engine_releases import CURRENT_RELEASE, LATER_RELEASE
from tests.provisioning.backends.conftest import SMALL
from tests.provisioning.backends.contract import await_change, await_observed, converge, follow, with_retries
from tests.provisioning.backends.contract_harnesses import (
    BACKENDS,
    BROKEN,
    Harness,
    back_up,
    back_up_under_load,
    client,
    find_nodes,
    new_cluster,
    open_harness,
    reconcile_fully,
    suspend,
)
from tests.provisioning.backends.kubernetes_harness import NEXT, KubernetesHarness
from tests.provisioning.backends.tokens import make_key

pytestmark = [pytest.mark.engine, pytest.mark.timeout(600)]

# For rules of the engine and of code that both backends share. Other tests restore, damage and upgrade pods.
ONLY_LOCAL_IN_CI = pytest.mark.parametrize(
    "harness", ["local", pytest.param("kubernetes", marks=[pytest.mark.kubernetes, pytest.mark.chaos])], indirect=True
)

START_AND_DIE = """
import os, pickle, signal, sys
backend, settings, desired, token = pickle.load(sys.stdin.buffer)
backend(settings).start(desired, desired.node_ids, fencing_token=token)
os.kill(os.getpid(), signal.SIGKILL)
"""


@pytest.fixture(scope="module", params=BACKENDS)
def harness(request: pytest.FixtureRequest) -> Iterator[Harness]:
    with open_harness(request) as opened:
        yield opened


@pytest.fixture(scope="module")
def shared(harness: Harness) -> Iterator[DesiredCluster]:
    """A healthy cluster in which instances 1 and 2 wait. Each test must leave it in this state."""
    with new_cluster(harness) as desired:
        fill(harness, desired)
        yield desired


@pytest.fixture
def cluster(harness: Harness) -> Iterator[DesiredCluster]:
    with new_cluster(harness) as desired:
        yield desired


def fill(harness: Harness, desired: DesiredCluster) -> ObservedCluster:
    """Start a cluster, and instances 1 and 2 in it."""
    observed = reconcile_fully(harness, desired)
    with client(harness, desired) as engine:
        engine.deploy()
        engine.create(1, 2)
    return observed


def waiting(harness: Harness, desired: DesiredCluster) -> set[int]:
    with client(harness, desired) as engine:
        return engine.list_waiting()


def reach(harness: Harness, desired: DesiredCluster, predicate: Callable[[ObservedCluster], bool]) -> ObservedCluster:
    return converge(harness.backend, desired, harness.next_token, predicate)


def roll_out(harness: Harness, desired: DesiredCluster) -> ObservedCluster:
    """Make a change up to the point where the rollback data would be deleted."""
    return reach(harness, desired, lambda observed: next_action(desired, observed) == DiscardPrevious())


def find(harness: Harness, desired: DesiredCluster) -> FoundCluster | None:
    found = with_retries(lambda: list(harness.backend.inventory()))
    return next((cluster for cluster in found if cluster.cluster_id == desired.cluster_id), None)


# --- life cycle ---


def test_stopping_or_deleting_a_missing_cluster_succeeds(harness: Harness) -> None:
    desired = harness.desired()
    for _ in range(2):
        observed = with_retries(harness.backend.observe, desired)
        assert (observed.exists, observed.running, observed.endpoint) == (False, False, None)
        assert observed.release is ReleaseState.READY
        with_retries(harness.backend.stop, desired, desired.node_ids, fencing_token=harness.next_token())
        assert with_retries(harness.backend.delete, desired.cluster_id, fencing_token=harness.next_token())


@pytest.mark.product
@ONLY_LOCAL_IN_CI
def test_one_node_serves_several_partitions_and_restores_them(harness: Harness) -> None:
    with new_cluster(harness, size=replace(SMALL, partitions=3)) as desired:
        assert fill(harness, desired).healthy_partitions == 3
        with client(harness, desired) as engine:
            engine.create(3, 4, 5, 6)
            backup = back_up(harness, desired, 1)
            engine.create(7)
            assert (engine.topology().clusterSize, engine.topology().partitionsCount) == (1, 3)

        restored = replace(desired, data=DesiredData(1, backup))
        assert reconcile_fully(harness, restored).healthy_partitions == 3
        assert waiting(harness, restored) == {1, 2, 3, 4, 5, 6}


def test_an_engine_outlives_its_starter_is_listed_and_is_fully_deleted(
    harness: Harness, cluster: DesiredCluster
) -> None:
    manifest = {"name": "orders", "organization": "acorn", "release": cluster.release.version}
    payload = pickle.dumps(
        (type(harness.backend), harness.settings, replace(cluster, manifest=manifest), harness.next_token())
    )
    assert (
        subprocess.run([sys.executable, "-c", START_AND_DIE], input=payload, check=False).returncode == -signal.SIGKILL
    )

    observed = await_observed(harness.backend, cluster, lambda observed: observed.available)
    assert (observed.waits_for, observed.last_exit, observed.restarts, observed.healthy_partitions) == ("", "", 1, 1)
    assert observed.node(0).digest == cluster.digest
    found = find(harness, cluster)
    assert found is not None
    assert {**manifest, "audience": cluster.audience}.items() <= found.manifest.items()
    assert int(found.manifest["spec_generation"]) == cluster.spec_generation
    assert found.fencing_token > 0
    assert found.since is not None
    assert found.since.tzinfo is not None
    assert all(part.endswith(".") for part in found.parts)
    assert any(
        str(cluster.cluster_id) in resource
        for resource in with_retries(harness.backend.list_resources, cluster.cluster_id)
    )

    with_retries(harness.backend.delete, cluster.cluster_id, fencing_token=harness.next_token())
    gone = await_observed(harness.backend, cluster, lambda observed: not observed.exists)
    assert (gone.nodes, gone.endpoint, find(harness, cluster), find_nodes(cluster)) == ((), None, None, [])
    assert not with_retries(harness.backend.list_resources, cluster.cluster_id)


def test_only_the_clusters_own_tokens_are_accepted(harness: Harness, shared: DesiredCluster) -> None:
    with client(harness, shared) as engine:
        statuses = {name: engine.probe(token) for name, token in harness.issuer.bad_tokens(shared.audience).items()}
    assert statuses == dict.fromkeys(statuses, "UNAUTHENTICATED")

    token, node = (
        harness.issuer.token(shared.audience, sub="fpc_revoked"),
        harness.backend.reach_node(shared.cluster_id, 0),
    )
    # More than one request holds.
    revocations = [(f"{number:036}", 10**12 + number) for number in range(150)] + [("fpc_revoked", 2 * 10**12)]
    with client(harness, shared) as engine:
        assert engine.probe(token) == "OK"
        with_retries(send_revocations, node, revocations)
        assert (engine.probe(token), engine.list_waiting()) == ("UNAUTHENTICATED", {1, 2})
    await_observed(harness.backend, shared, lambda observed: observed.node(0).revoked_through == 2 * 10**12)
    assert with_retries(read_changes, node) == []


def test_a_running_engine_accepts_both_new_and_old_keys(harness: Harness, shared: DesiredCluster) -> None:
    with client(harness, shared) as engine:
        harness.issuer.keys.append(make_key("second"))
        token = harness.issuer.token(shared.audience)
        assert engine.probe(token) == "UNAUTHENTICATED"
        with_retries(harness.backend.publish_keys, harness.issuer.jwks())
        engine.await_ready(token)
        assert engine.list_waiting() == {1, 2}


def test_a_restart_keeps_data_and_address_and_a_new_audience_invalidates_tokens(
    harness: Harness, cluster: DesiredCluster
) -> None:
    before = fill(harness, cluster)
    stopped = suspend(harness, cluster)
    assert (stopped.exists, stopped.last_exit, find_nodes(cluster)) == (True, "", [])
    # A repair leaves it stopped. Otherwise the count of starts below would be higher.
    with_retries(harness.backend.repair, cluster, fencing_token=harness.next_token())
    assert not with_retries(harness.backend.observe, cluster).running
    # A new watch reports every existing cluster.
    with follow(harness.another_backend()) as changes:
        await_change(changes, cluster.cluster_id, lambda: True)

    changed = replace(cluster, audience=f"{cluster.cluster_id}/2", requested_restarts=1)
    after = reconcile_fully(harness, changed)

    assert (after.endpoint, after.restarts, after.node(0).digest) == (before.endpoint, 2, changed.digest)
    with client(harness, changed) as engine:
        assert engine.probe(harness.issuer.token(cluster.audience)) == "UNAUTHENTICATED"
        assert engine.complete_waiting() == {1, 2}


def test_a_killed_engine_is_detected_and_restarted_with_its_instances(harness: Harness, shared: DesiredCluster) -> None:
    before = with_retries(harness.backend.observe, shared)
    (node,) = find_nodes(shared)
    with follow(harness.backend, shared.cluster_id, node.kill) as changes:
        await_change(changes, shared.cluster_id, lambda: bool(with_retries(harness.backend.observe, shared).last_exit))
    after = reconcile_fully(harness, shared)

    assert after.restarts == before.restarts + 1
    assert after.last_exit.startswith("The engine exited unexpectedly: its process was killed")
    assert waiting(harness, shared) == {1, 2}
    earlier, _, present = "\n".join(with_retries(harness.backend.read_log, shared.cluster_id, 0)).rpartition(RESTARTED)
    assert " INFO log_read partition=1 " in earlier
    assert " INFO log_read partition=1 " in present


def test_a_node_reports_its_figures_and_an_absent_one_nothing(harness: Harness, shared: DesiredCluster) -> None:
    figures = with_retries(harness.backend.read_figures, shared.cluster_id, 0)
    assert (figures.status, figures.led_partitions) == (NodeStatus.SERVING, 1)
    assert all((figures.cpu_ms, figures.uptime_ms, figures.memory_bytes, figures.position, figures.disk_free_bytes))

    assert with_retries(harness.backend.read_figures, shared.cluster_id, 1).status is NodeStatus.NO_RESPONSE
    assert with_retries(harness.backend.read_log, shared.cluster_id, 1) == []


def test_the_last_written_region_record_is_read_back(harness: Harness) -> None:
    for content in ({"written": 1}, {"written": 2, "clusters": ["a", "b"]}):
        with_retries(harness.backend.write_region_record, content)
        assert with_retries(harness.another_backend().read_region_record) == content


# --- fences ---


def test_start_is_idempotent_and_a_stale_worker_is_fenced(harness: Harness, shared: DesiredCluster) -> None:
    nodes, before = find_nodes(shared), with_retries(harness.backend.observe, shared)
    old, other, backup = harness.next_token(), harness.another_backend(), BackupRef(shared.cluster_id, 99)
    with_retries(harness.another_backend().start, shared, shared.node_ids, fencing_token=harness.next_token())
    for call in (
        lambda: other.start(shared, shared.node_ids, fencing_token=old),
        lambda: other.stop(shared, shared.node_ids, fencing_token=old),
        lambda: other.repair(shared, fencing_token=old),
        lambda: other.back_up(replace(shared, backup=backup), fencing_token=old),
        lambda: other.restore(replace(shared, data=DesiredData(1, backup)), fencing_token=old),
        lambda: other.discard_previous(shared, fencing_token=old),
        lambda: other.delete(shared.cluster_id, fencing_token=old),
    ):
        with pytest.raises(Fenced):
            with_retries(call)

    assert reconcile_fully(harness, shared).restarts == before.restarts
    assert find_nodes(shared) == nodes != []


def test_a_repair_is_idempotent_and_restarts_no_node(harness: Harness, shared: DesiredCluster) -> None:
    nodes, before = find_nodes(shared), with_retries(harness.backend.observe, shared)
    for _ in range(2):
        with_retries(harness.another_backend().repair, shared, fencing_token=harness.next_token())

    after = await_observed(harness.backend, shared, lambda observed: observed.available)
    assert (after.drift, after.restarts) == ("", before.restarts)
    assert find_nodes(shared) == nodes != []


def test_a_repair_does_not_create_a_missing_cluster(harness: Harness) -> None:
    desired = harness.desired()
    with_retries(harness.backend.repair, desired, fencing_token=harness.next_token())
    assert not with_retries(harness.backend.observe, desired).exists


def test_a_stale_worker_cannot_recreate_a_deleted_cluster(harness: Harness) -> None:
    desired, old = harness.desired(), harness.next_token()
    with_retries(harness.backend.delete, desired.cluster_id, fencing_token=harness.next_token())

    with pytest.raises(Fenced):
        with_retries(harness.another_backend().start, desired, desired.node_ids, fencing_token=old)
    # The worker must undo its partial start, because the cluster is no longer reconciled.
    await_observed(harness.backend, desired, lambda observed: not observed.exists)
    assert find_nodes(desired) == []


# --- backups ---


def test_a_backup_is_restored_in_place_and_rolled_back(harness: Harness, cluster: DesiredCluster) -> None:
    before = fill(harness, cluster)
    restored = replace(cluster, data=DesiredData(1, back_up_under_load(harness, cluster)))
    with client(harness, cluster) as engine:
        engine.create(1000)
        latest = engine.list_waiting()

    fetched = reach(harness, restored, lambda observed: observed.data is TaskState.DONE)
    assert (fetched.restarts, fetched.node(0).has_desired_data) == (before.restarts, False)
    assert waiting(harness, cluster) == latest

    assert roll_out(harness, restored).endpoint == before.endpoint
    with client(harness, restored) as engine:
        numbers = engine.complete_waiting()
    assert {1, 2} <= numbers == set(range(1, len(numbers) + 1)), "a consistent snapshot has no gaps"

    assert not reconcile_fully(harness, cluster).keeps_previous
    assert waiting(harness, cluster) == latest


@pytest.mark.product
def test_usage_tells_new_instances_from_inherited_ones(harness: Harness, cluster: DesiredCluster) -> None:
    def read_usage() -> tuple[int, int, int] | None:
        usage = with_retries(harness.backend.read_usage, cluster.cluster_id, 0)
        if usage is None:
            return None
        assert usage.inherited is not None
        return usage.timeline, sum(usage.started.values()), sum(usage.inherited.values())

    fill(harness, cluster)
    restored = replace(cluster, data=DesiredData(1, back_up(harness, cluster, 1)))
    assert read_usage() == (0, 2, 0)
    assert StoreFolder(harness.backend.bucket(), cluster.cluster_id).measure_bytes(without_backups=()) > 0

    reconcile_fully(harness, restored)
    with client(harness, restored) as engine:
        engine.create(3)
    assert read_usage() == (1, 3, 2)

    suspend(harness, restored)
    assert read_usage() is None


@pytest.mark.product
@ONLY_LOCAL_IN_CI
def test_an_engine_that_archives_can_be_restored_to_a_time(harness: Harness) -> None:
    with new_cluster(harness, archives_log=True) as desired:
        fill(harness, desired)
        archive, long_ago = harness.backend.archive(desired.cluster_id), datetime(2000, 1, 1, tzinfo=UTC)
        wait_for(lambda: archive.range(not_before=long_ago), seconds=60, what="The first restore point")
        with client(harness, desired) as engine:
            engine.create(3)
            as_of = datetime.fromisoformat(mark_time())
            engine.create(4)
        back_up(harness, desired, 1)

        point = archive.find(as_of, not_before=long_ago)
        assert isinstance(point, RestorePoint)
        archive.pin(point, 2)
        restored = replace(desired, data=DesiredData(1, BackupRef(desired.cluster_id, 2)))
        reconcile_fully(harness, restored)
        assert waiting(harness, restored) == {1, 2, 3}


def test_a_failed_restore_leaves_the_engine_serving(harness: Harness, shared: DesiredCluster) -> None:
    nodes = find_nodes(shared)
    wrong = replace(shared, data=DesiredData(1, BackupRef(shared.cluster_id, 404)))
    failed = reach(harness, wrong, lambda observed: observed.data is TaskState.FAILED)

    assert "does not have this backup" in failed.data_detail
    assert failed.restore_fault is RestoreFault.BACKUP_UNUSABLE
    assert not failed.node(0).has_desired_data
    assert reconcile_fully(harness, shared).available
    assert (find_nodes(shared), waiting(harness, shared)) == (nodes, {1, 2})


@pytest.mark.product
def test_a_clone_starts_from_its_backup_and_never_empty(harness: Harness, shared: DesiredCluster) -> None:
    with new_cluster(harness, data=DesiredData(1, BackupRef(shared.cluster_id, 1))) as clone:
        failed = reach(harness, clone, lambda observed: observed.data is TaskState.FAILED)
        assert "the backup is missing" in failed.data_detail
        assert failed.restore_fault is RestoreFault.BACKUP_UNUSABLE
        assert not failed.available

        back_up(harness, shared, 1)
        reconcile_fully(harness, clone)
        with client(harness, clone) as engine:
            engine.create(3)
            assert engine.complete_waiting() == {1, 2, 3}
    assert waiting(harness, shared) == {1, 2}


@pytest.mark.product
def test_lost_data_is_not_replaced_by_the_source_backup(harness: Harness, shared: DesiredCluster) -> None:
    with new_cluster(harness, data=DesiredData(1, back_up(harness, shared, 3))) as clone:
        reconcile_fully(harness, clone)
        suspend(harness, clone)
        shutil.rmtree(harness.data_folder(clone))

        if isinstance(harness, KubernetesHarness):
            lost = reach(harness, clone, lambda observed: bool(observed.damage) or observed.available)
            assert (lost.damage, lost.failed_starts > 0) == (DAMAGE_MESSAGE, True)
        else:
            with pytest.raises(RegionUnreachable, match="data is missing"):
                harness.backend.start(clone, clone.node_ids, fencing_token=harness.next_token())


@pytest.mark.product
@ONLY_LOCAL_IN_CI
def test_deleting_a_backup_keeps_the_others(harness: Harness, shared: DesiredCluster) -> None:
    dropped, kept = back_up(harness, shared, 2), back_up(harness, shared, 20)
    # A worker that missed the backup's completion repeats the request.
    with_retries(harness.backend.back_up, replace(shared, backup=kept), fencing_token=harness.next_token())
    assert (
        await_observed(
            harness.backend,
            replace(shared, backup=kept),
            lambda observed: observed.backup in {TaskState.DONE, TaskState.FAILED},
        ).backup
        is TaskState.DONE
    )
    while not with_retries(harness.backend.delete_backup, dropped):
        pass

    for backup, outcome in ((dropped, TaskState.FAILED), (kept, TaskState.DONE)):
        restored = replace(shared, data=DesiredData(backup.number, backup))
        assert (
            reach(harness, restored, lambda observed: observed.data in {TaskState.DONE, TaskState.FAILED}).data
            is outcome
        )


@pytest.mark.product
@ONLY_LOCAL_IN_CI
def test_damaged_data_is_reported_and_replaced_by_a_backup(harness: Harness, cluster: DesiredCluster) -> None:
    fill(harness, cluster)
    restored = replace(cluster, data=DesiredData(1, back_up(harness, cluster, 1)))
    suspend(harness, cluster)
    (harness.data_folder(cluster) / "format").write_text("?")

    damaged = reach(harness, cluster, lambda observed: bool(observed.damage))
    assert damaged.damage == DAMAGE_MESSAGE
    assert damaged.last_exit.endswith("its data is damaged.")

    assert reconcile_fully(harness, restored).damage == ""
    assert waiting(harness, restored) == {1, 2}


# --- upgrades ---


@pytest.mark.product
@ONLY_LOCAL_IN_CI
def test_instances_survive_an_upgrade_a_rollback_and_a_downgrade(harness: Harness, cluster: DesiredCluster) -> None:
    fill(harness, cluster)
    upgraded = replace(cluster, release=NEXT)
    assert roll_out(harness, upgraded).node(0).release == LATER_RELEASE
    with client(harness, upgraded) as engine:
        engine.create(3)

    assert reconcile_fully(harness, cluster).node(0).release == CURRENT_RELEASE
    assert waiting(harness, cluster) == {1, 2, 3}

    roll_out(harness, upgraded)
    assert not reconcile_fully(harness, upgraded).keeps_previous
    with client(harness, upgraded) as engine:
        engine.create(4)

    assert reconcile_fully(harness, cluster).node(0).release == CURRENT_RELEASE
    with client(harness, cluster) as engine:
        assert engine.complete_waiting() == {1, 2, 3, 4}


@pytest.mark.product
def test_a_release_that_never_starts_is_rolled_back(harness: Harness, cluster: DesiredCluster) -> None:
    fill(harness, cluster)
    broken = replace(cluster, release=BROKEN)
    failed = reach(harness, broken, lambda observed: bool(observed.last_exit) or "its image" in observed.waits_for)
    assert (failed.available, failed.node(0).release) == (False, BROKEN.version)

    assert reconcile_fully(harness, cluster).node(0).release == CURRENT_RELEASE
    assert waiting(harness, cluster) == {1, 2}


def test_a_key_is_renewed_without_drift_and_another_store_is_noticed(harness: Harness, shared: DesiredCluster) -> None:
    access, store = harness.backend.store_access, harness.settings.store
    assert store is not None
    other = type(harness.backend)(replace(harness.settings, store=replace(store, bucket="another"))).store_access
    assert [it.uses_other_store(shared.cluster_id) for it in (access, other)] == [False, True]
    for renewing, keys in ((other, 2), (access, 1)):
        renewing.renew_key(shared.cluster_id)
        assert str(access._read_file(shared.cluster_id)).count(store.secret_key) == keys
        assert not harness.backend.observe(shared).drift
    back_up(harness, shared, 900)
