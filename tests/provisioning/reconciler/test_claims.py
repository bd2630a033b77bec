"""Fair ordering, claiming and releasing leases, and quarantine of clusters that crash workers."""

from __future__ import annotations

from datetime import timedelta
from uuid import UUID, uuid4

import pytest
from django.db import OperationalError, connection
from django.db.models import F
from django.db.models.functions import Now
from django.test.utils import CaptureQueriesContext

from provisioning import reconciler, selectors, services, sql, workqueue
from provisioning.domain.enums import ConditionStatus, ConditionType, OperationKind, OperationState
from provisioning.domain.spec import Lifecycle
from provisioning.domain.verdicts import Verdict
from provisioning.models import Cluster, Operation
from tenants.models import Organization
from tests.factories import Person, make_organization
from tests.provisioning.conftest import cluster_request, make_clusters
from tests.provisioning.fake_region import FakeRegion

pytestmark = pytest.mark.django_db

TTL = timedelta(seconds=20)
TIMEOUT_SECONDS = 60.0


@pytest.fixture(autouse=True)
def nothing_else_due(region: FakeRegion) -> None:
    """Keep this test from claiming rows that other tests committed."""
    Cluster.objects.update(due_at=None)


@pytest.fixture
def cluster(alice: Person) -> Cluster:
    return services.create_cluster(actor=alice.actor, request=cluster_request()).cluster


def organization_in_shard(shard: int) -> Organization:
    return make_organization(id=UUID(bytes=uuid4().bytes[:15] + bytes([shard])))


def claimed_by(number: int) -> list[UUID]:
    """Claim `number` times, and return the organizations of the claimed rows."""
    rows = [Cluster.objects.claim(ttl=TTL) for _ in range(number)]
    return [row.organization_id for row in rows if row is not None]


def crash_worker(cluster: Cluster) -> None:
    """Simulate a worker that takes the lease and crashes, so that the lease expires."""
    make_due(cluster)
    claimed = Cluster.objects.claim(cluster.pk, ttl=TTL)
    assert claimed is not None
    if claimed.worker_crashes:
        assert Cluster.objects.begin_isolated(claimed, ttl=TTL)
    expire_lease(cluster)


def expire_lease(cluster: Cluster) -> None:
    past = Now() - timedelta(seconds=1)
    Cluster.objects.filter(pk=cluster.pk).update(due_at=past, lease_expires_at=past)


def make_due(cluster: Cluster) -> None:
    Cluster.objects.filter(pk=cluster.pk, lease_expires_at=None).update(due_at=Now() - timedelta(seconds=1))


def test_organizations_are_served_round_robin(acorn: Organization, birch: Organization) -> None:
    cedar = make_organization(name="Cedar")
    make_clusters(acorn, 6, due_seconds_ago=9)
    make_clusters(birch, 2, due_seconds_ago=5)
    make_clusters(cedar, 1, due_seconds_ago=1)
    expected = [acorn, birch, cedar, acorn, birch, acorn, acorn, acorn, acorn]
    assert claimed_by(12) == [organization.pk for organization in expected]


def test_the_least_recently_served_organization_is_next(acorn: Organization, birch: Organization) -> None:
    served = make_clusters(acorn, 2, due_seconds_ago=9)[0]
    make_clusters(birch, 1, due_seconds_ago=1)
    old = make_clusters(birch, 1, due_seconds_ago=None)[0]
    Cluster.objects.filter(pk=old.pk).update(claimed_at=Now() - timedelta(hours=1))
    Cluster.objects.filter(pk=served.pk).update(claimed_at=Now() - timedelta(seconds=1))
    assert claimed_by(1) == [birch.pk]


def test_an_organizations_own_rows_come_oldest_first(acorn: Organization) -> None:
    rows = make_clusters(acorn, 40)
    claimed = [Cluster.objects.claim(ttl=TTL) for _ in range(40)]
    assert [row.pk for row in claimed if row is not None] == [row.pk for row in rows]


