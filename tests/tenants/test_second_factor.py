"""Second factors and sign-in limits, with requests that really commit as the web process's role."""

from __future__ import annotations

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest
from allauth.mfa.totp.internal import auth as totp
from django.core.cache import cache
from django.db import connection
from django.test import Client

from tenants.models import CacheEntry, OutgoingMail, User
from tests.factories import make_membership, make_organization, make_user
from tests.tenants.accounts import PASSWORD, actions_of, code_of
from tests.tenants.transactions import committed


@pytest.fixture
def user(
    django_db_setup: None, django_db_blocker: Any, monkeypatch: pytest.MonkeyPatch, settings: Any
) -> Iterator[User]:
    # No code expires during a test.
    monkeypatch.setattr(totp, "yield_hotp_counters_from_time", lambda: [1])
    settings.MFA_TOTP_PERIOD = 3600
    with django_db_blocker.unblock():
        yield committed(lambda: make_user(password=PASSWORD))
        cache.clear()
        connection.close()


def enter_password(user: User) -> Client:
    client = Client()
    client.post("/accounts/login/", {"login": user.email, "password": PASSWORD})
    return client


def post_concurrently(clients: list[Client], path: str, fields: dict[str, str]) -> list[Any]:
    def post(client: Client) -> Any:
        try:
            return client.post(path, fields)
        finally:
            connection.close()

    with ThreadPoolExecutor(len(clients)) as pool:
        return list(pool.map(post, clients))


def test_every_change_of_the_second_factor_is_shown_audited_and_mailed(user: User) -> None:
    client = enter_password(user)
    client.post("/accounts/reauthenticate/", {"password": PASSWORD})
    secret = client.get("/accounts/2fa/totp/activate/").context["form"].secret
    for path in ("totp/activate", "recovery-codes/generate"):
        response = client.post(f"/accounts/2fa/{path}/", code_of(secret), follow=True)
        assert response.context["unused_codes"][0] in response.content.decode()
    assert client.post("/accounts/2fa/totp/deactivate/").status_code == 302
    notices = {"totp_activated", "recovery_codes_generated", "totp_deactivated"}
    assert committed(lambda: {row.subject_id for row in OutgoingMail.objects.filter(user=user)}) == notices
    assert {f"account.{notice}" for notice in notices} <= set(committed(lambda: actions_of(user)))


def test_the_code_that_activated_the_app_does_not_sign_in(user: User) -> None:
    client = enter_password(user)
    client.post("/accounts/reauthenticate/", {"password": PASSWORD})
    code = code_of(client.get("/accounts/2fa/totp/activate/").context["form"].secret)
    client.post("/accounts/2fa/totp/activate/", code)
    assert b"Incorrect code" in enter_password(user).post("/accounts/2fa/authenticate/", code).content


@pytest.mark.usefixtures("user")
def test_expired_limit_is_ignored_before_it_is_deleted() -> None:
    cache.set("limit", [1.5], timeout=-60)
    assert cache.get("limit") is None
    cache.set("limit", [1.5], timeout=-60)
    assert [cache.add("limit", [value], timeout=None) for value in (2.5, 3.5)] == [True, False]
    assert cache.get("limit") == [2.5]


def test_a_code_signs_in_once_across_connections(user: User) -> None:
    totp.TOTP.activate(user, secret := totp.generate_totp_secret())
    clients = [enter_password(user) for _ in range(3)]
    responses = post_concurrently(clients, "/accounts/2fa/authenticate/", code_of(secret))
    assert sorted(response.status_code for response in responses) == [200, 200, 302]
    assert CacheEntry.objects.filter(cache_key__contains="totp.used").count() == 1


def test_wrong_passwords_are_counted_exactly_across_connections(user: User) -> None:
    clients = [Client(REMOTE_ADDR=f"192.0.2.{number}") for number in range(8)]
    responses = post_concurrently(clients, "/accounts/login/", {"login": user.email, "password": "wrong"})
    assert sum(b"not correct" in response.content for response in responses) == 5
    assert sum(b"Too many" in response.content for response in responses) == 3
    assert CacheEntry.objects.filter(cache_key__contains="login_failed").exists()


def test_a_member_is_led_to_a_required_factor_and_needs_it_in_each_session(user: User) -> None:
    committed(lambda: make_membership(make_organization(requires_second_factor=True), user=user))
    other = committed(lambda: make_membership(make_organization(), user=user).organization)
    session, older = enter_password(user), enter_password(user)
    refusal = session.get("/members")
    assert (refusal.status_code, "/accounts/2fa/needed/" in refusal.text) == (403, True)
    assert session.get("/api/v1/clusters", headers={"X-Organization": str(other.pk)}).status_code == 200
    assert "/accounts/2fa/totp/activate/" in session.get("/accounts/2fa/needed/").text
    session.post("/accounts/reauthenticate/", {"password": PASSWORD})
    secret = session.get("/accounts/2fa/totp/activate/").context["form"].secret
    session.post("/accounts/2fa/totp/activate/", code_of(secret))
    assert [it.get("/members").status_code for it in (session, older)] == [200, 403]

    # The password alone must not replace the factor.
    asked = older.post("/accounts/2fa/totp/deactivate/", follow=True).request["PATH_INFO"]
    assert asked == "/accounts/2fa/reauthenticate/"
    cache.clear()  # the set-up has spent the only code
    older.post(asked, code_of(secret))
    assert older.get("/members").status_code == 200

    session.post("/accounts/2fa/totp/deactivate/")
    assert [it.get("/members").status_code for it in (session, older)] == [403, 403]
