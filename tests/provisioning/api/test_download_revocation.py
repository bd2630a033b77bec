"""A running download ends when its caller could no longer start it."""

from datetime import timedelta

import pytest
from django.contrib.sessions.models import Session
from django.db.models import Value
from django.utils import timezone

from provisioning.models import Cluster
from tenants.models import Credential, Membership, User
from tenants.roles import API_SCOPES, Role
from tenants.services import downloads
from tenants.tokens import verifying
from tests.architecture.conftest import rolled_back
from tests.closing.steps import read_download
from tests.factories import make_person
from tests.provisioning.rows import make_healthy
from tests.views import view_engine

__all__ = ["view_engine"]

pytestmark = pytest.mark.django_db

AUDIT_TRAIL = "/api/v1/audit-events.csv"
ORGANIZATION_EXPORT = "/api/v1/organizations/current/export"
ONLY_DEV = {"clusters": [], "stages": ["dev"]}


@pytest.fixture(autouse=True)
def check_every_part(monkeypatch):
    monkeypatch.setattr(downloads, "CHECK_SECONDS", 0)


def assert_ended_by(revoke, client, path):
    with rolled_back():
        response = client.get(path)
        revoke()
        with pytest.raises(ConnectionAbortedError, match="lost access"):
            read_download(response)


def revoke_credential(owner):
    assert owner.delete(f"/api/v1/api-credentials/{Credential.objects.get().pk}").status_code < 300


@pytest.mark.parametrize("path", [AUDIT_TRAIL, ORGANIZATION_EXPORT, "/api/v1/me/export"])
def test_a_members_download_ends_with_their_session_or_role(cluster, alice, api, path):
    assert read_download(api(alice).get(path))
    assert_ended_by(Session.objects.all().delete, api(alice), path)
    assert_ended_by(lambda: User.objects.update(is_active=False), api(alice), path)
    if "/me/" not in path:
        assert_ended_by(Membership.objects.all().delete, api(alice), path)
        assert_ended_by(lambda: Membership.objects.update(role=Role.TASK_WORKER), api(alice), path)


def test_a_credentials_download_outlasts_its_token_but_not_its_revocation(cluster, alice, api, bearer, monkeypatch):
    client = bearer(alice, *API_SCOPES)
    assert_ended_by(lambda: revoke_credential(api(alice)), client, AUDIT_TRAIL)
    assert_ended_by(lambda: Credential.objects.update(limits=ONLY_DEV), client, AUDIT_TRAIL)
    response = client.get(AUDIT_TRAIL)
    monkeypatch.setattr(verifying, "Now", lambda: Value(timezone.now() + timedelta(days=2)))
    assert client.get(AUDIT_TRAIL).status_code == 401
    assert read_download(response)


@pytest.mark.product
@pytest.mark.parametrize("name", ["download", "instances.csv"])
def test_a_download_of_workflow_data_ends_with_access_to_its_cluster(cluster, alice, api, bearer, view_engine, name):
    view_engine.serve(make_healthy(cluster))
    view_engine.deploy("orders")
    view_engine.start("orders")
    path, admin = f"/api/v1/clusters/{cluster.pk}/view/{name}", make_person(alice.organization, role=Role.ADMIN)
    membership = Membership.objects.filter(user=admin.user)
    membership.update(limits=ONLY_DEV)
    assert read_download(api(admin).get(path))
    assert_ended_by(lambda: Cluster.objects.update(stage="prod"), api(admin), path)
    assert_ended_by(lambda: membership.update(role=Role.VIEWER), api(admin), path)
    assert_ended_by(lambda: revoke_credential(api(alice)), bearer(alice, *API_SCOPES), path)
