"""Groups that are missing, misspelled or late never give a member more clusters."""

from datetime import timedelta
from uuid import uuid4

import pytest
from django.utils import timezone

from tenants.federation.claims import claims_refusal, omission_refusal
from tenants.limits import Limits
from tenants.models import AuditEvent, Invitation
from tenants.services import groups
from tenants.services.federation.identity_providers import update_provider
from tests.factories import make_invitation
from tests.sign_in.saml_provider import enter, make_provider
from tests.sign_in.visitor import has_account
from tests.tenants.directory import ADA, Directory, member

pytestmark = pytest.mark.django_db
DEV = Limits(stages=frozenset({"dev"}))
NOTHING = {"clusters": [], "stages": []}
PROVIDER = "/api/v1/organizations/current/identity-provider"
REMEDY = "only the groups that are assigned to this application"


@pytest.fixture
def contractors(alice):
    return groups.create_group(actor=alice.actor, name="Contractors", limits=DEV)


@pytest.fixture
def corp(alice, contractors):
    return make_provider(alice, group_mappings=[{"value": "contractors", "group_id": contractors.pk}])


def enter_with_too_many_groups(provider):
    def rename(xml):
        return xml.replace('"groups"', '"http://schemas.microsoft.com/claims/groups.link"')

    return enter(provider, ADA, groups=["https://id.test/groups"], before=rename)


def test_a_provider_admits_people_only_to_what_their_groups_add(corp, alice, api):
    assert api(alice).patch(PROVIDER, {"default_limits": {}}, "json").json()["default_limits"] == NOTHING
    assert api(alice).patch(PROVIDER, {"name": "Renamed"}, "json").json()["default_limits"] == NOTHING
    for sent, expected in ((["/contractors"], Limits()), (["contractors"], DEV), ([], Limits())):
        enter(corp, ADA, groups=sent)
        assert member().effective_limits == expected
    assert AuditEvent.objects.get(action="member.joined").changes["limits"] == [None, "no clusters"]


@pytest.mark.parametrize(("days_left", "expected"), [(1, DEV), (-1, Limits())])
def test_only_an_open_invitation_gives_more_than_the_provider(corp, alice, days_left, expected):
    update_provider(actor=alice.actor, default_limits=Limits())
    make_invitation(alice.organization, email=ADA)
    Invitation.objects.update(limits=DEV.to_json())
    if days_left < 0:
        Invitation.objects.update(expires_at=timezone.now() + timedelta(days_left))
    enter(corp, ADA)
    assert member().effective_limits == expected


def test_omitted_groups_neither_lift_nor_destroy_limits(corp, alice):
    assert REMEDY in enter_with_too_many_groups(corp).text
    assert not has_account(ADA)
    enter(corp, ADA, groups=["contractors"])
    assert enter_with_too_many_groups(corp).status_code == 403
    assert member().effective_limits == DEV
    update_provider(actor=alice.actor, group_mappings=[])
    assert enter_with_too_many_groups(corp).status_code == 302


def test_each_way_of_announcing_omitted_groups_is_recognized():
    for claims in ({"_claim_names": {"groups": "src1"}}, {"hasgroups": True}, {"hasgroups": "true", "groups": []}):
        assert REMEDY in omission_refusal(claims, "groups")
        assert REMEDY in claims_refusal(claims, {"groups": "staff"})
        assert not omission_refusal(claims | {"roles": ["staff"]}, "roles")
    assert REMEDY in omission_refusal({"_claim_names": {"teams": "src1"}}, "teams")
    for claims in ({}, {"hasgroups": False}, {"_claim_names": {"address": "src1"}}, {"_claim_names": 1}):
        assert not omission_refusal(claims, "groups")


def test_a_directorys_user_has_no_cluster_until_the_group_arrives(alice, contractors):
    directory = Directory(alice, limits=Limits())
    user = directory.add(ADA)
    assert member().effective_limits == Limits()
    directory.patch(f"Groups/{contractors.pk}", ("add", "members", [{"value": user.removeprefix("Users/")}]))
    assert member().effective_limits == DEV


def test_a_rotation_of_scim_tokens_keeps_their_limits(alice, api):
    def create(**body):
        return api(alice).post("/api/v1/scim-tokens", {"name": "Directory", **body}, "json").json()

    first = create()
    assert first["limits"] is None
    for change in ({"limits": NOTHING}, {"role": "developer"}):
        assert api(alice).patch(f"/api/v1/scim-tokens/{first['id']}", change, "json").json()["limits"] == NOTHING
    assert create(limits={"clusters": [uuid4()]})["field"] == "limits"
    assert create()["limits"] == NOTHING
    assert create(limits=None)["limits"] is None


def test_the_console_warns_until_new_members_are_limited(corp, alice, api, browser):
    token = api(alice).post("/api/v1/scim-tokens", {"name": "Directory"}, "json").json()
    client = browser(alice)
    pages = {"/company-sign-in": "/identity-provider", "/scim-tokens": f"/scim-tokens/{token['id']}"}
    for overview, form in pages.items():
        assert "To prevent that" in client.get(overview).text
        for change in ({"is_limited": "on"}, {}):
            shown = {it.name: it.value() for it in client.get(form).context["form"] if it.value()}
            assert client.post(form, shown | change).status_code == 302
        page = client.get(overview).text
        assert "No clusters" in page
        assert "To prevent that" not in page


@pytest.mark.parametrize(("limits", "count"), [(None, 1), (NOTHING, 0)])
def test_a_program_is_warned_of_a_provider_that_gives_all_clusters(corp, alice, api, limits, count):
    provider = api(alice).patch(PROVIDER, {"default_limits": limits}, "json").json()

    assert len(provider["warnings"]) == count


@pytest.mark.parametrize(("limits", "count"), [(None, 1), (NOTHING, 0)])
def test_a_program_is_warned_of_a_token_that_gives_all_clusters(contractors, alice, api, limits, count):
    token = api(alice).post("/api/v1/scim-tokens", {"name": "Directory", "limits": limits}, "json").json()

    assert len(token["warnings"]) == count
    assert api(alice).get("/api/v1/scim-tokens").json()["items"][0]["warnings"] == token["warnings"]


def test_an_organization_without_limited_groups_is_not_warned(alice, api):
    make_provider(alice)

    assert api(alice).get(PROVIDER).json()["warnings"] == []


def test_the_limits_outlast_the_only_scim_token(alice, api):
    for body, expected in (({"limits": NOTHING}, NOTHING), ({}, NOTHING), ({"limits": None}, None), ({}, None)):
        token = api(alice).post("/api/v1/scim-tokens", {"name": "Directory", **body}, "json").json()
        assert token["limits"] == expected
        assert api(alice).delete(f"/api/v1/scim-tokens/{token['id']}").status_code == 204
