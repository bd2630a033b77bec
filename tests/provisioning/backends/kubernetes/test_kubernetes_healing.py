"""An operator changes a region's values and does nothing else. Each test goes on from the one before it.

The engines run in real pods. The testbed has one real machine, so a pool of machines is a label on it.
"""

import json
import time
from dataclasses import replace
from datetime import timedelta
from functools import partial

import pytest
from django.db import connection
from django.db.models import F

from common.errors import Permanent
from provisioning import executor, reconciler, services
from provisioning.backends.engine.node import Node
from provisioning.backends.engine.sample_client import SampleClient
from provisioning.backends.kubernetes import failed_starts
from provisioning.backends.kubernetes.objects.names import POD_VALUES, SYSTEM, WAKER
from provisioning.backends.kubernetes.workload import read_workload
from provisioning.domain.self_tests import Check, Outcome
from provisioning.models import Cluster, Operation, SelfTest
from provisioning.services.cluster import region_settings
from provisioning.services.cluster.automatic_restarts import RESTART_INTERVAL
from provisioning.services.self_tests import runs
from tenants import tokens
from tests.charts.cases import merged
from tests.periodic_jobs import try_job
from tests.provisioning.backends.contract import with_retries
from tests.provisioning.backends.faults.customers import Customers, desired_of
from tests.provisioning.backends.faults.region import DirectRegion
from tests.provisioning.backends.kubernetes_faults import volume_folder
from tests.provisioning.backends.kubernetes_harness import real_region
from tests.provisioning.conftest import put_on_plan, use_system_role
from tools.testbed.images import PAUSE

pytestmark = [pytest.mark.kubernetes, pytest.mark.chaos, pytest.mark.timeout(1800)]

SLUG = "healing"
FIRST, SECOND, MISTYPED = "first-pool", "second-pool", "secnod-pool"
JOBS = ("region_settings", "automatic_restarts", "readings", "automatic_growth")
WAIT_SECONDS = 420
# The node derives all its times from the one until it dozes.
SOON_SECONDS = 5


class Fleet:
    """A region with a replicated cluster, two sleepers and a single node that stays awake."""

    def __init__(self, kubernetes, settings):
        self.kubernetes = kubernetes
        self.settings = settings
        self.runs_self_tests = True
        self.customers = Customers(DirectRegion(kubernetes, settings))
        self.add_pool(FIRST)
        self.select_pool(FIRST)
        tokens.ensure_signing_key()
        with_retries(self.backend.publish_keys, tokens.engine_keys())
        self.team = self.customers.new(SLUG)
        put_on_plan(self.team.person, "team")

    def create_clusters(self):
        self.replicated = self.team.create(name="replicated", size="resilient").cluster
        self.awake = self.team.create(name="awake", size="micro").cluster
        self.sleepers = [
            self.team.create(name=name, size="micro", sleeps_when_unused=True).cluster for name in ("first", "second")
        ]
        self.singles = [self.awake, *self.sleepers]
        self.run_until(self.is_at_rest)
        self.instances = {row: with_retries(self.connect(row).start_instance) for row in self.singles}

    @property
    def backend(self):
        return executor.backend_of(SLUG, SLUG)

    def add_pool(self, pool):
        self.kubernetes.kubectl("label", "nodes", "-l", "type!=simulated", f"{pool}=yes", "--overwrite")

    def remove_pool(self, pool):
        self.kubernetes.kubectl("label", "nodes", "-l", "type!=simulated", f"{pool}-")

    def select_pool(self, pool, **others):
        """Give Flowplane new values, as a restart of its processes would."""
        values = merged(self.settings.values, {"scheduling": {"nodeSelector": {pool: "yes"}}, **others})
        self.customers.add_region(SLUG, replace(self.settings, values=values), self.kubernetes.domain)

    def run_until(self, condition):
        """Do the work of a worker and of the clock process."""
        deadline = time.monotonic() + WAIT_SECONDS
        while not condition():
            assert time.monotonic() < deadline, list(self.rows.values_list("name", "conditions"))
            for job in JOBS:
                try_job(job)
            for test in runs.query_queued() if self.runs_self_tests else ():
                runs.run_now(test.region, runs.RunOptions(on_result=stop_after_start, on_wait=stop_if_unscheduled))
            reconciler.process_due(seconds=5)
            time.sleep(1)

    @property
    def rows(self):
        return Cluster.objects.filter(organization=self.team.person.organization)

    def is_at_rest(self):
        return not Operation.objects.filter(cluster__in=self.rows).exclude(state="succeeded").exists()

    def list_outdated(self):
        return set(region_settings.select_outdated(self.rows))

    def read(self, row):
        return with_retries(read_workload, self.backend._api, row.pk)

    def list_unscheduled(self, row):
        return [node_id for node_id, pod in self.read(row).pods.items() if pod.is_unschedulable]

    def list_ready_pools(self, row):
        return [pool_of(pod) for pod in self.read(row).pods.values() if pod.is_ready]

    def list_claims(self):
        return [claim["metadata"]["uid"] for row in self.rows.order_by("name") for claim in self.read(row).claims]

    def put_to_sleep(self):
        for row in self.sleepers:
            if not self.read(row).is_asleep:
                with_retries(Node(self.backend.reach_node(row.pk, 0)).allow_dozing, SOON_SECONDS)
        self.run_until(lambda: all(self.read(row).is_asleep and not self.read(row).pods for row in self.sleepers))

    def connect(self, row):
        desired = desired_of(row.pk)
        issue_token = partial(tokens.issue_self_test_token, desired.audience)
        return SampleClient(f"{desired.host_name}:443", self.settings.ca_cert.read_text(), issue_token)

    def has_its_instance(self, row):
        """Call a cluster, and do what the waker does for that call."""
        if self.read(row).is_asleep:
            self.kubernetes.inside(f"fp-{row.pk}").kubectl("scale", "statefulset/engine", "--replicas=1")
        return with_retries(self.connect(row).has_instance, self.instances[row])


