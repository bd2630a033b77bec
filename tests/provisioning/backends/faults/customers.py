"""Customers with committed rows and clusters in a real region, to test how a fault appears to API users."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any, cast
from uuid import UUID

from provisioning import executor, reconciler, services
from provisioning import selectors as read
from provisioning.backends.base import ClusterBackend
from provisioning.backends.kubernetes.backend import KubernetesBackend
from provisioning.backends.kubernetes.settings import KubernetesSettings
from provisioning.domain.spec import DesiredCluster
from provisioning.models import Backup, Cluster, Operation
from provisioning.models import Region as RegionRow
from provisioning.services import ReconcileResult
from tests.engine_releases import CURRENT_RELEASE
from tests.factories import Person, make_person
from tests.polling import back_off
from tests.provisioning.backends.contract import with_retries
from tests.provisioning.backends.faults.region import DirectRegion
from tests.provisioning.conftest import cluster_request
from tests.provisioning.kills import is_finished, reconcile_next

SLUG = "faults"
TIMEOUT_SECONDS = 120.0
# A simulated pod is ready within a second. More frequent reconciliations would only wait.
PAUSE_SECONDS = 0.2


def register_backend(slug: str, settings: KubernetesSettings) -> None:
    """Make the reconciler use a fresh backend with these settings for the region."""
    executor.BACKENDS[slug] = lambda _slug: cast(ClusterBackend, KubernetesBackend(settings))
    executor.backend_of.cache_clear()


@dataclass
class Customer:
    """A user who manages clusters in one region."""

    person: Person
    slug: str
    timeout_seconds: float = TIMEOUT_SECONDS

    def create(self, **overrides: Any) -> Operation:
        request = cluster_request(region=self.slug, channel="next", release=CURRENT_RELEASE, **overrides)
        return services.create_cluster(actor=self.person.actor, request=request)

    def request_change(self, service: Callable[..., Operation], cluster: Cluster, **arguments: Any) -> Operation:
        return service(actor=self.person.actor, cluster_id=cluster.pk, **arguments)

    def healthy(self, **overrides: Any) -> Cluster:
        return self.run(self.create(**overrides).cluster)

    def create_backup(self, **overrides: Any) -> Backup:
        """Create a cluster, back it up and return the backup."""
        cluster = self.healthy(**overrides)
        self.request_change(services.back_up_cluster, cluster)
        self.run(cluster)
        return Backup.objects.get(cluster=cluster)

    def run(self, cluster: Cluster) -> Cluster:
        """Reconcile the cluster until nothing is left to do."""
        for result in reconciliations(cluster, self.timeout_seconds):
            if is_finished(result, cluster):
                break
        cluster.refresh_from_db()
        return cluster

    def view(self, operation: Operation) -> read.OperationDetail:
        """Return the operation as the customer sees it."""
        return read.operation(self.person.actor, operation.pk)


class Customers:
    """The customers and regions of one test. The timeout limits each wait for a cluster to converge."""

    def __init__(self, region: DirectRegion, timeout_seconds: float = TIMEOUT_SECONDS) -> None:
        self.region = region
        self._timeout_seconds = timeout_seconds
        self._customers: list[Customer] = []
        self._regions: dict[str, KubernetesSettings] = {}

    def add_region(self, slug: str, settings: KubernetesSettings, domain: str = "") -> None:
        """Register a region with this slug and these settings."""
        fields = {"name": slug.title(), "backend": slug, "domain": domain or f"{slug}.example", "is_open": True}
        RegionRow.objects.update_or_create(slug=slug, defaults=fields)
        self._regions[slug] = settings
        register_backend(slug, settings)

    def reset_backends(self) -> None:
        """Recreate all backends, like a newly started worker, so that no connection is shared."""
        for slug, settings in self._regions.items():
            register_backend(slug, settings)

    def new(self, slug: str = SLUG) -> Customer:
        self._customers.append(Customer(make_person(), slug, self._timeout_seconds))
        return self._customers[-1]

    def clean_up(self) -> None:
        """Dequeue the customers' clusters and start deleting them."""
        organizations = [customer.person.organization.pk for customer in self._customers]
        rows = Cluster.objects.filter(organization__in=organizations)
        for row in rows.filter(deleted_at=None):
            with_retries(
                KubernetesBackend(self._direct(row.region_id)).delete, row.pk, fencing_token=row.fencing_token + 1000
            )
        rows.update(due_at=None)
        for slug in self._regions:
            RegionRow.objects.filter(slug=slug).update(is_open=False)
            del executor.BACKENDS[slug]
        executor.backend_of.cache_clear()

    def _direct(self, slug: str) -> KubernetesSettings:
        return self.region.direct if slug == SLUG else self._regions[slug]


def reconciliations(cluster: Cluster, seconds: float = TIMEOUT_SECONDS) -> Iterator[ReconcileResult]:
    """Reconcile a cluster repeatedly and yield each result. Pause unless a new action was executed."""
    waiting_since, previous = time.monotonic(), None
    deadline = waiting_since + seconds
    while time.monotonic() < deadline:
        result = reconcile_next(cluster.pk)
        yield result
        if result.executed and result.action != previous:
            waiting_since, previous = time.monotonic(), result.action
        else:
            back_off(waiting_since, PAUSE_SECONDS)
    raise AssertionError(f"the cluster did not converge: {result}")


def desired_of(cluster_id: UUID) -> DesiredCluster:
    """Return a cluster's current desired state."""
    return read.load_reconcile_input(cluster_id).desired


def loop_until(predicate: Callable[[], bool], *, seconds: float = TIMEOUT_SECONDS) -> None:
    """Process due clusters like a worker until the predicate is true."""
    timer, deadline = threading.Event(), time.monotonic() + seconds
    while not predicate():
        assert time.monotonic() < deadline, "timed out waiting for the condition"
        reconciler.process_due(seconds=1.0)
        timer.wait(0.1)
