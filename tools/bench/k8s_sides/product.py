"""Run Flowplane's worker, clock and watch processes for `tools.bench.k8s`, and call its services."""

from __future__ import annotations

import sys
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import cached_property, partial
from itertools import cycle
from pathlib import Path
from uuid import UUID, uuid4

import psutil
from django.conf import settings
from django.db import connection, transaction
from redis import Redis

from billing.models import Plan, Subscription
from provisioning import services
from provisioning.backends.kubernetes.client.api import Api
from provisioning.backends.kubernetes.client.connection import connect
from provisioning.backends.kubernetes.client.throttle import Throttle
from provisioning.backends.kubernetes.objects.kinds import POD, STATEFUL_SET
from provisioning.backends.kubernetes.objects.names import namespace_of
from provisioning.backends.kubernetes.settings import KubernetesSettings, RequestBudget, read_values
from provisioning.domain.enums import OPEN_STATES, OperationState
from provisioning.domain.spec import ClusterRequest
from provisioning.models import Operation, Region
from tests.factories import Person, make_person
from tools.bench.k8s_sides.metrics import (
    FLOWPLANE,
    REGIONS,
    AuditLog,
    control_planes,
    cpu_seconds,
    peak_mb,
    process_tree,
    pss_mb,
    wait_until,
)
from tools.bench.k8s_sides.peers import ProvisionResult
from tools.bench.support.child import Child

REGION = REGIONS[0]
ORGANIZATIONS = 20
CELERY = [str(Path(sys.executable).with_name("celery")), "-A", "config.celery", "worker", "--loglevel", "INFO"]
# As embedded.supervision starts it.
POOL = ["--pool", "threads", "--concurrency", "4", "--without-gossip", "--without-mingle", "--without-heartbeat"]
MANAGE = [sys.executable, "manage.py"]
# Flowplane counts as idle after this long without activity.
IDLE_SECONDS = 1.5
# A converged cluster is due again in minutes, and one in progress within a second.
SOON = "interval '5 seconds'"


def make_regions(count: int, domain: str) -> None:
    """Create the regions and a plan with very high limits."""
    Region.objects.all().delete()
    for slug in REGIONS[:count]:
        Region.objects.create(slug=slug, name=slug, backend="kubernetes", domain=domain)
    limits = {"max_clusters": 1_000_000, "max_members": 10, "max_credentials_per_cluster": 10}
    Plan.objects.create(slug="bench", name="Bench", **limits)


def region_settings() -> KubernetesSettings:
    """Return the region settings that the product uses, for the baselines."""
    assert settings.REGION_VALUES_DIR is not None
    return KubernetesSettings(
        region=REGION,
        kubeconfig=None,
        chart=settings.CHART,
        ca_cert=settings.CA_CERT_FILE,
        ca_key=settings.CA_KEY_FILE,
        helm=settings.HELM,
        image=settings.ENGINE_IMAGE,
        values=read_values(settings.REGION_VALUES_DIR / f"{REGION}.yaml"),
    )


def unthrottled_api(kubeconfig: Path) -> Api:
    """Return a client without rate limits, for inspection and manual changes."""
    return Api(partial(connect, kubeconfig), Throttle(RequestBudget(1e6, 1_000_000, 64)))


def new_person() -> Person:
    """Create a user whose organization may have any number of clusters."""
    person = make_person()
    Subscription.objects.create(organization=person.organization, plan_id="bench")
    return person


def create(person: Person, region: str = REGION) -> UUID:
    """Request a cluster, as the web process does."""
    request = ClusterRequest(name=f"c-{uuid4().hex[:12]}", stage="dev", region=region, size="small", channel="stable")
    with transaction.atomic():
        return services.create_cluster(actor=person.actor, request=request).cluster_id


def delete(person: Person, cluster_id: UUID) -> None:
    """Request a deletion without an undo window."""
    with transaction.atomic():
        services.request_deletion(actor=person.actor, cluster_id=cluster_id, purge=True)


@dataclass
class Costs:
    """CPU seconds so far, by process; `kubernetes` is its control plane's."""

    by_name: Mapping[str, float]

    def __sub__(self, before: Costs) -> Costs:
        return Costs({name: spent - before.by_name.get(name, 0.0) for name, spent in self.by_name.items()})

    @property
    def flowplane(self) -> float:
        """Flowplane's total, including PostgreSQL and Redis."""
        return sum(spent for name, spent in self.by_name.items() if name != "kubernetes")


