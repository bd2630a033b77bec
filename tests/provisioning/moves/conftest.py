"""Two in-memory regions, `pretend` and `other`, each with its own store."""

from dataclasses import dataclass, field
from datetime import timedelta

import pytest
from django.db.models import F
from django.db.models.functions import Now

from provisioning import executor
from provisioning.domain.enums import OPEN_STATES
from provisioning.models import Move, Region
from provisioning.models.stores import StoredFolder
from provisioning.services import store_folders
from provisioning.services.moves import remains
from provisioning.services.stores import store_upkeep
from tests.provisioning.conftest import cluster_request, put_on_plan
from tests.provisioning.fake_region import FakeRegion
from tests.provisioning.helpers import create_healthy, reconcile_repeatedly


@dataclass
class FakeDns:
    records: dict = field(default_factory=dict)
    faults: list = field(default_factory=list)

    def check(self):
        pass

    def point(self, cluster_id, host_name, target):
        if self.faults:
            raise self.faults.pop()
        self.records = {name: value for name, value in (self.records | {host_name: target}).items() if value}


@pytest.fixture
def dns(monkeypatch, settings):
    settings.DNS_KUBECONFIG, records = "dns.yaml", FakeDns()
    monkeypatch.setattr(executor, "dns_records", lambda: records)
    return records


@pytest.fixture
def other(region, dns, settings, monkeypatch):
    region.writes_backups, second = True, FakeRegion(writes_backups=True)
    executor.BACKENDS["pretend"] = lambda slug: region if slug == "pretend" else second
    settings.REGION_STORES = {"other": {**settings.BACKUP_STORE, "bucket": "other"}}
    Region.objects.create(slug="other", name="Other", backend="pretend", domain="other.example")
    monkeypatch.setattr(store_upkeep, "StoreClient", lambda it: second.store if it.bucket == "other" else region.store)
    monkeypatch.setattr(store_folders, "SURPLUS_GRACE", timedelta())
    return second


@pytest.fixture
def cluster(alice, other):
    put_on_plan(alice, "team")
    row = create_healthy(alice, cluster_request(stage="prod"))
    store_folders.plan_folders()
    return row


def run_until(operation, step=None):
    """Reconcile until a move is at this step, or its operation has ended. Return the operation."""
    for _ in range(30):
        operation.refresh_from_db()
        if operation.state not in OPEN_STATES or Move.objects.filter(pk=operation.pk, step=step).exists():
            break
        Move.objects.filter(step="fence").update(step_since=F("step_since") - timedelta(seconds=20))
        reconcile_repeatedly(operation.cluster, 1)
    return operation


def clear_remains():
    for _ in range(2):
        Move.objects.update(due_at=Now())
        remains.clear_due()
    remains.write_due_owners()
    store_folders.plan_folders()
    StoredFolder.objects.filter(role="surplus").update(due_at=Now())
    store_upkeep.work_due()


def serves(region, cluster):
    return (
        cluster.pk in region.clusters and region.is_running(cluster.pk) and not region.clusters[cluster.pk].frozen_for
    )
