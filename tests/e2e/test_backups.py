"""Backups, restores, restore tests and upgrades of real engines, through the REST API."""

import os
import shutil
import signal

import psutil
import pytest

from embedded.http_client import wait_for
from embedded.processes import processes_inside
from tests.e2e.clusters import LATER_RELEASES, await_cleanup, mark_time, run_periodic_jobs, running_cluster, steps_of
from tests.e2e.stack import POLL_SECONDS
from tests.engine_releases import BROKEN_RELEASE, CURRENT_RELEASE, LATER_RELEASE

pytestmark = [pytest.mark.product, pytest.mark.engine, pytest.mark.timeout(900)]


@pytest.fixture(scope="module")
def customer(stack):
    stack.manage("owner", "shell", "-c", LATER_RELEASES)
    return stack.customer()


@pytest.fixture
def cluster(stack, customer):
    """A cluster with two waiting instances."""
    with running_cluster(stack, customer) as cluster:
        cluster.client.deploy()
        cluster.client.create(1, 2)
        yield cluster


def read_history(cluster):
    """Wait for the first two instances, because even a current view is a moment behind."""

    def ask():
        answer = cluster.customer.request("GET", f"{cluster.path}/view/instances").json()
        return answer if answer.get("view", {}).get("state") == "current" and len(answer["items"]) >= 2 else None

    answer = wait_for(ask, seconds=120, what="The history", min_pause=POLL_SECONDS)
    assert "gaps" not in answer["view"]
    return {it["key"]: it["started_at"] for it in answer["items"] if not it["is_partial"]}


def test_a_backup_can_be_cloned_tested_and_restored_in_place(stack, customer, cluster):
    def list_webhooks(of):
        def ask():
            return customer.request("GET", f"{of.path}/view/webhooks").json().get("items")

        return [
            (it["id"], it["is_paused"]) for it in wait_for(ask, seconds=120, what="The view", min_pause=POLL_SECONDS)
        ]

    assert list_webhooks(cluster) == []
    assert len(history := read_history(cluster)) == 2
    webhook = customer.api("POST", f"{cluster.path}/view/webhooks", {"url": "https://localhost:1/alerts"})["id"]
    backup = cluster.back_up()
    cluster.client.create(3)

    with running_cluster(stack, customer, from_backup=backup) as copy:
        assert copy.client.complete_waiting() == {1, 2}
        assert list_webhooks(copy) == [(webhook, True)]
        assert read_history(copy) == history
    assert cluster.client.list_waiting() == {1, 2, 3}
    assert [path for path in copy.stored.rglob("*") if path.is_file()] == []

    drill = customer.wait_for_operation(customer.api("POST", f"/backups/{backup}/drill"))
    tested = customer.api("GET", f"/backups/{backup}")
    assert tested["verified_at"] is not None
    assert min(tested["recovery_seconds"], tested["loss_seconds"]) > 0
    wait_for(
        lambda: None if stack.engines(drill["cluster_id"]) else True,
        seconds=120,
        what="The copy's deletion",
        min_pause=POLL_SECONDS,
    )

    preview = cluster.request("restore-backup?dry_run=true", backup=backup)
    assert steps_of(cluster.change("restore-backup", backup=backup)) == steps_of(preview)
    assert not (cluster.data / "previous").exists()
    assert list_webhooks(cluster) == [(webhook, False)]
    assert read_history(cluster) == history
    cluster.client.create(4)
    cluster.change("suspend")
    cluster.change("resume")
    assert cluster.client.complete_waiting() == {1, 2, 4}