def test_two_long_backlogs_do_not_hide_a_row_between_them() -> None:
    older, between, newer = (organization_in_shard(shard) for shard in (1, 2, 3))
    make_clusters(older, 300, due_seconds_ago=9)
    make_clusters(between, 1, due_seconds_ago=5)
    make_clusters(newer, 300, due_seconds_ago=1)
    assert between.pk in claimed_by(3)


def test_a_new_row_in_the_shard_of_a_backlog_is_claimed() -> None:
    busy, newcomer = organization_in_shard(7), organization_in_shard(7)
    make_clusters(busy, 300, due_seconds_ago=9)
    claimed_by(5)
    make_clusters(newcomer, 1, due_seconds_ago=0)
    assert claimed_by(1) == [newcomer.pk]


@pytest.mark.parametrize("shard", [7, 8], ids=["same shard", "other shard"])
@pytest.mark.product
def test_a_backlog_of_a_thousand_does_not_delay_another_organization(shard: int) -> None:
    busy, newcomer = organization_in_shard(7), organization_in_shard(shard)
    make_clusters(busy, 1000, due_seconds_ago=9)
    assert claimed_by(5) == [busy.pk] * 5
    make_clusters(newcomer, 2, due_seconds_ago=0)
    assert claimed_by(3) == [newcomer.pk, busy.pk, newcomer.pk]


def test_the_index_and_the_statement_use_the_same_shard_expression() -> None:
    with connection.cursor() as cursor:
        cursor.execute("SELECT indexdef FROM pg_indexes WHERE indexname = 'cluster_lane'")
        (definition,) = cursor.fetchone() or ("",)
    assert "".join(sql.SHARD.split()).strip("()") in "".join(definition.split())


@pytest.mark.parametrize("by_id", [True, False])
@pytest.mark.parametrize("due", [None, -1, 1])
@pytest.mark.parametrize("lease", [None, -1, 1])
@pytest.mark.parametrize("is_deleted", [True, False])
def test_a_cluster_is_claimable_exactly_when_it_is_due(
    cluster: Cluster, by_id: bool, due: int | None, lease: int | None, is_deleted: bool
) -> None:
    Cluster.objects.filter(pk=cluster.pk).update(
        due_at=None if due is None else Now() + timedelta(minutes=due),
        lease_expires_at=None if lease is None else Now() + timedelta(minutes=lease),
        deleted_at=Now() if is_deleted else None,
    )
    is_due = Cluster.objects.due().filter(pk=cluster.pk).exists()
    claimed = Cluster.objects.claim(cluster.pk if by_id else None, ttl=TTL)
    assert is_due == (due == -1 and lease != 1 and not is_deleted)
    assert (claimed is not None) == is_due


def test_a_claim_loads_all_inputs_in_one_query(cluster: Cluster) -> None:
    with CaptureQueriesContext(connection) as queries:
        claimed = Cluster.objects.claim(ttl=TTL)
        assert claimed is not None
        inputs = selectors.build_reconcile_input(claimed)
        assert inputs.row.region.backend == "pretend"
    assert len(queries) == 1
    loaded = selectors.load_reconcile_input(cluster.pk)
    assert inputs.desired == loaded.desired
    assert inputs.open_operation_id == loaded.open_operation_id == Operation.objects.get(cluster=cluster).pk
    assert inputs.situation.operation is loaded.situation.operation is OperationKind.CREATE
    assert inputs.attempts.tried_steps == loaded.attempts.tried_steps == frozenset()
    for field in Cluster._meta.concrete_fields:
        assert getattr(claimed, field.attname) == getattr(loaded.row, field.attname), field.name