def stop_after_start(result):
    """The self-test's other checks take minutes, and have their own tests."""
    if (result.check, result.outcome) == (Check.START, Outcome.PASSED):
        raise runs.Interrupted


def stop_if_unscheduled(reason):
    """Spare the five minutes in which the region might still recover."""
    if "cannot be scheduled" in reason:
        raise Permanent(reason)


def pool_of(pod):
    (pool,) = pod.raw["spec"]["nodeSelector"]
    return pool


def list_self_tests():
    tests = SelfTest.objects.filter(region=SLUG).order_by("created_at")
    return [test.results[Check.START]["outcome"] for test in tests]


@pytest.fixture(scope="module")
def waker(kubernetes):
    """The values of a region that has a waker. Flowplane checks only that a Deployment with its name is ready."""
    labels = {"app": WAKER}
    container = {"name": "pause", "image": PAUSE, "imagePullPolicy": "Never"}
    template = {"metadata": {"labels": labels}, "spec": {"containers": [container]}}
    spec = {"selector": {"matchLabels": labels}, "template": template}
    metadata = {"name": WAKER, "namespace": "default"}
    kubernetes.apply(json.dumps({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata, "spec": spec}))
    yield {"sleep": {"wakerNamespace": "default"}}
    kubernetes.inside("default").kubectl("delete", f"deployment/{WAKER}")


@pytest.fixture(scope="module")
def fleet(django_db_setup, django_db_blocker, kubernetes, waker, tmp_path_factory):
    with (
        django_db_blocker.unblock(),
        pytest.MonkeyPatch.context() as patch,
        real_region(kubernetes, tmp_path_factory.mktemp("region")) as settings,
    ):
        patch.setattr(region_settings, "RESTART_TIME", timedelta())
        use_system_role()
        found = Fleet(kubernetes, replace(settings, values=merged(settings.values, waker)))
        try:
            found.create_clusters()
            yield found
        finally:
            found.customers.clean_up()
            for pool in (FIRST, SECOND):
                found.remove_pool(pool)
            connection.close()


def test_sleepers_wake_on_a_pool_that_has_replaced_theirs(fleet):
    fleet.put_to_sleep()
    wake_times = [fleet.read(row).wake_at for row in fleet.sleepers]
    fleet.add_pool(SECOND)

    fleet.select_pool(SECOND)

    try_job("region_settings")
    assert len(fleet.list_outdated()) == 4
    fleet.run_until(lambda: fleet.list_outdated() == {fleet.awake} and fleet.is_at_rest())
    fleet.run_until(lambda: pool_of(fleet.read(fleet.awake).template) == SECOND)
    assert list_self_tests() == ["passed"]
    assert fleet.list_ready_pools(fleet.replicated) == [SECOND] * 3
    assert [(fleet.read(row).wake_at, fleet.read(row).replicas) for row in fleet.sleepers] == [
        (wake_at, 0) for wake_at in wake_times
    ]
    # Flowplane does nothing from here on.
    fleet.remove_pool(FIRST)
    fleet.kubernetes.inside(f"fp-{fleet.awake.pk}").delete_pod("engine-0")
    for row in fleet.singles:
        assert fleet.has_its_instance(row)
        assert fleet.list_ready_pools(row) == [SECOND]