def test_a_point_in_time_can_be_copied_and_restored_and_the_restore_undone(stack, customer, cluster):
    too_early = mark_time()
    cluster.set_archive(7)
    wait_for(lambda: cluster.archive()["earliest"], seconds=60, what="The first restore point", min_pause=POLL_SECONDS)
    cluster.client.create(3)
    with_three = mark_time()
    assert cluster.client.complete_waiting() == {1, 2, 3}
    cluster.client.create(4)
    with_four = mark_time()
    cluster.client.create(5)
    cluster.back_up()

    assert cluster.archive(cluster.archive()["latest"])["point"]["counts"]["instances"] == 2
    refused = customer.request("POST", f"{cluster.path}/restore-to-time", {"as_of": too_early})
    assert (refused.status_code, refused.json()["code"]) == (409, "time_not_restorable")
    with running_cluster(stack, customer, from_cluster=cluster.id, as_of=with_four) as copy:
        assert copy.client.complete_waiting() == {4}

    # No backup has this one. The engine archives it when it stops for the restore.
    cluster.client.create(6)
    before_restore = mark_time()
    preview = cluster.request("restore-to-time?dry_run=true", as_of=with_three)
    assert steps_of(cluster.change("restore-to-time", as_of=with_three)) == steps_of(preview)
    cluster.client.create(7)
    assert cluster.client.list_waiting() == {1, 2, 3, 7}

    cluster.change("restore-to-time", as_of=before_restore)
    assert cluster.client.list_waiting() == {4, 5, 6}

    # A time that was restored once is a backup, which outlasts the archive.
    cluster.set_archive(0)
    await_cleanup(stack, lambda: not any(cluster.stored.glob("points/*/*.json")))
    (pinned,) = (backup for backup in cluster.backups() if backup["as_of"] == with_three)
    cluster.change("restore-backup", backup=pinned["id"])
    assert cluster.client.complete_waiting() == {1, 2, 3}


def test_an_idle_cluster_is_restorable_until_now_unless_its_archive_lags(stack, customer, cluster):
    cluster.set_archive(7)
    wait_for(
        lambda: cluster.archive()["unchanged_since"], seconds=120, what="A current archive", min_pause=POLL_SECONDS
    )
    idle = mark_time()
    assert "No changes since" in customer.page(f"/clusters/{cluster.id}/point-in-time")
    cluster.change("restore-to-time", as_of=idle)
    assert cluster.client.list_waiting() == {1, 2}

    wait_for(
        lambda: cluster.archive()["unchanged_since"], seconds=120, what="A current archive", min_pause=POLL_SECONDS
    )
    cluster.client.create(3)
    response = customer.request("GET", f"{cluster.path}/archive?as_of={mark_time()}")
    # The engine archives at each full minute, which may just have passed.
    if response.status_code != 409:
        cluster.change("restore-to-time", as_of=response.json()["point"]["as_of"])
    assert cluster.client.list_waiting() == {1, 2, 3}


@pytest.mark.chaos
def test_a_second_backup_adds_only_the_log_and_outlives_the_first(stack, customer, cluster):
    # After a backup without the history, the next one would begin a new chain.
    read_history(cluster)
    first, first_segments = cluster.back_up(), cluster.segments()
    cluster.client.create(3)
    second, second_segments = cluster.back_up(), cluster.segments()
    cluster.client.create(4)
    third = cluster.back_up()

    (added,) = second_segments - first_segments
    assert {segment.parent for segment in first_segments} == {added.parent}
    assert cluster.manifest(second)["archive"]["segments"] == 2
    assert len(cluster.segments()) == 3

    for backup in (first, third):
        assert customer.request("DELETE", f"/backups/{backup}").ok
    await_cleanup(stack, lambda: cluster.segments() == second_segments)
    assert len(list(cluster.stored.glob("1/*/manifest.json"))) == 1

    cluster.change("restore-backup", backup=second)
    assert cluster.client.complete_waiting() == {1, 2, 3}


def test_a_failed_upgrade_rolls_back_and_a_successful_one_leaves_a_backup(stack, customer, cluster):
    assert f"is rolled back to {CURRENT_RELEASE}" in cluster.fail(
        "upgrade", release=BROKEN_RELEASE, without_backup=True
    )
    assert cluster.healthy()["release"] == CURRENT_RELEASE
    assert cluster.client.list_waiting() == {1, 2}

    preview = cluster.request("upgrade?dry_run=true", release=LATER_RELEASE)
    assert steps_of(cluster.change("upgrade", release=LATER_RELEASE)) == steps_of(preview)
    assert f'"{LATER_RELEASE}"' in (cluster.data / "origin.json").read_text()
    assert cluster.client.complete_waiting() == {1, 2}

    (before,) = cluster.backups()
    assert (before["reason"], before["state"], before["release"]) == ("before_upgrade", "completed", CURRENT_RELEASE)
    with running_cluster(stack, customer, from_backup=before["id"], release=CURRENT_RELEASE) as copy:
        assert copy.client.complete_waiting() == {1, 2}
    cluster.change("restore-backup", backup=before["id"])
    assert cluster.client.complete_waiting() == {1, 2}


