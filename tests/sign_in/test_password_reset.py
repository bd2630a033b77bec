"""Which addresses get a link to reset a password."""

from __future__ import annotations

import pytest
from allauth.account.models import EmailAddress
from django.test import Client

from tenants.models import MailKind, OutgoingMail
from tests.sign_in.visitor import new_address, new_user
from tests.tenants.transactions import committed

pytestmark = pytest.mark.usefixtures("database")


def mail_after_reset(address):
    response = Client().post("/accounts/password/reset/", {"email": address.upper()})
    assert response["Location"] == "/accounts/password/reset/done/"
    return committed(lambda: OutgoingMail.objects.get(address__iexact=address).kind)


@pytest.mark.parametrize(("is_verified", "kind"), [(True, MailKind.RESET_PASSWORD), (False, MailKind.UNKNOWN_ACCOUNT)])
def test_a_further_address_must_be_confirmed(is_verified, kind):
    EmailAddress.objects.create(user=new_user(), email=(address := new_address()), verified=is_verified)
    assert mail_after_reset(address) == kind


def test_an_account_without_a_confirmed_address_gets_the_link():
    assert mail_after_reset(new_user(is_verified=False).email) == MailKind.RESET_PASSWORD
