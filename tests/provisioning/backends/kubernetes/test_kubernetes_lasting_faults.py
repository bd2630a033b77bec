"""Real engines in pods, with the real services and reconciler, under faults that do not end by themselves."""

import os
import shutil
import subprocess
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import timedelta

import pytest

from common.errors import ControlPlaneError
from provisioning import executor, services
from provisioning.domain.enums import OPEN_STATES
from provisioning.models import Backup, Cluster, Operation
from provisioning.monitoring import readings
from provisioning.reconciler import engine_access
from tenants import tokens
from tests.engine_releases import LATER_RELEASE
from tests.factories import make_credential
from tests.kubernetes import Namespace, eventually
from tests.provisioning.backends.contract_harnesses import find_nodes
from tests.provisioning.backends.faults.customers import SLUG, Customer, Customers, desired_of, loop_until
from tests.provisioning.backends.faults.region import DirectRegion
from tests.provisioning.backends.kubernetes_faults import crash_loop, lost_machine, unmountable_volume, volume_folder
from tests.provisioning.backends.kubernetes_harness import KubernetesHarness, real_region
from tests.provisioning.backends.kubernetes_load import RetryingClient
from tests.provisioning.conftest import put_on_plan
from tests.provisioning.helpers import make_due, reloaded

pytestmark = [pytest.mark.kubernetes, pytest.mark.engine, pytest.mark.timeout(1800)]

SECONDS = 420


@dataclass
class Running:
    """A customer's cluster. Its reconciliations keep their delays, apart from the one that a watch would cause."""

    customer: Customer
    row: Cluster
    harness: KubernetesHarness

    @property
    def namespace(self) -> Namespace:
        return self.harness.cluster.inside(f"fp-{self.row.pk}")

    def issue_token(self):
        new = make_credential(self.customer.person, audience_id=self.row.audience_id)
        client = {"client_id": new.credential.client_id, "client_secret": new.secret}
        return tokens.issue_token(**client, audience="", source_address="127.0.0.1").access_token

    def connect(self):
        return RetryingClient(reloaded(self.row).endpoint_grpc, self.harness.settings.ca_cert, self.issue_token())

    def start_instances(self, *numbers):
        with self.connect() as engine:
            engine.deploy()
            engine.create(*numbers)

    def has_instances(self, *numbers):
        with self.connect() as engine:
            return eventually(lambda: engine.find_instances() == set(numbers))

    def complete(self, operation):
        def has_ended():
            engine_access.deliver_due()
            return Operation.objects.get(pk=operation.pk).state not in OPEN_STATES

        self.run_until(has_ended)
        assert self.customer.view(operation).state == "succeeded", self.customer.view(operation).error_message

    def change(self, service, **arguments):
        self.complete(self.customer.request_change(service, self.row, **arguments))

    def refusal_of(self, service, **arguments):
        with pytest.raises(ControlPlaneError) as refused:
            self.customer.request_change(service, self.row, **arguments)
        return refused.value.message.lower()

    def shows(self, text):
        return any(text in condition["message"] for condition in reloaded(self.row).conditions)

    def run_until(self, predicate):
        seen = None

        def watch_and_check():
            nonlocal seen
            versions = [pod["metadata"]["resourceVersion"] for pod in self.namespace.get("pods")["items"]]
            if versions != seen:
                make_due(self.row)
            seen = versions
            return predicate()

        try:
            loop_until(watch_and_check, seconds=SECONDS)
        except AssertionError as error:
            error.add_note(str(reloaded(self.row).conditions))
            raise

    def observe(self):
        return self.harness.backend.observe(desired_of(self.row.pk))

    def list_runs(self):
        return [node.run for node in self.observe().nodes]


@pytest.fixture
def create(committed, kubernetes, tmp_path):
    """A function that creates a cluster, and returns when it serves."""
    with real_region(kubernetes, tmp_path) as settings:
        customers = Customers(DirectRegion(kubernetes, settings))
        customers.add_region(SLUG, settings, kubernetes.domain)
        tokens.ensure_signing_key()
        executor.backend_of(SLUG, SLUG).publish_keys(tokens.engine_keys())
        customer = customers.new()
        put_on_plan(customer.person, "team")

        def create(**request):
            operation = customer.create(**request)
            cluster = Running(customer, operation.cluster, customers.region.harness)
            cluster.complete(operation)
            return cluster

        yield create
        customers.clean_up()


