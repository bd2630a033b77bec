"""Whom an organization's provider admits, and that its session opens nothing else."""

from __future__ import annotations

import re
from types import SimpleNamespace
from uuid import uuid4

import pytest
from django.contrib.auth import get_user

from config.web.openapi import OPERATOR_API
from console.views.organization import member_limit
from provisioning.services.closing.erasure import erase_account
from tenants import services
from tenants.models import Domain, Membership, Organization, OutgoingMail, User
from tenants.services import groups
from tenants.services.federation.identity_providers import delete_provider, update_provider
from tests.architecture.routes import all_routes
from tests.conftest import WebClient
from tests.factories import make_closure, make_invitation, make_membership, make_person, make_user
from tests.sign_in.saml_provider import KEY, OTHER_KEY, answer, enter, make_provider
from tests.sign_in.visitor import PASSWORD, has_account, signed_in_as, text_of

pytestmark = pytest.mark.django_db
ADA = "ada@corp.example"


@pytest.fixture
def corp(alice):
    return make_provider(alice)


def refusal(provider, address=ADA, **options):
    page = enter(provider, address, **options)
    assert (page.status_code, signed_in_as(page.client)) == (403, None)
    return text_of(page)


def swap(pattern, text):
    return lambda xml: re.sub(pattern, text, xml, flags=re.DOTALL)


def test_the_first_sign_in_joins_and_each_one_updates_the_mapped_groups(corp, alice):
    sales, legal, manual = (groups.create_group(actor=alice.actor, name=it) for it in ("Sales", "Legal", "Manual"))
    update_provider(
        actor=alice.actor, group_mappings=[{"value": it.name[0], "group_id": it.pk} for it in (sales, legal)]
    )
    assert enter(corp, ADA.upper(), subject="1", groups=["S", "Manual"], target="/members")["Location"] == "/members"
    member = Membership.objects.get(user__email=ADA)
    assert (member.role, [it.group for it in member.places.all()]) == ("viewer", [sales])
    groups.add_to_group(actor=alice.actor, group_id=manual.pk, membership_id=member.pk)
    page = enter(corp, "renamed@corp.example", subject="1", groups=["L"], signs="response", target="//other.test")
    assert signed_in_as(page.client) == "renamed@corp.example"
    assert page["Location"] == "/"
    assert {it.group for it in member.places.all()} == {legal, manual}
    assert "linked to another user" in refusal(corp, "renamed@corp.example", subject="2")
    assert page.client.session.get_expiry_age() <= 12 * 3600


def test_a_name_arrives_and_a_new_required_claim_ends_the_session(corp, alice):
    client = enter(corp, ADA, groups=["Ada"], before=swap('"groups"', '"firstName"')).client
    assert Membership.objects.get(user__email=ADA).display_name == "Ada"
    update_provider(actor=alice.actor, required_claims={"amr": "mfa"})
    assert signed_in_as(client) is None


def test_an_invalid_answer_is_explained(corp):
    for reason, options in [
        ("must be signed", {"signs": ""}),
        ("must be signed", {"key": OTHER_KEY}),
        ("must be signed", {"after": swap("ada@", "eve@")}),
        ("must be signed", {"after": swap("<ds:SignatureValue>.*</ds:SignatureValue>", "<ds:SignatureValue/>")}),
        ("one assertion", {"after": swap("(<Assertion.*</Assertion>)", r"\1\1")}),
        ("document type", {"after": swap("^", "<!DOCTYPE a>")}),
        ("not XML", {"after": swap("<", "")}),
        ("Responder", {"after": swap("Success", "Responder")}),
        ("another issuer", {"before": swap("urn:corp", "urn:other")}),
        ("audience", {"before": swap("/metadata/", "/")}),
        ("audience", {"before": swap("<Conditions.*</Conditions>", "")}),
        ("recipient", {"before": swap("/callback/", "/")}),
        ("another sign-in", {"before": swap("InResponseTo", "Other")}),
        ("expired", {"before": swap('After="2', 'After="1')}),
        ("future", {"before": swap('Before="2', 'Before="3')}),
        ("persistent", {"before": swap("persistent", "transient")}),
        ("not verified the domain", {"address": f"{ADA}.test", "after": swap(r"example\.test", "example<!---->.test")}),
        ("not verified the domain", {"address": "ada@sub.corp.example"}),
        ("no valid e-mail address", {"address": "\N{KELVIN SIGN}im@corp.example"}),
    ]:
        assert reason in refusal(corp, **options), options
    assert not has_account(ADA)