class Product:
    """Flowplane's background processes and the tenants that they manage."""

    def __init__(self, audit: AuditLog, apis: Sequence[Api], logs: Path, workers: int) -> None:
        self.audit, self.apis, self.api = audit, apis, apis[0]
        self._logs, self._workers = logs, workers
        self._children: dict[str, Child] = {}
        self.people = [new_person() for _ in range(ORGANIZATIONS)]
        self.tenants: list[tuple[Person, UUID]] = []

    @contextmanager
    def running(self) -> Iterator[Product]:
        """Start worker, clock and watch, and stop them after the block."""
        with ExitStack() as stack:
            stack.callback(self.stop)
            self.start()
            yield self

    def start(self) -> None:
        for number in range(self._workers):
            node = ["--hostname", f"worker{number}@bench"]
            self._children[f"worker{number}"] = Child([*CELERY, *POOL, *node], self._logs / f"worker{number}.log")
        for name in ("clock", "watch"):
            self._children[name] = Child([*MANAGE, name], self._logs / f"{name}.log")

    def stop(self) -> None:
        for child in self._children.values():
            child.stop()
        self._children = {}

    @contextmanager
    def paused(self, *names: str) -> Iterator[None]:
        """Pause the named processes (default: all) for the duration of the block."""
        with ExitStack() as stack:
            for name, child in self._children.items():
                if not names or name in names:
                    stack.enter_context(child.paused())
            yield

    # --- provisioning ---

    def provision(self, count: int) -> ProvisionResult:
        """Request `count` tenants in sequence and wait until all their objects are applied."""
        offset, before = self.audit.offset(), self.costs()
        started, own_cpu = time.time(), time.process_time()
        regions = cycle(REGIONS[: len(self.apis)])
        created = [(person, create(person, next(regions))) for person in self._next_people(count)]
        accepted, own_cpu = time.time() - started, time.process_time() - own_cpu
        self.tenants += created
        names = {namespace_of(cluster_id) for _, cluster_id in created}
        applied = self.audit.await_applied(offset, FLOWPLANE, names)
        finished, spent = max(applied.values()), self.costs() - before
        peaks = {f"peak of {name}": peak_mb(child.pid) for name, child in self._children.items()}
        requests = self.audit.since(offset, FLOWPLANE, until=finished)
        details = {
            "accepted": accepted,
            "requests": float(len(requests)),
            "kubernetes": spent.by_name["kubernetes"],
            "offset": float(offset),
            **{f"CPU of {name}": seconds for name, seconds in spent.by_name.items()},
            "CPU of the calls": own_cpu,
            **peaks,
        }
        worker = sum(peak_mb(child.pid) for name, child in self._children.items() if name.startswith("worker"))
        return ProvisionResult(tuple(names), finished - started, spent.flowplane + own_cpu, worker, details)

    def provision_until_healthy(self) -> tuple[ProvisionResult, Person]:
        """Request one tenant and wait until its creation succeeds, which is when the owner sees it as healthy."""
        person = new_person()
        started = time.monotonic()
        cluster_id = create(person)
        operations = Operation.objects.filter(cluster_id=cluster_id)
        wait_until(lambda: not operations.filter(state__in=OPEN_STATES).exists(), "Creation", every=0.02)
        seconds = time.monotonic() - started
        assert operations.get().state == OperationState.SUCCEEDED, operations.get().error_message
        return ProvisionResult((str(cluster_id),), seconds, 0.0), person

    def _next_people(self, count: int) -> Sequence[Person]:
        start = len(self.tenants)
        return [self.people[(start + number) % ORGANIZATIONS] for number in range(count)]

    # --- idleness ---

    def await_idle(self) -> None:
        """Wait until every operation has finished, every pod is ready, and no row is due soon."""
        quiet_since = time.monotonic()

        def is_quiet() -> bool:
            nonlocal quiet_since
            if self._is_busy() or not self._pods_run():
                quiet_since = time.monotonic()
            return time.monotonic() - quiet_since >= IDLE_SECONDS

        wait_until(is_quiet, "Waiting for idle")

    def postpone(self) -> None:
        """Postpone all clusters by a day, so that a round processes only its own requests."""
        with connection.cursor() as cursor:
            cursor.execute(
                "UPDATE provisioning_cluster SET due_at = statement_timestamp() + interval '1 day'"
                " WHERE deleted_at IS NULL"
            )

    def _is_busy(self) -> bool:
        with connection.cursor() as cursor:
            cursor.execute(
                "SELECT EXISTS (SELECT FROM provisioning_operation WHERE state IN ('pending', 'running')) OR EXISTS"
                " (SELECT FROM provisioning_cluster WHERE deleted_at IS NULL AND (lease_expires_at IS NOT NULL"
                f" OR due_at <= statement_timestamp() + {SOON}))"
            )
            return bool(cursor.fetchone()[0])

    def _pods_run(self) -> bool:
        return all(map(_pods_run, self.apis))

    # --- costs ---

    def costs(self) -> Costs:
        """Return the CPU seconds of each process so far."""
        spent = {name: cpu_seconds(process_tree(child.pid)) for name, child in self._children.items()}
        spent["postgres"] = cpu_seconds(process_tree(self._postgres))
        spent["redis"] = cpu_seconds([self._redis])
        return Costs({**spent, "kubernetes": cpu_seconds(control_planes())})

    def memory(self) -> dict[str, float]:
        """Return the PSS of each Flowplane process, in MB."""
        return {name: pss_mb(process_tree(child.pid)) for name, child in self._children.items()}

    @cached_property
    def _postgres(self) -> int:
        with connection.cursor() as cursor:
            cursor.execute("SELECT pg_backend_pid()")
            (backend,) = cursor.fetchone()
        postmaster = psutil.Process(backend).parent()
        assert postmaster is not None
        return postmaster.pid

    @cached_property
    def _redis(self) -> int:
        client = Redis(unix_socket_path=settings.CELERY_BROKER_URL.removeprefix("redis+socket://"))
        return int(client.info("server")["process_id"])


def _pods_run(api: Api) -> bool:
    if api.find(POD, fields="status.phase!=Running", is_metadata_only=True).items:
        return False
    pods = api.find(POD, fields="status.phase=Running", is_metadata_only=True).items
    return len(pods) == len(api.find(STATEFUL_SET, is_metadata_only=True).items)


def kubeconfigs() -> Path:
    """Return the kubeconfig folder. Flowplane's kubeconfig is also stored under the region's name."""
    assert settings.KUBECONFIG_DIR is not None
    return Path(settings.KUBECONFIG_DIR)