def test_releasing_a_lease_writes_only_changed_columns(cluster: Cluster) -> None:
    claimed = Cluster.objects.claim(ttl=TTL)
    assert claimed is not None
    Cluster.objects.filter(pk=cluster.pk).update(endpoint_rest="as it was")
    with CaptureQueriesContext(connection) as queries:
        assert Cluster.objects.release_lease(claimed, due_in_seconds=5, failures=3)
    assert len(queries) == 1
    row = Cluster.objects.get(pk=cluster.pk)
    assert (row.failures, row.endpoint_rest, row.lease_expires_at) == (3, "as it was", None)
    assert not Cluster.objects.release_lease(claimed.__class__(pk=claimed.pk, fencing_token=0), due_in_seconds=5)


def test_processing_continues_until_nothing_is_due(acorn: Organization, birch: Organization) -> None:
    rows = [*make_clusters(acorn, 5), *make_clusters(birch, 3)]
    assert reconciler.process_due(seconds=TIMEOUT_SECONDS) is False
    assert Cluster.objects.filter(pk__in=[row.pk for row in rows], observed_at=None).count() == 0


def test_processing_stops_after_its_time_slice(acorn: Organization) -> None:
    make_clusters(acorn, 3)
    assert reconciler.process_due(seconds=0) is True
    assert Cluster.objects.due().count() == 2


def test_processing_does_not_wait_for_actions(cluster: Cluster, acorn: Organization, region: FakeRegion) -> None:
    region.slow = True
    others = make_clusters(acorn, 3)
    reconciler.process_due(seconds=TIMEOUT_SECONDS)
    assert region.verbs() == ["prepare"], "each cluster was due once, and none was waited for"
    row = Cluster.objects.get(pk=cluster.pk)
    assert row.due_at is not None
    assert row.claimed_at is not None
    assert (row.due_at - row.claimed_at).total_seconds() < 60, "due sooner than an idle cluster"
    assert Cluster.objects.filter(pk__in=[other.pk for other in others], observed_at=None).count() == 0


def test_a_malformed_row_is_released_and_does_not_block_others(cluster: Cluster, birch: Organization) -> None:
    Cluster.objects.filter(pk=cluster.pk).update(lifecycle="unheard of")
    other = make_clusters(birch, 1)[0]
    reconciler.process_due(seconds=TIMEOUT_SECONDS)
    row = Cluster.objects.get(pk=cluster.pk)
    assert (row.observed_at, row.lease_expires_at, row.worker_crashes) == (None, None, 0)
    assert row.due_at is not None
    assert row.claimed_at is not None
    assert (row.due_at - row.claimed_at).total_seconds() > 200
    assert Cluster.objects.get(pk=other.pk).observed_at is not None


def test_three_crashes_in_a_row_quarantine_the_cluster(alice: Person, cluster: Cluster, region: FakeRegion) -> None:
    for _ in range(sql.MAX_WORKER_CRASHES):
        crash_worker(cluster)
    region.faults["observe"] = [AssertionError("a quarantined cluster was observed")]
    assert reconciler.reconcile_once(cluster.pk) is False
    row = Cluster.objects.get(pk=cluster.pk)
    operation = selectors.operation(alice.actor, Operation.objects.get(cluster=cluster).pk)
    assert (row.worker_crashes, row.due_at, row.lease_expires_at) == (3, None, None)
    assert (operation.state, operation.error_code) == (OperationState.FAILED, "worker_keeps_dying")
    assert "3 times in a row" in operation.error_message
    assert operation.verdict is Verdict.NEEDS_US
    assert operation.can_retry
    view = selectors.cluster(alice.actor, cluster.pk)
    conditions = {condition.type: (condition.status, condition.reason) for condition in view.conditions}
    assert conditions[ConditionType.STALLED] == (ConditionStatus.TRUE, "WorkerKeepsDying")
    assert conditions[ConditionType.AVAILABLE] == (ConditionStatus.UNKNOWN, "WorkerKeepsDying")


