"""What Flowplane repeats by itself after its database has lost changes."""

from contextlib import contextmanager
from uuid import uuid4

import pytest
from django.db import transaction
from django.db.models.functions import Now
from django.urls import reverse

from provisioning import services
from provisioning.models import Installation, Orphan, Region
from provisioning.reconciler import periodic
from provisioning.services import orphans
from tenants import services as tenancy
from tenants.actor import SYSTEM
from tenants.admin.display import page_of
from tenants.models import AuditEvent, Membership
from tenants.roles import Role
from tenants.services.revocations import list_revocations, revoke_all_tokens
from tests.factories import make_credential, make_person
from tests.operator_site.operators import act
from tests.provisioning.conftest import cluster_request, fake_local_region
from tests.provisioning.helpers import create_backup, create_healthy, reconcile_now, reconcile_until_idle, reloaded

__all__ = ["fake_local_region"]

pytestmark = [pytest.mark.django_db, pytest.mark.usefixtures("fake_local_region")]


@pytest.fixture
def cluster(alice, region):
    return create_healthy(alice, cluster_request())


@contextmanager
def lost_changes():
    """The regions see what happens in this block, and the database loses it."""
    periodic.sync_region_records()
    with transaction.atomic():
        yield
        periodic.sync_region_records()
        transaction.set_rollback(True)
    periodic.sync_region_records()


def unpause(site, cluster):
    return site.post(reverse("admin:provisioning_cluster_unpause", args=[cluster.pk]), follow=True)


def test_only_the_revoked_secret_is_revoked_again(alice, cluster):
    old = make_credential(alice, audience_id=cluster.pk)
    new = tenancy.add_secret(actor=alice.actor, credential_id=old.credential.pk)

    with lost_changes():
        tenancy.revoke_secret(actor=alice.actor, credential_id=old.credential.pk, secret_id=old.secret_row.pk)

    assert list(old.credential.secrets.filter(revoked_at=None)) == [new.secret_row]
    assert [subject for subject, _ in list_revocations(cluster.pk)] == [str(old.secret_row.pk)]
    assert AuditEvent.objects.get(action="credential.secret_revoked").actor_label == "Flowplane"


def test_a_disabled_credential_is_disabled_again(alice, cluster):
    credential = make_credential(alice, scopes=["clusters:read"]).credential

    with lost_changes():
        tenancy.update_credential(actor=alice.actor, credential_id=credential.pk, is_disabled=True)

    credential.refresh_from_db()
    assert credential.disabled_at


def test_a_removed_member_is_removed_again(alice, cluster):
    member = make_person(alice.organization, role=Role.ADMIN)

    with lost_changes():
        tenancy.remove_member(actor=alice.actor, membership_id=member.membership.pk)

    assert list(Membership.objects.filter(organization=alice.organization)) == [alice.membership]


def test_a_removed_member_who_is_the_owner_again_is_reported(site, alice, cluster):
    with lost_changes():
        Membership.objects.filter(pk=alice.membership.pk).update(role=Role.ADMIN)
        tenancy.remove_member(actor=alice.actor, membership_id=alice.membership.pk)

    assert str(alice.membership.pk) in site.get(page_of(Installation.objects.get())).text


@pytest.mark.parametrize("target", ["cluster", "organization"])
def test_a_suspension_is_repeated(alice, browser, cluster, region, target):
    with lost_changes():
        act(f"{target}_suspend", cluster if target == "cluster" else alice.organization)
        reconcile_until_idle(cluster)
    reconcile_now(cluster, 3)

    assert reloaded(cluster).is_suspended_by_operator
    assert not reloaded(cluster).pause_reason
    assert not region.is_running(cluster.pk)
    assert "It was suspended before" in browser(alice).get("/audit").text


