"""The procedures in the engine chart's README, on a real node with a real engine and without Flowplane."""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import urlsplit

import grpc
import pytest
from django.conf import settings

from tests.charts.cases import Values, get_object, render
from tests.charts.installations import NEW, OLD, POD, Installation, prepare_installation
from tests.kubernetes import KubectlError, Kubernetes, eventually
from tests.provisioning.backends.conftest import served_store
from tests.provisioning.backends.kubernetes_harness import node_address
from tests.provisioning.backends.kubernetes_load import RetryingClient
from tests.provisioning.backends.tokens import Issuer
from tools.testbed.images import TOOLS

pytestmark = [pytest.mark.kubernetes, pytest.mark.timeout(600)]

BACKUP_UNUSABLE = 11


@pytest.fixture
def installation(kubernetes: Kubernetes, helm: str) -> Iterator[Installation]:
    """A namespace and the values for one cluster; nothing is installed yet."""
    with prepare_installation(kubernetes, helm, Issuer()) as new_installation:
        yield new_installation


@pytest.fixture(scope="module")
def store(kubernetes: Kubernetes, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Values]:
    """The chart values for a running backup store."""
    with served_store(tmp_path_factory.mktemp("backups"), node_address(kubernetes)) as served:
        address = urlsplit(served.endpoint)
        yield {
            "enabled": True,
            "endpoint": served.endpoint,
            "region": served.region,
            "bucket": served.bucket,
            "accessKey": served.access_key,
            "secretKey": served.secret_key,
            "network": {"cidr": f"{address.hostname}/32", "port": address.port},
        }


def start_instance(installation: Installation, number: int) -> None:
    with installation.client() as client:
        client.await_ready()
        client.deploy()
        client.create(number)


def assert_waiting(installation: Installation, numbers: set[int]) -> None:
    """Complete the waiting instances and assert that they are exactly these."""
    with installation.client() as client:
        assert client.complete_waiting() == numbers


def test_restarted_engine_keeps_its_data_and_accepts_existing_tokens(tenant: Installation) -> None:
    token, restarts = tenant.token, tenant.container_status()["restartCount"]
    start_instance(tenant, 1)
    # The shell may exit with the container, so ignore its status.
    tenant.namespace.can(POD, "bash", "-c", "kill -KILL $(grep -l 'flowplane_engin[e]' /proc/*/cmdline | cut -d/ -f3)")
    assert eventually(lambda: tenant.container_status()["restartCount"] > restarts)
    start_instance(tenant, 2)
    tenant.namespace.delete_pod(POD)
    assert eventually(lambda: tenant.call_status(token) == "OK")
    assert_waiting(tenant, {1, 2})
    for name, bad in tenant.issuer.bad_tokens(tenant.values["cluster"]["audience"]).items():
        assert tenant.call_status(bad) == "UNAUTHENTICATED", name


def test_an_engine_is_upgraded_restored_and_rolled_back(installation: Installation, store: Values) -> None:
    def change(release: str, **values: str) -> None:
        installation.apply(backupStore=store, release={"version": release}, **values)
        installation.wait()
        assert installation.manage("/status")["version"] == release

    change(OLD)
    start_instance(installation, 1)
    installation.manage("/backup?number=7", post=True)
    assert eventually(lambda: installation.manage("/backup?number=7")["state"] == "done")

    change(NEW)
    assert installation.manage("/status")["keeps_previous"]
    start_instance(installation, 2)

    change(OLD, dataEpoch="1", restoreFrom=f"{installation.values['cluster']['id']}/7")
    assert_waiting(installation, {1})

    change(OLD)
    assert_waiting(installation, {1, 2})


@pytest.mark.chaos
def test_missing_backup_fails_startup_with_a_reason(installation: Installation, store: Values) -> None:
    def exit_code() -> int | None:
        return installation.container_status().get("lastState", {}).get("terminated", {}).get("exitCode")

    installation.apply(backupStore=store, dataEpoch="1", restoreFrom="missing/7")
    assert eventually(lambda: exit_code() == BACKUP_UNUSABLE)
    assert eventually(lambda: "[backup_unusable]" in installation.namespace.kubectl("logs", POD))