def test_only_the_signed_assertion_is_read(corp):
    def wrap(xml):
        signed, signature = (re.search(f"(?s)<{it} .*</{it}>", xml)[0] for it in ("Assertion", "ds:Signature"))
        changed = signed.replace("ada@", "eve@").replace('ID="a"', 'ID="b"')
        return xml.replace(signed, f"<p:Extensions>{signed.replace(signature, '')}</p:Extensions>{changed}")

    assert signed_in_as(enter(corp, ADA, after=wrap).client) in (ADA, None)


def test_an_answer_counts_once_in_its_own_browser_and_organization(corp, charlie):
    other, client, stranger = make_provider(charlie), WebClient(enforce_csrf_checks=True), WebClient()
    form = answer(client, corp, ADA)
    assert "did not begin here" in stranger.post(corp.callback_url, form).text
    assert "another sign-in" in stranger.post(corp.callback_url, form).text
    stranger.get(other.start_url)
    assert "audience" in stranger.post(other.callback_url, form).text
    assert [client.post(corp.callback_url, form).status_code for _ in range(2)] == [302, 400]


def test_who_may_join(corp, alice, configure):
    configure(SIGN_UP="closed")
    assert "accepts no new accounts" in refusal(corp)
    configure()
    assert "deactivated" in refusal(corp, make_user(email="off@corp.example", is_active=False).email)
    assert "by mail first" in refusal(corp, make_user(email="op@corp.example", is_staff=True, is_verified=False).email)
    update_provider(actor=alice.actor, default_role=None, required_claims={"groups": "staff"})
    assert "required value of “groups”" in refusal(corp)
    assert "for an invitation" in refusal(corp, groups=["staff"])
    update_provider(actor=alice.actor, default_role="viewer", required_claims={})
    for _ in range(member_limit(alice.organization.pk) - 1):
        make_invitation(alice.organization)
    assert "all seats are used" in refusal(corp)
    Organization.objects.filter(pk=alice.organization.pk).update(suspension_reason="Private")
    assert "no new members" in refusal(corp)
    assert not has_account(ADA)


def test_a_removed_member_is_signed_out_and_returns_only_by_invitation(corp, alice):
    client = enter(corp, ADA, subject="1").client
    services.remove_member(actor=alice.actor, membership_id=Membership.objects.get(user__email=ADA).pk)
    assert signed_in_as(client) is None
    erase_account(make_closure(), User.objects.get(email=ADA))
    for address, subject in ((ADA, "2"), ("renamed@corp.example", "1")):
        assert "for an invitation" in refusal(corp, address, subject=subject)
    _, token = make_invitation(alice.organization, email=ADA, role="billing")
    page = enter(corp, ADA, subject="1", target=f"/invitations/{token}")
    assert (page["Location"], Membership.objects.get(user__email=ADA).role) == ("/", "billing")
    Membership.objects.filter(user__email=ADA).delete()
    assert page.client.get("/api/v1/me").status_code == 401


def test_a_removal_from_before_the_provider_counts(alice):
    services.remove_member(actor=alice.actor, membership_id=make_person(alice.organization, email=ADA).membership.pk)
    assert "for an invitation" in refusal(make_provider(alice))


def test_sessions_outlive_a_certificate_but_not_their_provider(corp, alice, configure):
    client = enter(corp, ADA).client
    update_provider(actor=alice.actor, certificates=KEY["cert"] + OTHER_KEY["cert"])
    assert signed_in_as(enter(corp, ADA, key=OTHER_KEY).client) == signed_in_as(client) == ADA
    corp = update_provider(actor=alice.actor, issuer="urn:next")
    assert signed_in_as(client) is None
    assert signed_in_as(enter(corp, ADA, client, subject="new").client) == ADA
    configure(OIDC_ISSUER="https://id.test", OIDC_CLIENT_ID="a", OIDC_CLIENT_SECRET="b", OIDC_ONLY="on")
    assert (client.get(corp.start_url).status_code, signed_in_as(client)) == (404, None)
    configure()
    enter(corp, ADA, client, subject="new")
    delete_provider(actor=alice.actor)
    assert signed_in_as(client) is None


