"""Who may sign up with the password form, and which addresses an account may gain."""

from __future__ import annotations

import pytest
from allauth.account.models import EmailAddress, EmailConfirmationHMAC
from django.test import Client
from django.utils import timezone

from tests.sign_in.visitor import PASSWORD, has_account, invite, new_address, new_user, sign_in, signed_in_as, text_of

pytestmark = pytest.mark.usefixtures("database")

SIGN_UP = "/accounts/signup/"


def sign_up(address, link=""):
    return Client().post(SIGN_UP, {"email": address, "password1": PASSWORD, "next": link}, follow=True)


def confirm(address):
    row = EmailAddress.objects.get(email=address)
    response = Client().post(f"/accounts/confirm-email/{EmailConfirmationHMAC(row).key}/")
    row.refresh_from_db()
    return row.verified, text_of(response)


@pytest.mark.parametrize(("mode", "reason"), [("closed", "no new accounts"), ("invitation", "need an invitation")])
def test_a_stranger_is_told_why_and_gets_no_link(configure, mode, reason):
    assert SIGN_UP in Client().get("/accounts/login/").text
    configure(SIGN_UP=mode)
    assert SIGN_UP not in Client().get("/accounts/login/").text
    assert reason in Client().get(SIGN_UP).text
    assert reason in sign_up(address := new_address()).text
    assert not has_account(address)
    assert signed_in_as(sign_in(existing := new_user().email)) == existing


@pytest.mark.parametrize(
    ("domain", "is_accepted"),
    [
        ("CORP.example", True),
        ("bücher.example", True),
        ("xn--bcher-kva.example", True),
        ("eu.corp.example", False),
        ("evilcorp.example", False),
        ("corp.example.evil.example", False),
        ("cörp.example", False),
    ],
)
def test_only_the_listed_domains_sign_up(configure, domain, is_accepted):
    configure(SIGN_UP_DOMAINS=" @Corp.Example, BÜCHER.example ")
    page = sign_up(address := new_address(domain)).text
    assert has_account(address) is is_accepted
    assert ("accepts only addresses at corp.example" in page) is not is_accepted


def test_an_account_gains_no_address_outside_the_domains(configure):
    configure(SIGN_UP_DOMAINS="corp.example")
    client = sign_in(new_user().email)
    for domain, is_accepted in (("home.example", False), ("corp.example", True)):
        client.post("/accounts/email/", {"email": (address := new_address(domain)), "action_add": ""})
        assert EmailAddress.objects.filter(email=address).exists() is is_accepted


def test_the_address_cannot_be_changed_before_it_is_confirmed(configure):
    configure(SIGN_UP_DOMAINS="corp.example")
    client, other = sign_up(new_address()).client, new_address("home.example")
    for path in ("/accounts/email/", "/accounts/confirm-email/"):
        client.post(path, {"email": other, "action_add": "", "action": "change"})
    assert not EmailAddress.objects.filter(email=other).exists()


def test_an_invitation_admits_only_its_own_address(configure):
    configure(SIGN_UP="invitation")
    link = invite(address := new_address())
    assert SIGN_UP in Client().get(link).text
    assert "need an invitation" in sign_up(other := new_address(), link).text
    assert not has_account(other)
    assert "Accept invitation" in sign_up(address, link).text


@pytest.mark.parametrize("ended", ["revoked_at", "expires_at", "accepted_at"])
def test_an_ended_invitation_admits_nobody(configure, ended):
    configure(SIGN_UP="invitation")
    sign_up(address := new_address(), invite(address, **{ended: timezone.now()}))
    assert not has_account(address)


@pytest.mark.parametrize("variables", [{"SIGN_UP": "closed"}, {"SIGN_UP_DOMAINS": "corp.example"}])
def test_an_invitation_does_not_override_the_rules(configure, variables):
    configure(**variables)
    link = invite(address := new_address("home.example"))
    page = Client().get(link).text
    assert "only with an existing account" in page
    assert SIGN_UP not in page
    sign_up(address, link)
    assert not has_account(address)


@pytest.mark.parametrize(
    "variables", [{"SIGN_UP": "closed"}, {"SIGN_UP": "invitation"}, {"SIGN_UP_DOMAINS": "corp.example"}]
)
def test_an_earlier_unconfirmed_sign_up_obeys_the_new_rules(configure, variables):
    sign_up(address := new_address("home.example"))
    configure(**variables)
    is_confirmed, page = confirm(address)
    assert not is_confirmed
    assert "cannot be confirmed" in page


def test_an_earlier_sign_up_is_confirmed_once_it_is_invited_or_an_operator(configure):
    sign_up(address := new_address())
    configure(SIGN_UP="invitation")
    invite(address)
    assert confirm(address)[0]
    assert confirm(new_user(is_staff=True, is_verified=False).email)[0]
