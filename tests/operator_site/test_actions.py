"""Operators' actions: each has a preview and tells the team, and the team gets around no suspension."""

from datetime import timedelta
from functools import partial

import pytest
from django.urls import reverse

from billing.entitlements import plan_of
from billing.selectors.service import is_approved
from provisioning import services
from provisioning.models import Announcement, Cluster, Region, SanctionCase
from provisioning.services import access, orphans, regions
from provisioning.services.cluster import automatic_suspensions
from provisioning.services.operator.actions import ACTIONS
from tenants import mail
from tenants.admin.display import page_of
from tenants.db_time import database_now
from tenants.models import AuditEvent, Credential, OutgoingMail
from tests.architecture.conftest import fingerprint_rows
from tests.billing.budget_rows import make_schedule
from tests.engine_releases import CURRENT_RELEASE, LATER_RELEASE
from tests.factories import make_credential
from tests.operator_site.operators import act
from tests.operator_site.pages import confirm, make_orphan
from tests.provisioning.conftest import cluster_request
from tests.provisioning.helpers import (
    OPERATOR,
    create_backup,
    create_healthy,
    expect_error,
    reconcile_now,
    reconcile_until_idle,
    reloaded,
)
from tests.provisioning.rows import offer_other_region, put_on_former_engine
from tests.service.market import turn_rules_on

pytestmark = pytest.mark.django_db


# An account has no clusters: see tests/closing. For regions, moves and recoveries, see tests/provisioning/moves.
# For continuing without lost data, see test_data_loss.py.
TESTED_ELSEWHERE = {"user", "region", "move", "recover", "continue", "continue-without-erasures"}
TESTED_ELSEWHERE |= {"reserve-region", "end-reservation", "confine", "lift-confinement"}
# These start no operation. Each has the fact that it changes, with its value before and after.
CUSTOMER_EFFECTS = {
    "approve": ("is_approved", False, True),
    "withdraw-approval": ("is_approved", True, False),
    "change-plan": ("plan", "team", "free"),
    "hold-case": ("hold", "", "Ticket <7>"),
    "release-case": ("hold", "Sends spam.", ""),
}
TESTED_ELSEWHERE |= set(CUSTOMER_EFFECTS)


@pytest.mark.parametrize(
    "action",
    [action for action in ACTIONS if {action.target, action.name}.isdisjoint(TESTED_ELSEWHERE)],
    ids=lambda action: action.key,
)
def test_an_action_is_previewed_then_runs_as_an_operation_and_tells_the_team(
    site, operator, alice, bob, browser, orders, action
):
    credential = access.create_credential(actor=alice.actor, cluster_id=orders.pk, name="worker").credential
    row = {"cluster": orders, "organization": alice.organization, "credential": credential}[action.target]
    if undone := {"lift-suspension": "suspend", "undo-closure": "close"}.get(action.name):
        act(f"{action.target}_{undone}", row)
        reconcile_until_idle(orders)
        OutgoingMail.objects.all().delete()
    url, before = reverse(f"admin:action_{action.key}", args=[row.pk]), fingerprint_rows(alice.organization)
    assert url in site.get(page_of(row)).text
    fields = {"reason": "Ticket <7>", "plan_type": "small-plus", "release": LATER_RELEASE}
    assert "Give a reason" in site.post(url, fields | {"reason": "\u200b"}).text
    preview = site.post(url, fields)
    assert 'class="way"' in preview.text
    assert (fingerprint_rows(alice.organization), OutgoingMail.objects.count()) == (before, 0)

    assert confirm(site, url, preview).status_code == 302

    reconcile_until_idle(orders)
    assert orders.operations.get(actor_label=operator.email).state == "succeeded"
    assert "Ticket &lt;7&gt;" in browser(alice).get("/audit").text
    sent = mail.render(OutgoingMail.objects.exclude(kind="closure").get())
    assert sent.address == alice.user.email
    assert sent.subject == f"An operator {action.sentence} “{row.name}”"
    assert "Reason: Ticket <7>" in sent.body
    is_revoked = Credential.objects.get(pk=credential.pk).revoked_at is not None
    assert is_revoked is (reloaded(orders).audience.token_version == 2) is ("revoke" in action.name)


