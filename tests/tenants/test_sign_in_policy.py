"""An organization that requires a second factor, and the review of its members."""

import pytest
from allauth.mfa.totp.internal import auth as totp

from tenants.models import Organization
from tests.conftest import WebClient
from tests.factories import make_membership, make_user, sign_in_with_factor
from tests.tenants.accounts import PASSWORD, code_of

pytestmark = pytest.mark.django_db
POLICY, REQUIRED = "/api/v1/organizations/current/sign-in-policy", {"requires_second_factor": True}


def test_only_an_owner_who_has_shown_a_factor_can_require_one(api, bearer, alice, bob):
    owner, member, robot = api(alice), api(bob), bearer(alice, "clusters:read")
    assert [it.put(POLICY, REQUIRED, format="json").status_code for it in (owner, member)] == [409, 403]
    sign_in_with_factor(owner, alice.user)
    assert owner.put(POLICY, REQUIRED, format="json").json() == REQUIRED
    assert [it.get("/api/v1/clusters").status_code for it in (owner, robot)] == [200, 200]
    assert member.get("/api/v1/clusters").json()["code"] == "second_factor_required"
    assert owner.post("/sign-in-policy").status_code == 302
    assert member.get("/api/v1/clusters").status_code == 200


def test_a_member_is_led_to_a_factor_and_needs_it_in_each_session(acorn, birch, alice, charlie, monkeypatch):
    monkeypatch.setattr(totp, "yield_hotp_counters_from_time", lambda: [1])
    user = make_user(password=PASSWORD)
    for organization in (acorn, birch):
        make_membership(organization, user=user)
    Organization.objects.filter(pk=acorn.pk).update(**REQUIRED)
    session, older = WebClient(), WebClient()
    for client in (session, older):
        client.post("/accounts/login/", {"login": user.email, "password": PASSWORD})
    refusal = session.get("/clusters")
    assert (refusal.status_code, "/accounts/2fa/needed/" in refusal.text) == (403, True)
    assert session.get("/api/v1/clusters", headers={"X-Organization": str(birch.pk)}).status_code == 200
    assert "/accounts/2fa/totp/activate/" in session.get("/accounts/2fa/needed/").text
    session.post("/accounts/reauthenticate/", {"password": PASSWORD})
    secret = session.get("/accounts/2fa/totp/activate/").context["form"].secret
    session.post("/accounts/2fa/totp/activate/", code_of(secret))
    assert [it.get("/clusters").status_code for it in (session, older)] == [200, 403]

    # The password alone must not replace the factor.
    asked = older.post("/accounts/2fa/totp/deactivate/", follow=True).request["PATH_INFO"]
    assert asked == "/accounts/2fa/reauthenticate/"
    older.post(asked, code_of(secret))
    assert older.get("/clusters").status_code == 200

    session.post("/accounts/2fa/totp/deactivate/")
    assert [it.get("/clusters").status_code for it in (session, older)] == [403, 403]


def test_members_show_name_last_sign_in_and_factor(api, browser, alice, bob):
    session = browser(alice)
    sign_in_with_factor(session, alice.user)
    listed = api(alice).get("/api/v1/members").json()["items"]
    assert [(it["has_second_factor"], bool(it["last_sign_in_at"])) for it in listed] == [(False, False), (True, True)]
    renamed = [api(bob).patch(f"/api/v1/members/{it['id']}", {"name": " Bob <Ö> "}, format="json") for it in listed]
    assert (renamed[0].json()["name"], renamed[1].status_code) == ("Bob <Ö>", 403)
    for query in ({"factor": "none"}, {"search": "BOB <"}):
        page = session.get("/members", query)
        assert (page.context["members"], "Bob &lt;Ö&gt;" in page.text) == ([bob.membership], True)
    assert "1 member has none" in session.get("/sign-in-policy").text
