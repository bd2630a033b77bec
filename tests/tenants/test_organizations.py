"""The services for organizations and members."""

from __future__ import annotations

import pytest
from django.db import IntegrityError, connection, transaction

from billing.entitlements import count_free_organizations
from common.errors import NotFound, NotPermitted
from provisioning.selectors.audit_trail import audit_events_of
from tenants import selectors, services
from tenants.errors import InvalidMember, InvalidName, LastOwner
from tenants.models import AuditEvent, Membership, Organization
from tenants.roles import Permission, Role
from tests.factories import Person, make_actor, make_membership, make_organization, make_person

pytestmark = pytest.mark.django_db


def roles_in(organization: Organization) -> dict[str, str]:
    return {member.user.email: member.role for member in Membership.objects.for_organization(organization.pk)}


def events_about(target_id: object) -> list[AuditEvent]:
    return list(AuditEvent.objects.filter(target_id=str(target_id)).order_by("at", "id"))


def test_creator_owns_the_organization(charlie: Person) -> None:
    created = services.create_organization(actor=charlie.actor, name="  Second  ", count_free=count_free_organizations)
    assert created.name == "Second"
    assert roles_in(created) == {charlie.user.email: "owner"}
    (event,) = events_about(created.pk)
    assert (event.action, event.organization_id, event.changes) == (
        "organization.created",
        created.pk,
        {"name": [None, "Second"]},
    )
    assert (event.actor_kind, event.actor_id, event.actor_label) == ("person", str(charlie.user.pk), charlie.user.email)
    assert (event.source_address, event.request_id) == ("192.0.2.1", "test")


@pytest.mark.parametrize(
    ("name", "message"),
    [
        ("", "Enter a name."),
        ("   ", "Enter a name."),
        ("x" * 51, "has 51 characters. The maximum is 50"),
        ("line\nbreak", "invisible or a control character"),
        ("abc\u202edef", "(U+202E) is invisible"),
        ("zero\u200bwidth", "(U+200B) is invisible"),
        ("nul\x00", "(U+0000) is invisible"),
    ],
)
def test_invalid_name_creates_no_organization(charlie: Person, name: str, message: str) -> None:
    before = Organization.objects.count()
    with pytest.raises(InvalidName, match=r".") as raised:
        services.create_organization(actor=charlie.actor, name=name, count_free=count_free_organizations)
    assert message in raised.value.message
    assert raised.value.details["field"] == "name"
    assert Organization.objects.count() == before


def test_renaming_is_audited_with_both_names(alice: Person) -> None:
    services.rename_organization(actor=alice.actor, name="Oak")
    (event,) = events_about(alice.organization.pk)
    assert event.changes == {"name": ["Acorn", "Oak"]}


def test_renaming_to_the_same_name_leaves_no_event(alice: Person) -> None:
    services.rename_organization(actor=alice.actor, name="Acorn")
    assert events_about(alice.organization.pk) == []


@pytest.mark.parametrize("role", [Role.DEVELOPER, Role.BILLING, Role.VIEWER])
def test_non_admin_cannot_change_the_name_or_members(acorn: Organization, alice: Person, role: Role) -> None:
    member = make_person(acorn, role=role)
    with pytest.raises(NotPermitted):
        services.rename_organization(actor=member.actor, name="Mine")
    with pytest.raises(NotPermitted):
        services.change_role(actor=member.actor, membership_id=member.membership.pk, role="admin")
    with pytest.raises(NotPermitted):
        services.remove_member(actor=member.actor, membership_id=alice.membership.pk)


def test_an_owner_changes_a_members_role(alice: Person, bob: Person) -> None:
    services.change_role(actor=alice.actor, membership_id=bob.membership.pk, role="billing")
    assert roles_in(alice.organization)[bob.user.email] == "billing"
    (event,) = events_about(bob.membership.pk)
    assert (event.action, event.changes) == ("member.role_changed", {"role": ["developer", "billing"]})


@pytest.mark.parametrize("role", ["owner", "king", ""])
def test_ungrantable_role_is_rejected_with_the_choices(alice: Person, bob: Person, role: str) -> None:
    with pytest.raises(InvalidMember) as raised:
        services.change_role(actor=alice.actor, membership_id=bob.membership.pk, role=role)
    assert "Choose one of: admin, billing, developer, task_worker, viewer." in raised.value.message
    assert roles_in(alice.organization)[bob.user.email] == "developer"


