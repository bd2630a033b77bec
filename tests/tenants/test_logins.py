"""A device gets a login from a member, with no more than that member's present rights."""

from datetime import timedelta

import pytest
from allauth.mfa.models import Authenticator
from django.db import connection
from django.db.models.functions import Now
from django.test.utils import CaptureQueriesContext

from provisioning.services.stale_database import mark_stale
from tenants.api import throttling
from tenants.models import AuditEvent, CacheEntry, Domain, Login, Membership, Organization, User
from tenants.scoping import acting_in
from tenants.services import device_codes
from tenants.services.accounts import end_all_sessions
from tenants.services.federation.domains import delete_domain
from tests.conftest import web_role
from tests.factories import make_credential, make_membership, sign_in_with_factor
from tests.sign_in.saml_provider import enter, make_provider
from tests.tenants.device_logins import call, log_in, oauth, poll, refresh

pytestmark = pytest.mark.django_db


def test_a_code_is_confirmed_for_one_organization_and_works_once(alice, charlie, browser, monkeypatch):
    monkeypatch.setattr(device_codes, "POLL_SECONDS", 600)
    make_membership(charlie.organization, user=alice.user, role="viewer")
    console, started = browser(alice), oauth("device_authorization", scope="openid clusters:read audit:read")
    page = console.get("/device", {"user_code": f" {started['user_code'].lower().replace('-', '–')}\n"}).text
    assert all(it in page for it in ("Acorn", "Use Birch instead", "View the audit trail", started["user_code"]))
    assert [poll(started)["error"] for _ in range(2)] == ["authorization_pending", "slow_down"]
    answer = {"user_code": started["user_code"], "in_organization": charlie.organization.pk}
    assert [console.post("/device", answer).status_code for _ in range(2)] == [302, 422]
    assert poll({"device_code": started["user_code"]})["error"] == "expired_token"
    granted = poll(started)
    assert (granted["organization_name"], granted["expires_in"]) == ("Birch", 900)
    assert call(granted).json()["permissions"] == ["clusters:read"]
    assert [it["name"] for it in call(granted, "organizations").json()["items"]] == ["Birch"]
    assert poll(started)["error"] == "invalid_grant"


def test_codes_can_be_denied_expire_and_are_throttled(alice, browser, settings, monkeypatch):
    console, started = browser(alice), oauth("device_authorization")
    console.post("/device", {"user_code": started["user_code"], "deny": ""})
    assert poll(started)["error"] == "access_denied"
    CacheEntry.objects.update(expires=Now() - timedelta(seconds=1))
    assert poll(started)["error"] == "expired_token"
    assert oauth("device_authorization", scope="organization:close")["error"] == "invalid_scope"
    assert oauth("device_authorization", client_id="other")["error"] == "invalid_client"
    monkeypatch.setattr(device_codes, "MAX_GUESSES", 1)
    monkeypatch.setattr(throttling, "monotonic", lambda: 0)
    settings.API_REQUESTS = settings.API_REQUESTS | {"token_failures": 1}
    assert "This code is wrong" in console.get("/device?user_code=wrong").text
    assert "too many wrong" in console.get(f"/device?user_code={oauth('device_authorization')['user_code']}").text
    assert oauth("device_authorization")["error"] == "too_many_requests"


def test_refresh_tokens_rotate_and_a_reused_one_ends_the_login(alice, browser):
    first = log_in(browser(alice))
    assert refresh(first, scope="members:write")["error"] == "invalid_scope"
    second = refresh(first, scope="audit:read")
    assert call(second).json()["permissions"] == ["audit:read"]
    third = refresh(second)
    assert third["scope"] == first["scope"]
    assert [refresh(it)["error"] for it in (first, third)] == ["invalid_grant"] * 2
    assert call(third).status_code == 401
    assert AuditEvent.objects.get(action="login.reuse_detected").organization == alice.organization


def test_a_lost_answer_can_be_replaced_but_not_used_as_well(alice, browser):
    first = log_in(browser(alice))
    lost, replacement = refresh(first), refresh(first)
    assert call(replacement).status_code == 200
    assert [refresh(it)["error"] for it in (lost, replacement)] == ["invalid_grant"] * 2


def test_rights_follow_the_member_in_as_many_statements_as_a_credential(bob, alice, browser, bearer):
    granted, program = log_in(browser(bob), "clusters:write audit:read"), bearer(alice, "audit:read")
    member = Membership.objects.filter(pk=bob.membership.pk)
    assert call(granted).json()["permissions"] == ["clusters:write"]
    member.update(role="admin")
    counts = []
    for read in (lambda: call(granted, "audit-events"), lambda: program.get("/api/v1/audit-events")):
        with CaptureQueriesContext(connection) as queries:
            assert read().status_code == 200
        counts.append(len(queries))
    assert counts[0] == counts[1]
    member.update(limits={"clusters": [], "stages": ["dev"]})
    assert call(granted).json()["permissions"] == ["clusters:write"]
    Organization.objects.update(suspension_reason="Spam")
    assert call(granted).json()["permissions"] == []
    Organization.objects.update(requires_provider=True)
    assert "company sign-in" in call(granted).json()["detail"]


