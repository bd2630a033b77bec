"""Invitations and support access end with their grantor's right, and groups can set roles."""

import pytest

from common.errors import Conflict, NotPermitted
from tenants import services, tokens
from tenants.actor import Actor, PrincipalKind
from tenants.errors import InvalidMember, InvitationUnusable
from tenants.limits import Limits
from tenants.models import Invitation, Membership, User
from tenants.roles import Permission, Role, permissions_of
from tenants.services import groups, support_access
from tenants.services.federation.identity_providers import update_provider
from tenants.services.limits import limit_member
from tests.factories import expire, make_actor, make_credential, make_person
from tests.sign_in.saml_provider import enter, make_provider
from tests.tenants.directory import ADA, Directory, member

pytestmark = pytest.mark.django_db


@pytest.fixture
def admin(acorn):
    return make_person(acorn, role="admin", email=ADA)


def invite(actor, guest):
    return services.invite_member(actor=actor, email=guest.user.email, role="admin", member_limit=lambda _: 9)


def accept(invitation, guest):
    token = tokens.invitation_token(invitation.pk, invitation.expires_at)
    services.accept_invitation(actor=guest.actor, token=token, member_limit=lambda _: 9)


def put_in_group(actor, membership_id, **settings):
    group = groups.create_group(actor=actor, name=settings.get("role", "Team"), **settings)
    groups.add_to_group(actor=actor, group_id=group.pk, membership_id=membership_id)
    return group


LOSSES = {
    "removal": services.remove_member,
    "demotion": lambda **who: services.change_role(**who, role="developer"),
    "limits": lambda **who: limit_member(**who, limits=Limits()),
    "group's limits": lambda **who: put_in_group(**who, limits=Limits()),
    "group's role": lambda **who: put_in_group(**who, role="viewer"),
}


@pytest.mark.parametrize("loss", LOSSES)
def test_grants_end_with_the_right(alice, admin, charlie, loss):
    invite(admin.actor, charlie)
    support_access.grant_access(actor=admin.actor, hours=1)
    LOSSES[loss](actor=alice.actor, membership_id=admin.membership.pk)
    assert Invitation.objects.get().revoked_at
    assert support_access.find_grant(alice.organization.pk) is None


def test_a_deactivated_accounts_invitation_admits_nobody(admin, charlie):
    invitation = invite(admin.actor, charlie)
    User.objects.filter(pk=admin.user.pk).update(is_active=False)
    with pytest.raises(InvitationUnusable, match="no longer invite"):
        accept(invitation, charlie)


def test_an_expired_credentials_invitation_admits_nobody(alice, charlie):
    row = make_credential(alice).credential
    actor = Actor(PrincipalKind.CREDENTIAL, str(row.pk), row.name, row.organization_id, permissions_of(Role.ADMIN))
    invitation = invite(actor, charlie)
    expire(row)
    with pytest.raises(InvitationUnusable, match="no longer invite"):
        accept(invitation, charlie)


def test_whoever_resends_an_invitation_becomes_its_grantor(alice, admin, charlie):
    invitation = services.resend_invitation(actor=alice.actor, invitation_id=invite(admin.actor, charlie).pk)
    services.remove_member(actor=alice.actor, membership_id=admin.membership.pk)
    accept(invitation, charlie)
    assert member(charlie.user.email)


def test_the_highest_role_of_the_groups_counts_and_then_the_members_own(alice, admin):
    low, high = (put_in_group(alice.actor, admin.membership.pk, role=it) for it in ("viewer", "developer"))
    assert member().role == "developer"
    groups.delete_group(actor=alice.actor, group_id=high.pk)
    assert member().role == "viewer"
    groups.set_group_role(actor=alice.actor, group_id=low.pk, role=None)
    assert member().role == "admin"


def test_a_role_from_a_group_is_not_changed_by_hand(alice, admin):
    put_in_group(alice.actor, admin.membership.pk, role="viewer")
    with pytest.raises(Conflict, match="A group sets"):
        services.change_role(actor=alice.actor, membership_id=admin.membership.pk, role="billing")


def test_no_group_makes_or_removes_an_owner(alice):
    group = put_in_group(alice.actor, alice.membership.pk, role="viewer")
    with pytest.raises(InvalidMember):
        groups.set_group_role(actor=alice.actor, group_id=group.pk, role="owner")
    assert Membership.objects.get(pk=alice.membership.pk).role == "owner"


def test_a_token_cannot_grant_more_through_a_group(alice, acorn):
    group = groups.create_group(actor=alice.actor, name="Admins", role="admin")
    narrow = make_actor(alice.membership, permissions=permissions_of(Role.DEVELOPER) | {Permission.MEMBERS_WRITE})
    with pytest.raises(NotPermitted):
        groups.add_to_group(actor=narrow, group_id=group.pk, membership_id=make_person(acorn).membership.pk)


def test_a_mapped_group_sets_the_role_at_each_sign_in(alice):
    provider = make_provider(alice)
    group = groups.create_group(actor=alice.actor, name="Admins", role="admin")
    update_provider(actor=alice.actor, group_mappings=[{"value": "A", "group_id": group.pk}])
    enter(provider, ADA, groups=["A"])
    assert member().role == "admin"
    enter(provider, ADA)
    assert member().role == "viewer"


def test_a_groups_role_does_not_outlast_the_group_through_a_deactivation(alice, api):
    directory = Directory(alice)
    user = directory.add(ADA)
    group = directory.add_group("Admins", members=[{"value": user.partition("/")[2]}])
    api(alice).patch(f"/api/v1/{group.lower()}", {"role": "admin"}, format="json")
    assert member().role == "admin"
    directory.activate(user, False)
    directory.patch(group, ("remove", "members"))
    directory.activate(user, True)
    assert member().role == "developer"
