"""An earlier holder can neither watch an unconfirmed account nor lock its member out, who always has a way in."""

import re
from uuid import uuid4

import pytest
from allauth.mfa.models import Authenticator
from allauth.mfa.totp.internal.auth import TOTP, generate_totp_secret
from allauth.usersessions.models import UserSession

from config.web.openapi import OPERATOR_API
from tenants.models import Membership, User
from tests.architecture.routes import all_routes
from tests.conftest import WebClient, set_role
from tests.factories import make_membership
from tests.sign_in.hosted_providers import entra_id, hire, sign_in_at
from tests.sign_in.shared_accounts import (
    PRIVATE,
    ask_for_link,
    corp,
    decide,
    directory,
    entry,
    get_members,
    make_private_address_primary,
    marked,
    page_of,
    sign_in_as_leaver,
    upgrade,
    visit,
)
from tests.sign_in.visitor import PASSWORD, signed_in_as
from tests.tenants.device_logins import call, log_in
from tests.tenants.directory import ADA, member
from tests.tenants.mailbox import accounts_reset_by, deliver_all, link_in

__all__ = ["corp", "directory", "entry", "marked"]
pytestmark = pytest.mark.django_db
NEW_PASSWORD = "another calm inlet 9"
# A route may join these only if it shows and changes nothing of the account or of the organization.
OPEN = {
    # To prove oneself, and to sign out.
    "/accounts/company-address/<uuid:membership_id>/",
    "/accounts/login/",
    "/accounts/logout/",
    "/accounts/oidc/login/",
    "/accounts/sso/",
    "/accounts/sso/<uuid:organization_id>/login/",
    "/accounts/sso/<uuid:organization_id>/callback/",
    "/accounts/sso/<uuid:organization_id>/metadata/",
    "/accounts/2fa/needed/",
    "/accounts/2fa/reauthenticate/",
    "/accounts/2fa/webauthn/reauthenticate/",
    "/accounts/password/reset/",
    "/accounts/password/reset/done/",
    "/accounts/password/reset/key/done/",
    "/accounts/^password/reset/key/(?P<uidb36>[0-9A-Za-z]+)-(?P<key>.+)/$",
    "/mailbox",
    # To reach the account's other organizations.
    "/organizations/switch",
    "/api/v1/me",
    # Public, or only about the session itself.
    "/healthz",
    "/readyz",
    "/plans",
    "/manual/<path:name>",
    "/closures/<uuid:closure_id>",
    "/api/v1/openapi.json",
    "/api/v1/billing/offer",
    "/api/v1/trust/ca.pem",
    "/api/v1/trust/ca-bundle.pem",
    "/api/v1/trust/truststore.p12",
    "/forms/frame",
    "/forms/session",
}
ACCOUNT = re.compile(r"/(accounts/|organizations/new|invitations/|api/v1/(me/|invitations/accept|organizations$))")
EXAMPLES = {"uuid": str(uuid4())}


def list_requests(routes):
    for route in routes:
        path = re.sub(r"\(\?P<.*?\)", "tenants", route.pattern).replace("^", "").replace("$", "")
        path = re.sub(r"<(\w+).*?>", lambda it: EXAMPLES.get(it[1], "1"), path)
        for method in route.methods:
            if route.pattern not in OPEN and (method, path) != ("get", "/api/v1/organizations"):
                yield method, path


def list_admitted(client, routes):
    """Return the requests that the session may make without the link."""
    proof, admitted = page_of(member()), []
    for method, path in list_requests(routes):
        response = getattr(client, method)(path)
        if response.status_code != 405 and not (response.status_code == 403 and proof in response.text):
            admitted.append((method, path, response.status_code))
    return admitted


@pytest.mark.product
def test_every_route_needs_the_link_unless_it_is_named(marked):
    routes = all_routes() + all_routes(OPERATOR_API)

    assert list_admitted(sign_in_as_leaver(), routes) == []
    assert {it.pattern for it in routes} >= OPEN


def test_another_organization_stays_open_but_leads_to_no_route_of_the_account(birch, marked):
    make_membership(birch, user=member().user, role="admin")
    leaver = sign_in_as_leaver()
    visit(leaver, f"/members?organization={birch.pk}")
    leaver.post("/organizations/switch", {"organization": birch.pk})
    routes = [it for it in all_routes() if ACCOUNT.match(it.pattern)]

    assert visit(leaver, "/members").status_code == 200
    login = log_in(leaver)
    set_role("flowplane_system")
    assert call(login).status_code == 200
    for method, path in list_requests(it for it in routes if it.is_api):
        refusal = getattr(WebClient(), method)(path, headers={"Authorization": f"Bearer {login['access_token']}"})
        assert "but not to your account" in refusal.text
    set_role("flowplane_system")
    assert list_admitted(leaver, routes) == []


