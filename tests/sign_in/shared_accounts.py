"""An account that release 0.5.0 has given to two people, and what its holders and the owner do."""

from importlib import import_module

import pytest
from django.apps import apps
from django.db import connection

from tenants.models import Membership
from tenants.services.accounts import make_primary
from tests.conftest import WebClient, set_role
from tests.sign_in.saml_provider import make_provider
from tests.sign_in.visitor import PASSWORD, text_of
from tests.tenants.directory import ADA, Directory, member
from tests.tenants.mailbox import deliver_all, link_in

PRIVATE = "ada@private.example"


@pytest.fixture
def corp(alice):
    return make_provider(alice)


@pytest.fixture
def directory(alice):
    return Directory(alice)


@pytest.fixture
def entry(directory):
    """Leave the rows that 0.5.0 left when it gave a deleted user's account to the next holder of their mail alias."""
    # A lasting id still takes the path that a name took then.
    leaver = directory.add(ADA, externalId="4711")
    set_password(member().user)
    directory.send("delete", leaver)
    entry = directory.add(ADA, externalId="4711")
    directory.patch(entry, ("replace", "externalId", "ada"))
    return entry


def set_password(user):
    user.set_password(PASSWORD)
    user.save()


def upgrade():
    """Run the migration, and return the addresses of the members whom it has marked."""
    migration = import_module("tenants.migrations.0054_mark_reused_accounts")
    migration.mark_reused_accounts(apps, connection.schema_editor())
    return list_marked()


def list_marked():
    return sorted(it.user.email for it in Membership.objects.all() if it.is_account_unconfirmed)


def sign_in_as_leaver():
    client = WebClient()
    client.post("/accounts/login/", {"login": ADA, "password": PASSWORD})
    set_role("flowplane_system")
    return client


def get_members(client, organization):
    response = client.get("/api/v1/members", headers={"X-Organization": str(organization.pk)})
    set_role("flowplane_system")
    return response


def decide(client, action, membership):
    response = client.post(f"/api/v1/members/{membership.pk}/{action}-account", "{}", content_type="application/json")
    set_role("flowplane_system")
    return response


@pytest.fixture
def marked(entry):
    upgrade()


def visit(client, path, method="get"):
    page = getattr(client, method)(path, follow=True)
    set_role("flowplane_system")
    return page


def page_of(membership):
    return f"/accounts/company-address/{membership.pk}/"


def ask_for_link(client, membership):
    """Return the mail's recipient, and its link."""
    assert "Link sent." in text_of(visit(client, page_of(membership), "post"))
    (mail,) = [it for it in deliver_all() if "company-address" in it.body]
    return mail.to, link_in(mail, "company-address")


def make_private_address_primary():
    user = member().user
    make_primary(user=user, address=PRIVATE)
    return Membership.objects.get(user=user)
