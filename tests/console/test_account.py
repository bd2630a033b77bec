"""The way in: sign-up, confirmation, sign-in and reset, in our own look and words."""

from __future__ import annotations

import pytest
from allauth.account.models import EmailAddress, EmailConfirmationHMAC
from allauth.usersessions.models import UserSession
from django.urls import reverse

from tenants.models import User
from tests.conftest import WebClient
from tests.factories import make_user

PASSWORD = "a quiet harbour 7"


def test_signing_up_leads_to_the_mailbox_and_the_link_signs_in(client: WebClient) -> None:
    assert "Create your account" in client.get(reverse("account_signup")).content.decode()
    wish = {"email": "ada@example.com", "password1": PASSWORD}
    text = client.post(reverse("account_signup"), wish, follow=True).content.decode()
    assert "Look into your mail" in text
    assert reverse("console:mailbox") in text
    key = EmailConfirmationHMAC(EmailAddress.objects.get(email="ada@example.com")).key
    link = reverse("account_confirm_email", args=[key])
    assert "Is this your address?" in client.get(link).content.decode()
    answer = client.post(link, follow=True)
    assert answer.redirect_chain[-1][0] == reverse("console:organization_new")
    assert "This link does not work any more" in client.get(link).content.decode()


@pytest.mark.parametrize(
    ("email", "password", "sentence"),
    [
        ("not an address", PASSWORD, "Enter a valid email address."),
        ("ada@example.com", "short", "This password is too short."),
        ("ada@example.com", "4857364857364", "This password is entirely numeric."),
        ("ada@example.com", "ada@example.com", "too similar to the"),
    ],
)
def test_bad_input_is_said_and_the_address_kept(client: WebClient, email: str, password: str, sentence: str) -> None:
    text = client.post(reverse("account_signup"), {"email": email, "password1": password}).content.decode()
    assert sentence in text
    assert f'value="{email}"' in text
    assert f'value="{password}"' not in text or password == email
    assert not User.objects.filter(email="ada@example.com").exists()


def test_a_taken_address_looks_like_any_other(client: WebClient) -> None:
    known = make_user()
    wish = {"email": known.email, "password1": PASSWORD}
    text = client.post(reverse("account_signup"), wish, follow=True).content.decode()
    assert "Look into your mail" in text
    assert User.objects.filter(email=known.email).count() == 1


def test_a_link_that_is_no_link_says_what_to_do(client: WebClient) -> None:
    text = client.get(reverse("account_confirm_email", args=["nonsense"])).content.decode()
    assert "This link does not work any more" in text


def test_a_wrong_password_keeps_the_address(client: WebClient) -> None:
    known = make_user(password=PASSWORD)
    text = client.post(reverse("account_login"), {"login": known.email, "password": "wrong"}).content.decode()
    assert "not correct" in text
    assert known.email in text


@pytest.mark.parametrize(
    ("name", "words"),
    [
        ("account_reset_password", "Forgotten your password?"),
        ("account_change_password", "Change your password"),
        ("usersessions_list", "Where you are signed in"),
        ("account_logout", "Sign out?"),
        ("mfa_index", "Two-Factor Authentication"),
        ("mfa_list_webauthn", "Security keys"),
    ],
)
def test_the_pages_of_the_account_wear_our_look(client: WebClient, name: str, words: str) -> None:
    client.post(reverse("account_login"), {"login": make_user(password=PASSWORD).email, "password": PASSWORD})
    person = make_user(password=PASSWORD)
    client.force_login(person)
    text = client.get(reverse(name)).content.decode()
    assert words in text
    assert "console/mark.svg" in text


def test_a_person_ends_one_of_their_own_sessions_and_no_other() -> None:
    ada, clients = make_user(), [WebClient(HTTP_USER_AGENT="Mozilla/5.0 (X11; Linux) Firefox/140.0") for _ in range(3)]
    for client, user in zip(clients, (ada, ada, make_user()), strict=True):
        client.force_login(user)
        assert b">Firefox on Linux<" in client.get(reverse("usersessions_list")).content
    for session in UserSession.objects.exclude(session_key=clients[0].session.session_key):
        clients[0].post(reverse("console:session_end"), {"session": session.pk})
    assert [client.get(reverse("usersessions_list")).status_code for client in clients] == [200, 302, 200]


def test_only_a_further_address_can_be_removed(client: WebClient) -> None:
    client.force_login(make_user())
    address = reverse("account_email")
    text = client.get(address).content.decode()
    assert f'href="{address}"' in text
    assert "action_remove" not in text
    assert "action_primary" not in text
    answer = client.post(address, {"email": "more@example.com", "action_add": ""}, follow=True)
    assert answer.content.count(b"action_remove") == 1


@pytest.mark.parametrize("is_staff", [True, False])
def test_operators_get_a_link_to_their_site(client: WebClient, is_staff: bool) -> None:
    client.force_login(make_user(is_staff=is_staff))
    assert (b'href="/operator/"' in client.get("/", follow=True).content) is is_staff


def test_a_broken_password_rule_is_shown_once(client: WebClient) -> None:
    answer = client.post(reverse("account_signup"), {"email": "ada@example.com", "password1": "short"})
    assert b'id="id_password1_helptext" hidden' in answer.content
