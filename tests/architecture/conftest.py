"""Fixtures for access tests: an organization with one resource of every kind."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any
from uuid import uuid4

import pytest
from django.apps import apps
from django.db import connection, transaction

from billing.models import Plan, Subscription
from provisioning import services
from provisioning.models import Cluster
from provisioning.services import access
from tenants import services as tenancy
from tenants.models import Departure, Organization
from tenants.services import groups
from tenants.services.federation.scim_tokens import create_token
from tests.automation import make_login, make_rule, make_webhook
from tests.billing.budget_rows import make_question, make_schedule
from tests.billing.invoice_rows import make_invoice
from tests.conftest import set_role
from tests.factories import Person, make_credential, make_invitation, unique
from tests.provisioning.conftest import cluster_request, region
from tests.provisioning.fake_region import FakeRegion
from tests.provisioning.rows import make_backup, make_maintenance
from tests.sign_in.saml_provider import make_domain, make_provider
from tools.scratch import free_port

__all__ = ["region"]

# What the routes of a cluster's view name. Only an engine has these, so they are no ids of the organization.
VIEW_IDS = {"instance_key": "1", "definition_key": "1", "process_id": "orders", "repair_id": "1", "resource_key": "1"}
VIEW_IDS |= {"key": "1", "action": "cancel", "webhook_id": f"wh_{1:016}", "delivery_id": "1"}
VIEW_IDS |= {"stall_id": "1"}
VIEW_IDS |= {"alert_id": "1", "monitor_id": "orders", "wait_key": "1", "verb": "complete", "erasure_id": f"er_{1:016}"}
VIEW_IDS |= {"decision_key": "1", "result_key": "1"}
VIEW_IDS |= {"export_id": f"ex_{1:016}", "source_id": f"so_{1:016}", "secret_name": "KEY"}
VIEW_IDS |= {"sender_key_id": f"sk_{1:016}"}
VIEW_IDS |= {"task_key": "1", "view_key": "1", "draft_id": "order", "change_id": "1"}


@dataclass(frozen=True)
class TenantResources:
    """One resource of every kind, with the ids that routes take."""

    owner: Person
    cluster: Cluster
    ids: dict[str, str]
    api_ids: dict[str, str]

    @property
    def restorable_at(self) -> datetime:
        """A time that the cluster's archive covers."""
        return self.cluster.created_at.replace(second=0, microsecond=0) - timedelta(minutes=10)

    def ids_for(self, pattern: str) -> dict[str, str]:
        """Return the ids for a route's parameters. API credential routes get the ids of the API credential."""
        return VIEW_IDS | self.ids | (self.api_ids if "api-credentials" in pattern else {})

    @property
    def private_values(self) -> set[str]:
        """The ids and user-chosen names that must never leak to another organization."""
        names = {self.owner.organization.name, self.cluster.name, self.owner.user.email}
        return set(self.ids.values()) | set(self.api_ids.values()) | names


def make_resources(owner: Person, developer: Person) -> TenantResources:
    """Give an organization a cluster with its operation and backup, credentials of both kinds, and an invitation."""
    request = cluster_request(name=unique("orders"))
    operation = services.create_cluster(actor=owner.actor, request=request, archive_days=7)
    Cluster.objects.filter(pk=operation.cluster_id).update(endpoint_grpc=f"localhost:{free_port()}")
    worker = access.create_credential(
        actor=owner.actor, cluster_id=operation.cluster_id, name=unique("worker"), scopes=["jobs:work"]
    )
    rest = make_credential(owner, scopes=("clusters:read",))
    invitation, _ = make_invitation(owner.organization)
    backup = make_backup(operation.cluster)
    make_schedule(owner, operation.cluster)
    make_question(owner)
    group = groups.create_group(actor=owner.actor, name=unique("sales"))
    groups.add_to_group(actor=owner.actor, group_id=group.pk, membership_id=developer.membership.pk)
    make_provider(owner)
    # A login that no device has redeemed expires within minutes, and calling every route may take longer.
    login = make_login(owner)
    login.expires_at += timedelta(days=1)
    login.save(update_fields=["expires_at"])
    ids = {
        "domain_id": str(make_domain(owner.organization, "other.example").pk),
        "scim_token_id": str(create_token(actor=owner.actor, name=unique("directory"))[0].pk),
        "departure_id": str(Departure.objects.create(pk=uuid4(), organization=owner.organization).pk),
        "group_id": str(group.pk),
        "cluster_id": str(operation.cluster_id),
        "operation_id": str(operation.pk),
        "maintenance_id": str(make_maintenance(operation.cluster).pk),
        "hook_id": str(make_webhook(owner).pk),
        "login_id": str(login.pk),
        "rule_id": str(make_rule(owner, worker.credential).pk),
        "backup_id": str(backup.pk),
        "credential_id": str(worker.credential.pk),
        "secret_id": str(worker.secret_row.pk),
        "member_id": str(developer.membership.pk),
        "membership_id": str(developer.membership.pk),
        "invitation_id": str(invitation.pk),
        "invoice_id": str(make_invoice(owner.organization).pk),
    }
    api_ids = {"credential_id": str(rest.credential.pk), "secret_id": str(rest.secret_row.pk)}
    api_ids["rule_id"] = str(make_rule(owner, rest.credential).pk)
    return TenantResources(owner, operation.cluster, ids, api_ids)


@pytest.fixture
def resources(alice: Person, bob: Person, region: FakeRegion) -> TenantResources:
    """Create Acorn's resources."""
    tenancy.ensure_signing_key()
    Subscription.objects.create(organization=alice.organization, plan=Plan.objects.get(slug="team"))
    made = make_resources(alice, bob)
    region.add_point(made.cluster.pk, made.cluster.created_at)
    return made


def fingerprint_rows(organization: Organization) -> dict[str, Any]:
    """Return a fingerprint of every row that belongs to an organization, by table."""
    fingerprints: dict[str, Any] = {}
    with connection.cursor() as cursor:
        for model in apps.get_models():
            table = model._meta.db_table
            if "organization_id" in {field.column for field in model._meta.local_fields}:
                cursor.execute(
                    f"SELECT count(*), md5(string_agg(t::text, '|' ORDER BY t::text)) FROM {table} t"
                    " WHERE organization_id = %s",
                    [organization.pk],
                )
                fingerprints[table] = cursor.fetchone()
        cursor.execute("SELECT name FROM tenants_organization WHERE id = %s", [organization.pk])
        fingerprints["tenants_organization"] = cursor.fetchone()
    return fingerprints


@contextmanager
def rolled_back() -> Iterator[None]:
    """Roll back whatever the block writes, and switch back to the system role."""
    with transaction.atomic():
        yield
        transaction.set_rollback(True)
    set_role("flowplane_system")
