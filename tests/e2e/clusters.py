"""A customer's cluster in end-to-end tests, changed through the REST API."""

import json
import shutil
import signal
import time
from contextlib import contextmanager
from datetime import UTC, datetime
from pathlib import Path
from uuid import UUID

from embedded.http_client import wait_for
from embedded.store import BUCKET
from provisioning.backends.engine.node import NodeStatus
from provisioning.backends.local.client import node_of
from provisioning.backends.local.layout import RegionFolder
from provisioning.backends.local.record import find_running
from provisioning.services.stores import store_cleanup
from tests.e2e.stack import POLL_SECONDS, TIMEOUT_SECONDS
from tests.engine_releases import BROKEN_RELEASE, CURRENT_RELEASE, LATER_RELEASE
from tests.provisioning.backends.tokens import EngineClient

MORE_MEMORY = """
from billing.models import Plan
from provisioning.models import Size
Plan.objects.update(max_memory_mib=None)
Size.objects.create(
    slug="resilient-768", name="More memory", nodes=3, partitions=3, replication_factor=3, memory_mib=768, disk_mib=1024
)
"""
LATER_RELEASES = f"""
from provisioning.models import Channel
for version in ({LATER_RELEASE!r}, {BROKEN_RELEASE!r}):
    defaults = dict.fromkeys(("upgrades_from", "rolls_from"), [{CURRENT_RELEASE!r}])
    Channel.objects.get(pk="next").releases.get_or_create(version=version, defaults=defaults)
"""


class Cluster:
    """A customer's cluster, with a stock client that keeps its address and token throughout."""

    def __init__(self, stack, customer, cluster_id, variables, client):
        self.customer, self.id, self._client = customer, cluster_id, client
        self.path = f"/clusters/{cluster_id}"
        self.variables = variables
        self.folder = RegionFolder(stack.home.region / "local").cluster(UUID(cluster_id))
        self.data = self.folder.node(0).data
        self.stored = stack.home.store / "data" / BUCKET / cluster_id

    @property
    def client(self):
        self._client.await_ready()
        return self._client

    def request(self, change, **body):
        return self.customer.api("POST", f"{self.path}/{change}", body)

    def change(self, change, **body):
        operation = self.customer.wait_for_operation(self.request(change, **body))
        assert operation["state"] == "succeeded", operation
        return operation

    def fail(self, change, **body):
        error = self.customer.wait_for_operation(self.request(change, **body))["error"]
        return f"{error['code']}: {error['message']}"

    def healthy(self):
        """Wait for the operations that follow a failure, and return the healthy cluster."""
        for operation in self.customer.api("GET", f"{self.path}/operations")["items"]:
            self.customer.wait_for_operation(operation)
        return self.customer.wait_for_phase(self.id, "healthy")

    def backups(self):
        return self.customer.api("GET", f"{self.path}/backups")["items"]

    def back_up(self):
        self.change("backups")
        return self.backups()[0]["id"]

    def set_archive(self, days):
        self.customer.api("PATCH", self.path, {"archive_days": days})
        assert self.healthy()["archive_days"] == days

    def archive(self, as_of=None):
        return self.customer.api("GET", f"{self.path}/archive" + (f"?as_of={as_of}" if as_of else ""))

    def segments(self):
        return set(self.stored.glob("archive/*/*.tar.gz"))

    def manifest(self, backup):
        number = self.customer.api("GET", f"/backups/{backup}")["number"]
        return json.loads((self.stored / "1" / str(number) / "manifest.json").read_text())


def with_size(slug):
    return {"plan_type": slug}


def mark_time():
    """Return a time after all earlier commands and before all later ones. The log's times are whole milliseconds."""
    time.sleep(0.01)
    now = datetime.now(UTC)
    time.sleep(0.01)
    return now.isoformat(timespec="milliseconds").replace("+00:00", "Z")


def _advance_cleanups(stack, time):
    due = "cleanup_due_at BETWEEN now() AND now() + %s"
    with stack.superuser() as database:
        database.execute(f"UPDATE provisioning_cluster SET cleanup_due_at = now() WHERE {due}", [time])


def run_periodic_jobs(stack):
    """Restart the clock process, which runs all periodic jobs at startup."""
    stack.supervisor.stop(("clock",))
    # A cleanup that was cut off would keep its claim for longer than a test waits.
    _advance_cleanups(stack, store_cleanup.CLAIM_TTL)
    stack.supervisor.start(("clock",))


def await_cleanup(stack, is_done):
    def probe():
        _advance_cleanups(stack, store_cleanup.WAIT_INTERVAL)
        try:
            return is_done() or None
        except FileNotFoundError:  # the cleanup has deleted a folder while it was listed
            return None

    run_periodic_jobs(stack)
    wait_for(probe, seconds=120, what="The cleanup of the store", min_pause=POLL_SECONDS)


@contextmanager
def running_cluster(stack, customer, *, is_kept=False, **overrides):
    created = customer.create_cluster(channel="next", **overrides)
    cluster_id = created["cluster"]["id"]
    try:
        assert customer.wait_for_operation(created["operation"])["state"] == "succeeded"
        variables = customer.create_credential(cluster_id)
        roots = Path(variables["GRPC_DEFAULT_SSL_ROOTS_FILE_PATH"])
        with EngineClient(variables["ZEEBE_ADDRESS"], roots, stack.access_token(variables)) as client:
            yield Cluster(stack, customer, cluster_id, variables, client)
    finally:
        if not is_kept:
            customer.wait_for_operation(customer.api("DELETE", f"/clusters/{cluster_id}?purge=true"))


def connect(stack, cluster):
    """Return a client with a new token, because the module may run for longer than a token is valid."""
    roots = Path(cluster.variables["GRPC_DEFAULT_SSL_ROOTS_FILE_PATH"])
    return EngineClient(cluster.variables["ZEEBE_ADDRESS"], roots, stack.access_token(cluster.variables))


def processes_of(cluster):
    """Return the running nodes by id."""
    return {node.node_id: record.process for node in cluster.folder.nodes() if (record := find_running(node))}


def await_replacement(cluster, node_id, process):
    """Wait until another process of this node serves."""

    def is_serving():
        is_replaced = processes_of(cluster).get(node_id, process) != process
        return (is_replaced and node_of(cluster.folder.node(node_id)).status() is NodeStatus.SERVING) or None

    wait_for(is_serving, seconds=TIMEOUT_SECONDS, what="The node's replacement")
    cluster.healthy()


def lose_folder(cluster, node_id):
    """Take a node's data away, kill it, and wait for its replacement."""
    lost = processes_of(cluster)[node_id]
    gone = cluster.folder.node(node_id).data.rename(cluster.folder.path / "gone")
    lost.signal(signal.SIGKILL)
    await_replacement(cluster, node_id, lost)
    shutil.rmtree(gone)


def roll(cluster, change, **body):
    """Make a change that replaces every node, and assert that two of them were running at all times."""
    before, operation, fewest = processes_of(cluster), cluster.request(change, **body), 3

    def is_replaced():
        nonlocal fewest
        running = processes_of(cluster)
        fewest = min(fewest, len(running))
        return (len(running) == 3 and set(running.values()).isdisjoint(before.values())) or None

    wait_for(is_replaced, seconds=2 * TIMEOUT_SECONDS, what="The replacement of all nodes")
    operation = cluster.customer.wait_for_operation(operation)
    assert (operation["state"], fewest >= 2) == ("succeeded", True), operation
    return operation


def steps_of(operation):
    return [step["kind"] for step in operation["steps"]]
