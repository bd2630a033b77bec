"""How suspensions and revocations meet tokens, members, schedules, backups and rollouts."""

from dataclasses import replace
from datetime import timedelta
from functools import partial

import pytest
from django.db.models.functions import Now

from common.errors import Conflict
from provisioning import services
from provisioning.domain.enums import PauseReason
from provisioning.models import Cluster, ClusterReading, Region
from provisioning.services.cluster import automatic_suspensions
from tenants.admin.display import page_of
from tenants.db_time import database_now
from tenants.services import accept_invitation
from tests.billing.budget_rows import make_schedule
from tests.engine_releases import LATER_RELEASE
from tests.factories import make_credential, make_invitation, make_membership, make_person
from tests.operator_site.operators import act
from tests.provisioning.helpers import create_backup, expect_error, reconcile_now, reloaded

pytestmark = pytest.mark.django_db


def test_a_cluster_whose_stop_waits_gets_no_tokens(alice, client, orders):
    new = make_credential(alice, audience_id=orders.pk)
    login = {"grant_type": "client_credentials", "client_id": new.credential.client_id, "client_secret": new.secret}
    Region.objects.update(maintenance_since=Now())
    Cluster.objects.update(pause_reason=max(PauseReason))
    (note,) = act("cluster_suspend", orders).notes
    assert "waits until an operator unpauses the cluster and the region’s maintenance ends" in note
    assert "suspended" in client.post("/oauth/token", login).json()["error_description"]
    act("cluster_lift_suspension", orders)
    assert client.post("/oauth/token", login).status_code == 200


def test_an_admin_who_leaves_gets_no_other_organization(alice, charlie, api):
    admin = make_person(alice.organization, role="admin")
    act("organization_suspend", alice.organization)
    assert api(admin).delete(f"/api/v1/members/{admin.membership.pk}").status_code == 204
    joined = make_membership(charlie.organization, user=admin.user, role="viewer")
    create = partial(
        api(replace(admin, organization=charlie.organization, membership=joined)).post,
        "/api/v1/organizations",
        {"name": "Elm"},
        format="json",
    )
    body = {"member_id": joined.pk}
    transfer = partial(api(charlie).post, "/api/v1/organizations/current/transfer", body, format="json")
    assert create().json()["code"] == "organization_suspended"
    assert "cannot become an owner" in transfer().text
    act("organization_lift_suspension", alice.organization)
    assert max(create().status_code, transfer().status_code) < 300


def test_a_suspended_organization_removes_access_and_grants_none(alice, bob, charlie, api, browser, orders):
    invitation, token = make_invitation(alice.organization, email=charlie.user.email)
    new = make_credential(alice, audience_id=orders.pk)
    credential = f"/clusters/{orders.pk}/credentials/{new.credential.pk}"
    act("organization_suspend", alice.organization)

    refusal = expect_error(accept_invitation, actor=charlie.actor, token=token, member_limit=lambda _: 9)
    assert "suspended" in refusal.message
    members = browser(alice).get("/members").text
    assert [f">{word}<" in members for word in ("Remove", "Revoke", "Resend")] == [True, True, False]
    assert "Delete credential</a>" in browser(alice).get(credential).text
    assert "Delete credential</button>" in browser(alice).get(f"{credential}/revoke").text
    assert api(bob).delete(f"/api/v1/invitations/{invitation.pk}").status_code == 403
    secret = f"{credential}/secrets/{new.secret_row.pk}"
    for path in (f"/invitations/{invitation.pk}", f"/members/{bob.membership.pk}", secret, credential):
        assert api(alice).delete(f"/api/v1{path}").status_code == 204, path


def test_lifting_overrules_no_schedule(alice, orders, runs):
    night, _ = make_schedule(alice, orders).hours.find_pause(database_now() + timedelta(days=7))
    act("cluster_suspend", orders)
    act("cluster_lift_suspension", orders)
    orders.operations.filter(actor_kind="operator").update(created_at=night + timedelta(minutes=1))
    automatic_suspensions.check_due_clusters(now=night + timedelta(minutes=2))
    assert not runs(orders)


def test_a_suspended_cluster_keeps_its_backups_and_archive(alice, api, orders):
    backup = create_backup(alice, orders)
    Cluster.objects.update(archive_days=7, backups_kept=7)
    act("cluster_suspend", orders)
    assert expect_error(services.delete_backup, actor=alice.actor, backup_id=backup.pk).code == "suspended_by_operator"
    patch = partial(api(alice).patch, f"/api/v1/clusters/{orders.pk}", format="json")
    for field in ("archive_days", "backups_kept"):
        assert patch({field: 1}).json()["code"] == "suspended_by_operator"
        assert patch({field: 8}).status_code < 300


@pytest.mark.parametrize("is_committed", [False, True])
def test_a_revocation_succeeds_beside_an_upgrade(alice, orders, region, runs, is_committed):
    revoke = partial(act, "credential_revoke", make_credential(alice, audience_id=orders.pk).credential)
    services.upgrade_cluster(actor=alice.actor, cluster_id=orders.pk, release=LATER_RELEASE)
    for _ in range(10):
        reconcile_now(orders, times=int(region.clusters[orders.pk].starts < 2))
    if is_committed:
        services.commit_rollout(reloaded(orders))
    revoke()
    assert runs(orders)
    assert orders.operations.get(kind="revoke_access").state == "succeeded"
    assert region.clusters[orders.pk].nodes[0].release == LATER_RELEASE


@pytest.mark.parametrize("key", ["release", "data_epoch"])
def test_a_suspension_records_what_it_rolls_back(alice, browser, orders, key):
    if key == "release":
        rollout = services.upgrade_cluster(actor=alice.actor, cluster_id=orders.pk, release=LATER_RELEASE)
    else:
        backup = create_backup(alice, orders)
        rollout = services.restore_backup(actor=alice.actor, cluster_id=orders.pk, backup_id=backup.pk)
    act("cluster_suspend", orders)
    changes = orders.operations.get(kind="suspend").changes
    assert changes[key] == rollout.changes[key][::-1]
    assert changes.keys() - rollout.changes.keys() == {"lifecycle", "suspended_by_operator"}
    assert browser(alice).get("/audit").status_code == 200


def test_a_suspension_is_not_repeated_and_shows_no_serving_node(site, alice, orders):
    ClusterReading.objects.create(cluster=orders, nodes=[{"status": "serving"}])
    assert "Node 0" in site.get(page_of(orders)).text
    for key, row in (("cluster_suspend", orders), ("organization_suspend", alice.organization)):
        act(key, row)
        with pytest.raises(Conflict, match="already suspended"):
            act(key, row)
    assert "Node 0" not in site.get(page_of(orders)).text
