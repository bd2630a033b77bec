"""Organizations, members and invitations in the console."""

from __future__ import annotations

from collections.abc import Callable

import pytest
from django.urls import reverse

from tenants.models import Invitation, Membership, Organization
from tenants.roles import Role
from tests.conftest import WebClient
from tests.factories import Person, make_invitation, make_membership, make_person, make_user

Browser = Callable[[Person], WebClient]


def page(name: str, *args: object) -> str:
    """Return a console page's URL."""
    return reverse(f"console:{name}", args=args)


def test_a_new_organization_becomes_the_current_one(client: WebClient) -> None:
    client.force_login(make_user())
    response = client.post(page("organization_new"), {"name": "Harbour Coffee"}, follow=True)
    assert response.redirect_chain == [(page("clusters"), 302)]
    assert "Harbour Coffee" in response.content.decode()


@pytest.mark.parametrize(
    ("name", "message"),
    [
        ("", "Enter a name."),
        ("o" * 60, "This name has 60 characters. The maximum is 50."),
        ("Harb\u200eour", "Character 5 of this name (U+200E) is invisible"),
    ],
)
def test_an_invalid_name_shows_the_error_and_keeps_the_value(client: WebClient, name: str, message: str) -> None:
    person = make_user()
    client.force_login(person)
    response = client.post(page("organization_new"), {"name": name})
    assert response.status_code == 422
    assert message in response.content.decode()
    assert name in response.content.decode()
    assert not Membership.objects.filter(user=person).exists()


def test_settings_rename_the_organization(browser: Browser, alice: Person) -> None:
    session = browser(alice)
    assert "Saved." in session.post(page("organization"), {"name": "Oak"}, follow=True).content.decode()
    assert "Enter a name" in session.post(page("organization"), {"name": " "}).content.decode()
    alice.organization.refresh_from_db()
    assert alice.organization.name == "Oak"


def test_an_invitation_can_be_sent_and_revoked(browser: Browser, alice: Person) -> None:
    session = browser(alice)
    form_data = {"email": "grace@example.com", "role": "developer"}
    assert (
        "Invitation sent to grace@example.com" in session.post(page("members"), form_data, follow=True).content.decode()
    )
    invitation = Invitation.objects.get(email="grace@example.com")
    session.post(page("invitation_resend", invitation.pk))
    text = session.post(page("invitation_revoke", invitation.pk), follow=True).content.decode()
    assert "Invitation revoked." in text


@pytest.mark.parametrize(
    ("email", "message"),
    [("", "Enter an e-mail address."), ("not an address", "Enter a valid e-mail address")],
)
def test_an_invalid_address_shows_the_error_and_keeps_the_value(
    browser: Browser, alice: Person, email: str, message: str
) -> None:
    response = browser(alice).post(page("members"), {"email": email, "role": "viewer"})
    assert response.status_code == 422
    assert message in response.content.decode()
    assert f'value="{email}"' in response.content.decode() or not email


def test_a_developer_can_list_but_not_invite_members(browser: Browser, bob: Person) -> None:
    session = browser(bob)
    assert "Invite a member" not in session.get(page("members")).content.decode()
    session.post(page("members"), {"email": "grace@example.com", "role": "owner"})
    assert not Invitation.objects.for_organization(bob.organization.pk).exists()


def test_the_owner_changes_a_role_and_transfers_ownership(browser: Browser, alice: Person, bob: Person) -> None:
    def roles() -> list[str]:
        return [Membership.objects.get(pk=person.membership.pk).role for person in (alice, bob)]

    session, url = browser(alice), page("ownership_transfer", bob.membership.pk)
    session.post(page("member_role", bob.membership.pk), {"role": "admin"})
    text = session.get(url).content.decode()
    assert f"Make {bob.user.email} the owner" in text
    assert "You will become an admin" in text
    assert roles() == [Role.OWNER, Role.ADMIN], "opening the confirmation page transfers nothing"
    session.post(url)
    assert roles() == [Role.ADMIN, Role.OWNER]


def test_an_unknown_role_shows_an_error(browser: Browser, alice: Person, bob: Person) -> None:
    response = browser(alice).post(page("member_role", bob.membership.pk), {"role": "emperor"}, follow=True)
    assert "Choose one of the roles in the list." in response.content.decode()


def test_leaving_redirects_to_the_home_page(browser: Browser, alice: Person, bob: Person) -> None:
    session, url = browser(bob), page("member_remove", bob.membership.pk)
    assert "Leave the organization" in session.get(url).content.decode()
    assert session.post(url, follow=True).redirect_chain[-1][0] == page("organization_new")


def test_a_removed_member_is_told_and_offered_their_other_organization(
    browser: Browser, alice: Person, bob: Person, charlie: Person
) -> None:
    make_membership(charlie.organization, user=bob.user)
    session = browser(bob)
    browser(alice).post(page("member_remove", bob.membership.pk))
    text = session.get(page("clusters"), follow=True).text
    assert "no longer a member" in text
    assert "Open Birch" in text
    for path in ("/api/v1/audit-events", "/api/v1/clusters"):
        assert "no longer a member" in session.get(path).json()["detail"]
    session.post(page("organization_switch"), {"organization": charlie.organization.pk})
    assert "no longer a member" not in session.get(page("organization_new")).text


def test_the_owner_cannot_leave_and_sees_the_reason(browser: Browser, alice: Person) -> None:
    response = browser(alice).post(page("member_remove", alice.membership.pk), follow=True)
    assert "Transfer ownership to another member" in response.content.decode()


def test_an_invitation_is_visible_before_sign_in(client: WebClient, acorn: Organization) -> None:
    _, token = make_invitation(acorn, email="grace@example.com")
    response = client.get(page("invitation", token))
    assert "Join “Acorn”" in response.content.decode()
    assert "Sign up with this address" in response.content.decode()
    assert response.headers["Cache-Control"] == "no-store"


def test_an_invited_user_can_accept(client: WebClient, acorn: Organization, alice: Person) -> None:
    grace = make_user(email="grace@example.com")
    _, token = make_invitation(acorn, email="grace@example.com")
    client.force_login(grace)
    assert "Accept invitation" in client.get(page("invitation", token)).content.decode()
    text = client.post(page("invitation_accept", token), follow=True).content.decode()
    assert "Welcome to Acorn." in text
    assert "already been accepted" in client.get(page("invitation", token)).content.decode()


def test_an_invitation_for_another_address_is_rejected(
    browser: Browser, acorn: Organization, alice: Person, charlie: Person
) -> None:
    _, token = make_invitation(acorn, email="grace@example.com")
    text = browser(charlie).post(page("invitation_accept", token), follow=True).content.decode()
    assert "This invitation was sent to another address." in text


def test_the_billing_role_is_described_by_what_it_can_do(browser: Browser, acorn: Organization, alice: Person) -> None:
    text = browser(alice).get(page("members")).text
    assert "Manages payment, billing details and the budget" in text
    assert "Plan: " in browser(make_person(acorn, role=Role.BILLING)).get(page("organization")).text


def test_the_audit_page_shows_changed_values(browser: Browser, alice: Person) -> None:
    session = browser(alice)
    session.post(page("organization"), {"name": "Oak"})
    text = session.get(page("audit")).content.decode()
    assert 'title="organization.renamed">Renamed the organization<' in text
    assert "Acorn → Oak" in text


def test_only_grantable_roles_are_listed(browser: Browser, acorn: Organization, alice: Person) -> None:
    admin = make_person(acorn, role=Role.ADMIN)
    form = browser(admin).get(page("members")).context["form"]
    assert "owner" not in [value for value, _ in form.fields["role"].choices]
