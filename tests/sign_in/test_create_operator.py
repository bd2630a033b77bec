"""`manage.py create_operator`."""

from __future__ import annotations

import io
import os
import pty
import subprocess
import sys
from pathlib import Path

import pytest
from allauth.account.models import EmailAddress
from allauth.mfa.totp.internal import auth as totp
from allauth.socialaccount.models import SocialAccount
from django.core.management import CommandError, call_command
from django.test import Client

from tenants.models import OutgoingMail, User
from tests.sign_in.visitor import PASSWORD, has_account, new_address, new_user, sign_in, signed_in_as
from tests.tenants.accounts import actions_of
from tests.tenants.transactions import committed

pytestmark = pytest.mark.usefixtures("database")

COMMAND = [sys.executable, str(Path(__file__).parents[2] / "manage.py"), "create_operator"]
NEW_PASSWORD = "ein stiller Hafen für 8 "


@pytest.fixture
def create(tmp_path):
    def run(*arguments, password=NEW_PASSWORD):
        file, output = tmp_path / "password", io.StringIO()
        file.write_bytes(password if isinstance(password, bytes) else f"{password}\r\n".encode("utf-8-sig"))
        call_command("create_operator", "--password-file", str(file), *arguments, stdout=output)
        return output.getvalue()

    return run


@pytest.mark.parametrize("role", ["owner", "app", "system"])
@pytest.mark.product
def test_the_first_operator_signs_in_without_any_mail(role, settings):
    address = new_address()
    url = os.environ["FLOWPLANE_DATABASE_URL"].replace("flowplane_app", f"flowplane_{role}")
    result = subprocess.run(
        [*COMMAND, address.upper(), "--password-stdin"],
        input=f"{PASSWORD}\n",
        env=os.environ | {"FLOWPLANE_DATABASE_URL": url},
        capture_output=True,
        text=True,
        check=False,
    )
    assert f"Sign in at {settings.PUBLIC_URL}/operator/" in result.stdout, result.stderr
    assert Client().post("/accounts/login/", {"login": address, "password": PASSWORD})["Location"] == "/operator/"
    user = User.objects.get(email=address, is_staff=True, is_superuser=True)
    assert "operator.user.appointed" in committed(lambda: actions_of(user))
    assert not committed(OutgoingMail.objects.filter(address=address).exists)


@pytest.mark.product
def test_a_terminal_is_asked_twice_without_an_echo():
    address, (terminal, device) = new_address(), pty.openpty()
    with subprocess.Popen([*COMMAND, address], stdin=device, stdout=device, stderr=device, start_new_session=True):
        os.close(device)
        screen = b""
        for prompt in (b"Password: ", b"(again): ", b"Sign in at"):
            while prompt not in screen:
                screen += os.read(terminal, 1000)
            if prompt.endswith(b": "):
                os.write(terminal, f"{PASSWORD}\n".encode())
    os.close(terminal)
    assert PASSWORD.encode() not in screen
    assert signed_in_as(sign_in(address)) == address


def test_without_a_terminal_a_password_is_never_silently_missing():
    with pytest.raises(CommandError, match="--password-stdin"):
        call_command("create_operator", new_address())


@pytest.mark.parametrize(
    ("password", "message"),
    [("", "empty"), ("short", "too short"), ("first line\nsecond line", "one line"), (b"\xff\xfep\x00", "UTF-8")],
)
def test_an_unusable_password_creates_nothing(create, password, message):
    with pytest.raises(CommandError, match=message):
        create(address := new_address(), password=password)
    assert not has_account(address)


def test_bad_arguments_are_explained(create):
    with pytest.raises(CommandError, match="not an e-mail address"):
        create("admin")
    with pytest.raises(CommandError, match="No such file"):
        create(new_address(), "--password-file", "/nonexistent/password")
    with pytest.raises(CommandError, match="deactivated"):
        create(new_user(is_active=False).email)


def test_a_confirmed_account_is_promoted_once_and_keeps_its_password(create):
    user = new_user()
    earlier = sign_in(user.email)
    assert "password is unchanged" in create("--email", user.email)
    assert signed_in_as(earlier) is None
    later = sign_in(user.email)
    assert "already an operator" in create(user.email)
    assert signed_in_as(later) == user.email
    assert committed(lambda: actions_of(user)).count("operator.user.appointed") == 1

    create(user.email, "--reset-password")
    assert signed_in_as(sign_in(user.email, NEW_PASSWORD)) == user.email


def test_whoever_registered_the_address_without_confirming_it_gains_nothing(create):
    user = new_user(is_verified=False)
    EmailAddress.objects.create(user=user, email=new_address("stranger.example"))
    totp.TOTP.activate(user, totp.generate_totp_secret())
    create(user.email)
    assert signed_in_as(sign_in(user.email)) is None
    assert signed_in_as(sign_in(user.email, NEW_PASSWORD)) == user.email
    assert [row.email for row in EmailAddress.objects.filter(user=user)] == [user.email]


@pytest.mark.parametrize(
    ("is_verified", "options", "stays_linked"),
    [(True, [], True), (True, ["--reset-password"], False), (False, [], False)],
)
def test_a_new_password_unlinks_company_sign_in(create, is_verified, options, stays_linked):
    user = new_user(is_verified=is_verified)
    SocialAccount.objects.create(user=user, provider="company", uid=f"issuer:{user.pk}")
    create(user.email, *options)
    assert SocialAccount.objects.filter(user=user).exists() is stays_linked


def test_an_account_that_only_added_the_address_is_not_promoted(create):
    stranger, address = new_user(), new_address()
    EmailAddress.objects.create(user=stranger, email=address)
    create(address)
    assert not User.objects.get(pk=stranger.pk).is_staff
    assert signed_in_as(sign_in(address, NEW_PASSWORD)) == address


def test_an_operator_from_createsuperuser_can_be_confirmed(create):
    call_command("createsuperuser", "--noinput", "--email", address := new_address(), stdout=io.StringIO())
    create(address)
    assert signed_in_as(sign_in(address, NEW_PASSWORD)) == address
