"""What Flowplane repeats by itself after its database has lost changes."""

from contextlib import contextmanager
from uuid import uuid4

import pytest
from django.db import transaction
from django.urls import reverse

from provisioning import services
from provisioning.models import Installation
from provisioning.reconciler import periodic
from tenants import services as tenancy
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


def test_a_cluster_with_the_data_of_an_unknown_one_stays_paused(site, restored, region):
    region.clusters[restored.pk].manifest["data_source"] = f"{uuid4()}/1"

    periodic.take_inventories()

    assert "Adopt that cluster first" in unpause(site, restored).text
    assert reloaded(restored).pause_reason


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
