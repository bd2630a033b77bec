"""An account that release 0.5.0 may have given to a second person is marked until the owner has decided on it."""

from __future__ import annotations

from datetime import timedelta

import pytest
from django.db.models import F
from django.utils import timezone

from provisioning.models import AlertSubscription, Cluster, TaskSubscription
from tenants import services
from tenants.actor import SYSTEM
from tenants.errors import InvalidMember
from tenants.models import (
    AuditEvent,
    Departure,
    Domain,
    IdentityProvider,
    MemberGroup,
    Membership,
    ScimUser,
    User,
)
from tenants.services.accounts import make_primary
from tenants.services.federation.identity_providers import delete_provider
from tenants.services.former_members import bar_address
from tenants.services.organizations import replace_owner
from tenants.services.retention import delete_old_events
from tests.closing.steps import read_download
from tests.conftest import set_role
from tests.factories import make_membership, make_person
from tests.provisioning.conftest import make_clusters, region
from tests.sign_in.hosted_providers import by_lasting_id, entra_id, hire, okta, sign_in_at
from tests.sign_in.saml_provider import make_provider
from tests.sign_in.shared_accounts import (
    corp,
    decide,
    directory,
    entry,
    get_members,
    list_marked,
    set_password,
    sign_in_as_leaver,
    upgrade,
)
from tests.sign_in.visitor import text_of
from tests.tenants.device_logins import call, log_in
from tests.tenants.directory import ADA, Directory, member
from tests.tenants.mailbox import accounts_reset_by, deliver_all

__all__ = ["corp", "directory", "entry", "region"]
pytestmark = pytest.mark.django_db
NEW = "new@corp.example"
NEXT_HOLDER = hire(ADA)


@pytest.fixture
def old_events(monkeypatch):
    """Date the audit events a year back, because the database deletes no recent one."""
    monkeypatch.setattr(AuditEvent._meta.get_field("at"), "get_default", lambda: timezone.now() - timedelta(days=365))


def let_a_day_pass():
    User.objects.update(date_joined=F("date_joined") - timedelta(days=1))
    for model in (Membership, ScimUser, IdentityProvider):
        model.objects.update(created_at=F("created_at") - timedelta(days=1))


@pytest.mark.parametrize("address", [ADA, NEW])
def test_the_mark_depends_on_neither_audit_events_nor_addresses_nor_the_mapping(old_events, directory, entry, address):
    directory.rename(entry, address)
    directory.patch(entry, ("replace", "externalId", NEXT_HOLDER.object_id))
    delete_old_events(timezone.now(), Cluster.objects.all())
    assert not AuditEvent.objects.filter(action__startswith="scim_user.").exists()

    assert upgrade() == [address]


@pytest.mark.parametrize("is_upgrade_first", [True, False])
def test_a_reactivated_user_is_marked(directory, is_upgrade_first):
    entry = directory.add(ADA, externalId="ada")
    directory.activate(entry, False)
    let_a_day_pass()
    if is_upgrade_first:
        upgrade()

    directory.activate(entry, True)

    assert (list_marked() if is_upgrade_first else upgrade()) == [ADA]


def test_a_user_whose_leaver_has_made_a_private_address_primary_returns_with_another_account(directory):
    entry = directory.add(ADA, externalId="ada")
    leaver = member().user
    directory.activate(entry, False)
    let_a_day_pass()
    upgrade()
    make_primary(user=leaver, address="ada@private.example")

    directory.activate(entry, True)

    assert (member().user.email, list_marked()) == (ADA, [])
    assert member().user_id != leaver.pk


def test_an_address_that_was_barred_without_a_removal_marks_nobody(alice, acorn, corp):
    employee = make_person(acorn, email=ADA)
    User.objects.filter(pk=employee.user.pk).update(date_joined=F("date_joined") - timedelta(days=1))
    bar_address(acorn.pk, ADA)

    assert upgrade() == []