def test_crashes_while_waiting_for_isolation_are_not_counted(cluster: Cluster, region: FakeRegion) -> None:
    for _ in range(2 * sql.MAX_WORKER_CRASHES):
        make_due(cluster)
        assert Cluster.objects.claim(cluster.pk, ttl=TTL) is not None
        expire_lease(cluster)
    assert reconciler.reconcile_once(cluster.pk) is True
    assert region.verbs() == ["prepare"]


def test_an_enqueue_during_an_isolated_reconciliation_is_not_lost(cluster: Cluster, region: FakeRegion) -> None:
    crash_worker(cluster)
    claimed = Cluster.objects.claim(cluster.pk, ttl=TTL)
    assert claimed is not None
    workqueue.enqueue(cluster.pk)
    assert Cluster.objects.begin_isolated(claimed, ttl=TTL)
    assert Cluster.objects.release_lease(claimed, due_in_seconds=300)
    assert Cluster.objects.due().filter(pk=cluster.pk).exists()


def test_an_enqueue_after_the_lease_expired_is_not_lost(cluster: Cluster) -> None:
    claimed = Cluster.objects.claim(cluster.pk, ttl=TTL)
    assert claimed is not None
    expire_lease(cluster)
    workqueue.enqueue(cluster.pk)
    assert Cluster.objects.release_lease(claimed, due_in_seconds=300), "no other worker has claimed it"
    assert Cluster.objects.due().filter(pk=cluster.pk).exists()


def test_a_superseded_claim_does_not_start_in_isolation(alice: Person, cluster: Cluster, region: FakeRegion) -> None:
    crash_worker(cluster)
    claimed = Cluster.objects.claim(cluster.pk, ttl=TTL)
    assert claimed is not None
    services.request_deletion(actor=alice.actor, cluster_id=cluster.pk, purge=True)
    assert not Cluster.objects.begin_isolated(claimed, ttl=TTL)
    assert Cluster.objects.get(pk=cluster.pk).worker_crashes == 0


def test_a_finished_reconciliation_resets_the_crash_count(cluster: Cluster, region: FakeRegion) -> None:
    for _ in range(sql.MAX_WORKER_CRASHES - 1):
        crash_worker(cluster)
    assert reconciler.reconcile_once(cluster.pk) is True
    assert Cluster.objects.get(pk=cluster.pk).worker_crashes == 0
    crash_worker(cluster)
    make_due(cluster)
    claimed = Cluster.objects.claim(cluster.pk, ttl=TTL)
    assert claimed is not None
    assert claimed.worker_crashes == 1


