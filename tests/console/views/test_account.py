"""Account pages: sign-up, confirmation, sign-in and password reset."""

from __future__ import annotations

import pytest
from allauth.account.models import EmailAddress, EmailConfirmationHMAC
from allauth.usersessions.models import UserSession
from django.urls import reverse

from tenants.models import User
from tests.conftest import WebClient
from tests.console.pages import PASSWORD
from tests.factories import make_user


def test_signing_up_leads_to_the_mailbox_and_the_link_signs_in(client: WebClient) -> None:
    assert "Create your account" in client.get(reverse("account_signup")).content.decode()
    form_data = {"email": "ada@example.com", "password1": PASSWORD}
    text = client.post(reverse("account_signup"), form_data, follow=True).content.decode()
    assert "Check your e-mail" in text
    assert reverse("console:mailbox") in text
    key = EmailConfirmationHMAC(EmailAddress.objects.get(email="ada@example.com")).key
    link = reverse("account_confirm_email", args=[key])
    assert "Only confirm my address" in client.get(link).content.decode()
    response = client.post(link, follow=True)
    assert response.redirect_chain[-1][0] == reverse("console:organization_new")
    assert "This link is no longer valid" in client.get(link).content.decode()


@pytest.mark.parametrize(
    ("email", "password", "message"),
    [
        ("not an address", PASSWORD, "Enter a valid email address."),
        ("ada@example.com", "short", "This password is too short."),
        ("ada@example.com", "4857364857364", "This password is entirely numeric."),
        ("ada@example.com", "ada@example.com", "too similar to the"),
    ],
)
def test_invalid_sign_up_shows_the_error_and_keeps_the_address(
    client: WebClient, email: str, password: str, message: str
) -> None:
    text = client.post(reverse("account_signup"), {"email": email, "password1": password}).content.decode()
    assert message in text
    assert f'value="{email}"' in text
    assert f'value="{password}"' not in text or password == email
    assert not User.objects.filter(email="ada@example.com").exists()


def test_sign_up_does_not_reveal_an_existing_account(client: WebClient) -> None:
    known = make_user()
    form_data = {"email": known.email, "password1": PASSWORD}
    text = client.post(reverse("account_signup"), form_data, follow=True).content.decode()
    assert "Check your e-mail" in text
    assert User.objects.filter(email=known.email).count() == 1


def test_an_invalid_confirmation_link_is_explained(client: WebClient) -> None:
    text = client.get(reverse("account_confirm_email", args=["nonsense"])).content.decode()
    assert "This link is no longer valid" in text


def test_a_wrong_password_keeps_the_address(client: WebClient) -> None:
    known = make_user(password=PASSWORD)
    text = client.post(reverse("account_login"), {"login": known.email, "password": "wrong"}).content.decode()
    assert "not correct" in text
    assert known.email in text


@pytest.mark.parametrize(
    ("name", "heading"),
    [
        ("account_reset_password", "Forgot your password?"),
        ("account_change_password", "Change your password"),
        ("usersessions_list", "Active sessions"),
        ("account_logout", "Sign out?"),
        ("mfa_index", "Two-Factor Authentication"),
        ("mfa_list_webauthn", "Security keys"),
    ],
)
def test_account_pages_use_the_console_theme(client: WebClient, name: str, heading: str) -> None:
    client.post(reverse("account_login"), {"login": make_user(password=PASSWORD).email, "password": PASSWORD})
    person = make_user(password=PASSWORD)
    client.force_login(person)
    text = client.get(reverse(name)).content.decode()
    assert heading in text
    assert "console/mark.svg" in text


def test_a_user_can_end_only_their_own_sessions() -> None:
    ada, clients = make_user(), [WebClient(HTTP_USER_AGENT="Mozilla/5.0 (X11; Linux) Firefox/140.0") for _ in range(3)]
    for client, user in zip(clients, (ada, ada, make_user()), strict=True):
        client.force_login(user)
        assert b">Firefox on Linux<" in client.get(reverse("usersessions_list")).content
    for session in UserSession.objects.exclude(session_key=clients[0].session.session_key):
        clients[0].post(reverse("console:session_end"), {"session": session.pk})
    assert [client.get(reverse("usersessions_list")).status_code for client in clients] == [200, 302, 200]


def test_only_a_secondary_address_can_be_removed(client: WebClient) -> None:
    client.force_login(make_user())
    url = reverse("account_email")
    text = client.get(url).content.decode()
    assert f'href="{url}"' in text
    assert "action_remove" not in text
    assert "action_primary" not in text
    response = client.post(url, {"email": "more@example.com", "action_add": ""}, follow=True)
    assert response.content.count(b"action_remove") == 1


@pytest.mark.parametrize("is_staff", [True, False])
def test_operators_get_a_link_to_their_site(client: WebClient, is_staff: bool) -> None:
    client.force_login(make_user(is_staff=is_staff))
    assert (b'href="/operator/"' in client.get("/", follow=True).content) is is_staff


def test_a_violated_password_rule_is_shown_once(client: WebClient) -> None:
    response = client.post(reverse("account_signup"), {"email": "ada@example.com", "password1": "short"})
    assert b'id="id_password1_helptext" hidden' in response.content
