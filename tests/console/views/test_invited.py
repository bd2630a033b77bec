"""An invited user reaches the organization, however they sign up."""

from __future__ import annotations

import re
from html import unescape
from typing import Any

import pytest
from allauth.account.models import EmailAddress
from django.db.models.functions import Now

from tenants.models import Invitation, Organization
from tenants.scoping import scope
from tests.conftest import WebClient, web_role
from tests.console.pages import PASSWORD, Browser, page, text_of
from tests.factories import Person, make_invitation
from tests.tenants.mailbox import deliver_all, link_in

GUEST = "grace+work@example.com"


def test_the_invitation_link_confirms_the_address(browser: Browser, alice: Person, client: WebClient) -> None:
    browser(alice).post(page("members"), {"email": GUEST, "role": "viewer"})
    (mail,) = deliver_all()
    assert f"{alice.user.email} has invited you" in mail.body
    link = link_in(mail, "invitations")
    (signup,) = re.findall(r'href="(/accounts/signup/[^"]+)"', text_of(client, link))
    form = text_of(client, unescape(signup))
    assert f'value="{GUEST}"' in form
    assert f'value="{link}"' in form
    response = client.post(
        "/accounts/signup/", {"email": GUEST.upper(), "password1": PASSWORD, "next": link}, follow=True
    )
    assert b"Accept invitation" in response.content
    assert deliver_all() == []
    assert b"Welcome to Acorn" in client.post(f"{link}/accept", follow=True).content


@pytest.mark.parametrize(
    "change",
    [
        {"email": "other@example.com"},
        {"revoked_at": Now()},
        {"accepted_at": Now()},
        {"expires_at": Now()},
        {"token_digest": "resent"},
    ],
)
def test_an_unusable_invitation_does_not_confirm_the_address(
    acorn: Organization, client: WebClient, change: dict[str, Any]
) -> None:
    _, token = make_invitation(acorn, email=GUEST)
    Invitation.objects.update(**change)
    client.post("/accounts/signup/", {"email": GUEST, "password1": PASSWORD, "next": page("invitation", token)})
    assert list(EmailAddress.objects.values_list("email", "verified")) == [(GUEST, False)]


def test_the_invitation_is_found_after_confirming_in_another_browser(acorn: Organization, client: WebClient) -> None:
    link = page("invitation", make_invitation(acorn, email=GUEST)[1])
    WebClient().post("/accounts/signup/", {"email": GUEST, "password1": PASSWORD})
    client.post(link_in(deliver_all()[0], "confirm-email"))
    assert "_auth_user_id" not in client.session
    response = client.post("/accounts/login/", {"login": GUEST, "password": PASSWORD}, follow=True)
    assert response.redirect_chain[-1][0] == link
    assert link in text_of(client, page("organization_new"))


def test_an_unconfirmed_address_gives_no_access_to_an_invitation(
    browser: Browser, acorn: Organization, charlie: Person
) -> None:
    link = page("invitation", make_invitation(acorn, email=GUEST)[1])
    EmailAddress.objects.create(user=charlie.user, email=GUEST)
    session = browser(charlie)
    assert link not in text_of(session, page("organization_new"))
    assert "Accept invitation" not in text_of(session, link)
    with web_role():
        scope(user_id=charlie.user.pk)
        assert not Invitation.objects.exists()
