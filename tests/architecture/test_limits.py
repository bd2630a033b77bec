"""Limits to clusters or stages. test_access.py tries every route with a cluster that lies outside them."""

from dataclasses import replace
from uuid import uuid4

import pytest
from django.db import connection
from django.test.utils import CaptureQueriesContext
from django.utils import timezone

from billing.selectors.recipients import list_recipients
from common.errors import InvalidRequest, NotPermitted
from provisioning import services
from provisioning.domain.enums import Stage
from provisioning.models import Cluster
from provisioning.services.maintenance import mails as maintenance_mails
from provisioning.services.notifications import alert_mails
from provisioning.services.operator.actions import ACTIONS, perform
from provisioning.workflows.task_people import check_assignee
from tenants import mail, tokens
from tenants.actor import SYSTEM, PrincipalKind
from tenants.limits import STAGES, Limits
from tenants.models import Credential, GroupMember, Invitation, OutgoingMail
from tenants.roles import OperatorRole, Permission, Role
from tenants.services.limits import limit_member, starting_limits
from tests.architecture.conftest import rolled_back
from tests.factories import make_audience, make_invitation, make_person
from tests.provisioning.api.conftest import cluster_body
from tests.provisioning.conftest import cluster_request
from tests.provisioning.rows import make_backup, make_healthy

pytestmark = pytest.mark.django_db

TEST = {"clusters": [], "stages": ["test"]}
NOTHING = {"clusters": [], "stages": []}


@pytest.fixture
def trial(resources, alice):
    """A second cluster, of the stage test. The first is for development."""
    row = services.create_cluster(actor=alice.actor, request=cluster_request(name="trial", stage="test")).cluster
    make_healthy(row)
    make_healthy(resources.cluster)
    return row


@pytest.fixture
def tester(alice):
    """An admin who is limited to the stage test."""
    return make_limited(alice, Role.ADMIN, "test")


def make_limited(owner, role, stage):
    person = make_person(owner.organization, role=role)
    limit_member(actor=owner.actor, membership_id=person.membership.pk, limits=Limits(stages=frozenset({stage})))
    person.membership.refresh_from_db()
    return person


def send(client, method, path, status=200, **body):
    response = getattr(client, method)(f"/api/v1/{path}", body, format="json")
    assert response.status_code == status, (path, response.content)
    return response.json() if response.content else None


def stages_seen(client):
    return sorted(it["stage"] for it in send(client, "get", "clusters")["items"])


def test_limits_know_every_stage():
    assert tuple(Stage) == STAGES


def test_an_issued_token_follows_its_credentials_limits_without_another_statement(resources, trial, alice, api, bearer):
    owner, token = api(alice), bearer(alice, "clusters:read", "clusters:delete")
    path = f"api-credentials/{Credential.objects.latest('created_at').pk}"
    reads = ("clusters", f"clusters/{trial.pk}", f"operations/{trial.operations.get().pk}", "operations")
    counts = set()
    for limits, seen in ((TEST, ["test"]), (None, ["dev", "test"]), ({"clusters": [str(trial.pk)]}, ["test"])):
        assert send(owner, "patch", path, limits=limits)["limits"] == send(token, "get", "me")["limits"]
        assert stages_seen(token) == seen
        with CaptureQueriesContext(connection) as statements:
            for read in reads:
                send(token, "get", read)
        counts.add(len(statements))
    assert len(counts) == 1
    send(token, "delete", f"clusters/{resources.cluster.pk}", 404)
    send(token, "delete", f"clusters/{trial.pk}", 202)
    Cluster.objects.filter(pk=trial.pk).update(deleted_at=timezone.now())
    send(owner, "patch", path, limits=send(owner, "patch", path, name="renamed")["limits"])
    assert stages_seen(token) == []


