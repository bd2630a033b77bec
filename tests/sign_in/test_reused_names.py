"""With each provider's default name ID, a renamed member keeps the membership, and the next holder is a new person."""

from __future__ import annotations

from dataclasses import replace
from types import SimpleNamespace

import pytest

from tenants import services
from tenants.models import FormerAddress, IdentityProvider, Login, Membership
from tenants.services.federation.identity_providers import update_provider
from tests.automation import make_login
from tests.conftest import WebClient
from tests.factories import make_actor, make_invitation, make_person
from tests.sign_in.hosted_providers import (
    UNSPECIFIED,
    Employee,
    by_lasting_id,
    by_user_name,
    entra_id,
    google,
    hire,
    okta,
    sign_in_at,
)
from tests.sign_in.saml_provider import SAML, enter, make_provider, start_sign_in
from tests.sign_in.visitor import signed_in_as, text_of
from tests.tenants.directory import ADA, Directory, member

pytestmark = pytest.mark.django_db
NEW = "new@corp.example"
EMPLOYEE = hire(ADA)


@pytest.fixture
def corp(alice):
    return make_provider(alice)


@pytest.fixture
def directory(alice, corp):
    return Directory(alice)


@pytest.fixture
def admin(acorn):
    return make_person(acorn, email=ADA, role="admin").membership


def entra_id_unasked(employee, _):
    return entra_id(employee, None)


def only_if_asked(employee, asked_format):
    """Answer as a provider does that follows the request, and has no attribute for an id."""
    return by_lasting_id(employee, None) if asked_format else google(employee, None)


def by_alias(employee, _):
    return UNSPECIFIED, employee.user_name, {"email": employee.address}


def opened_by(service, provider, employee):
    """Return the membership that a sign-in opens, or None if it is refused."""
    address = signed_in_as(sign_in_at(service, provider, employee).client)
    return address and member(address)


def link_as_earlier_release(service, provider, employee):
    """Leave only what release 0.5.0 stores about a provider and a member's sign-in."""
    IdentityProvider.objects.update(requests_persistent_id=False)
    sign_in_at(service, provider, employee)
    Membership.objects.update(name_digest="", object_digest="")


@pytest.mark.parametrize("service", [entra_id, entra_id_unasked, only_if_asked])
def test_without_scim_a_lasting_id_tells_the_renamed_admin_from_the_next_holder(corp, admin, service):
    sign_in_at(service, corp, EMPLOYEE)

    assert opened_by(service, corp, EMPLOYEE.renamed(NEW)) == admin
    assert opened_by(service, corp, hire(ADA)).role == "viewer"


@pytest.mark.parametrize("service", [entra_id, entra_id_unasked, only_if_asked])
def test_a_next_holder_who_comes_before_the_renamed_admin_is_refused(corp, admin, service):
    sign_in_at(service, corp, EMPLOYEE)

    assert "linked to another user" in sign_in_at(service, corp, hire(ADA)).text


@pytest.mark.parametrize("service", [okta, google])
def test_a_name_with_other_capitals_is_the_same_name(corp, admin, service):
    sign_in_at(service, corp, EMPLOYEE)

    assert opened_by(service, corp, EMPLOYEE.renamed(ADA.title())) == admin


@pytest.mark.parametrize("service", [entra_id, only_if_asked])
def test_a_next_holder_gains_nothing_by_removing_the_request_for_a_persistent_id(corp, admin, service):
    sign_in_at(service, corp, EMPLOYEE)

    assert opened_by(lambda employee, _: service(employee, None), corp, hire(ADA)) is None


@pytest.mark.parametrize("is_member_first", [True, False])
@pytest.mark.parametrize("service", [entra_id, entra_id_unasked, okta, google, by_user_name])
def test_the_link_follows_a_rename_by_scim(corp, admin, directory, service, is_member_first):
    entry = directory.add(ADA)
    sign_in_at(service, corp, EMPLOYEE)
    directory.rename(entry, NEW)

    if is_member_first:
        assert opened_by(service, corp, EMPLOYEE.renamed(NEW)) == admin
    assert opened_by(service, corp, hire(ADA)).role == "viewer"
    assert opened_by(service, corp, EMPLOYEE.renamed(NEW)) == admin