def test_a_member_whose_new_account_has_a_subaddress_is_told_so(alice, api, birch, entry):
    make_membership(birch, user=member().user, role="viewer")
    upgrade()

    address = decide(api(alice), "replace", member()).json()["email"]

    assert address != ADA
    assert accounts_reset_by(address) == [Membership.objects.get(user__email=address).user]
    assert any(address in mail.body for mail in deliver_all() if mail.to == [ADA])


@pytest.mark.parametrize("is_provider_new", [False, True])
def test_a_member_who_came_through_the_provider_to_a_leavers_account_is_marked(
    old_events, alice, corp, is_provider_new
):
    sign_in_at(okta, corp, hire(ADA))
    leaver = member()
    services.remove_member(actor=alice.actor, membership_id=leaver.pk)
    let_a_day_pass()
    services.invite_member(actor=alice.actor, email=ADA, role="viewer", is_same_person=True, member_limit=lambda _: 9)
    sign_in_at(okta, corp, NEXT_HOLDER)
    delete_old_events(timezone.now(), Cluster.objects.all())
    if is_provider_new:
        delete_provider(actor=alice.actor)
        Domain.objects.all().delete()
        make_provider(alice)
        assert member().subject_digest == ""

    assert (member().user_id, upgrade()) == (leaver.user_id, [ADA])


def test_a_removal_from_before_the_first_domain_counts_but_not_for_a_guest(alice, acorn):
    for address in (ADA, "guest@other.example"):
        leaver = make_person(acorn, email=address)
        services.remove_member(actor=alice.actor, membership_id=leaver.membership.pk)
        let_a_day_pass()
        make_membership(acorn, user=leaver.user, role="viewer")
    make_provider(alice)

    assert upgrade() == [ADA]


@pytest.mark.parametrize("way_back", ["directory", "provider"])
def test_a_second_holder_who_left_before_the_upgrade_does_not_return_unnoticed(
    acorn, corp, alice, directory, entry, way_back
):
    shared = member().user_id
    directory.patch(entry, ("replace", "externalId", NEXT_HOLDER.object_id))
    sign_in_at(by_lasting_id, corp, NEXT_HOLDER)
    directory.send("delete", entry)
    upgrade()

    if way_back == "directory":
        directory.add(ADA, externalId=NEXT_HOLDER.object_id)
        assert member().user_id != shared
    else:
        services.invite_member(actor=alice.actor, email=ADA, role="viewer", member_limit=lambda _: 9)
        sign_in_at(by_lasting_id, corp, NEXT_HOLDER)
        assert (member().user_id, list_marked()) == (shared, [ADA])

    assert get_members(sign_in_as_leaver(), acorn).status_code in (401, 403)


@pytest.mark.parametrize("way_in", ["directory", "invitation"])
def test_somebody_elses_departure_does_not_end_the_login_of_a_member_who_had_signed_up(
    acorn, birch, corp, directory, way_in
):
    directory.send("delete", directory.add("leaver@corp.example"))
    user = make_person(birch, email=ADA).user
    set_password(user)
    let_a_day_pass()
    if way_in == "directory":
        directory.add(ADA)
    else:
        make_membership(acorn, user=user, role="developer")
    Membership.objects.filter(organization=birch, user=user).delete()
    assert sign_in_at(by_lasting_id, corp, NEXT_HOLDER).status_code == 302
    login = log_in(sign_in_as_leaver())
    set_role("flowplane_system")

    assert upgrade() == []
    assert call(login).status_code == 200


def test_a_rename_back_to_a_reused_account_brings_the_mark_back(birch, directory, entry):
    shared = member().user
    make_membership(birch, user=shared, role="viewer")
    directory.rename(entry, NEW)
    assert upgrade() == []

    directory.rename(entry, ADA)

    assert (member().user, list_marked()) == (shared, [ADA])


def test_members_with_their_first_account_are_not_marked(alice, acorn, bob):
    make_person(acorn, email="invited@corp.example")
    User.objects.update(date_joined=F("date_joined") - timedelta(days=1))
    corp, directory = make_provider(alice), Directory(alice)
    directory.send("delete", directory.add("leaver@corp.example"))
    for address in (ADA, "invited@corp.example"):
        directory.add(address)
    for address in (ADA, "invited@corp.example", NEW):
        assert sign_in_at(okta, corp, hire(address)).status_code == 302

    assert upgrade() == []