def test_a_required_factor_must_have_been_shown_and_still_exist(bob, browser, client):
    without = log_in(browser(bob))
    sign_in_with_factor(client, bob.user)
    shown = log_in(client)
    Organization.objects.update(requires_second_factor=True)
    assert [call(it).status_code for it in (without, shown)] == [401, 200]
    with web_role():
        Authenticator.objects.all().delete()
    assert call(shown).status_code == 401


def test_a_login_reaches_neither_the_account_nor_beyond_its_scopes(alice, browser):
    granted = log_in(browser(alice), "credentials:read api_credentials:write")
    stronger = make_credential(alice, scopes=["clusters:delete"]).credential
    for method, path in (
        ("get", "me/export"),
        ("post", "me/closure"),
        ("post", "organizations"),
        ("post", "invitations/accept"),
        ("delete", f"members/{alice.membership.pk}"),
        ("post", f"api-credentials/{stronger.pk}/secrets"),
    ):
        assert call(granted, path, method).status_code == 403, path
    assert "This login lacks the scope" in call(granted, "clusters").json()["detail"]
    weaker = f"api-credentials/{make_credential(alice, scopes=['credentials:read']).credential.pk}"
    assert call(granted, "api-credentials", "post", name="more", scopes=["credentials:read"]).status_code == 403
    assert call(granted, f"{weaker}/secrets", "post").status_code == 403
    for limits, status in ({"stages": ["dev"]}, 200), (None, 403), ({"stages": ["prod"]}, 403), ({}, 200):
        assert call(granted, weaker, "patch", limits=limits).status_code == status
    assert call(granted, weaker, "delete").status_code == 204


def test_what_ends_a_login(bob, browser):
    def change_account(**fields):
        with web_role():
            User.objects.filter(pk=bob.user.pk).update(**fields)
            bob.user.save()  # going back revives nothing

    def grow_old(granted):
        Login.objects.update(created_at=Now() - timedelta(days=31))
        granted |= refresh(granted)

    for end in (
        lambda it: oauth("revoke", token=it["refresh_token"]),
        lambda it: oauth("revoke", token=it["access_token"]),
        lambda _: change_account(password="!"),
        lambda _: change_account(is_active=False),
        lambda _: end_all_sessions(user=bob.user),
        lambda _: mark_stale(),
        grow_old,
        lambda _: bob.membership.delete(),
    ):
        end(granted := log_in(browser(bob)))
        assert (call(granted).status_code, refresh(granted)["error"]) == (401, "invalid_grant")
    assert not Login.objects.exists()
    assert oauth("revoke", token="unknown") == {}


def test_members_see_their_own_logins_and_admins_all(alice, bob, browser, api):
    granted = [log_in(browser(it)) for it in (alice, bob)]
    his, hers = api(alice).get("/api/v1/logins").json()["items"]
    assert call(granted[1], "logins").json()["items"] == [his]
    assert api(bob).delete(f"/api/v1/logins/{hers['id']}").status_code == 404
    assert alice.user.email not in browser(bob).get("/logins").text
    browser(alice).post(f"/logins/{his['id']}/revoke")
    assert [call(it).status_code for it in granted] == [200, 401]
    assert AuditEvent.objects.get(action="login.revoked").actor_label == alice.user.email


def test_a_login_through_the_provider_needs_its_link_and_lasts_a_day(bob, browser):
    granted = log_in(browser(bob))
    Organization.objects.update(requires_provider=True)
    Login.objects.update(subject_digest="linked")
    assert call(granted).status_code == 401
    Membership.objects.filter(pk=bob.membership.pk).update(subject_digest="linked")
    assert call(refresh(granted)).status_code == 200
    login = Login.objects.get()
    assert login.expires_at - login.created_at == timedelta(days=1)


def test_a_providers_session_confirms_only_for_its_organization_and_while_its_domain_stays(alice, charlie):
    console = enter(make_provider(alice), "ada@corp.example").client
    make_membership(charlie.organization, user=User.objects.get(email="ada@corp.example"))
    code = {"user_code": oauth("device_authorization")["user_code"]}
    assert "Birch" not in console.get("/device", code).text
    assert console.post("/device", code | {"in_organization": charlie.organization.pk}).status_code == 404
    granted = log_in(console)
    assert [call(granted, path).status_code for path in ("members", "me/export")] == [200, 403]
    with web_role(), acting_in(alice.organization.pk):
        delete_domain(actor=alice.actor, domain_id=Domain.objects.get().pk)
    assert call(granted).status_code == 401
