"""What Flowplane repeats by itself after its database has lost changes."""

from contextlib import contextmanager
from datetime import timedelta
from uuid import uuid4

import pytest
from django.db import transaction
from django.db.models.functions import Now
from django.urls import reverse

from provisioning import services
from provisioning.models import Installation, Orphan, Region
from provisioning.reconciler import periodic
from provisioning.services import orphans, stale_database
from provisioning.services.cluster.schedules import start_due_backups
from tenants import audit
from tenants import services as tenancy
from tenants.actor import SYSTEM
from tenants.admin.display import page_of
from tenants.db_time import database_now
from tenants.limits import Limits
from tenants.models import AuditEvent, Departure, Membership, OperatorToken, ScimToken, User
from tenants.roles import Role
from tenants.services import groups
from tenants.services.federation import scim_tokens
from tenants.services.limits import limit_group, limit_member
from tenants.services.revocations import list_revocations, revoke_all_tokens
from tests.factories import make_credential, make_person, make_user
from tests.operator_site.operators import act
from tests.provisioning.conftest import cluster_request, fake_local_region
from tests.provisioning.helpers import create_backup, create_healthy, reconcile_now, reconcile_until_idle, reloaded

__all__ = ["fake_local_region"]

pytestmark = [pytest.mark.django_db, pytest.mark.usefixtures("fake_local_region")]

ONLY_DEV = Limits(stages=frozenset({"dev"}))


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


@pytest.fixture
def developer(alice, cluster):
    return make_person(alice.organization, role=Role.DEVELOPER).membership


@pytest.fixture
def admins(alice, developer):
    """A group that makes the developer an admin."""
    group = groups.create_group(actor=alice.actor, name="Admins", role=Role.ADMIN)
    groups.add_to_group(actor=alice.actor, group_id=group.pk, membership_id=developer.pk)
    return group


@pytest.mark.parametrize(("lost", "expected"), [(Role.VIEWER, Role.VIEWER), (Role.ADMIN, Role.DEVELOPER)])
def test_a_role_is_lowered_again_but_not_raised(alice, developer, lost, expected):
    with lost_changes():
        tenancy.change_role(actor=alice.actor, membership_id=developer.pk, role=lost)

    developer.refresh_from_db()
    assert developer.role == expected


@pytest.mark.parametrize("change", ["left", "deleted", "lowered", "no role"])
def test_the_role_from_a_group_is_taken_again(alice, developer, admins, change):
    target = {"actor": alice.actor, "group_id": admins.pk}

    with lost_changes():
        if change == "left":
            groups.remove_from_group(**target, membership_id=developer.pk)
        elif change == "deleted":
            groups.delete_group(**target)
        else:
            groups.set_group_role(**target, role=Role.DEVELOPER if change == "lowered" else None)

    developer.refresh_from_db()
    assert developer.role == Role.DEVELOPER


@pytest.mark.parametrize("through", ["member", "group", "new group"])
def test_a_member_is_limited_again_and_keeps_the_role(alice, developer, admins, through):
    with lost_changes():
        if through == "member":
            limit_member(actor=alice.actor, membership_id=developer.pk, limits=ONLY_DEV)
        elif through == "group":
            limit_group(actor=alice.actor, group_id=admins.pk, limits=ONLY_DEV)
        else:
            group = groups.create_group(actor=alice.actor, name="Guests", limits=ONLY_DEV)
            groups.add_to_group(actor=alice.actor, group_id=group.pk, membership_id=developer.pk)

    developer.refresh_from_db()
    assert developer.effective_limits == ONLY_DEV
    assert developer.role == Role.ADMIN


@pytest.mark.parametrize("keeps_old", [True, False])
def test_limits_are_repeated_without_a_lost_cluster(alice, cluster, developer, keeps_old):
    group = groups.create_group(actor=alice.actor, name="Guests")
    credential = make_credential(alice, scopes=["clusters:read"]).credential
    kept = frozenset([cluster.pk] if keeps_old else [])

    with lost_changes():
        new = services.create_cluster(actor=alice.actor, request=cluster_request(name="new")).cluster
        change = {"actor": alice.actor, "limits": Limits(kept | {new.pk})}
        limit_member(membership_id=developer.pk, **change)
        limit_group(group_id=group.pk, **change)
        tenancy.update_credential(credential_id=credential.pk, **change)

    for row in (developer, group, credential):
        row.refresh_from_db()
        assert Limits.from_json(row.limits) == Limits(kept)


@pytest.mark.parametrize(
    ("action", "is_own"), [("member.role_changed", False), ("member.limits_changed", True), ("member.removed", False)]
)
def test_a_flood_of_changes_displaces_no_others_and_is_reported(site, alice, developer, monkeypatch, action, is_own):
    monkeypatch.setattr(stale_database, "MAX_RECORDED_CREDENTIALS", 3)
    busy = alice if is_own else make_person()
    leaver = make_person(alice.organization, role=Role.ADMIN).membership

    with lost_changes():
        tenancy.change_role(actor=alice.actor, membership_id=developer.pk, role=Role.VIEWER)
        tenancy.remove_member(actor=alice.actor, membership_id=leaver.pk)
        for _ in range(3):
            audit.record(busy.actor, action=action, target=Membership(pk=uuid4(), organization=busy.organization))

    installation = Installation.objects.get()
    assert [it.role for it in Membership.objects.filter(pk__in=[developer.pk, leaver.pk])] == [Role.VIEWER]
    assert [it[:2] for it in installation.report["not_repeated"]] == [["organization", str(busy.organization.pk)]]
    assert "too many to record" in site.get(page_of(installation)).text