def test_the_link_follows_a_new_user_name_although_the_address_stays(corp, admin, directory):
    entry = directory.add("alovelace", emails=[{"value": ADA}])
    sign_in_at(by_user_name, corp, Employee("ALovelace", ADA))
    directory.rename(entry, "aking")

    assert opened_by(by_user_name, corp, Employee("ALovelace", "alan@corp.example")).role == "viewer"
    assert opened_by(by_user_name, corp, Employee("AKing", ADA)) == admin


def test_the_link_follows_although_the_former_address_stays_a_secondary_one(corp, admin, directory):
    entry = directory.add(ADA, emails=[{"value": ADA, "primary": True}])
    sign_in_at(google, corp, EMPLOYEE)
    emails = [{"value": NEW, "primary": True}, {"value": ADA}]
    directory.patch(entry, ("replace", "userName", NEW), ("replace", "emails", emails))

    assert opened_by(google, corp, EMPLOYEE.renamed(NEW)) == admin


def test_a_link_to_a_user_name_that_stays_survives_a_new_address(corp, admin, directory):
    entry = directory.add("alovelace", emails=[{"value": ADA}])
    sign_in_at(by_user_name, corp, Employee("alovelace", ADA))
    directory.patch(entry, ("replace", "emails", [{"value": NEW}]))

    assert [opened_by(by_user_name, corp, Employee("alovelace", it)) for it in (ADA, NEW)] == [admin, admin]


@pytest.mark.parametrize("is_member_first", [True, False])
def test_an_alias_that_scim_does_not_send_ends_with_the_address(corp, admin, directory, is_member_first):
    entry = directory.add(ADA)
    sign_in_at(by_alias, corp, Employee("alovelace", ADA))
    directory.rename(entry, NEW)

    if is_member_first:
        assert opened_by(by_alias, corp, Employee("aking", NEW)) == admin
    assert opened_by(by_alias, corp, Employee("alovelace", ADA)).role == "viewer"
    assert opened_by(by_alias, corp, Employee("aking", NEW)) == admin


def test_after_a_refused_rename_the_name_opens_nothing(corp, admin, directory):
    entry = directory.add(ADA)
    sign_in_at(okta, corp, EMPLOYEE)
    directory.rename(entry, "ada@unverified.example", status=400)

    assert "may have changed hands" in sign_in_at(okta, corp, hire(ADA)).text


@pytest.mark.parametrize(("service", "is_recognized"), [(entra_id_unasked, True), (okta, False), (google, False)])
def test_only_a_lasting_id_shows_that_a_leaver_is_back(alice, acorn, corp, admin, service, is_recognized):
    sign_in_at(service, corp, EMPLOYEE)
    services.remove_member(actor=alice.actor, membership_id=admin.pk)
    make_invitation(acorn, email=ADA)

    assert (opened_by(service, corp, EMPLOYEE).user == admin.user) is is_recognized


def test_a_leavers_name_that_an_earlier_release_has_recorded_shows_nothing(alice, acorn, corp, admin):
    link_as_earlier_release(okta, corp, EMPLOYEE)
    services.remove_member(actor=alice.actor, membership_id=admin.pk)
    assert FormerAddress.objects.get().subject_digest
    make_invitation(acorn, email=ADA)

    assert opened_by(okta, corp, hire(ADA)).user != admin.user


def test_a_leavers_entry_that_entra_id_reactivates_does_not_admit_the_next_holder(corp, admin, directory):
    entry = directory.add(ADA, externalId="ada")
    sign_in_at(entra_id, corp, EMPLOYEE)
    directory.activate(entry, False)
    directory.activate(entry, True)

    assert "linked to another user" in sign_in_at(entra_id, corp, hire(ADA)).text
    assert opened_by(entra_id, corp, EMPLOYEE).role == "admin"