def test_the_password_opens_the_membership_only_after_the_owner_has_confirmed_it(alice, acorn, birch, api, corp, entry):
    make_membership(birch, user=member().user, role="viewer")
    leaver = sign_in_as_leaver()
    login = log_in(leaver)
    assert (get_members(leaver, acorn).status_code, call(login).status_code) == (200, 200)
    set_role("flowplane_system")

    upgrade()

    assert call(login).status_code == 401
    assert get_members(leaver, acorn).json()["code"] == "company_address_required"
    assert get_members(sign_in_as_leaver(), acorn).status_code == 403
    assert get_members(leaver, birch).status_code == 200
    assert get_members(sign_in_at(entra_id, corp, NEXT_HOLDER).client, acorn).status_code == 200

    assert decide(api(alice), "confirm", member()).json()["is_account_unconfirmed"] is False

    assert get_members(leaver, acorn).status_code == 200
    assert AuditEvent.objects.get(action="member.account_confirmed").target_id == str(member().pk)
    assert decide(api(alice), "replace", member()).status_code == 409


def test_the_mark_outlasts_a_new_mapping_and_a_return_and_the_owner_is_warned(alice, acorn, api, directory, entry):
    upgrade()
    directory.patch(entry, ("replace", "externalId", NEXT_HOLDER.object_id))
    directory.activate(entry, False)
    directory.activate(entry, True)

    assert get_members(sign_in_as_leaver(), acorn).status_code == 403
    (warning,) = api(alice).get("/api/v1/scim-tokens").json()["items"][0]["warnings"]
    assert f"an earlier holder of their address: {ADA}." in warning
    exported = read_download(api(alice).get("/api/v1/organizations/current/export"))["memberships"]
    assert [it["user__email"] for it in exported if it["is_account_unconfirmed"]] == [ADA]


@pytest.mark.parametrize("has_other_organization", [False, True])
def test_a_new_account_keeps_the_access_and_shuts_the_leaver_out(
    alice, acorn, birch, api, corp, directory, entry, has_other_organization
):
    directory.add_group("Clerks", members=[{"value": entry.removeprefix("Users/")}])
    MemberGroup.objects.update(role="admin", limits={"clusters": [], "stages": ["test"]})
    sign_in_at(entra_id, corp, NEXT_HOLDER)
    former = member()
    if has_other_organization:
        make_membership(birch, user=former.user, role="viewer")
    upgrade()

    response = decide(api(alice), "replace", former)

    new = Membership.objects.get(pk=response.json()["id"])
    assert (new.role, new.own_role, new.effective_limits.stages) == ("admin", "developer", {"test"})
    assert new.user_id == ScimUser.objects.get().user_id != former.user_id
    assert list_marked() == []
    assert former.user not in accounts_reset_by(ADA)
    assert Departure.objects.filter(pk=former.pk, settled_at=None).exists()
    assert AuditEvent.objects.get(action="member.account_replaced").target_id == str(new.pk)
    # Neither the next sign-in nor the directory's next change may lead back to the former account.
    assert get_members(sign_in_at(entra_id, corp, NEXT_HOLDER).client, acorn).status_code == 200
    directory.activate(entry, False)
    directory.activate(entry, True)
    assert ScimUser.objects.get().user_id == new.user_id
    IdentityProvider.objects.all().delete()
    assert get_members(sign_in_as_leaver(), acorn).status_code == (404 if has_other_organization else 401)
    assert (get_members(sign_in_as_leaver(), birch).status_code == 200) is has_other_organization


def test_deleting_and_creating_the_user_gives_a_new_account_even_with_a_lasting_id(acorn, directory, entry):
    shared = member().user_id
    upgrade()
    directory.patch(entry, ("replace", "externalId", NEXT_HOLDER.object_id))

    directory.send("delete", entry)
    directory.add(ADA, externalId=NEXT_HOLDER.object_id)

    assert (member().user_id != shared, list_marked()) == (True, [])
    assert get_members(sign_in_as_leaver(), acorn).status_code == 401