def test_a_lost_transfer_of_ownership_is_reported(site, alice, developer):
    with lost_changes():
        tenancy.transfer_ownership(actor=alice.actor, membership_id=developer.pk, count_free=lambda *_: 0)

    assert str(alice.membership.pk) in site.get(page_of(Installation.objects.get())).text


def lose_change_of(user, **fields):
    with lost_changes():
        User.objects.filter(pk=user.pk).update(**fields)
        audit.record(SYSTEM, action="operator.user.changed", target=user)
    user.refresh_from_db()


@pytest.mark.parametrize(("name", "value"), [("is_active", False), ("is_staff", False), ("operator_roles", ["fleet"])])
def test_an_account_loses_its_rights_again(operator, cluster, name, value):
    make_user(is_staff=True, is_superuser=True)

    lose_change_of(operator, **{name: value})

    assert getattr(operator, name) == value


def test_the_last_operator_is_reported_instead_of_locked_out(site, operator, cluster):
    lose_change_of(operator, is_active=False)

    assert "no other superuser is left" in site.get(page_of(Installation.objects.get())).text


def test_an_invitation_is_revoked_again(alice, cluster):
    invitation = tenancy.invite_member(actor=alice.actor, email="x@example.com", role="admin", member_limit=lambda _: 9)

    with lost_changes():
        tenancy.revoke_invitation(actor=alice.actor, invitation_id=invitation.pk)

    invitation.refresh_from_db()
    assert invitation.revoked_at


def test_a_scim_token_is_revoked_again(alice, cluster):
    token, _ = scim_tokens.create_token(actor=alice.actor, name="Directory")

    with lost_changes():
        scim_tokens.revoke_token(actor=alice.actor, token_id=token.pk)

    assert not ScimToken.objects.exists()


def test_an_operator_token_is_revoked_again(site, operator, cluster):
    token = OperatorToken.objects.create(owner=operator, name="CI", roles=["viewer"], expires_at=Now() + timedelta(1))

    with lost_changes():
        site.post(reverse("admin:tenants_operatortoken_delete", args=[token.pk]), {"post": "yes"})

    assert not OperatorToken.objects.exists()


def test_a_credential_loses_its_scopes_again(alice, cluster):
    credential = make_credential(alice, audience_id=cluster.pk).credential

    with lost_changes():
        tenancy.update_credential(actor=alice.actor, credential_id=credential.pk, scopes=["jobs:work"])

    credential.refresh_from_db()
    assert credential.scopes == ["jobs:work"]
    assert list_revocations(cluster.pk)


def test_a_credential_gets_its_limits_and_its_expiry_again(alice, cluster):
    credential = make_credential(alice, scopes=["clusters:read"]).credential
    tomorrow = database_now() + timedelta(days=1)

    with lost_changes():
        tenancy.update_credential(actor=alice.actor, credential_id=credential.pk, limits=ONLY_DEV, expires_at=tomorrow)

    credential.refresh_from_db()
    assert credential.limits == ONLY_DEV.to_json()
    assert credential.expires_at == tomorrow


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


def test_a_lost_restore_reopens_the_departures_that_it_has_undone(alice, cluster, region):
    backup = create_backup(alice, cluster)
    Departure.objects.create(pk=uuid4(), organization=alice.organization, settled_at=Now())
    with lost_changes():
        services.restore_backup(actor=alice.actor, cluster_id=cluster.pk, backup_id=backup.pk)
        reconcile_until_idle(cluster)

    periodic.take_inventories()

    assert Departure.objects.get().settled_at is None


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


@pytest.mark.parametrize(("stage", "is_protected"), [("dev", False), ("prod", True)])
def test_only_an_orphan_in_production_is_adopted_as_protected(alice, region, stage, is_protected):
    with lost_changes():
        lost = create_healthy(alice, cluster_request(stage=stage))
    periodic.take_inventories()

    orphans.adopt(actor=SYSTEM, orphan_id=Orphan.objects.get().pk)

    assert reloaded(lost).is_protected is is_protected
    assert reloaded(lost).backup_every_hours == 0


def test_an_orphan_with_backups_is_backed_up_after_its_adoption(alice, region):
    with lost_changes():
        lost = create_healthy(alice, cluster_request())
    orphans.record_found(lost.region, orphans.add_stored(lost.region, list(region.inventory()), {lost.pk}))

    orphans.adopt(actor=SYSTEM, orphan_id=Orphan.objects.get().pk)
    reconcile_now(lost, 3)

    assert start_due_backups() == 1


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
