"""An organization that requires a second factor, and the review of its members."""

import pytest

from tests.factories import sign_in_with_factor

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


def test_members_show_name_last_sign_in_and_factor(api, browser, alice, bob):
    session = browser(alice)
    sign_in_with_factor(session, alice.user)
    listed = api(alice).get("/api/v1/members").json()["items"]
    assert [(it["has_second_factor"], bool(it["last_sign_in_at"])) for it in listed] == [(False, False), (True, True)]
    renamed = [api(bob).patch(f"/api/v1/members/{it['id']}", {"name": " Bob <Ö> "}, format="json") for it in listed]
    assert (renamed[0].json()["name"], renamed[1].status_code) == ("Bob <Ö>", 403)
    for query in ({"factor": "none"}, {"search": "BOB <"}, {"search": "<o>"}, {"search": "<o\u0308>"}):
        page = session.get("/members", query)
        assert (page.context["members"], "Bob &lt;Ö&gt;" in page.text) == ([bob.membership], True)
    assert "1 member has none" in session.get("/sign-in-policy").text
