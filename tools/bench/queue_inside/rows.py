"""Create, change and inspect the clusters in the queue."""

from __future__ import annotations

import os
from uuid import UUID, uuid4

import psycopg
from django.db import connection, transaction

from billing.models import Plan, Subscription
from provisioning import services
from provisioning.domain.spec import ClusterRequest
from provisioning.models import Region
from provisioning.services.cluster.clusters import restart_cluster
from tests.factories import Person, make_person
from tools.bench.baselines import queue_peers
from tools.bench.queue_region import (
    BACKEND,
    IDLE,
    REPORTING,
    SLOW,
)


def make_regions() -> None:
    for slug in (IDLE, REPORTING, SLOW):
        Region.objects.create(slug=slug, name=slug, backend=BACKEND, domain=f"{slug}.example")
    limits = {"max_clusters": 1_000_000, "max_members": 10, "max_credentials_per_cluster": 10}
    Plan.objects.create(slug="bench", name="Bench", **limits)


def make_owner() -> Person:
    person = make_person()
    Subscription.objects.create(organization=person.organization, plan_id="bench")
    return person


def create_cluster(person: Person, region: str) -> UUID:
    request = ClusterRequest(name=f"c-{uuid4().hex[:12]}", stage="dev", region=region, size="small", channel="stable")
    with transaction.atomic():  # like every web request
        return services.create_cluster(actor=person.actor, request=request).cluster_id


def request_change(person: Person, cluster_id: UUID) -> None:
    with transaction.atomic():
        restart_cluster(actor=person.actor, cluster_id=cluster_id)


def is_open() -> bool:
    with connection.cursor() as cursor:
        cursor.execute("SELECT EXISTS (SELECT FROM provisioning_operation WHERE state IN ('pending', 'running'))")
        return bool(cursor.fetchone()[0])


def is_due() -> bool:
    with connection.cursor() as cursor:
        cursor.execute(
            "SELECT EXISTS (SELECT FROM provisioning_cluster WHERE due_at <= statement_timestamp()"
            " OR lease_expires_at IS NOT NULL)"
        )
        return bool(cursor.fetchone()[0])


def analyze_tables() -> None:
    """Update the query planner's statistics while no work is queued, as autovacuum does on an idle system."""
    owner = os.environ[queue_peers.DATABASE_VARIABLE]
    with psycopg.connect(owner, dbname=str(connection.settings_dict["NAME"]), autocommit=True) as session:
        session.execute("VACUUM ANALYZE")


def postpone_all() -> None:
    """Postpone all clusters by a day, so that a round processes only its own requests."""
    with connection.cursor() as cursor:
        cursor.execute("UPDATE provisioning_cluster SET due_at = statement_timestamp() + interval '1 day'")
