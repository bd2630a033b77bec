"""The operator site needs a second factor, in this very session."""

from __future__ import annotations

import io
import re

import pytest
from allauth.mfa.models import Authenticator
from allauth.mfa.totp.internal import auth as totp
from django.core.management import call_command

from tenants.models import User
from tests.architecture.routes import all_routes
from tests.sign_in.visitor import PASSWORD, new_user, path_of, sign_in, text_of
from tests.tenants.accounts import code_of
from tests.tenants.transactions import committed

SET_UP, ASK = "/accounts/2fa/required/", "/accounts/2fa/reauthenticate/"
USERS = "/operator/tenants/user/"


@pytest.fixture
def operator(database, monkeypatch, settings):
    # No code expires during a test.
    monkeypatch.setattr(totp, "yield_hotp_counters_from_time", lambda: [1])
    settings.MFA_TOTP_PERIOD = 3600
    return new_user(is_staff=True, is_superuser=True)


def add_app(user):
    totp.TOTP.activate(user, secret := totp.generate_totp_secret())
    return code_of(secret)


def set_up_app(client):
    client.post("/accounts/reauthenticate/", {"password": PASSWORD})
    secret = client.get("/accounts/2fa/totp/activate/").context["form"].secret
    client.post("/accounts/2fa/totp/activate/", code_of(secret))


def lands_on(client, path):
    return path_of(client.get(path, follow=True))


def test_an_operator_without_a_factor_is_led_to_set_one_up(operator):
    client = sign_in(operator.email)
    assert "Set up a second factor" in text_of(client.get(USERS, follow=True))
    assert "You need no organization" in text_of(client.get("/", follow=True))
    set_up_app(client)
    assert lands_on(client, USERS) == USERS


@pytest.mark.product
def test_no_page_of_the_site_opens_without_the_factor(operator):
    client = sign_in(operator.email)
    paths = {re.sub(r"<[^>]*>", str(operator.pk), route.pattern) for route in all_routes("/operator/")}
    paths = {path for path in paths if "(" not in path} | {"/operator/tenants/", "/operator/unknown"}
    assert len(paths) > 50
    form = {"username": operator.email, "password": PASSWORD}
    for path in paths:
        for response in (client.get(path), client.post(path, form)):
            assert response.status_code == 302, path
            assert response["Location"].partition("?")[0] in ("/operator/", "/operator/login/", SET_UP), path
    assert lands_on(client, "/operator/") == SET_UP


def test_signing_in_with_the_factor_opens_the_site(operator):
    code = add_app(operator)
    client = sign_in(operator.email)
    assert lands_on(client, USERS) != USERS
    client = sign_in(operator.email)
    assert path_of(client.post("/accounts/2fa/authenticate/", code, follow=True)) == "/operator/"


def test_a_session_that_began_without_the_factor_must_show_it(operator):
    client = sign_in(operator.email)
    client.post("/accounts/reauthenticate/", {"password": PASSWORD})
    code = add_app(operator)
    for page in ("2fa/recovery-codes", "2fa/webauthn/add", "2fa/totp/deactivate", "reauthenticate", "password/change"):
        assert lands_on(client, f"/accounts/{page}/") == ASK
        assert path_of(client.post(f"/accounts/{page}/", {"password": PASSWORD}, follow=True)) == ASK
    assert Authenticator.objects.filter(user=operator).count() == 1
    question = client.get(USERS, follow=True)
    assert "Use your password" not in question.text
    assert path_of(client.post(question.redirect_chain[-1][0], code, follow=True)) == USERS


def test_removing_the_factor_closes_the_site(operator):
    client = sign_in(operator.email)
    set_up_app(client)
    client.post("/accounts/2fa/totp/deactivate/")
    assert lands_on(client, USERS) == SET_UP


def test_after_a_reset_the_operator_sets_up_a_new_factor(operator):
    add_app(operator)
    committed(lambda: call_command("reset_second_factor", operator.email, stdout=io.StringIO()))
    assert lands_on(sign_in(operator.email), USERS) == SET_UP


def test_other_users_are_not_asked(operator):
    User.objects.filter(pk=operator.pk).update(is_staff=False)
    client = sign_in(operator.email)
    add_app(operator)
    assert lands_on(client, "/accounts/2fa/") == "/accounts/2fa/"
    assert client.get(USERS, follow=True).status_code == 403


@pytest.mark.parametrize("variable", ["MFA", "OPERATOR_MFA"])
def test_the_demand_can_be_switched_off(operator, configure, variable):
    configure(**{variable: "off"})
    assert lands_on(sign_in(operator.email), USERS) == USERS
