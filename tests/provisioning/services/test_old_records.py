"""History is deleted only after a period that an operator has chosen, and every table has a rule."""

import re
from datetime import timedelta
from pathlib import Path

import pytest
from django.apps import apps
from django.utils import timezone

from provisioning.domain.enums import BackupState
from provisioning.domain.spec import ClusterRequest
from provisioning.models import Backup, Cluster, FleetUpgrade, Operation
from provisioning.services import create_cluster, stale_database
from provisioning.services.old_records import delete_old_records
from tenants.models import AuditEvent, Credential
from tenants.services.retention import delete_old_events
from tests.factories import make_audience, make_credential
from tests.periodic_jobs import run_jobs
from tests.provisioning.rows import make_backup, make_fleet_upgrade, make_healthy

pytestmark = pytest.mark.django_db
LONG_AGO = timezone.now() - timedelta(days=400)
MANUAL = Path(__file__).parents[3] / "docs/reference/retention.md"


def copy_of(row, **fields):
    copy = type(row).objects.get(pk=row.pk)
    copy.pk = None
    copy._state.adding = True
    for name, value in fields.items():
        setattr(copy, name, value)
    copy.save()
    return copy


def existing(rows):
    return [row for row in rows if type(row).objects.filter(pk=row.pk).exists()]


@pytest.fixture
def history(alice, region):
    """Return old rows that may go, and those that are still needed."""
    cluster = make_healthy(
        create_cluster(actor=alice.actor, request=ClusterRequest("orders", "dev", "pretend", "small", "stable")).cluster
    )
    Operation.objects.update(created_at=LONG_AGO, finished_at=LONG_AGO, changes={})
    latest = Operation.objects.get()
    earlier = copy_of(latest, created_at=LONG_AGO - timedelta(days=1))
    removed, source, stored, last = (make_backup(cluster, created_at=LONG_AGO) for _ in range(4))
    Backup.objects.exclude(pk=stored.pk).update(state=BackupState.REMOVED)
    audience = make_audience(alice.organization)
    tester = copy_of(
        cluster,
        pk=audience.pk,
        audience=audience,
        name="copy",
        drill_of=removed,
        lifecycle="deleted",
        deleted_at=LONG_AGO,
    )
    Cluster.objects.filter(pk=cluster.pk).update(data_source=source)
    revoked, live = (make_credential(alice).credential for _ in range(2))
    Credential.objects.filter(pk=revoked.pk).update(revoked_at=LONG_AGO)
    upgrades = [make_fleet_upgrade(cluster) for _ in range(2)]
    for days, upgrade in enumerate(upgrades):
        FleetUpgrade.objects.filter(pk=upgrade.pk).update(created_at=LONG_AGO + timedelta(days=days))

    def event(action, target="any", **fields):
        return AuditEvent.objects.create(**{"at": LONG_AGO, "action": action, "target_id": target, **fields})

    obsolete = [
        earlier,
        removed,
        tester,
        audience,
        revoked,
        upgrades[0],
        event("cluster.created"),
        event("cluster.export_created", tester.pk),
        event("credential.created", revoked.pk),
    ]
    needed = [
        *(cluster, latest, source, stored, last, live, upgrades[1]),
        event("credential.created", live.pk),
        event("cluster.export_created", cluster.pk),
        event("account.created", alice.user.pk),
        event("member.removed", changes={"email": ["ada@example.com", None]}),
        event("installation.backed_up"),
        event("cluster.created", at=LONG_AGO + timedelta(days=40)),
    ]
    return obsolete, needed


@pytest.fixture
def periods(settings):
    settings.AUDIT_RETENTION_DAYS = settings.RECORD_RETENTION_DAYS = 365


def test_nothing_is_deleted_by_default(history):
    assert delete_old_records() == 0


def test_a_period_deletes_what_nothing_needs(history, periods):
    obsolete, needed = history
    delete_old_records()
    assert existing(obsolete) == []
    assert existing(needed) == needed


def test_a_stale_database_keeps_its_history(history, periods):
    stale_database.mark_stale()
    run_jobs("old_records")
    assert existing(history[0]) == history[0]


def test_the_database_keeps_recent_audit_events():
    AuditEvent.objects.create(at=timezone.now() - timedelta(days=89))
    assert delete_old_events(timezone.now(), Cluster.objects.all()) == 0


def test_the_manual_has_a_retention_or_a_reason_for_every_table():
    section = MANUAL.read_text().partition("## Every table")[2].partition("\n## ")[0]
    listed = re.findall(r"`([A-Z][a-z]\w+)`", section)
    assert sorted(listed) == sorted(model.__name__ for model in apps.get_models())