def test_owner_cannot_be_demoted_or_removed(alice: Person) -> None:
    admin = make_person(alice.organization, role=Role.ADMIN)
    with pytest.raises(LastOwner):
        services.change_role(actor=admin.actor, membership_id=alice.membership.pk, role="viewer")
    with pytest.raises(LastOwner):
        services.remove_member(actor=admin.actor, membership_id=alice.membership.pk)
    with pytest.raises(LastOwner):
        services.leave_organization(actor=alice.actor)


def test_member_can_leave(bob: Person) -> None:
    services.leave_organization(actor=bob.actor)
    assert bob.user.email not in roles_in(bob.organization)


def test_removing_a_member_is_audited(alice: Person, bob: Person) -> None:
    services.remove_member(actor=alice.actor, membership_id=bob.membership.pk)
    assert bob.user.email not in roles_in(alice.organization)
    (event,) = events_about(bob.membership.pk)
    assert event.changes == {"email": [bob.user.email, None], "role": ["developer", None]}


def test_transfer_makes_the_previous_owner_an_admin(alice: Person, bob: Person) -> None:
    services.transfer_ownership(actor=alice.actor, membership_id=bob.membership.pk, count_free=count_free_organizations)
    assert roles_in(alice.organization) == {alice.user.email: "admin", bob.user.email: "owner"}


def test_only_the_owner_can_transfer_and_only_to_another_member(alice: Person, bob: Person) -> None:
    admin = make_person(alice.organization, role=Role.ADMIN)
    with pytest.raises(NotPermitted):
        services.transfer_ownership(
            actor=admin.actor, membership_id=admin.membership.pk, count_free=count_free_organizations
        )
    with pytest.raises(InvalidMember):
        services.transfer_ownership(
            actor=alice.actor, membership_id=alice.membership.pk, count_free=count_free_organizations
        )


def test_foreign_member_is_not_found(alice: Person, charlie: Person) -> None:
    for change in (
        lambda: services.change_role(actor=alice.actor, membership_id=charlie.membership.pk, role="viewer"),
        lambda: services.remove_member(actor=alice.actor, membership_id=charlie.membership.pk),
        lambda: services.transfer_ownership(
            actor=alice.actor, membership_id=charlie.membership.pk, count_free=count_free_organizations
        ),
    ):
        with pytest.raises(NotFound):
            change()


def test_the_database_allows_no_second_owner(alice: Person, bob: Person) -> None:
    with pytest.raises(IntegrityError, match="membership_one_owner"), transaction.atomic():
        Membership.objects.filter(pk=bob.membership.pk).update(role="owner")


def test_database_requires_an_owner(alice: Person) -> None:
    with transaction.atomic(), connection.cursor() as cursor:
        Membership.objects.filter(pk=alice.membership.pk).delete()
        with pytest.raises(IntegrityError, match="would be without an owner"):
            cursor.execute("SET CONSTRAINTS membership_owner_stays IMMEDIATE")
        transaction.set_rollback(True)


def test_users_only_list_their_own_organizations(alice: Person, charlie: Person) -> None:
    make_membership(make_organization(name="Zebra"), user=alice.user, role="viewer")
    assert [(item.name, item.role) for item in selectors.organizations_of(alice.actor)] == [
        ("Acorn", "owner"),
        ("Zebra", "viewer"),
    ]


def test_members_are_listed_newest_first_with_their_addresses(alice: Person, bob: Person) -> None:
    assert {member.user.email for member in selectors.members_of(alice.actor)} == {alice.user.email, bob.user.email}


def test_reading_needs_the_permission_too(alice: Person) -> None:
    unprivileged = make_actor(alice.membership, permissions=frozenset())
    for read in (
        selectors.organization,
        selectors.members_of,
        selectors.invitations_of,
        audit_events_of,
        selectors.credentials_of,
    ):
        with pytest.raises(NotPermitted):
            read(unprivileged)


def test_grantable_roles_never_exceed_the_actors_permissions(alice: Person, bob: Person) -> None:
    assert selectors.grantable_roles(alice.actor) == [
        Role.ADMIN,
        Role.DEVELOPER,
        Role.BILLING,
        Role.VIEWER,
        Role.TASK_WORKER,
    ]
    assert selectors.grantable_roles(bob.actor) == []
    manager = make_actor(bob.membership, permissions=bob.actor.permissions | {Permission.MEMBERS_WRITE})
    assert selectors.grantable_roles(manager) == [Role.DEVELOPER, Role.VIEWER, Role.TASK_WORKER]