def read_standing(organization, cluster):
    return {
        "is_approved": is_approved(organization.pk),
        "plan": plan_of(organization.pk).slug,
        "hold": SanctionCase.objects.get(cluster=cluster).hold_reason,
        "other_hold": SanctionCase.objects.exclude(cluster=cluster).get().hold_reason,
    }


@pytest.mark.parametrize(
    "action", [action for action in ACTIONS if action.name in CUSTOMER_EFFECTS], ids=lambda action: action.key
)
def test_an_action_on_a_customer_is_previewed_then_applies_at_once_and_tells_the_team(
    site, operator, alice, acorn, browser, orders, action
):
    turn_rules_on()
    SanctionCase.objects.create(organization=acorn, owner_id=alice.user.pk)
    SanctionCase.objects.create(organization=acorn, cluster=orders)
    cluster = orders if action.target == "cluster" else None
    row = cluster or acorn
    if undone := {"withdraw-approval": "approve", "release-case": "hold_case"}.get(action.name):
        act(f"{action.target}_{undone}", row)
        OutgoingMail.objects.all().delete()
    fact, old, new = CUSTOMER_EFFECTS[action.name]
    standing, before = read_standing(acorn, cluster), fingerprint_rows(acorn)
    url = reverse(f"admin:action_{action.key}", args=[row.pk])
    assert url in site.get(page_of(row)).text
    assert "Give a reason" in site.post(url, {"reason": "\u200b", "plan": "free"}).text
    preview = site.post(url, {"reason": "Ticket <7>", "plan": "free"})
    assert fingerprint_rows(acorn) == before
    assert OutgoingMail.objects.count() == 0
    assert read_standing(acorn, cluster)[fact] == old

    assert confirm(site, url, preview).status_code == 302

    assert read_standing(acorn, cluster) == standing | {fact: new}
    assert (url in site.get(page_of(row)).text) is (action.name == "change-plan")
    assert AuditEvent.objects.get(action=action.audit_action).actor_label == operator.email
    assert "Ticket &lt;7&gt;" in browser(alice).get("/audit").text
    sent = mail.render(OutgoingMail.objects.get())
    assert sent.address == alice.user.email
    assert sent.subject == f"An operator {action.sentence} “{row.name}”"
    assert "Reason: Ticket <7>" in sent.body


def test_a_region_is_drained_and_declared_lost_after_previews(site, orders):
    offer_other_region()

    def press(key, row, **fields):
        url = reverse(f"admin:action_{key}", args=[row.pk])
        assert url in site.get(page_of(row)).text
        preview = site.post(url, {"reason": "A flood.", **fields})
        assert confirm(site, url, preview).status_code == 302
        return preview.text

    assert "It can go to “other”" in press("region_drain", orders.region, pace="windows")
    press("region_stop_draining", orders.region)
    assert "Pause the engine" in press("cluster_move", orders, region="other")
    Cluster.objects.update(archive_days=7)
    regions.record_unreachable("pretend", "Down.")
    assert "may repeat" in press("region_declare_lost", orders.region)
    assert "may repeat" in press("cluster_recover", orders, region="other")
    assert Announcement.objects.get(is_draft=False, mailings=1).regions == ["pretend"]


