"""The database closes a session that freezes in a transaction. Others proceed, and the frozen process recovers."""

from __future__ import annotations

import time
from collections.abc import Iterator
from typing import Any, cast

import psycopg
import pytest
from django.db import InternalError, connection
from django.db.models.functions import Now

from config.web import problems
from provisioning import executor, reconciler, services
from provisioning.backends.base import ClusterBackend
from provisioning.domain.enums import OPEN_STATES, OperationState
from provisioning.models import Cluster
from provisioning.services import reconcile_results
from provisioning.services.operations import open_operation
from tests.factories import Person
from tests.provisioning.conftest import cluster_request
from tests.provisioning.shared_region import SharedRegion

pytestmark = pytest.mark.faults


@pytest.fixture
def as_system(committed: Person, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Connect as the system role."""
    monkeypatch.setitem(connection.settings_dict, "USER", "flowplane_system")
    connection.close()
    yield
    connection.close()


@pytest.fixture
def other(as_system: None) -> Iterator[psycopg.Connection]:
    """A second database session."""
    with psycopg.connect(**connection.get_connection_params(), autocommit=True) as session:
        yield session


def freeze(other: psycopg.Connection) -> None:
    """Stay idle until the database closes this session: after one second here, and half a minute in production.

    The short timeout is set only now, because a busy machine may pause for a second anywhere.
    """
    pid = connection.connection.info.backend_pid
    with connection.cursor() as cursor:
        cursor.execute("SET LOCAL idle_in_transaction_session_timeout = '1s'")
    while other.execute("SELECT FROM pg_stat_activity WHERE pid = %s", [pid]).fetchone() is not None:
        time.sleep(0.05)


def test_a_frozen_creation_locks_its_region_only_until_the_timeout(
    committed: Person, shared: SharedRegion, other: psycopg.Connection, monkeypatch: pytest.MonkeyPatch
) -> None:
    region = "SELECT FROM provisioning_region WHERE slug = %s FOR UPDATE NOWAIT"

    def freeze_while_others_wait(*arguments: Any, **kwargs: Any) -> Any:
        with pytest.raises(psycopg.errors.LockNotAvailable):
            other.execute(region, [shared.folder.name])
        freeze(other)
        assert other.execute(region, [shared.folder.name]).fetchone() is not None
        return open_operation(*arguments, **kwargs)

    monkeypatch.setattr("provisioning.services.changes.open_operation", freeze_while_others_wait)
    with pytest.raises(InternalError) as caught:
        services.create_cluster(actor=committed.actor, request=cluster_request(region=shared.folder.name))
    assert problems.problem_of(caught.value) == problems.DATABASE_UNAVAILABLE
    monkeypatch.setattr("provisioning.services.changes.open_operation", open_operation)
    assert not Cluster.objects.filter(organization=committed.organization).exists()
    services.create_cluster(actor=committed.actor, request=cluster_request(region=shared.folder.name))


def test_a_frozen_reconciliation_is_not_a_worker_crash(
    committed: Person, shared: SharedRegion, other: psycopg.Connection, monkeypatch: pytest.MonkeyPatch
) -> None:
    operation = services.create_cluster(actor=committed.actor, request=cluster_request(region=shared.folder.name))
    cluster = operation.cluster
    monkeypatch.setitem(executor.BACKENDS, "shared", lambda _slug: cast(ClusterBackend, shared))
    write_progress = reconcile_results.write_progress

    def freeze_before(*arguments: Any) -> None:
        freeze(other)
        write_progress(*arguments)

    monkeypatch.setattr(reconcile_results, "write_progress", freeze_before)
    with pytest.raises(InternalError):
        reconciler.process_due()
    monkeypatch.setattr(reconcile_results, "write_progress", write_progress)
    cluster.refresh_from_db()
    assert (cluster.lease_expires_at, cluster.worker_crashes, cluster.failures) == (None, 0, 1)
    while operation.state in OPEN_STATES:
        Cluster.objects.filter(pk=cluster.pk).update(due_at=Now())
        reconciler.process_due()
        operation.refresh_from_db()
    assert operation.state == OperationState.SUCCEEDED