def test_a_required_provider_spares_the_owner_and_other_organizations(corp, alice, charlie, browser, api):
    ada = make_person(alice.organization, email=ADA)
    make_membership(charlie.organization, user=ada.user)
    client = browser(ada)
    update_provider(actor=alice.actor, is_required=True)
    for path in ("/", "/members", f"/members?organization={corp.organization_id}", "/api/v1/members"):
        page = client.get(path)
        assert (page.status_code, corp.start_url in page.text, alice.user.email in page.text) == (403, True, False)
    assert api(ada).get("/api/v1/members").json()["code"] == "identity_provider_required"
    assert client.get("/accounts/email/").status_code == browser(alice).get("/members").status_code == 200
    assert charlie.user.email in client.get("/members", {"organization": charlie.organization.pk}).text
    assert alice.user.email in enter(corp, ADA, client).client.get("/members").text


def test_the_sign_in_page_finds_providers_by_verified_domain(corp, charlie, client):
    make_provider(charlie, name="<b>Birch")
    assert 'formaction="/accounts/sso/"' in client.get("/accounts/login/").text
    found = client.post("/accounts/sso/", {"login": " Nobody@CORP.example "}).text
    assert re.findall("Sign in with (.*)</a>", found) == ["Corp ID", "&lt;b&gt;Birch"]
    Domain.objects.update(verified_at=None)
    assert "No organization" in client.post("/accounts/sso/", {"login": ADA}).text
    assert client.get(corp.start_url).status_code == 404


@pytest.fixture
def confined(acorn, charlie):
    """A provider's session of somebody with much to lose: Acorn's owner, Birch's admin, and a superuser."""
    ada = make_person(acorn, role="owner", email=ADA, password=PASSWORD, is_staff=True, is_superuser=True)
    make_membership(charlie.organization, user=ada.user, role="admin")
    client = WebClient()
    client.force_login(ada.user)
    return enter(make_provider(ada), ADA, client).client


def test_a_session_opens_one_organization_without_the_owners_rights(confined, charlie, settings):
    birch, group = str(charlie.organization.pk), groups.create_group(actor=charlie.actor, name="Sales")
    assert User.objects.get(email=ADA).check_password(PASSWORD)
    assert OutgoingMail.objects.filter(address=ADA, subject_id="provider_linked").exists()
    for page in (
        confined.get("/members", {"organization": birch}),
        confined.get(f"/groups/{group.pk}"),
        confined.post("/groups", {"name": "More", "in_organization": birch}),
        confined.post("/organizations/switch", {"organization": birch}),
        confined.get("/api/v1/members", headers={"X-Organization": birch}),
    ):
        assert page.status_code == 404
    for page in (confined.get("/api/v1/organizations"), confined.post("/groups", {"name": ""})):
        assert ("Acorn" in page.text, "Birch" in page.text) == (True, False)
    assert confined.post("/api/v1/organizations").json()["code"] == "session_confined"
    assert "with a password" in confined.delete("/api/v1/organizations/current/identity-provider").text
    assert confined.post("/organization/export").status_code == 403
    settings.AUTHENTICATION_BACKENDS = settings.AUTHENTICATION_BACKENDS[:1]  # as in the previous release
    assert get_user(SimpleNamespace(session=confined.session)).is_anonymous


OUTSIDE = re.compile(
    r"/(operator/|accounts/(?!logout|sso/)|organizations/new|invitations/|mailbox|metrics|placement|stripe/|oauth/"
    r"|scim/v2|task-counter|\.well-known/|api/v1/(me/|operator/|invitations/accept))"
)
EXAMPLES = {"uuid": str(uuid4())}


@pytest.mark.product
def test_every_route_outside_the_organization_is_refused_and_no_other_shows_another(confined, charlie):
    private, wrong = ("Birch", str(charlie.organization.pk), charlie.user.email), []
    for route in all_routes() + all_routes(OPERATOR_API):
        path = re.sub(r"\(\?P<.*?\)", "tenants", route.pattern).replace("^", "").replace("$", "")
        path = re.sub(r"<(\w+).*?>", lambda it: EXAMPLES.get(it[1], "1"), path)
        is_outside = bool(OUTSIDE.match(path))
        # The OpenAPI document is public, and takes seconds to build.
        method = "post" if is_outside or "openapi" in path else "get"
        text = getattr(confined, method)(path).getvalue().decode(errors="replace")
        if ("opens only that organization" in text) != is_outside or any(it in text for it in private):
            wrong.append((method, path))
    assert wrong == []
    assert signed_in_as(confined) == ADA
