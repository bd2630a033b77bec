"""An account's export, its closure and the undoing of that."""

import pytest
from allauth.account.models import EmailAddress
from allauth.mfa.models import Authenticator
from allauth.socialaccount.models import SocialAccount
from allauth.usersessions.models import UserSession
from django.contrib.sessions.models import Session
from django.urls import reverse

from billing.services.accounts import change_details
from provisioning.models import AlertSubscription, SuspensionSchedule
from provisioning.services import access
from tenants import services as tenancy
from tenants.models import AuditEvent, Closure, Invitation, User
from tenants.roles import Role
from tests.billing.budget_rows import make_schedule
from tests.closing.steps import ACCOUNT, ORGANIZATION, close, columns_with, end_windows, read_download, run_all
from tests.conftest import RestClient
from tests.factories import make_invitation, make_person, sign_in_with_factor
from tests.operator_site.operators import act, token_client
from tests.provisioning.conftest import cluster_request
from tests.provisioning.helpers import create_healthy
from tests.tenants.mailbox import deliver_all

pytestmark = pytest.mark.django_db
ADDRESS, EARLIER = "zelda+work@example.com", "z.fitzgerald@example.com"


def invite(person, address):
    return tenancy.invite_member(actor=person.actor, email=address, role="viewer", member_limit=lambda _: 9)


@pytest.fixture
def zelda(alice):
    return make_person(alice.organization, role=Role.ADMIN, email=ADDRESS, password="seven green ladders")


@pytest.fixture
def hers(zelda):
    client = RestClient()
    sign_in_with_factor(client, zelda.user)
    UserSession.objects.create(user=zelda.user, session_key=client.session.session_key, ip="198.51.100.7")
    SocialAccount.objects.create(user=zelda.user, provider="company", uid="issuer:zelda")
    return client


def test_the_export_has_her_own_rows_and_no_secret(zelda, hers, alice):
    invite(zelda, "hers@example.com")
    invite(alice, "other@example.com")
    files = read_download(hers.post("/accounts/export"))
    assert {row["action"] for row in files["audit-events"]} == {"invitation.created", "account.exported"}
    for name in ("account", "addresses", "memberships", "second-factors", "company-sign-ins", "sessions"):
        assert len(files[name]) == 1, name
    for text in (zelda.user.password, hers.session.session_key, Authenticator.objects.get().data["secret"], "other@"):
        assert text not in str(files)


def test_a_closing_account_has_no_access_until_it_is_undone(zelda, hers, alice, charlie, api):
    _, token = make_invitation(charlie.organization, email=ADDRESS)
    assert "Access to “Acorn” ends now" in hers.get("/accounts/close").text
    assert close(hers, ACCOUNT, ADDRESS).status_code == 201
    assert close(hers, ACCOUNT, ADDRESS).status_code == 409
    assert "Undo closure" in hers.get("/clusters", follow=True).text
    assert hers.get("/api/v1/members").status_code == 403
    for path, body in (("organizations", {"name": "Elm"}), ("invitations/accept", {"token": token})):
        assert hers.post(f"/api/v1/{path}", body, format="json").json()["code"] == "being_closed"
    transfer = api(alice).post(f"{ORGANIZATION}/transfer", {"member_id": zelda.membership.pk}, format="json")
    assert (transfer.status_code, run_all().state) == (400, "scheduled")

    assert hers.delete(f"{ACCOUNT}/closure").status_code == 204
    assert (hers.get("/api/v1/members").status_code, deliver_all()) == (200, [])


def test_no_trace_of_her_is_left_and_she_can_sign_up_again(zelda, hers, alice, charlie, region, api, site, client):
    cluster = create_healthy(zelda, cluster_request())
    access.create_credential(actor=zelda.actor, cluster_id=cluster.pk, name="worker")
    make_schedule(zelda, cluster)
    SuspensionSchedule.objects.update(confirmed_by=ADDRESS)
    AlertSubscription.objects.create(organization=zelda.organization, cluster=cluster, membership=zelda.membership)
    change_details(actor=alice.actor, details={"email": ADDRESS.upper(), "cc_emails": ["books@example.com", ADDRESS]})
    confirmed = {"action": "account.address_confirmed", "changes": {"email": (None, EARLIER)}}
    tenancy.record_account_change(actor=zelda.actor, user=zelda.user, **confirmed)
    body = {"email": EARLIER, "role": "viewer"}
    api(charlie).post("/api/v1/invitations", body, format="json", headers={"Idempotency-Key": "k"})
    invite(zelda, "guest@example.com")
    EmailAddress.objects.create(user=zelda.user, email="guest@example.com")  # never confirmed, so not hers
    robot, session_key = token_client(site, "support"), hers.session.session_key
    (found,) = robot.get("/api/v1/operator/users", {"email": ADDRESS}).json()["items"]
    robot.post(f"/api/v1/operator/users/{found['id']}/close", {"reason": "Zelda has asked."}, format="json")
    assert "Zelda has asked." in deliver_all()[-1].body
    assert "Undo closure" in site.get(reverse("admin:tenants_user_change", args=[found["id"]])).text
    assert hers.delete(f"{ACCOUNT}/closure").status_code == 403
    traces = ("zelda", "fitzgerald", "198.51.100.7")
    assert len(columns_with(*traces)) >= 14

    end_windows()
    assert "Second factors: 1" in run_all().report["removed"]

    assert columns_with(*traces) == set()
    events = AuditEvent.objects.filter(actor_id=found["id"])
    assert set(events.values_list("actor_label", "source_address")) == {(f"closed-{found['id'][:8]}", "")}
    assert Invitation.objects.get().email == "guest@example.com"
    assert not Session.objects.filter(pk=session_key).exists()
    client.post(reverse("account_signup"), {"email": ADDRESS, "password1": "seven green ladders"})
    assert not User.objects.get(email=ADDRESS).memberships.exists()


def test_similar_addresses_stay(zelda, hers, alice):
    similar = {f"gri{ADDRESS}", f"{ADDRESS}.au", ADDRESS.replace("+", "a")}
    for address in similar:
        invite(alice, address)
    close(hers, ACCOUNT, ADDRESS)
    end_windows()
    assert run_all().state == "completed"
    assert {row.changes["email"][1] for row in AuditEvent.objects.filter(action="invitation.created")} == similar
    assert Invitation.objects.count() == len(similar)


def test_an_owner_goes_after_the_organization(alice, api):
    owner = api(alice)
    assert "owns an organization" in close(owner, ACCOUNT, alice.user.email).text
    close(owner, ORGANIZATION, "Acorn")
    close(owner, ACCOUNT, alice.user.email)
    assert "Undo that first" in owner.delete(f"{ORGANIZATION}/closure").text
    Closure.objects.filter(organization=None).update(undo_until=alice.user.date_joined)
    assert "organization must be completed" in run_all().waits_for
    end_windows()
    assert (run_all().state, columns_with(alice.user.email, "Acorn")) == ("completed", set())


def test_operators_and_managers_of_a_suspended_organization_stay(zelda, hers, site):
    assert "A superuser must" in site.get("/accounts/close").text
    close(hers, ACCOUNT, ADDRESS)
    act("organization_suspend", zelda.organization)
    end_windows()
    assert "only an operator" in run_all().waits_for