def test_a_removed_member_stays_out_under_a_new_name(alice, corp, admin):
    sign_in_at(entra_id_unasked, corp, EMPLOYEE)
    services.remove_member(actor=alice.actor, membership_id=admin.pk)

    assert "for an invitation" in sign_in_at(entra_id_unasked, corp, EMPLOYEE.renamed(NEW)).text


@pytest.mark.parametrize("service", [entra_id, okta, google, only_if_asked, by_lasting_id])
@pytest.mark.parametrize("is_asked", [True, False])
def test_a_member_whom_an_earlier_release_has_linked_still_signs_in(alice, corp, admin, service, is_asked):
    employee = hire("Ada@Corp.example")
    link_as_earlier_release(service, corp, employee)
    update_provider(actor=alice.actor, requests_persistent_id=is_asked)

    assert opened_by(service, corp, employee) == admin


@pytest.mark.parametrize(("before", "after"), [(entra_id, entra_id), (by_alias, by_lasting_id)])
def test_such_a_member_moves_to_a_lasting_id_with_their_command_line(corp, admin, before, after):
    employee = Employee("alovelace@corp.local", ADA)
    link_as_earlier_release(before, corp, employee)
    make_login(SimpleNamespace(actor=make_actor(admin)))
    Login.objects.update(subject_digest=member().subject_digest)

    assert opened_by(after, corp, employee) == admin
    assert Login.objects.get().subject_digest == member().subject_digest
    assert opened_by(after, corp, replace(hire(ADA), user_name=employee.user_name)) is None
    assert opened_by(after, corp, employee.renamed(NEW)) == admin


@pytest.mark.parametrize("service", [entra_id, by_lasting_id])
def test_such_a_link_does_not_move_to_a_person_with_another_user_name(corp, admin, service):
    link_as_earlier_release(by_alias, corp, Employee("alovelace@corp.local", ADA))

    assert opened_by(service, corp, Employee("adams@corp.local", ADA)) is None


@pytest.mark.parametrize("is_member_first", [True, False])
def test_a_rename_that_an_earlier_release_has_handled_counts_too(corp, admin, directory, is_member_first):
    entry = directory.add(ADA)
    link_as_earlier_release(okta, corp, EMPLOYEE)
    link = Membership.objects.values("subject_digest", "provider_address").get(pk=admin.pk)
    directory.rename(entry, NEW)
    Membership.objects.filter(pk=admin.pk).update(**link)

    if is_member_first:
        assert opened_by(okta, corp, EMPLOYEE.renamed(NEW)) == admin
    assert opened_by(okta, corp, hire(ADA)).role == "viewer"
    assert opened_by(okta, corp, EMPLOYEE.renamed(NEW)) == admin


def test_a_new_issuer_forgets_the_object_ids(alice, corp, admin):
    sign_in_at(entra_id, corp, EMPLOYEE)
    moved = update_provider(actor=alice.actor, issuer="urn:other")

    assert opened_by(entra_id, moved, hire(ADA)) == admin


def test_a_user_of_entra_id_without_a_mailbox_has_their_principal_name_as_address(corp, admin):
    assert opened_by(entra_id, corp, Employee(ADA, "")) == admin


def test_the_owner_can_stop_asking_a_provider_that_has_no_persistent_id(alice, api, corp):
    status = f'Requester"><p:StatusCode Value="{SAML}:status:InvalidNameIDPolicy"/></p:StatusCode>'
    page = enter(corp, ADA, after=lambda xml: xml.replace('Success"/>', status))
    assert "clear “Ask for a persistent name ID”" in text_of(page)

    changed = api(alice).patch(
        "/api/v1/organizations/current/identity-provider", {"requests_persistent_id": False}, "json"
    )

    assert changed.json()["requests_persistent_id"] is False
    assert start_sign_in(WebClient(), corp).find(f"{{{SAML}:protocol}}NameIDPolicy") is None
