"""Accounts: sign-up, confirmation, sign-in, password reset and sessions, through the console's URLs."""

from __future__ import annotations

from datetime import timedelta
from typing import Any

import pytest
from allauth.account.models import EmailAddress, EmailConfirmationHMAC
from allauth.usersessions.models import UserSession
from django.test import override_settings
from django.utils import timezone

from common.errors import NotFound
from tenants import auth
from tenants.models import MailKind, OutgoingMail, User
from tests.conftest import WebClient
from tests.factories import Person, make_user, unique
from tests.tenants.accounts import PASSWORD, actions_of
from tests.tenants.mailbox import deliver_all, link_in

pytestmark = pytest.mark.django_db


def sign_up(client: WebClient, email: str, password: str = PASSWORD) -> Any:
    return client.post("/accounts/signup/", {"email": email, "password1": password})


def sign_in(client: WebClient, email: str, password: str = PASSWORD) -> Any:
    return client.post("/accounts/login/", {"login": email, "password": password})


def test_new_user_signs_up_confirms_and_signs_in(client: WebClient) -> None:
    email = f"{unique('new')}@example.com"

    assert sign_up(client, email.upper()).status_code == 302
    user = User.objects.get(email=email)
    (message,) = deliver_all()
    assert message.to == [email]
    link = link_in(message, "confirm-email")

    assert client.get(link).status_code == 200
    assert not EmailAddress.objects.get(user=user).verified, "opening the link alone confirms nothing"
    assert client.post(link).status_code == 302
    assert EmailAddress.objects.get(user=user).verified

    assert sign_in(client, email).status_code == 302
    assert client.session["_auth_user_id"] == str(user.pk)
    assert actions_of(user) == ["account.address_confirmed", "account.created", "account.signed_in"]
    assert UserSession.objects.filter(user=user).count() == 1


def test_unconfirmed_sign_in_fails_and_resends_the_link(client: WebClient) -> None:
    user = make_user(is_verified=False, password=PASSWORD)
    sign_in(client, user.email)
    assert "_auth_user_id" not in client.session
    assert OutgoingMail.objects.get(user=user).kind == MailKind.CONFIRM_ADDRESS


def test_sign_up_does_not_reveal_a_taken_address_and_mails_its_owner(client: WebClient) -> None:
    taken = make_user()
    free = sign_up(client, f"{unique('free')}@example.com")
    response = sign_up(WebClient(), taken.email.upper())
    assert (response.status_code, response["Location"]) == (free.status_code, free["Location"])
    assert User.objects.filter(email__iexact=taken.email).count() == 1
    assert OutgoingMail.objects.get(address=taken.email).kind == MailKind.ALREADY_REGISTERED


@pytest.mark.parametrize(
    "email", ["", "no-at-sign", "two@@example.com", "a@b", f"{'x' * 250}@example.com", "n\x00l@example.com"]
)
def test_invalid_address_is_rejected_with_a_message(client: WebClient, email: str) -> None:
    user_count = User.objects.count()
    response = sign_up(client, email)
    assert response.status_code == 200
    assert response.context["form"].errors["email"]
    assert User.objects.count() == user_count


@pytest.mark.parametrize(
    ("password", "message"),
    [("short", "at least 10 characters"), ("password123", "too common"), ("83710465928374", "entirely numeric")],
)
def test_weak_password_is_rejected_with_a_message(client: WebClient, password: str, message: str) -> None:
    email = f"{unique('weak')}@example.com"
    response = sign_up(client, email, password)
    assert message in " ".join(response.context["form"].errors["password1"])
    assert not User.objects.filter(email=email).exists()


def test_a_password_like_the_address_is_refused(client: WebClient) -> None:
    response = sign_up(client, "marguerite.dupont@example.com", "marguerite.dupont")
    assert "too similar" in " ".join(response.context["form"].errors["password1"])


def test_confirmation_link_works_once_and_expires(client: WebClient) -> None:
    user = make_user(is_verified=False)
    address = EmailAddress.objects.get(user=user)
    link = f"/accounts/confirm-email/{EmailConfirmationHMAC(address).key}/"
    with override_settings(ACCOUNT_EMAIL_CONFIRMATION_EXPIRE_DAYS=0):
        expired = client.get(link)
    assert expired.context["confirmation"] is None
    client.post(link)
    again = client.get(link)
    assert again.context["confirmation"] is None
    assert client.get("/accounts/confirm-email/forged/").context["confirmation"] is None