def test_an_organization_gets_its_regions_on_its_page(site, orders, acorn, alice, browser):
    offer_other_region()

    for name, fields in (("reserve_region", {"region": "other"}), ("confine", {"regions": ["other", "pretend"]})):
        url = reverse(f"admin:action_organization_{name}", args=[acorn.pk])
        confirm(site, url, site.post(url, {"reason": "Its contract.", **fields}))

    assert "Confined to other, pretend. Reserved for it: other." in site.get(page_of(acorn)).text
    assert page_of(acorn) in site.get(page_of(Region.objects.get(pk="other"))).text
    assert "Set the regions of the organization" in browser(alice).get("/audit").text


def test_a_restart_starts_the_engine_once_and_survives_an_adoption(alice, orders, region, runs):
    act("cluster_restart", orders)
    assert runs(orders)
    assert region.clusters[orders.pk].starts == 2
    orphan = make_orphan(alice, **region.clusters[orders.pk].manifest)
    assert orphans.adopt(actor=OPERATOR, orphan_id=orphan.pk).requested_restarts == 1


def test_the_team_cannot_run_a_suspended_clusters_data(alice, browser, orders, runs):
    backup, other = create_backup(alice, orders), create_healthy(alice, cluster_request(name="other"))
    (effect,) = act("cluster_suspend", orders).effects
    for attempt in (
        partial(services.cancel_operation, operation_id=effect.operation_id),
        partial(services.resume_cluster, cluster_id=orders.pk),
        partial(services.request_deletion, cluster_id=orders.pk),
        partial(services.restore_backup, cluster_id=orders.pk, backup_id=backup.pk),
        partial(services.restore_backup, cluster_id=other.pk, backup_id=backup.pk),
        partial(services.create_cluster, request=cluster_request(name="copy", from_backup=backup.pk)),
        partial(services.drill_backup, backup_id=backup.pk),
    ):
        assert expect_error(attempt, actor=alice.actor).code == "suspended_by_operator", attempt
    resize = services.resize_cluster(actor=alice.actor, cluster_id=orders.pk, size="small-plus")
    services.cancel_operation(actor=alice.actor, operation_id=resize.pk)
    assert (runs(orders), runs(other)) == (False, True)
    assert "Reason: Sends spam." in browser(alice).get(f"/clusters/{orders.pk}").text


def test_a_suspended_organization_can_only_read_and_pay(alice, charlie, api, bearer, browser, client, orders):
    cached, new = bearer(alice, "clusters:read"), make_credential(alice, audience_id=orders.pk)
    login = {"grant_type": "client_credentials", "client_id": new.credential.client_id, "client_secret": new.secret}
    act("organization_suspend", alice.organization)

    assert "suspended" in client.post("/oauth/token", login).json()["error_description"]
    for response in (
        cached.get("/api/v1/clusters"),
        api(alice).post(f"/api/v1/clusters/{orders.pk}/resume"),
        api(alice).post("/api/v1/organizations", {"name": "Elm"}, format="json"),
        api(alice).post("/api/v1/invitations", {"email": "a@example.com", "role": "admin"}, format="json"),
    ):
        assert (response.status_code, response.json()["code"]) == (403, "organization_suspended")
    # This actor dates from before the suspension, like that of a request in progress.
    late = expect_error(services.create_cluster, actor=alice.actor, request=cluster_request(name="late"))
    assert late.code == "organization_suspended"
    assert "billing:write" in api(alice).get("/api/v1/me").json()["permissions"]
    assert "Reason: Sends spam." in browser(alice).get(f"/clusters/{orders.pk}").text
    assert "Sends spam." not in browser(charlie).get("/clusters").text

    act("organization_lift_suspension", alice.organization)
    assert cached.get("/api/v1/clusters").status_code == client.post("/oauth/token", login).status_code == 200