def test_groups_add_up_and_losing_one_never_widens(resources, trial, alice, bob, api):
    owner, member, own = api(alice), api(bob), f"members/{bob.membership.pk}"
    group = "groups/" + send(owner, "post", "groups", 201, name="testers", limits=TEST)["id"]
    for person in (alice, bob):
        send(owner, "put", f"{group}/members/{person.membership.pk}", 204)
    assert (stages_seen(member), stages_seen(owner)) == (["test"], ["dev", "test"])
    assert send(owner, "patch", own, limits=None)["effective_limits"] == TEST
    listed = {"clusters": [resources.ids["cluster_id"]]}
    for path, limits in ((own, listed), (f"groups/{resources.ids['group_id']}", listed), (group, None)):
        with rolled_back():
            send(owner, "patch", path, limits=limits)
            assert stages_seen(member) == ["dev", "test"]
    for path in (group, f"{group}/{own}"):
        with rolled_back():
            send(owner, "delete", path, 204)
            assert stages_seen(member) == []
    GroupMember.objects.all().delete()  # as a provider's synchronization may
    assert send(owner, "patch", own, role="viewer")["limits"] == NOTHING
    send(owner, "patch", own, limits=None)
    assert stages_seen(member) == ["dev", "test"]


def test_data_and_clusters_cannot_cross_the_limits(resources, trial, tester, api):
    client, hidden = api(tester), resources.ids["backup_id"]
    new = cluster_body(name="new", stage="test")
    send(client, "post", "clusters", 404, **new, from_backup=hidden)
    as_of = resources.restorable_at.isoformat()
    send(client, "post", "clusters", 404, **new, from_cluster=resources.ids["cluster_id"], as_of=as_of)
    send(client, "post", f"clusters/{trial.pk}/restore-backup", 404, backup=hidden)
    assert "Choose from: test" in send(client, "post", "clusters", 403, **cluster_body(name="new"))["detail"]
    send(client, "patch", f"clusters/{trial.pk}", 403, stage="prod")
    send(client, "post", "clusters", 202, **new, from_backup=str(make_backup(trial).pk))
    created = send(client, "post", f"clusters/{trial.pk}/credentials", 201, name="worker")
    send(client, "get", f"clusters/{trial.pk}/credentials/{created['id']}")


def test_a_restore_tests_copy_counts_as_its_original(resources, alice, tester, api):
    developer = make_limited(alice, Role.DEVELOPER, "dev")
    drill = services.drill_backup(actor=developer.actor, backup_id=resources.ids["backup_id"])
    assert drill.cluster.stage == "test"
    for client, status in ((api(developer), 200), (api(tester), 404)):
        send(client, "get", f"clusters/{drill.cluster_id}", status)
        send(client, "get", f"operations/{drill.pk}", status)
        assert (str(drill.pk) in str(send(client, "get", "operations"))) == (status == 200)


def test_bad_limits_change_nothing(alice, bob, birch, api):
    owner, own = api(alice), f"members/{bob.membership.pk}"
    lists = ([str(make_audience(birch).pk)], ["orders"], [str(uuid4())] * 201, None)
    for limits in ("", [], {"stage": ["dev"]}, {"stages": ["live"]}, *({"clusters": it} for it in lists)):
        assert "limits" in str(send(owner, "patch", own, 400, role="admin", limits=limits))
    changed = send(owner, "patch", own, limits={})
    assert (changed["role"], changed["limits"]) == ("developer", NOTHING)
    send(owner, "patch", f"members/{alice.membership.pk}", 400, limits=TEST)
    send(owner, "post", "api-credentials", 400, name="ci", scopes=["audit:read"], limits=TEST)
    assert not Credential.objects.exists()


def test_admins_cannot_lock_themselves_out(acorn, api, browser):
    admin = make_person(acorn, role=Role.ADMIN)
    client, own = api(admin), f"members/{admin.membership.pk}"
    group = "groups/" + send(client, "post", "groups", 201, name="testers", limits=TEST)["id"]
    send(client, "put", f"{group}/{own}", 400)
    send(client, "patch", group, limits=None)
    send(client, "put", f"{group}/{own}", 204)
    for path in own, group:
        send(client, "patch", path, 400, limits=TEST)
    assert "your own access" in browser(admin).post(f"/{group}/limits", {"is_limited": "on"}).text
    assert send(client, "get", "me")["limits"] is None