def test_a_mistyped_value_stops_one_pod_and_reaches_no_other_cluster(fleet):
    fleet.put_to_sleep()
    fleet.replicated.operations.update(created_at=F("created_at") - RESTART_INTERVAL)

    fleet.select_pool(MISTYPED)

    fleet.run_until(lambda: fleet.list_unscheduled(fleet.replicated) == [2])
    outdated = fleet.rows.filter(region_settings.HAS_OLD_SETTINGS, pk__in=[row.pk for row in fleet.singles])
    fleet.run_until(lambda: outdated.count() == 3)
    assert list_self_tests()[-1] == "failed"
    assert fleet.list_ready_pools(fleet.replicated) == [SECOND] * 2
    assert {pool_of(fleet.read(row).template) for row in fleet.singles} == {SECOND}
    assert fleet.has_its_instance(fleet.sleepers[0])


def test_a_disk_grows_beside_an_unscheduled_pod(fleet):
    row = fleet.replicated
    disk_mib = row.disk_mib
    services.update_cluster(actor=fleet.team.person.actor, cluster_id=row.pk, max_disk_gib=2 * disk_mib // 1024)
    filling = volume_folder(fleet.kubernetes.inside(f"fp-{row.pk}"), 0) / "data" / "filling"

    with filling.open("wb") as file:
        file.truncate(disk_mib * 2**20 * 78 // 100)

    fleet.run_until(lambda: row.operations.filter(kind="expand_disk", state="succeeded").exists())
    filling.unlink()
    assert fleet.rows.get(pk=row.pk).disk_mib == 2 * disk_mib
    assert fleet.backend.observe(desired_of(row.pk)).node(0).disk_mib >= 2 * disk_mib
    assert fleet.list_unscheduled(row) == [2]


def restart_with_present_values(fleet, row):
    """A cluster that its team resumes gets those if the region has no record of its earlier ones."""
    fleet.kubernetes.inside(SYSTEM).kubectl("delete", f"configmap/{POD_VALUES}", "--ignore-not-found")
    suspension = fleet.team.request_change(services.suspend_cluster, row)
    fleet.run_until(lambda: fleet.team.view(suspension).state == "succeeded")
    fleet.team.request_change(services.resume_cluster, row)


def test_a_corrected_value_heals_every_cluster_that_the_wrong_one_has_reached(fleet):
    claims = fleet.list_claims()
    reached = [fleet.awake, fleet.sleepers[1]]
    for row in reached:
        restart_with_present_values(fleet, row)
    fleet.run_until(lambda: all(map(fleet.list_unscheduled, reached)))

    fleet.select_pool(SECOND)

    fleet.run_until(lambda: fleet.is_at_rest() and not fleet.list_outdated())
    assert fleet.list_ready_pools(fleet.replicated) == [SECOND] * 3
    assert all(map(fleet.has_its_instance, reached))
    assert fleet.list_claims() == claims


def test_a_corrected_value_heals_a_pod_that_runs_but_never_gets_ready(fleet, monkeypatch):
    monkeypatch.setattr(failed_starts, "NEVER_READY_SECONDS", 15)
    # A self-test would hold up this thread for as long as its own start takes.
    monkeypatch.setattr(fleet, "runs_self_tests", False)
    fleet.add_pool(SECOND)
    # With a hundredth of a core, a start takes minutes.
    fleet.select_pool(SECOND, size={"cpuMillis": 10}, resources={"limits": {"cpu": "10m"}})
    restart_with_present_values(fleet, fleet.awake)
    fleet.run_until(lambda: fleet.read(fleet.awake).running_pods)
    pod = fleet.read(fleet.awake).pods[0]

    fleet.select_pool(SECOND)

    fleet.run_until(fleet.is_at_rest)
    assert fleet.read(fleet.awake).pods[0].uid != pod.uid
    assert fleet.has_its_instance(fleet.awake)