def test_lifting_resumes_only_what_was_running_and_has_no_other_suspension(alice, orders, runs):
    idle, guilty = (create_healthy(alice, cluster_request(name=name)) for name in ("idle", "guilty"))
    services.suspend_cluster(actor=alice.actor, cluster_id=idle.pk)
    act("cluster_suspend", orders)
    act("organization_suspend", alice.organization)
    act("organization_suspend", alice.organization, reason="Still does.")
    act("cluster_suspend", guilty)
    act("cluster_lift_suspension", orders)
    assert [runs(row) for row in (orders, idle, guilty)] == [False, False, False]
    act("organization_lift_suspension", alice.organization)
    assert [runs(row) for row in (orders, idle, guilty)] == [True, False, False]
    act("cluster_lift_suspension", guilty)
    assert runs(guilty)


def test_the_lists_find_what_is_suspended(site, alice, orders):
    for key, count in (("organization_suspend", 1), ("organization_lift_suspension", 0)):
        act(key, alice.organization)
        for path in ("tenants/organization", "provisioning/cluster"):
            assert len(site.get(f"/operator/{path}/?suspended=operator").context["cl"].result_list) == count


def test_a_schedule_resumes_a_cluster_only_after_the_suspension(alice, orders, runs):
    night, morning = make_schedule(alice, orders).hours.find_pause(database_now() + timedelta(days=7))
    automatic_suspensions.check_due_clusters(now=night)
    assert not runs(orders)
    act("organization_suspend", alice.organization)
    automatic_suspensions.check_due_clusters(now=morning)
    assert not runs(orders)
    act("organization_lift_suspension", alice.organization)
    automatic_suspensions.check_due_clusters(now=morning + automatic_suspensions.RETRY_DELAY)
    assert runs(orders)


def test_an_undone_deletion_comes_back_suspended(alice, orders, runs):
    services.request_deletion(actor=alice.actor, cluster_id=orders.pk)
    act("cluster_suspend", orders)
    services.undo_deletion(actor=alice.actor, cluster_id=orders.pk)
    assert not runs(orders)
    act("cluster_lift_suspension", orders)
    assert runs(orders)


@pytest.mark.parametrize(("is_committed", "release"), [(False, CURRENT_RELEASE), (True, LATER_RELEASE)])
def test_a_suspension_does_not_wait_for_an_upgrade(alice, orders, region, runs, is_committed, release):
    upgrade = services.upgrade_cluster(actor=alice.actor, cluster_id=orders.pk, release=LATER_RELEASE)
    for _ in range(10):
        reconcile_now(orders, times=int(region.clusters[orders.pk].starts < 2))
    if is_committed:
        services.commit_rollout(reloaded(orders))
    act("cluster_suspend", orders)
    assert expect_error(services.retry_operation, actor=alice.actor, operation_id=upgrade.pk).code == "not_retryable"
    assert not runs(orders)
    act("cluster_lift_suspension", orders)
    assert runs(orders)
    assert region.clusters[orders.pk].nodes[0].release == release


def test_an_adopted_cluster_keeps_its_suspension_or_gets_its_organizations(alice, orders, region):
    def adopt(**manifest):
        row = orphans.adopt(actor=OPERATOR, orphan_id=make_orphan(alice, **manifest).pk)
        assert (
            expect_error(services.resume_cluster, actor=alice.actor, cluster_id=row.pk).code == "suspended_by_operator"
        )
        return row.lifecycle, row.resumes_when_lifted, bool(row.suspension_reason)

    act("cluster_suspend", orders)
    reconcile_until_idle(orders)
    assert adopt(**region.clusters[orders.pk].manifest) == ("suspended", True, True)
    act("organization_suspend", alice.organization)
    assert adopt() == ("suspended", True, False)


def test_a_former_engine_is_named_as_what_cannot_be_stopped(alice, orders):
    put_on_former_engine(orders)
    make_credential(alice, audience_id=orders.pk)
    assert expect_error(partial(act, "cluster_suspend", orders)).code == "unmanaged"
    assert "former engine" in act("organization_suspend", alice.organization).notes[0]
    assert "stay valid" in act("organization_revoke_credentials", alice.organization).notes[0]
    assert AuditEvent.objects.filter(action="credential.revoked").exists()
