"""A customer's cluster from its creation to its deletion, through a real Kubernetes API server and without a fault."""

import pytest

from provisioning import services
from provisioning.domain.enums import OperationState
from tests.engine_releases import CURRENT_RELEASE

pytestmark = pytest.mark.kubernetes


def test_a_cluster_is_created_suspended_resumed_and_deleted(customers, kubernetes):
    customer = customers.new()

    def finish(operation):
        customer.run(operation.cluster)
        operation.refresh_from_db()
        assert operation.state == OperationState.SUCCEEDED

    def list_pods():
        return {pod["metadata"]["name"]: pod["status"]["phase"] for pod in namespace.get("pods")["items"]}

    creation = customer.create(size="resilient")
    cluster = creation.cluster
    namespace = kubernetes.inside(f"fp-{cluster.pk}")
    three_nodes = {"engine-0": "Running", "engine-1": "Running", "engine-2": "Running"}
    finish(creation)
    assert list_pods() == three_nodes
    assert namespace.get("pod/engine-0")["spec"]["containers"][0]["image"].endswith(f":{CURRENT_RELEASE}")

    finish(customer.request_change(services.suspend_cluster, cluster))
    assert list_pods() == {}
    assert [claim["status"]["phase"] for claim in namespace.get("pvc")["items"]] == ["Bound"] * 3

    finish(customer.request_change(services.resume_cluster, cluster))
    assert list_pods() == three_nodes

    finish(customer.request_change(services.request_deletion, cluster, purge=True))
    assert namespace.name not in {found["metadata"]["name"] for found in kubernetes.get("namespaces")["items"]}