def test_a_suspension_gives_a_limited_admin_nothing_back(tester):
    with pytest.raises(NotPermitted, match="whole organization"):
        replace(tester.actor, withheld=frozenset(Permission)).for_revoking().require(Permission.MEMBERS_WRITE)


def test_the_console_sets_shows_and_lifts_limits(resources, alice, charlie, browser, api):
    session, form = browser(alice), {"is_limited": "on", "stages": "test", "clusters": resources.cluster.pk}
    stored = TEST | {"clusters": [resources.ids["cluster_id"]]}
    session.post("/api-credentials", form | {"name": "ci", "scopes": "clusters:read"})
    assert Credential.objects.get(name="ci").limits == stored
    for path in (
        f"/members/{resources.ids['member_id']}/limits",
        f"/groups/{resources.ids['group_id']}/limits",
        f"/member-invitations/{resources.ids['invitation_id']}/limits",
        f"/api-credentials/{resources.api_ids['credential_id']}/limits",
    ):
        text = session.post(path, form, follow=True).text
        assert ("Testing, 1 cluster" in text, path in text) == (True, True)
        assert session.get(path).text.count(" checked") == 3
        assert "Testing, 1 cluster" not in session.post(path, {"stages": "test"}, follow=True).text
    session.post("/members", form | {"email": charlie.user.email, "role": "viewer"})
    row = Invitation.objects.get(email=charlie.user.email)
    send(api(charlie), "post", "invitations/accept", token=tokens.invitation_token(row.pk, row.expires_at))
    assert charlie.user.memberships.get(organization=alice.organization).limits == stored


def test_mails_and_tasks_reach_only_those_who_can_see_the_cluster(resources, trial, alice, tester):
    cluster, inside = resources.cluster, make_limited(alice, Role.ADMIN, "dev")
    for person in (tester, inside):
        services.set_alert_mails(actor=replace(person.actor, limits=None), cluster_id=cluster.pk, is_subscribed=True)
    Cluster.objects.update(attention=1)
    alert_mails.queue_due_mails()
    maintenance_mails.queue_due_mails(timezone.now())
    operator = replace(SYSTEM, kind=PrincipalKind.OPERATOR, operator_roles=frozenset(OperatorRole))
    suspend = next(it for it in ACTIONS if (it.model, it.name) == (Cluster, "suspend"))

    def count_mails():
        return [sum(map(bool, map(mail.render, OutgoingMail.objects.filter(user=it.user)))) for it in (tester, inside)]

    assert count_mails() == [0, 2]
    OutgoingMail.objects.all().delete()
    perform(suspend, actor=operator, target_id=cluster.pk, reason="Abuse")
    assert count_mails() == [0, 1]
    make_limited(alice, Role.BILLING, "dev")
    assert list_recipients(alice.organization.pk) == [alice.user.email]

    def clear(reused_addresses):
        assert reused_addresses == []
        return []

    check_assignee(alice.actor, cluster.pk, inside.user.email, clear)
    with pytest.raises(InvalidRequest, match="limits"):
        check_assignee(alice.actor, cluster.pk, tester.user.email, clear)


def test_joining_through_a_provider_lifts_no_limits(acorn, tester, charlie, api):
    send(api(tester), "delete", f"members/{tester.membership.pk}", 204)
    assert [starting_limits(acorn.pk, it.user.pk, None) for it in (tester, charlie)] == [NOTHING, None]
    make_invitation(acorn, email=charlie.user.email, limits=TEST, expires_at=timezone.now())
    assert starting_limits(acorn.pk, charlie.user.pk, None) == TEST