def test_a_marked_member_cannot_become_the_owner(alice, api, entry):
    upgrade()

    body = {"member_id": str(member().pk)}
    response = api(alice).post("/api/v1/organizations/current/transfer", body, format="json")

    assert (response.status_code, "Confirm or replace" in response.text) == (400, True)


def test_an_operator_cannot_make_a_marked_account_the_owner(alice, acorn, entry):
    upgrade()
    User.objects.filter(pk=alice.user.pk).update(is_active=False)

    with pytest.raises(InvalidMember, match="Choose another user"):
        replace_owner(actor=SYSTEM, organization_id=acorn.pk, email=ADA)


def test_a_new_account_keeps_the_link_while_the_provider_sends_the_former_address(
    alice, acorn, api, corp, directory, entry
):
    sign_in_at(by_lasting_id, corp, NEXT_HOLDER)
    upgrade()
    directory.rename(entry, NEW)

    new_id = decide(api(alice), "replace", member(NEW)).json()["id"]

    members = get_members(sign_in_at(by_lasting_id, corp, NEXT_HOLDER).client, acorn)
    assert members.status_code == 200
    assert AuditEvent.objects.filter(action="member.signed_in").latest("at").target_id == new_id


def test_a_new_account_does_not_revive_a_link_to_a_name_that_has_passed_on(alice, api, corp, directory, entry):
    sign_in_at(okta, corp, NEXT_HOLDER)
    link = Membership.objects.values("subject_digest", "provider_address").get(pk=member().pk)
    directory.rename(entry, NEW)
    # Release 0.5.0 kept the link after a rename.
    Membership.objects.filter(pk=member(NEW).pk).update(**link)
    upgrade()
    new_id = decide(api(alice), "replace", member(NEW)).json()["id"]

    sign_in_at(okta, corp, hire(ADA))

    assert not AuditEvent.objects.filter(action="member.signed_in", target_id=new_id).exists()


def test_a_new_account_keeps_the_subscriptions_but_no_login(alice, acorn, api, region, entry):
    (cluster,) = make_clusters(acorn, 1)
    for model in (AlertSubscription, TaskSubscription):
        model.objects.create(organization=acorn, cluster=cluster, membership=member())
    login = log_in(sign_in_as_leaver())
    set_role("flowplane_system")
    upgrade()

    new_id = decide(api(alice), "replace", member()).json()["id"]

    assert [str(it.objects.get().membership_id) for it in (AlertSubscription, TaskSubscription)] == [new_id] * 2
    assert call(login).status_code == 401


@pytest.mark.parametrize(("action", "keeps_account"), [("confirm", True), ("replace", False)])
def test_the_owner_decides_in_the_console(alice, browser, corp, entry, action, keeps_account):
    upgrade()
    former, owner = member(), browser(alice)
    for page in ("/scim-tokens", "/company-sign-in"):
        assert f"an earlier holder of their address: {ADA}." in text_of(owner.get(page))
    assert f'href="/members/{former.pk}/account' in owner.get("/members").text
    path = f"/members/{former.pk}/{action}-account"
    assert f'action="{path}' in owner.get(f"/members/{former.pk}/account").text

    shown = text_of(owner.post(path, follow=True))

    set_role("flowplane_system")
    assert ("Account confirmed." if keeps_account else "Account replaced.") in shown
    assert "Unconfirmed account" not in shown
    assert (member().user_id == former.user_id) is keeps_account


def test_without_a_company_address_the_review_offers_a_removal_instead_of_a_replacement(alice, browser, entry):
    upgrade()
    ada = member()
    ScimUser.objects.all().delete()
    Domain.objects.all().delete()

    page = browser(alice).get(f"/members/{ada.pk}/account")

    assert "replace-account" not in page.text
    assert f'href="/members/{ada.pk}/remove' in page.text
    assert "invite them at their company address" in text_of(page)
