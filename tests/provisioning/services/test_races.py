"""Limits and unique keys hold under concurrency: real threads, real transactions, committed rows."""

from __future__ import annotations

from collections.abc import Callable
from datetime import timedelta
from functools import partial

import pytest

from billing.errors import LimitReached
from billing.plans import FREE
from provisioning import services
from provisioning.domain.enums import OPEN_STATES
from provisioning.errors import NoRegionAvailable
from provisioning.models import Cluster, Operation, Region
from tests.factories import Person, make_person
from tests.provisioning.conftest import cluster_request, put_on_plan
from tests.provisioning.helpers import race
from tests.provisioning.shared_region import SharedRegion

pytestmark = [pytest.mark.faults, pytest.mark.usefixtures("long_connect_timeout")]

CONCURRENCY = 100


def test_concurrent_creations_get_exactly_what_the_plan_allows(committed: Person) -> None:
    def create(number: int) -> Callable[[], object]:
        request = cluster_request(region="local", name=f"cluster {number}")
        return lambda: services.create_cluster(actor=committed.actor, request=request)

    results = race([create(number) for number in range(CONCURRENCY)])
    assert sum(result is None for result in results) == FREE.max_clusters
    assert {type(result) for result in results if result} == {LimitReached}
    assert Cluster.objects.filter(organization=committed.organization).count() == FREE.max_clusters


def test_concurrent_creations_fill_two_regions_exactly(committed: Person, shared: SharedRegion) -> None:
    """Half of the requests name a region. They come from many organizations, so that no other lock serializes them."""
    people = [make_person() for _ in range(10)]
    for person in people:
        put_on_plan(person, "team")
    Region.objects.exclude(pk=shared.folder.name).update(is_open=False)
    Region.objects.filter(pk=shared.folder.name).update(max_clusters=30)
    other = Region.objects.create(slug=f"{shared.folder.name}-2", backend="shared", domain="x.example", max_clusters=15)
    try:

        def create(number: int) -> Callable[[], object]:
            request = cluster_request(region=("", shared.folder.name)[number % 2], name=f"cluster {number}")
            return lambda: services.create_cluster(actor=people[number % 10].actor, request=request)

        results = race([create(number) for number in range(CONCURRENCY)])
        assert sum(result is None for result in results) == 30 + 15
        assert {type(result) for result in results if result} == {NoRegionAvailable}
        for region in Region.objects.filter(max_clusters__gt=0):
            assert region.cluster_count == region.max_clusters == region.clusters.count()
    finally:
        Region.objects.filter(pk="local").update(is_open=True)
        Operation.objects.filter(cluster__region=other).delete()
        Cluster.objects.filter(region=other).delete()
        other.delete()


def test_one_of_many_changes_to_the_same_generation_wins(committed: Person) -> None:
    cluster = services.create_cluster(actor=committed.actor, request=cluster_request(region="local")).cluster

    def rename(number: int) -> Callable[[], object]:
        return lambda: services.update_cluster(
            actor=committed.actor, cluster_id=cluster.pk, expected_generation=1, name=f"name {number}"
        )

    results = race([rename(number) for number in range(8)])
    assert sum(result is None for result in results) == 1
    assert {result.code for result in results if result} == {"stale_generation"}


def test_cancelling_during_other_changes_never_deadlocks(committed: Person) -> None:
    actor = committed.actor
    cluster = services.create_cluster(actor=actor, request=cluster_request(region="local")).cluster
    for _ in range(10):
        latest = services.suspend_cluster(actor=actor, cluster_id=cluster.pk)
        calls = [services.resume_cluster, services.suspend_cluster, services.revoke_access]
        changes = [partial(call, actor=actor, cluster_id=cluster.pk) for call in calls]
        operation_calls = [services.cancel_operation, services.retry_operation]
        race([*changes, *(partial(call, actor=actor, operation_id=latest.pk) for call in operation_calls * 2)])
        services.resume_cluster(actor=actor, cluster_id=cluster.pk)
    assert cluster.operations.filter(state__in=OPEN_STATES).exclude(kind="revoke_access").count() <= 1


def test_only_one_concurrent_rename_to_the_same_name_succeeds(committed: Person) -> None:
    operations = [
        services.create_cluster(actor=committed.actor, request=cluster_request(region="local", name=n))
        for n in ("a", "b")
    ]
    for number in range(5):
        results = race(
            [
                partial(
                    services.update_cluster,
                    actor=committed.actor,
                    cluster_id=operation.cluster_id,
                    name=f"same {number}",
                )
                for operation in operations
            ]
        )
        assert {result.code for result in results if result} == {"name_taken"}
        assert results.count(None) == 1


def test_a_claim_never_reads_half_of_a_change(committed: Person) -> None:
    cluster = services.create_cluster(actor=committed.actor, request=cluster_request(region="local")).cluster
    read: list[tuple[int, int]] = []

    def revoke() -> None:
        for _ in range(40):
            services.revoke_access(actor=committed.actor, cluster_id=cluster.pk)

    def claim() -> None:
        for _ in range(500):
            row = Cluster.objects.claim(cluster.pk, ttl=timedelta(milliseconds=1))
            if row is not None:
                read.append((row.spec_generation, row.audience.token_version))

    assert race([revoke, revoke, claim, claim, claim, claim]) == [None] * 6
    assert read, "nothing was claimed in between"
    assert all(generation == token_version for generation, token_version in read), "each revocation adds one to both"