def test_password_reset_link_works_once(client: WebClient) -> None:
    user = make_user(password="the-Old-0ne-that-was-lost")
    assert client.post("/accounts/password/reset/", {"email": user.email}).status_code == 302
    (message,) = deliver_all()
    link = link_in(message, "password/reset/key")
    form = client.get(link, follow=True)
    client.post(form.request["PATH_INFO"], {"password1": PASSWORD, "password2": PASSWORD})
    user.refresh_from_db()
    assert user.check_password(PASSWORD)
    assert "account.password_reset" in actions_of(user)
    (notice,) = deliver_all()
    assert "your password was reset" in str(notice.body)
    assert WebClient().get(link, follow=True).context["token_fail"]


def test_password_change_is_audited_and_mailed(client: WebClient) -> None:
    user = make_user(password=PASSWORD)
    sign_in(client, user.email)
    fields = {"oldpassword": PASSWORD, "password1": PASSWORD + "2", "password2": PASSWORD + "2"}
    assert client.post("/accounts/password/change/", fields).status_code == 302
    assert "account.password_changed" in actions_of(user)
    (notice,) = deliver_all()
    assert notice.to == [user.email]
    assert "your password was changed" in str(notice.body)


def test_password_reset_does_not_reveal_an_unknown_address(client: WebClient) -> None:
    stranger = f"{unique('nobody')}@example.com"
    known = client.post("/accounts/password/reset/", {"email": make_user().email})
    response = client.post("/accounts/password/reset/", {"email": stranger})
    assert (response.status_code, response["Location"]) == (known.status_code, known["Location"])
    assert OutgoingMail.objects.get(address=stranger).kind == MailKind.UNKNOWN_ACCOUNT


def test_a_lost_race_for_an_address_looks_like_a_taken_one(client: WebClient, monkeypatch: pytest.MonkeyPatch) -> None:
    taken = make_user()
    # The other request commits between this request's check and its insert.
    monkeypatch.setattr(
        "allauth.account.internal.flows.manage_email.email_already_exists", lambda email: (email, False)
    )
    response = sign_up(client, taken.email)
    assert response.status_code == 302
    assert response["Location"] == "/accounts/confirm-email/"
    assert User.objects.filter(email__iexact=taken.email).count() == 1


def test_too_many_wrong_passwords_block_sign_in(client: WebClient) -> None:
    user = make_user(password=PASSWORD)
    for _ in range(5):
        sign_in(client, user.email, "wrong")
    response = sign_in(client, user.email)
    assert "_auth_user_id" not in client.session
    assert response.context is None or "Too many" in str(response.context["form"].errors)


def test_revoked_session_is_rejected(api: Any, alice: Person) -> None:
    current, other = api(alice), api(alice)
    assert [client.get("/api/v1/me").status_code for client in (current, other)] == [200, 200]
    UserSession.objects.get(session_key=other.session.session_key).end()
    assert [client.get("/api/v1/me").status_code for client in (current, other)] == [200, 401]


def test_deactivated_account_is_rejected(alice: Person, api: Any) -> None:
    client = api(alice)
    assert client.get("/api/v1/me").status_code == 200
    User.objects.filter(pk=alice.user.pk).update(is_active=False)
    assert client.get("/api/v1/me").status_code == 401


def test_session_can_only_select_the_users_own_organizations(
    alice: Person, charlie: Person, rf: Any, django_assert_num_queries: Any
) -> None:
    request = rf.get("/")
    request.user, request.session = alice.user, {}
    with django_assert_num_queries(3):
        assert auth.actor_of(request).organization_id == alice.organization.pk
    request.session[auth.ORGANIZATION_KEY] = str(charlie.organization.pk)
    assert auth.actor_of(request).organization_id is None, "must not fall back to another organization"
    with pytest.raises(NotFound):
        auth.switch_organization(request, charlie.organization.pk)
    assert request.session[auth.ORGANIZATION_KEY] == str(charlie.organization.pk), "nothing was changed"
    auth.switch_organization(request, alice.organization.pk)
    assert request.session[auth.ORGANIZATION_KEY] == str(alice.organization.pk)


def test_confirmation_mails_are_due_until_they_are_sent(client: WebClient) -> None:
    email = f"{unique('due')}@example.com"
    sign_up(client, email)
    row = OutgoingMail.objects.get(address=email)
    assert row.due_at is not None
    assert row.due_at <= timezone.now() + timedelta(seconds=1)
    deliver_all()
    row.refresh_from_db()
    assert [row.due_at, row.attempts] == [None, 1]
    assert row.sent_at is not None