def test_a_lease_that_expired_during_an_outage_is_not_a_crash(
    cluster: Cluster, region: FakeRegion, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The database repeatedly fails during a reconciliation, and returns after the lease has expired."""
    for _ in range(sql.MAX_WORKER_CRASHES + 1):
        make_due(cluster)
        assert Cluster.objects.claim(cluster.pk, ttl=TTL, is_after_outage=True) is not None
        expire_lease(cluster)
        assert Cluster.objects.get(pk=cluster.pk).worker_crashes == 0
    with pytest.raises(OperationalError), reconciler.tracking_outage():
        raise OperationalError("too many connections")
    monkeypatch.setattr(sql, "BEGIN_ISOLATED", "invalid SQL, which fails if the cluster is isolated")
    assert reconciler.reconcile_once(cluster.pk) is True
    assert region.verbs() == ["prepare"]


def test_a_crash_during_an_outage_counts_only_if_it_recurs(cluster: Cluster) -> None:
    for _ in range(sql.MAX_WORKER_CRASHES):
        crash_worker(cluster)
    claimed = Cluster.objects.claim(cluster.pk, ttl=TTL, is_after_outage=True)
    assert claimed is not None
    assert claimed.worker_crashes == sql.MAX_WORKER_CRASHES - 1


def quarantine(cluster: Cluster) -> None:
    for _ in range(sql.MAX_WORKER_CRASHES):
        crash_worker(cluster)
    reconciler.reconcile_once(cluster.pk)


def test_a_retry_resets_the_crash_count(alice: Person, cluster: Cluster, region: FakeRegion) -> None:
    quarantine(cluster)
    services.retry_operation(actor=alice.actor, operation_id=Operation.objects.get(cluster=cluster).pk)
    assert reconciler.reconcile_once(cluster.pk) is True
    assert region.verbs() == ["prepare"]
    assert Cluster.objects.get(pk=cluster.pk).worker_crashes == 0


def test_a_new_change_resets_the_crash_count(alice: Person, cluster: Cluster, region: FakeRegion) -> None:
    quarantine(cluster)
    services.request_deletion(actor=alice.actor, cluster_id=cluster.pk, purge=True)
    reconciler.process_due(seconds=TIMEOUT_SECONDS)
    assert Cluster.objects.get(pk=cluster.pk).deleted_at is not None


def test_a_rename_does_not_lift_the_quarantine(alice: Person, cluster: Cluster, region: FakeRegion) -> None:
    quarantine(cluster)
    services.update_cluster(actor=alice.actor, cluster_id=cluster.pk, name="other")
    crash_worker(cluster)
    reconciler.reconcile_once(cluster.pk)
    assert Cluster.objects.get(pk=cluster.pk).due_at is None
    assert region.calls == []


def test_a_quarantined_cluster_is_only_enqueued_manually(cluster: Cluster) -> None:
    quarantine(cluster)
    workqueue.enqueue(cluster.pk)
    assert Cluster.objects.get(pk=cluster.pk).due_at is None
    workqueue.enqueue(cluster.pk, is_manual=True)
    row = Cluster.objects.get(pk=cluster.pk)
    assert row.due_at is not None
    assert row.worker_crashes == 0


def test_quarantine_without_an_operation_is_retried_in_an_hour(
    alice: Person, cluster: Cluster, region: FakeRegion
) -> None:
    for _ in range(6):
        make_due(cluster)
        reconciler.reconcile_once(cluster.pk)
    assert Operation.objects.get(cluster=cluster).state == OperationState.SUCCEEDED
    quarantine(cluster)
    row = Cluster.objects.get(pk=cluster.pk)
    assert row.due_at is not None
    assert row.claimed_at is not None
    assert (row.due_at - row.claimed_at).total_seconds() == pytest.approx(3600, abs=5)
    region.kill(cluster.pk)
    crash_worker(cluster)
    assert reconciler.reconcile_once(cluster.pk) is False, "one more crash is enough"
    assert region.starts == 1
    make_due(cluster)
    Cluster.objects.filter(pk=cluster.pk).update(start_after=None)
    assert reconciler.reconcile_once(cluster.pk) is True
    assert Cluster.objects.get(pk=cluster.pk).worker_crashes == 0
    assert region.starts == 2


def test_old_code_can_insert_a_row_and_hold_its_lease(cluster: Cluster) -> None:
    """The previous release does not write the new columns."""
    with connection.cursor() as cursor:
        cursor.execute(
            "SELECT column_name FROM information_schema.columns WHERE table_name = 'provisioning_cluster'"
            " AND column_name IN ('claimed_at', 'deaths') AND (is_nullable = 'YES' OR column_default IS NOT NULL)"
        )
        assert len(cursor.fetchall()) == 2
    end = Now() + TTL
    Cluster.objects.due().filter(pk=cluster.pk).update(
        fencing_token=F("fencing_token") + 1, lease_expires_at=end, due_at=end
    )
    assert Cluster.objects.claim(cluster.pk, ttl=TTL) is None
    Cluster.objects.filter(pk=cluster.pk).update(due_at=Now(), lease_expires_at=None)
    assert Cluster.objects.claim(cluster.pk, ttl=TTL) is not None
    assert Cluster.objects.get(pk=cluster.pk).lifecycle == Lifecycle.RUNNING
