"""An invitation to a former member's address is for a new person, unless its sender says otherwise."""

import pytest
from allauth.account.models import EmailAddress
from django.db.models.functions import Now

from tenants import services, tokens
from tenants.actor import SYSTEM
from tenants.models import AddressLoss, Departure, FormerAddress, Invitation, Membership, User
from tenants.services.former_addresses import record_loss
from tenants.services.lost_addresses import block_resets
from tenants.services.operator.support import unblock_address
from tests.conftest import WebClient, set_role
from tests.factories import make_credential, make_invitation, make_membership, make_person
from tests.sign_in.saml_provider import enter, make_provider
from tests.sign_in.visitor import PASSWORD, signed_in_as
from tests.tenants.directory import ADA, Directory, member
from tests.tenants.mailbox import accounts_reset_by

pytestmark = pytest.mark.django_db


@pytest.fixture
def leaver(alice, acorn):
    person = make_person(acorn, email=ADA, role="admin")
    make_credential(person)
    services.remove_member(actor=alice.actor, membership_id=person.membership.pk)
    return person


@pytest.fixture
def elsewhere(leaver, charlie):
    return make_membership(charlie.organization, user=leaver.user)


@pytest.fixture(params=[True, False], ids=["verified domain", "any domain"])
def is_verified(request, alice):
    return request.param and bool(Directory(alice))


@pytest.fixture
def invite(alice, api):
    def send(**more):
        created = api(alice).post("/api/v1/invitations", {"email": ADA, "role": "viewer", **more}, format="json")
        set_role("flowplane_system")
        return f"/invitations/{tokens.token_of(Invitation.objects.get(pk=created.json()['id']))}"

    return send


def join_as_new(link):
    client = WebClient()
    page = client.post("/accounts/signup/", {"email": ADA, "password1": PASSWORD, "next": link}, follow=True)
    assert "Accept invitation" in page.text
    client.post(f"{link}/accept")
    set_role("flowplane_system")
    return Membership.objects.get(user__email=signed_in_as(client))


def test_by_default_the_mailbox_does_not_open_the_leavers_account(leaver, is_verified, invite):
    invite()
    assert accounts_reset_by(ADA) == []


def test_that_holds_for_a_member_whom_an_earlier_release_has_removed(leaver, invite):
    FormerAddress.objects.all().delete()
    Departure.objects.all().delete()
    invite()
    assert accounts_reset_by(ADA) == []


def test_only_the_domains_owner_blocks_beyond_the_invitation(alice, leaver, is_verified, invite):
    invite()
    services.revoke_invitation(actor=alice.actor, invitation_id=Invitation.objects.get().pk)
    assert bool(accounts_reset_by(ADA)) is not is_verified


def test_an_admin_corrects_the_default_in_the_console(alice, browser, leaver, is_verified, invite):
    invite()
    services.revoke_invitation(actor=alice.actor, invitation_id=Invitation.objects.get().pk)
    browser(alice).post("/members", {"email": ADA, "role": "viewer", "is_same_person": "on"})
    assert accounts_reset_by(ADA) == [leaver.user]


def test_a_stranger_to_the_domain_ends_no_block(leaver, invite):
    block_resets(account_id=leaver.user.pk, address=ADA)
    invite(is_same_person=True)
    assert accounts_reset_by(ADA) == []


@pytest.mark.parametrize("is_same", [True, False])
def test_the_leaver_can_accept_but_gets_the_tasks_only_if_expected(browser, leaver, is_verified, invite, is_same):
    browser(leaver).post(f"{invite(is_same_person=is_same)}/accept")
    assert accounts_reset_by(ADA) == [member().user] == [leaver.user]
    assert Departure.objects.exists() is not is_same
    assert FormerAddress.objects.exclude(reused_at=None).exists() is not is_same


def test_the_new_person_gets_a_new_account(leaver, is_verified, invite):
    joined = join_as_new(invite())
    assert accounts_reset_by(ADA) == [joined.user] != [leaver.user]
    assert Departure.objects.exists()


def test_the_new_person_joins_while_a_shared_account_has_the_address(elsewhere, is_verified, invite):
    joined = join_as_new(invite())
    assert joined.awaited_address == ADA
    assert joined.user.check_password(PASSWORD)
    assert list(User.objects.get(email=ADA).memberships.all()) == [elsewhere]
    assert accounts_reset_by(ADA) == []


def test_a_sign_up_without_the_link_takes_nothing(leaver, invite):
    invite()
    client = WebClient()
    client.post("/accounts/signup/", {"email": ADA, "password1": PASSWORD, "next": "/invitations/wrong"})
    assert signed_in_as(client) is None
    assert User.objects.get(email=ADA) == leaver.user


def test_another_organizations_invitation_reaches_only_the_new_person(browser, charlie, leaver):
    block_resets(account_id=leaver.user.pk, address=ADA)
    _, token = make_invitation(charlie.organization, email=ADA)
    assert token not in browser(leaver).get("/", follow=True).text
    assert join_as_new(f"/invitations/{token}").user != leaver.user


