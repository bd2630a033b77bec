"""Every kind of secret outlasts a rotation of the pepper, and then needs only the new one."""

from datetime import timedelta

import pytest
from django.core.management import CommandError, call_command
from django.db.models.functions import Now, Upper

from provisioning.monitoring import keys
from tenants import selectors, tokens
from tenants.errors import InvalidClient
from tenants.models import CredentialSecret, FirstPepper, OperatorToken
from tenants.services import device_codes, former_members, logins
from tenants.services.federation import scim_tokens
from tenants.services.operator import operator_tokens
from tenants.tokens.pepper_uses import list_pepper_uses
from tenants.tokens.peppers import keep_first_pepper
from tests.conftest import web_role
from tests.factories import make_credential, make_invitation, make_user

NEW = "n" * 64
HERE = "127.0.0.1"


@pytest.fixture(autouse=True)
def both(db, system_role, settings):
    tokens.ensure_signing_key()
    keep_first_pepper()
    return f"{NEW},{settings.CREDENTIAL_PEPPER}"


def create_credential(alice):
    new = make_credential(alice)

    @web_role()
    def use():
        return tokens.issue_token(
            client_id=new.credential.client_id, client_secret=new.secret, audience="", source_address=HERE
        )

    return use


def create_scim_token(alice):
    _, secret = scim_tokens.create_token(actor=alice.actor, name="Directory")

    @web_role()
    def use():
        return scim_tokens.authenticate(secret, is_write=False, source_address=HERE, request_id="")

    return use


def create_login(alice):
    device_code, user_code = device_codes.start(scopes=(), source_address=HERE)
    device_codes.confirm(actor=alice.actor, request=device_codes.find_request(alice.actor, user_code))
    granted = device_codes.poll(device_code=device_code)

    @web_role()
    def use():
        return logins.refresh(
            refresh_token=granted.refresh_token, scopes=(), source_address=HERE, throttle=lambda _: None
        )

    return use


def create_operator_token_of_an_earlier_release(_):
    owner = make_user(is_staff=True, is_superuser=True)
    OperatorToken.objects.create(
        owner=owner, roles=[], digest=tokens.digest("token"), expires_at=Now() + timedelta(days=1)
    )
    return lambda: operator_tokens.use_token("token")


@pytest.mark.parametrize(
    "create", [create_credential, create_scim_token, create_login, create_operator_token_of_an_earlier_release]
)
def test_a_used_secret_changes_to_the_new_pepper(alice, settings, both, create):
    use = create(alice)
    settings.CREDENTIAL_PEPPER = both
    assert len(list(list_pepper_uses())) == 1

    assert use()

    assert list(list_pepper_uses()) == []
    settings.CREDENTIAL_PEPPER = NEW
    assert use()


def test_a_digest_in_capitals_stays_so(alice, settings, both):
    use = create_credential(alice)
    CredentialSecret.objects.update(digest=Upper("digest"))
    settings.CREDENTIAL_PEPPER = both

    use()

    assert CredentialSecret.objects.get().digest.isupper()


def test_removing_a_needed_pepper_ends_its_credentials_and_alerts(alice, settings):
    use = create_credential(alice)
    settings.CREDENTIAL_PEPPER = NEW

    keys.keep_database_check()

    assert keys.is_database_key_missing()
    with pytest.raises(InvalidClient):
        use()


def test_an_invitation_keeps_its_link(acorn, settings, both):
    row, token = make_invitation(acorn)

    settings.CREDENTIAL_PEPPER = both

    assert tokens.token_of(row) == token
    assert len(list(list_pepper_uses())) == 1
    with web_role():
        assert selectors.presented_invitation(token).email == row.email


def test_a_removed_member_stays_barred_without_the_old_pepper(acorn, settings):
    former_members.bar_address(acorn.pk, "ann@example.com")

    settings.CREDENTIAL_PEPPER = NEW

    assert former_members.is_barred(acorn.pk, "ann@example.com", "")


def test_an_upgrade_with_a_list_is_refused(alice, settings, both):
    FirstPepper.objects.all().delete()
    settings.CREDENTIAL_PEPPER = both

    with pytest.raises(CommandError, match="rotate it afterwards"):
        call_command("bootstrap")
