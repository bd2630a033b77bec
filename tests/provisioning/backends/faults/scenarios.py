"""Run a scenario in a real region, with or without worker crashes, and capture its final state."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from provisioning import planner
from provisioning.domain.spec import Lifecycle
from provisioning.models import Cluster, Operation
from provisioning.planner import next_action
from tenants.models import AuditEvent
from tests.kubernetes import Namespace, eventually
from tests.provisioning.backends.faults.customers import PAUSE_SECONDS, Customer, Customers, desired_of, reconciliations
from tests.provisioning.backends.faults.region import DirectRegion
from tests.provisioning.kills import KillPoint, Step, is_busy, is_finished, reconcile_with_kill_points, step_of

Scenario = Callable[[Customer], Operation]


@dataclass(frozen=True)
class FinalState:
    """The state of the region and the database after a scenario."""

    objects: tuple[str, ...]
    exists: bool
    pods: tuple[tuple[str, str, str], ...]
    cluster: tuple[Any, ...]
    operations: tuple[tuple[str, str, str], ...]
    audit: tuple[str, ...]


def final_state_of(region: DirectRegion, customer: Customer, cluster: Cluster) -> FinalState:
    """Return the cluster's final state, asserting that it has converged."""
    cluster.refresh_from_db()
    desired = desired_of(cluster.pk)
    namespace = region.namespace(desired)
    if cluster.deleted_at is not None:
        assert eventually(lambda: region.uid(desired) == "", seconds=60)
    else:
        assert next_action(desired, region.harness.backend.observe(desired)) is None
    if desired.lifecycle is Lifecycle.RUNNING and cluster.deleted_at is None:
        region.await_converged(desired)
    organization = customer.person.organization.pk
    rows = Operation.objects.for_organization(organization).order_by("created_at")
    events = AuditEvent.objects.for_organization(organization).order_by("at")
    exists = bool(region.uid(desired))
    return FinalState(
        objects=tuple(sorted(region.names(desired))) if exists else (),
        exists=exists,
        pods=tuple(sorted(_pods_of(namespace))) if exists else (),
        cluster=(
            cluster.lifecycle, cluster.deleted_at is not None, cluster.release_id, cluster.previous_release_id,
            cluster.size_id, cluster.is_rolling_out, cluster.observed_generation >= cluster.spec_generation,
            cluster.failures,
        ),
        operations=tuple((row.kind, row.state, row.error_code) for row in rows),
        audit=tuple(event.action for event in events),
    )  # fmt: skip


def _pods_of(namespace: Namespace) -> Iterator[tuple[str, str, str]]:
    """Yield each engine pod's name, image and memory limit. The planner checks the rest of its configuration."""
    for pod in namespace.get("pods", "-l", "app.kubernetes.io/component=engine")["items"]:
        container, metadata = pod["spec"]["containers"][0], pod["metadata"]
        yield metadata["name"], container["image"], str(container["resources"]["limits"]["memory"])


def run_without_crashes(customers: Customers, scenario: Scenario) -> tuple[list[Step], FinalState]:
    """Run a scenario without crashes. Return its distinct steps in order, and its final state."""
    customer = customers.new()
    cluster = scenario(customer).cluster
    steps: dict[Step, None] = {}
    for result in reconciliations(cluster, customer.timeout_seconds):
        steps[step_of(result.action)] = None
        if is_finished(result, cluster):
            break
    return list(steps), final_state_of(customers.region, customer, cluster)


def kill_points_of(step: Step) -> list[KillPoint]:
    """Return a step's kill points. A step without a backend call only has those around recording the result."""
    is_passive = step is None or isinstance(step, planner.Wait)
    return [KillPoint.BEFORE_RECORD, KillPoint.AFTER_RECORD] if is_passive else list(KillPoint)


def run_with_crashes(
    customers: Customers, scenario: Scenario, points: Mapping[Step, KillPoint]
) -> tuple[set[Step], FinalState]:
    """Run a scenario and kill the worker once at each given step. Return the steps reached and the final state.

    The crash count is reset each time. Quarantine after three consecutive crashes is tested elsewhere.
    """
    customer = customers.new()
    cluster = scenario(customer).cluster
    customers.reset_backends()
    remaining, timer = dict(points), threading.Event()
    deadline = time.monotonic() + customer.timeout_seconds
    while remaining and is_busy(cluster):
        assert time.monotonic() < deadline, f"these steps were never reached: {remaining}"
        crashed = reconcile_with_kill_points(cluster.pk, remaining)
        for step in crashed:
            del remaining[step]
            Cluster.objects.filter(pk=cluster.pk).update(worker_crashes=0)
        if not crashed:
            timer.wait(PAUSE_SECONDS)
    customer.run(cluster)
    return points.keys() - remaining.keys(), final_state_of(customers.region, customer, cluster)


def is_timing_dependent(step: Step) -> bool:
    """Return whether this step only occurs if the region is slow enough."""
    return isinstance(step, planner.Wait)