@pytest.mark.parametrize("is_same", [True, False])
@pytest.mark.parametrize("way", ["scim", "sign-in"])
def test_a_provider_and_a_directory_follow_the_invitation(alice, leaver, invite, way, is_same):
    provider = make_provider(alice)
    invite(is_same_person=is_same)
    if way == "scim":
        Directory(alice).add(ADA)
    else:
        enter(provider, ADA, subject="unknown")
    assert (member().user == leaver.user) is is_same


def test_the_second_holder_returns_to_their_own_account(alice, elsewhere, invite):
    second = join_as_new(invite())
    services.remove_member(actor=alice.actor, membership_id=second.pk)
    provider = make_provider(alice)
    invite(is_same_person=True)
    assert signed_in_as(enter(provider, ADA, subject="second").client) == second.user.email
    assert accounts_reset_by(ADA) == []


@pytest.mark.parametrize("is_renamed", [True, False])
def test_a_directory_does_not_bring_back_a_leaver_of_an_earlier_release(alice, leaver, is_renamed):
    FormerAddress.objects.all().delete()
    Departure.objects.all().delete()
    directory = Directory(alice)
    directory.rename(directory.add("bo@corp.example" if is_renamed else ADA), ADA)
    assert member().user != leaver.user
    assert len(Departure.objects.get().item_ids) == 1


@pytest.mark.parametrize("is_same", [True, False])
def test_a_return_under_another_address_unblocks_nothing(alice, browser, leaver, elsewhere, invite, is_same):
    Directory(alice).add(ADA)
    EmailAddress.objects.create(user=leaver.user, email="smith@corp.example", verified=True)
    browser(leaver).post(f"{invite(email='smith@corp.example', is_same_person=is_same)}/accept")
    assert accounts_reset_by(ADA) == []
    assert FormerAddress.objects.get(reason="renamed").membership_id == member().pk


@pytest.mark.parametrize("is_revoked", [True, False])
def test_after_such_a_return_a_strangers_block_ends_with_its_invitation(browser, leaver, elsewhere, invite, is_revoked):
    invite()
    EmailAddress.objects.create(user=leaver.user, email="smith@corp.example", verified=True)
    browser(leaver).post(f"{invite(email='smith@corp.example', is_same_person=True)}/accept")
    set_role("flowplane_system")
    if is_revoked:
        Invitation.objects.filter(email=ADA).update(revoked_at=Now())
    assert bool(accounts_reset_by(ADA)) is is_revoked


def test_after_such_a_return_a_rename_still_blocks_the_address(acorn, browser, leaver, elsewhere, invite):
    invite()
    EmailAddress.objects.create(user=leaver.user, email="smith@corp.example", verified=True)
    browser(leaver).post(f"{invite(email='smith@corp.example', is_same_person=True)}/accept")
    set_role("flowplane_system")
    Invitation.objects.filter(email=ADA).update(revoked_at=Now())

    record_loss(Membership.objects.get(organization=acorn, user=leaver.user), ADA, AddressLoss.RENAMED)

    assert accounts_reset_by(ADA) == []


def test_a_stand_in_is_blocked_with_its_mailbox(alice, elsewhere, is_verified, invite):
    second = join_as_new(invite())
    services.remove_member(actor=alice.actor, membership_id=second.pk)
    invite()
    assert accounts_reset_by(second.user.email) == []


@pytest.mark.parametrize("is_renamed", [True, False])
def test_a_stand_ins_refused_rename_blocks_its_subaddress(alice, elsewhere, is_renamed):
    directory = Directory(alice)
    entry = directory.add(ADA)
    if is_renamed:
        directory.rename(entry, "ada@unverified.example", status=400)
    assert bool(accounts_reset_by(Membership.objects.get(awaited_address=ADA).user.email)) is not is_renamed


def test_new_invitations_do_not_prolong_a_strangers_block(alice, leaver, invite):
    invite()
    FormerAddress.objects.exclude(doubted_until=None).update(doubted_until=Now())
    services.revoke_invitation(actor=alice.actor, invitation_id=Invitation.objects.get().pk)
    link = invite()
    assert accounts_reset_by(ADA) == [leaver.user]
    assert join_as_new(link).user != leaver.user


@pytest.mark.parametrize("was_reused", [True, False])
def test_an_unblocked_leaver_is_still_told_from_the_next_holder(alice, leaver, elsewhere, invite, was_reused):
    link = invite()
    if was_reused:
        services.remove_member(actor=alice.actor, membership_id=join_as_new(link).pk)
    unblock_address(actor=SYSTEM, user=leaver.user)
    assert accounts_reset_by(ADA) == [leaver.user]
    Directory(alice).add(ADA)
    assert list(leaver.user.memberships.all()) == [elsewhere]


def test_a_member_whose_rename_got_stuck_can_be_invited_back(alice, acorn, browser, invite):
    provider, ada = make_provider(alice), make_person(acorn, email=ADA)
    make_person(acorn, email="taken@corp.example")
    for address in (ADA, "taken@corp.example"):
        enter(provider, address, subject="ada")
    services.remove_member(actor=alice.actor, membership_id=ada.membership.pk)
    browser(ada).post(f"{invite(is_same_person=True)}/accept")
    assert accounts_reset_by(ADA) == [member().user] == [ada.user]
