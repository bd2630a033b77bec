"""Exports and closures with a directory, a provider, logins, trust rules and webhooks."""

from types import SimpleNamespace

import pytest
from django.db import connection
from django.db.models.functions import Now

from tenants.limits import Limits
from tenants.models import Domain, Membership, User
from tenants.services import retention
from tenants.services.webhooks.subscriptions import send_test
from tests.automation import make_login, make_rule, make_webhook
from tests.closing.steps import ACCOUNT, ORGANIZATION, close, columns_with, end_windows, read_download, run_all
from tests.conftest import RestClient
from tests.factories import make_actor, make_credential
from tests.sign_in.saml_provider import enter, make_provider
from tests.tenants.directory import ADA, Directory, member

pytestmark = pytest.mark.django_db


@pytest.fixture
def corp(alice):
    directory = Directory(alice)
    Domain.objects.all().delete()
    provider, entry = make_provider(alice), directory.add(ADA, displayName="Lovelace")
    session, own = enter(provider, ADA).client, RestClient()
    make_login(SimpleNamespace(actor=make_actor(member())))
    own.force_login(member().user)
    return SimpleNamespace(directory=directory, entry=entry, session=session, own=own)


def test_an_organization_takes_them_along(corp, alice, api):
    corp.directory.add("unused@corp.example")
    make_rule(alice, make_credential(alice).credential)
    send_test(actor=alice.actor, webhook_id=make_webhook(alice).pk)
    files = read_download(api(alice).get(f"{ORGANIZATION}/export"))
    names = ("directory-users", "directory-tokens", "domains", "identity-provider", "logins", "trust-rules", "webhooks")
    assert all(files[it] for it in (*names, "webhook-deliveries"))
    assert "hidden-path" not in str(files)
    User.objects.update(date_joined=Now() - 2 * retention.KEEP_FOR)
    assert retention.delete_expired() == 0

    close(api(alice), ORGANIZATION, "Acorn")
    corp.directory.add("late@corp.example", 403)
    end_windows()
    assert run_all().state == "completed"
    retention.delete_expired()
    connection.check_constraints()

    assert columns_with("Lovelace", "Corp ID", "issuer.test", "receiver.test", "unused@") == set()
    assert User.objects.filter(email=ADA).exists()
    assert corp.session.get("/api/v1/me").status_code == 401
    corp.directory.send("GET", "Users", status=401)


def test_a_former_member_exports_the_directorys_entry(corp):
    corp.directory.activate(corp.entry, False)
    assert "Lovelace" in str(read_download(corp.own.get(f"{ACCOUNT}/export"))["directory-users"])


def test_closing_an_account_leaves_no_trace_and_gains_no_right(corp):
    Membership.objects.filter(user__email=ADA).update(role="viewer", limits={"clusters": [], "stages": ["dev"]})
    close(corp.own, ACCOUNT, ADA)
    end_windows()
    assert (run_all().state, columns_with(ADA, "Lovelace")) == ("completed", set())
    corp.directory.add(ADA)
    assert (member().role, member().effective_limits) == ("viewer", Limits())