@pytest.mark.chaos
def test_a_full_engine_refuses_work_and_its_pod_is_not_killed(installation: Installation) -> None:
    def start(size: int) -> int:
        variables = json.dumps({"load": "x" * size})
        return client.call(
            "CreateProcessInstance", bpmnProcessId="waiting", version=-1, variables=variables
        ).processInstanceKey

    def fill() -> None:
        """Instances of over 4 MB stay in memory."""
        for _ in range(100):
            more = json.dumps({"more": "x" * 2_500_000})
            client.call("SetVariables", elementInstanceKey=start(2_500_000), variables=more)

    installation.apply(size={"memoryMiB": 384})
    installation.wait()
    with installation.client() as client:
        client.deploy()
        # These alone exceed the node's memory, and are paged to disk.
        for _ in range(1500):
            start(100_000)
        with pytest.raises(grpc.RpcError, match=r"(?i)memory is (nearly )?full"):
            fill()
    assert installation.manage("/snapshot", post=True)["position"]
    assert installation.container_status()["restartCount"] == 0

    installation.apply(size={"memoryMiB": 384}, digest="restarted")
    installation.wait()
    assert installation.container_status()["restartCount"] == 0


def write_former_chart(installation: Installation, folder: Path) -> Path:
    """Write a chart with the former engine's StatefulSet and claim names. Its pod only sleeps."""
    objects = render(installation.helm, installation.values, namespace=installation.namespace.name)
    broker = json.loads(json.dumps(get_object(objects, "StatefulSet", "engine")).replace('"engine"', '"broker"'))
    pod = broker["spec"]["template"]["spec"]
    (container,) = pod["containers"]
    del pod["serviceAccountName"], pod["volumes"], container["readinessProbe"], container["volumeMounts"][1:]
    container.update(image=TOOLS, command=["sleep", "infinity"])
    (folder / "templates").mkdir()
    (folder / "templates" / "broker.yaml").write_text(json.dumps(broker))
    (folder / "Chart.yaml").write_text("{apiVersion: v2, name: engine-cluster, version: 0.1.0}")
    return folder


def test_an_upgrade_does_not_remove_a_former_engine(installation: Installation, tmp_path: Path) -> None:
    namespace = installation.namespace
    installation.apply(write_former_chart(installation, tmp_path))
    namespace.kubectl("rollout", "status", "statefulset/broker", "--timeout=240s")
    pod, claim = namespace.get("pod/broker-0"), namespace.get("pvc/data-broker-0")

    with pytest.raises(KubectlError, match=r"The StatefulSet broker in \S+ is the former engine"):
        installation.apply()
    assert namespace.get("pod/broker-0")["metadata"] == pod["metadata"]

    namespace.kubectl("delete", "statefulset", "broker", "--cascade=foreground")
    with pytest.raises(KubectlError, match=r"storage\.retained: count the former engine's claims"):
        installation.apply()
    installation.apply(storage={"retained": {"claims": 1, "mebibytes": 2560}})
    installation.wait()
    retained = namespace.get("pvc/data-broker-0")
    assert (retained["spec"], retained["metadata"].get("deletionTimestamp")) == (claim["spec"], None)


@pytest.mark.chaos
@pytest.mark.timeout(1500)
def test_three_nodes_are_upgraded_and_restored(installation: Installation, store: Values) -> None:
    size = {"brokers": 3, "partitions": 3, "replicationFactor": 3, "cpuMillis": 50}
    installation.values.update(size=size, backupStore=store)
    namespace, later = installation.namespace, {"release": {"version": NEW}}

    def connect() -> RetryingClient:
        return RetryingClient(installation.address, settings.CA_CERT_FILE, installation.token)

    installation.apply()
    installation.wait()
    with connect() as engine:
        engine.deploy()
        engine.create(1, 2, 3)
    installation.apply(**later)
    installation.wait()
    assert {pod["metadata"]["annotations"]["flowplane.dev/release"] for pod in namespace.get("pods")["items"]} == {NEW}
    installation.manage("/backup?number=7", post=True)
    assert eventually(lambda: installation.manage("/backup?number=7")["state"] == "done")
    with connect() as engine:
        engine.create(4)

    installation.apply(**later, replicas=0)
    assert eventually(lambda: not namespace.get("statefulset/engine")["status"]["replicas"])
    installation.apply(**later, dataEpoch="1", restoreFrom=f"{installation.values['cluster']['id']}/7")
    installation.wait()

    restored = connect()
    with restored:
        assert eventually(lambda: restored.find_instances() == {1, 2, 3})
