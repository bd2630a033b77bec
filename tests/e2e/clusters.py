"""A customer's cluster in end-to-end tests, changed through the REST API."""

from contextlib import contextmanager
from pathlib import Path
from uuid import UUID

from embedded.store import BUCKET
from provisioning.backends.local.layout import RegionFolder
from tests.provisioning.backends.tokens import EngineClient

LATER_RELEASES = """
from provisioning.models import Channel
for version in ("1.2.1", "1.2.2"):
    defaults = {"upgrades_from": ["1.2.0"], "rolls_from": ["1.2.0"]}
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


@contextmanager
def running_cluster(stack, customer, **overrides):
    created = customer.create_cluster(channel="next", **overrides)
    cluster_id = created["cluster"]["id"]
    try:
        assert customer.wait_for_operation(created["operation"])["state"] == "succeeded"
        variables = customer.create_credential(cluster_id)
        roots = Path(variables["GRPC_DEFAULT_SSL_ROOTS_FILE_PATH"])
        with EngineClient(variables["ZEEBE_ADDRESS"], roots, stack.access_token(variables)) as client:
            yield Cluster(stack, customer, cluster_id, variables, client)
    finally:
        customer.wait_for_operation(customer.api("DELETE", f"/clusters/{cluster_id}?purge=true"))


def steps_of(operation):
    return [step["kind"] for step in operation["steps"]]