def test_only_the_member_sees_and_ends_sessions(marked):
    leaver, holder = sign_in_as_leaver(), sign_in_as_leaver()
    visit(holder, ask_for_link(holder, member())[1])
    holder.get("/accounts/sessions/", REMOTE_ADDR="203.0.113.77")
    holders = UserSession.objects.get(ip="203.0.113.77")

    assert "203.0.113.77" not in visit(leaver, "/accounts/sessions/").text
    leaver.post("/accounts/sessions/end", {"session": holders.pk})
    leaver.post("/accounts/sessions/")

    assert visit(holder, "/accounts/sessions/", "post").status_code == 200
    assert (signed_in_as(holder), signed_in_as(leaver)) == (ADA, None)


def test_only_the_member_changes_the_password(marked):
    form = {"oldpassword": PASSWORD, "password1": NEW_PASSWORD, "password2": NEW_PASSWORD}
    client = sign_in_as_leaver()

    client.post("/accounts/password/change/", form)

    assert User.objects.get(email=ADA).check_password(PASSWORD)
    set_role("flowplane_system")
    visit(client, ask_for_link(client, member())[1])
    client.post("/accounts/password/change/", form)
    assert User.objects.get(email=ADA).check_password(NEW_PASSWORD)


def test_each_organization_that_marks_the_account_needs_its_own_link(acorn, birch, marked):
    first = member()
    second = make_membership(birch, user=first.user, provider_address="ada@birch.example")
    User.objects.filter(email=ADA).update(unconfirmed_organization_ids=[acorn.pk, birch.pk])
    client = sign_in_as_leaver()
    visit(client, ask_for_link(client, first)[1])

    assert page_of(second) in visit(client, "/accounts/sessions/").text

    visit(client, ask_for_link(client, second)[1])
    assert visit(client, "/accounts/sessions/").status_code == 200


def test_a_former_member_keeps_their_account(marked):
    Membership.objects.filter(pk=member().pk).delete()

    assert visit(sign_in_as_leaver(), "/accounts/sessions/").status_code == 200


def test_a_replacement_leaves_no_session_of_the_member_on_the_former_account(alice, api, birch, marked):
    former = member()
    make_membership(birch, user=former.user)
    holder = sign_in_as_leaver()
    holder.get("/", REMOTE_ADDR="203.0.113.77")

    decide(api(alice), "replace", former)

    page = visit(sign_in_as_leaver(), "/accounts/sessions/")
    assert (page.status_code, "203.0.113.77" in page.text) == (200, False)
    assert get_members(holder, birch).status_code == 401


def ask_for_reset(address):
    accounts_reset_by(address)
    (mail,) = [it for it in deliver_all() if it.to == [address] and "/reset/key/" in it.body]
    return link_in(mail, "/reset/key/")


def reset_and_sign_in(link, address=ADA):
    client = WebClient()
    form_path = visit(client, link).request["PATH_INFO"]
    client.post(form_path, {"password1": NEW_PASSWORD, "password2": NEW_PASSWORD})
    client.post("/accounts/login/", {"login": address, "password": NEW_PASSWORD})
    set_role("flowplane_system")
    return client


def test_only_the_company_address_resets_the_password(acorn, entry):
    membership = make_private_address_primary()
    earlier_link = ask_for_reset(PRIVATE)
    upgrade()

    assert signed_in_as(reset_and_sign_in(earlier_link)) is None
    accounts_reset_by(PRIVATE)
    assert not [it for it in deliver_all() if "/reset/key/" in it.body]

    holder = reset_and_sign_in(ask_for_reset(ADA))
    visit(holder, ask_for_link(holder, membership)[1])
    assert get_members(holder, acorn).status_code == 200


@pytest.mark.parametrize("has_other_organization", [False, True])
def test_the_leavers_second_factor_stops_neither_company_sign_in_nor_a_new_account(
    alice, acorn, birch, api, corp, marked, has_other_organization
):
    former = member()
    TOTP.activate(former.user, generate_totp_secret())
    if has_other_organization:
        make_membership(birch, user=former.user)
    assert get_members(sign_in_at(entra_id, corp, hire(ADA)).client, acorn).status_code == 200

    address = decide(api(alice), "replace", former).json()["email"]

    holder = reset_and_sign_in(ask_for_reset(address), address)
    assert get_members(holder, acorn).status_code == 200
    assert not Authenticator.objects.filter(user__email=address).exists()


def test_a_member_whose_address_the_leaver_has_removed_is_sent_to_the_owner(marked):
    make_private_address_primary().user.emailaddress_set.filter(email=ADA).delete()

    accounts_reset_by(ADA)

    (mail,) = [it for it in deliver_all() if it.subject == "There is no account with this address"]
    assert mail.to == [ADA]
    assert "ask your organization’s owner" in mail.body
