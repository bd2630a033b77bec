"""An engine with unreadable data is reported, and is not restarted until a user acts."""

from __future__ import annotations

import pytest

from provisioning import reconciler, selectors, services
from provisioning.models import Cluster
from provisioning.states import ConditionType, OperationState, Phase
from provisioning.verdicts import Verdict
from tests.factories import Person
from tests.provisioning.conftest import ask
from tests.provisioning.helpers import backed_up, fresh, latest, made, make_due, turn_until_rest
from tests.provisioning.pretend import PretendRegion

pytestmark = pytest.mark.django_db

# Most damaged engines keep running without becoming healthy. Some exit.
ENDS = pytest.mark.parametrize("exits", [False, True], ids=["keeps running", "exits"])


@pytest.fixture
def healthy(alice: Person, region: PretendRegion) -> Cluster:
    return made(alice, ask(channel="next", release="1.0.0"))


def take_turns(cluster: Cluster, number: int = 8) -> None:
    for _ in range(number):
        make_due(cluster)
        reconciler.turn(cluster.pk)


def suspended(person: Person, cluster: Cluster) -> None:
    services.suspend_cluster(actor=person.actor, cluster_id=cluster.pk)
    turn_until_rest(cluster)


def resume(person: Person, cluster: Cluster) -> selectors.OperationView:
    services.resume_cluster(actor=person.actor, cluster_id=cluster.pk)
    take_turns(cluster)
    return latest(cluster, person)


def said_of(person: Person, cluster: Cluster) -> dict[ConditionType, str]:
    return {condition.type: condition.message for condition in selectors.cluster(person.actor, cluster.pk).conditions}


@ENDS
def test_a_damaged_engine_is_started_once_and_a_restore_fixes_it(
    alice: Person, healthy: Cluster, region: PretendRegion, exits: bool
) -> None:
    backup = backed_up(alice, healthy)
    suspended(alice, healthy)
    region.damaged, region.crash_on_start = 0, exits
    starts = region.starts
    operation = resume(alice, healthy)

    assert (operation.state, operation.error_code) == (OperationState.FAILED, "data_damaged")
    assert operation.verdict is Verdict.NEEDS_US
    assert operation.error_message.startswith("Files are damaged.")
    assert "Restore a backup" in operation.error_message
    messages = said_of(alice, healthy)
    assert messages[ConditionType.AVAILABLE] == messages[ConditionType.STALLED] == operation.error_message
    assert selectors.cluster(alice.actor, healthy.pk).phase is Phase.UNHEALTHY
    assert region.starts == starts + 1

    region.crash_on_start = False
    services.restore_backup(actor=alice.actor, cluster_id=healthy.pk, backup_id=backup.pk)
    turn_until_rest(healthy)
    assert latest(healthy, alice).state is OperationState.SUCCEEDED
    assert selectors.cluster(alice.actor, healthy.pk).phase is Phase.HEALTHY


def test_a_retry_starts_the_engine_after_its_files_are_repaired(
    alice: Person, healthy: Cluster, region: PretendRegion
) -> None:
    suspended(alice, healthy)
    region.damaged, region.crash_on_start = 0, True
    failed = resume(alice, healthy)
    region.damaged, region.crash_on_start = None, False
    take_turns(healthy)
    assert not region.is_running(healthy.pk)

    services.retry_operation(actor=alice.actor, operation_id=failed.id)
    turn_until_rest(healthy)
    assert selectors.cluster(alice.actor, healthy.pk).phase is Phase.HEALTHY


@ENDS
def test_damage_after_an_automatic_restart_causes_no_restart_loop(
    alice: Person, healthy: Cluster, region: PretendRegion, exits: bool
) -> None:
    region.kill(healthy.pk)
    region.damaged, region.crash_on_start = 0, exits
    starts = region.starts
    take_turns(healthy)
    assert region.starts == starts + 1
    assert said_of(alice, healthy)[ConditionType.AVAILABLE].startswith("Files are damaged.")
    assert selectors.cluster(alice.actor, healthy.pk).phase is Phase.UNHEALTHY

    suspended(alice, healthy)
    region.damaged, region.crash_on_start = None, False
    resume(alice, healthy)
    assert selectors.cluster(alice.actor, healthy.pk).phase is Phase.HEALTHY


@ENDS
def test_a_restore_of_unreadable_data_is_rolled_back_immediately(
    alice: Person, healthy: Cluster, region: PretendRegion, exits: bool
) -> None:
    backup = backed_up(alice, healthy)
    services.restore_backup(actor=alice.actor, cluster_id=healthy.pk, backup_id=backup.pk)
    region.damaged, region.crash_on_start = fresh(healthy).data_epoch, exits
    take_turns(healthy, 4)  # fetch, stop, start, and no further start
    operation = latest(healthy, alice)
    assert operation.error_code == "restore_failed"
    assert operation.error_message == "Files are damaged. The cluster is rolled back to its previous data."
    region.crash_on_start = False
    turn_until_rest(healthy)
    assert region.clusters[healthy.pk].brokers[0].data_epoch == 0
    assert selectors.cluster(alice.actor, healthy.pk).phase is Phase.HEALTHY


def test_a_missing_cluster_starts_only_from_a_backup(alice: Person, healthy: Cluster, region: PretendRegion) -> None:
    backup = backed_up(alice, healthy)
    del region.clusters[healthy.pk]
    take_turns(healthy, 2)
    assert "restore a backup into this cluster" in said_of(alice, healthy)[ConditionType.AVAILABLE]

    restore = services.restore_backup(actor=alice.actor, cluster_id=healthy.pk, backup_id=backup.pk)
    assert not selectors.turn_subject(healthy.pk).desired.requires_data
    services.cancel_operation(actor=alice.actor, operation_id=restore.pk)
    take_turns(healthy, 2)
    assert not region.starts

    services.restore_backup(actor=alice.actor, cluster_id=healthy.pk, backup_id=backup.pk)
    turn_until_rest(healthy)
    assert selectors.cluster(alice.actor, healthy.pk).phase is Phase.HEALTHY
    assert selectors.turn_subject(healthy.pk).desired.requires_data