@pytest.mark.parametrize(
    ("fault", "node_id", "cause"),
    [
        (unmountable_volume, 0, "A volume of the engine cannot be mounted"),
        pytest.param(lost_machine, 2, "The engine's machine is not responding", marks=pytest.mark.chaos),
        pytest.param(crash_loop, 1, "The engine exited unexpectedly", marks=pytest.mark.chaos),
    ],
    ids=["unmountable", "lost", "crashing"],
)
def test_each_request_succeeds_or_is_refused_while_a_node_stays_down(create, fault, node_id, cause):
    cluster = create(size="resilient")
    cluster.start_instances(1)
    with fault(cluster.namespace, node_id):
        cluster.run_until(lambda: cluster.shows(f"Node {node_id}: {cause}"))
        cluster.start_instances(2)
        runs = cluster.list_runs()

        leaked = cluster.issue_token()
        cluster.change(services.revoke_access)
        # Each connection may reach another node.
        for _ in range(6):
            with cluster.connect() as engine:
                engine.await_ready()
                assert engine.probe(leaked) == "UNAUTHENTICATED"

        cluster.change(services.back_up_cluster)
        backup = Backup.objects.get(cluster=cluster.row)
        assert f"node {node_id}" in cluster.refusal_of(services.restore_backup, backup_id=backup.pk)
        assert f"node {node_id}" in cluster.refusal_of(services.upgrade_cluster, release=LATER_RELEASE)
        assert f"node {node_id}" in cluster.refusal_of(services.resize_cluster, size="resilient-6")
        assert cluster.list_runs() == runs

        cluster.change(services.suspend_cluster)
        assert not any(cluster.list_runs())
        cluster.change(services.resume_cluster)
        assert cluster.has_instances(1, 2)
        cluster.run_until(lambda: cluster.shows(f"Node {node_id}: {cause}"))

        copy = create(name="copy", size="resilient", from_backup=backup.pk)
        assert copy.has_instances(1, 2)
        copy.change(services.suspend_cluster)

    cluster.run_until(lambda: not cluster.shows(f"Node {node_id}"))
    assert cluster.observe().node(node_id).healthy


@pytest.mark.chaos
@pytest.mark.parametrize("size", ["small", "resilient"])
def test_a_frozen_node_is_restarted(create, size):
    cluster = create(size=size)
    cluster.start_instances(1)
    runs = set(cluster.list_runs())

    find_nodes(desired_of(cluster.row.pk))[0].suspend()
    cluster.run_until(lambda: any(node.healthy and node.run not in runs for node in cluster.observe().nodes))

    assert len(runs - set(cluster.list_runs())) == 1
    assert cluster.has_instances(1)


@contextmanager
def small_volume(cluster, tmp_path):
    """Move the node's files to a file system that can fill up, and yield its folder."""
    folder = volume_folder(cluster.namespace, 0)
    cluster.change(services.suspend_cluster)
    subprocess.run(["cp", "-a", folder, tmp_path / "files"], check=True)
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=400m", "tmpfs", folder], check=True)
    try:
        subprocess.run(["cp", "-aT", tmp_path / "files", folder], check=True)
        cluster.change(services.resume_cluster)
        yield folder
    finally:
        subprocess.run(["umount", "--lazy", folder], check=True)


def test_a_shortage_and_its_end_show_while_the_pod_stays_ready(create, tmp_path, monkeypatch):
    # The region counts as large, and the cluster's turn never comes.
    monkeypatch.setattr(readings, "NODES_PER_PASS", 0)
    monkeypatch.setattr(readings, "PASSES_PER_ROTATION", float("inf"))
    monkeypatch.setattr(readings, "INTERVAL", timedelta(seconds=1))
    cluster = create()

    def shows_shortage():
        readings.read_due()
        return cluster.shows("disk is nearly full")

    with small_volume(cluster, tmp_path) as folder:
        conditions = cluster.namespace.get("pod/engine-0")["status"]["conditions"]
        with (folder / "filler").open("wb") as filler:
            os.posix_fallocate(filler.fileno(), 0, shutil.disk_usage(folder).free - 40 * 2**20)
        loop_until(shows_shortage)
        assert eventually(lambda: "ProbeWarning" in {it["reason"] for it in cluster.namespace.get("events")["items"]})

        (folder / "filler").unlink()
        loop_until(lambda: not shows_shortage())

        assert cluster.namespace.get("pod/engine-0")["status"]["conditions"] == conditions