@pytest.fixture
def restored(alice, cluster, region):
    """A cluster whose backup and restore the database has lost."""
    with lost_changes():
        services.restore_backup(actor=alice.actor, cluster_id=cluster.pk, backup_id=create_backup(alice, cluster).pk)
        reconcile_until_idle(cluster)
    region.calls.clear()
    return cluster


def test_a_cluster_stays_paused_until_its_manifest_was_read(site, restored):
    assert "has not checked yet" in unpause(site, restored).text
    assert reloaded(restored).pause_reason


def test_a_lost_restore_is_recorded_and_the_engine_keeps_its_data(restored, region):
    periodic.take_inventories()
    reconcile_now(restored, 3)

    assert not reloaded(restored).pause_reason
    assert region.calls == []


@pytest.fixture
def source(alice, cluster, region):
    """A cluster that the database has lost, and whose backup was restored into `cluster`."""
    with lost_changes():
        source = create_healthy(alice, cluster_request(name="source"))
        services.restore_backup(actor=alice.actor, cluster_id=cluster.pk, backup_id=create_backup(alice, source).pk)
        reconcile_until_idle(cluster)
    region.calls.clear()
    return source


def test_a_cluster_with_the_data_of_an_orphan_stays_paused(site, cluster, source):
    periodic.take_inventories()
    periodic.take_inventories()

    assert "Adopt that cluster first" in unpause(site, cluster).text
    assert reloaded(cluster).pause_reason


@pytest.mark.parametrize("deleted_by", ["team", "operator"])
def test_a_cluster_keeps_the_data_of_one_that_is_gone(alice, browser, site, cluster, source, region, deleted_by):
    if deleted_by == "team":
        del region.clusters[source.pk]
    periodic.take_inventories()
    if deleted_by == "operator":
        orphans.remove(actor=SYSTEM, orphan_id=Orphan.objects.get(cluster_id=source.pk).pk)

    periodic.take_inventories()
    reconcile_now(cluster, 3)

    assert not reloaded(cluster).pause_reason
    assert region.calls == []
    assert browser(alice).get(f"/clusters/{cluster.pk}").status_code == 200
    assert site.get(page_of(reloaded(source))).status_code == 200


def test_the_backups_of_a_source_that_is_gone_remain_an_orphan(cluster, source, region):
    del region.clusters[source.pk]
    periodic.take_inventories()
    periodic.take_inventories()

    orphans.record_found(cluster.region, orphans.add_stored(cluster.region, [], {source.pk}))

    assert reloaded(source).deleted_at
    assert orphans.has_unknown_backups(Orphan.objects.get(cluster_id=source.pk))


def test_a_source_is_not_given_up_while_a_region_may_have_it(site, cluster, source, region):
    del region.clusters[source.pk]
    Region.objects.filter(pk=cluster.region_id).update(maintenance_since=Now())

    periodic.take_inventories()
    periodic.take_inventories()

    assert "It may be in the region" in unpause(site, cluster).text


def test_an_orphan_with_the_data_of_a_cluster_that_is_gone_is_adopted(alice, region):
    with lost_changes():
        lost = create_healthy(alice, cluster_request())
    gone = uuid4()
    region.clusters[lost.pk].manifest |= {"data_epoch": "1", "data_source": f"{gone}/7"}
    periodic.take_inventories()

    orphans.adopt(actor=SYSTEM, orphan_id=Orphan.objects.get(cluster_id=lost.pk).pk)

    assert reloaded(lost).data_source.cluster.pk == gone


def test_unpausing_a_stopped_cluster_revives_no_tokens(site, alice, cluster, region):
    with lost_changes():
        revoke_all_tokens(cluster.pk, names_credentials=False)
        services.suspend_cluster(actor=alice.actor, cluster_id=cluster.pk)
        reconcile_until_idle(cluster)
    periodic.take_inventories()

    unpause(site, cluster)
    reconcile_until_idle(cluster)

    assert region.is_running(cluster.pk)
    assert region.clusters[cluster.pk].manifest["audience"].endswith("/2")
