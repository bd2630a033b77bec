"""An engine with unreadable data is reported, and is not restarted until a user acts."""

from __future__ import annotations

import pytest

from provisioning import reconciler, selectors, services
from provisioning.domain.enums import ConditionType, OperationState, Phase
from provisioning.domain.verdicts import Verdict
from provisioning.models import Cluster
from tests.engine_releases import CURRENT_RELEASE
from tests.factories import Person
from tests.provisioning.conftest import cluster_request
from tests.provisioning.fake_region import FakeRegion
from tests.provisioning.helpers import (
    create_backup,
    create_healthy,
    latest_operation,
    make_due,
    reconcile_until_idle,
    reloaded,
)

pytestmark = pytest.mark.django_db

# Most damaged engines keep running without becoming healthy. Some exit.
EXITS = pytest.mark.parametrize("exits", [False, True], ids=["keeps running", "exits"])


@pytest.fixture
def healthy(alice: Person, region: FakeRegion) -> Cluster:
    return create_healthy(alice, cluster_request(channel="next", release=CURRENT_RELEASE))


def reconcile_repeatedly(cluster: Cluster, number: int = 8) -> None:
    for _ in range(number):
        make_due(cluster)
        reconciler.reconcile_once(cluster.pk)


def suspend(person: Person, cluster: Cluster) -> None:
    services.suspend_cluster(actor=person.actor, cluster_id=cluster.pk)
    reconcile_until_idle(cluster)


def resume(person: Person, cluster: Cluster) -> selectors.OperationDetail:
    services.resume_cluster(actor=person.actor, cluster_id=cluster.pk)
    reconcile_repeatedly(cluster)
    return latest_operation(cluster, person)


def condition_messages(person: Person, cluster: Cluster) -> dict[ConditionType, str]:
    return {condition.type: condition.message for condition in selectors.cluster(person.actor, cluster.pk).conditions}


@EXITS
def test_a_damaged_engine_is_started_once_and_a_restore_fixes_it(
    alice: Person, healthy: Cluster, region: FakeRegion, exits: bool
) -> None:
    backup = create_backup(alice, healthy)
    suspend(alice, healthy)
    region.damaged, region.crash_on_start = 0, exits
    starts = region.starts
    operation = resume(alice, healthy)

    assert (operation.state, operation.error_code) == (OperationState.FAILED, "data_damaged")
    assert operation.verdict is Verdict.NEEDS_US
    assert operation.error_message.startswith("Files are damaged.")
    assert "Restore a backup" in operation.error_message
    messages = condition_messages(alice, healthy)
    assert messages[ConditionType.AVAILABLE] == messages[ConditionType.STALLED] == operation.error_message
    assert selectors.cluster(alice.actor, healthy.pk).phase is Phase.UNHEALTHY
    assert region.starts == starts + 1

    region.crash_on_start = False
    services.restore_backup(actor=alice.actor, cluster_id=healthy.pk, backup_id=backup.pk)
    reconcile_until_idle(healthy)
    assert latest_operation(healthy, alice).state is OperationState.SUCCEEDED
    assert selectors.cluster(alice.actor, healthy.pk).phase is Phase.HEALTHY


def test_a_retry_starts_the_engine_after_its_files_are_repaired(
    alice: Person, healthy: Cluster, region: FakeRegion
) -> None:
    suspend(alice, healthy)
    region.damaged, region.crash_on_start = 0, True
    failed = resume(alice, healthy)
    region.damaged, region.crash_on_start = None, False
    reconcile_repeatedly(healthy)
    assert not region.is_running(healthy.pk)

    services.retry_operation(actor=alice.actor, operation_id=failed.id)
    reconcile_until_idle(healthy)
    assert selectors.cluster(alice.actor, healthy.pk).phase is Phase.HEALTHY


@EXITS
def test_damage_after_an_automatic_restart_causes_no_restart_loop(
    alice: Person, healthy: Cluster, region: FakeRegion, exits: bool
) -> None:
    region.kill(healthy.pk)
    region.damaged, region.crash_on_start = 0, exits
    starts = region.starts
    reconcile_repeatedly(healthy)
    assert region.starts == starts + 1
    assert condition_messages(alice, healthy)[ConditionType.AVAILABLE].startswith("Files are damaged.")
    assert selectors.cluster(alice.actor, healthy.pk).phase is Phase.UNHEALTHY

    suspend(alice, healthy)
    region.damaged, region.crash_on_start = None, False
    resume(alice, healthy)
    assert selectors.cluster(alice.actor, healthy.pk).phase is Phase.HEALTHY


@EXITS
def test_a_restore_of_unreadable_data_is_rolled_back_immediately(
    alice: Person, healthy: Cluster, region: FakeRegion, exits: bool
) -> None:
    backup = create_backup(alice, healthy)
    services.restore_backup(actor=alice.actor, cluster_id=healthy.pk, backup_id=backup.pk)
    region.damaged, region.crash_on_start = reloaded(healthy).timeline, exits
    reconcile_repeatedly(healthy, 4)  # fetch, stop, start, and no further start
    operation = latest_operation(healthy, alice)
    assert operation.error_code == "restore_failed"
    assert operation.error_message.startswith("Files are damaged. The cluster is rolled back to its previous data.")
    region.crash_on_start = False
    reconcile_until_idle(healthy)
    assert region.clusters[healthy.pk].nodes[0].timeline == 0
    assert selectors.cluster(alice.actor, healthy.pk).phase is Phase.HEALTHY


def test_a_missing_cluster_starts_only_from_a_backup(alice: Person, healthy: Cluster, region: FakeRegion) -> None:
    backup = create_backup(alice, healthy)
    del region.clusters[healthy.pk]
    reconcile_repeatedly(healthy, 2)
    assert "restore a backup into this cluster" in condition_messages(alice, healthy)[ConditionType.AVAILABLE]

    restore = services.restore_backup(actor=alice.actor, cluster_id=healthy.pk, backup_id=backup.pk)
    assert not selectors.load_reconcile_input(healthy.pk).desired.requires_data
    services.cancel_operation(actor=alice.actor, operation_id=restore.pk)
    reconcile_repeatedly(healthy, 2)
    assert not region.starts

    services.restore_backup(actor=alice.actor, cluster_id=healthy.pk, backup_id=backup.pk)
    reconcile_until_idle(healthy)
    assert selectors.cluster(alice.actor, healthy.pk).phase is Phase.HEALTHY
    assert selectors.load_reconcile_input(healthy.pk).desired.requires_data