def test_a_restore_repairs_damaged_data_and_a_damaged_backup_changes_nothing(stack, customer, cluster):
    backup = cluster.back_up()
    cluster.change("suspend")
    (cluster.data / "format").write_text("?")
    assert cluster.fail("resume").startswith("data_damaged")

    cluster.change("restore-backup", backup=backup)
    cluster.client.create(3)

    (segment,) = cluster.segments()
    segment.write_bytes(segment.read_bytes()[::-1])
    serving = stack.engines(cluster.id)
    assert cluster.fail("restore-backup", backup=backup).startswith("restore_failed: The backup is damaged")
    cluster.healthy()
    assert stack.engines(cluster.id) == serving
    assert cluster.client.list_waiting() == {1, 2, 3}

    drill = customer.wait_for_operation(customer.api("POST", f"/backups/{backup}/drill"))
    assert "could not restore the backup" in drill["error"]["message"]
    assert customer.api("GET", f"/backups/{backup}")["verified_at"] is None


def test_a_restore_survives_a_hanging_store_and_an_engine_crash(stack, cluster):
    backup = cluster.back_up()
    (engine,) = stack.engines(cluster.id)
    (store,) = (psutil.Process(process.pid) for process in processes_inside(stack.home.store))
    store.suspend()
    try:
        restore = cluster.request("restore-backup", backup=backup)
        wait_for(lambda: stack.engines(cluster.id)[1:] or None, seconds=120, what="The fetch process")
        cluster.client.create(3)
        os.kill(engine, signal.SIGKILL)
    finally:
        store.resume()

    assert cluster.customer.wait_for_operation(restore)["state"] == "succeeded"
    assert cluster.client.complete_waiting() == {1, 2}


def test_a_schedule_takes_backups_and_the_store_keeps_only_the_newest(stack, customer, cluster):
    def await_stored(predicate):
        def check():
            found = {file.parent for file in cluster.stored.glob("1/*/manifest.json")}
            return found if predicate(found) else None

        run_periodic_jobs(stack)
        return wait_for(check, seconds=120, what="The backups in the store")

    customer.api("PATCH", cluster.path, {"backup_every_hours": 24, "backups_kept": 1})
    (first,) = await_stored(bool)
    cluster.healthy()
    with stack.superuser() as admin:
        admin.execute("UPDATE provisioning_cluster SET backup_due_at = now() WHERE id = %s", [cluster.id])

    assert len(await_stored(lambda found: first not in found)) == 1
    assert [backup["reason"] for backup in cluster.backups() if backup["state"] == "completed"] == ["scheduled"]


@pytest.mark.chaos
def test_lost_data_is_reported_and_only_replaced_by_a_backup(customer, cluster):
    backup = cluster.back_up()
    cluster.data.rename(cluster.data.with_name("lost"))
    assert "data is missing" in str(customer.wait_for_phase(cluster.id, "unhealthy"))

    # The rollback of a failed restore finds a new, empty folder.
    hidden = cluster.stored.rename(cluster.stored.with_suffix(".hidden"))
    assert cluster.fail("restore-backup", backup=backup).startswith("restore_failed")
    cluster.change("suspend")
    (cluster.data / "snapshots").mkdir(exist_ok=True)  # like a node that kept running after its files were deleted
    shutil.chown(cluster.data / "snapshots", cluster.data.stat().st_uid)
    assert cluster.fail("resume").startswith("data_damaged")

    hidden.rename(cluster.stored)
    cluster.change("restore-backup", backup=backup)
    assert cluster.client.complete_waiting() == {1, 2}
