"""A cluster sleeps without a pod, behind the chart's edge and waker. Each test goes on from the one before it."""

import json
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from uuid import uuid4

import pytest
import requests

from common.errors import Temporary
from provisioning.backends.engine import sample_client
from provisioning.backends.engine.sample_client import SampleClient
from provisioning.backends.kubernetes.objects.names import WAKE_AT, labels_of
from tests.charts.trial.pods import run_in, run_sql
from tests.charts.trial.terminal import CONSOLE, WAIT_SECONDS, wait_until
from tests.e2e.stack import Customer
from tests.kubernetes import Namespace

pytestmark = [pytest.mark.kubernetes, pytest.mark.chaos, pytest.mark.timeout(1800)]

SCRAPE = "import urllib.request; print(urllib.request.urlopen('http://localhost:9090/metrics').read().decode())"
SCALE = """
from kubernetes import client, config
config.load_incluster_config()
try:
    client.AppsV1Api().patch_namespaced_stateful_set_scale("engine", "{}", dict(spec=dict(replicas={})))
except client.ApiException as error:
    print(error.body)
"""
TIMER = """<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL"><process id="later" isExecutable="true">
<startEvent id="start"><timerEventDefinition><timeDate>{}</timeDate></timerEventDefinition></startEvent>
</process></definitions>"""


@dataclass
class Sleeper:
    id: str
    owner: Customer
    flowplane: Namespace
    namespace: Namespace
    client: SampleClient

    @property
    def replicas(self):
        return self.namespace.get("statefulset/engine")["spec"]["replicas"]

    @property
    def wake_at(self):
        return self.namespace.get("statefulset/engine")["metadata"]["annotations"].get(WAKE_AT)

    @property
    def management(self):
        return f"/api/v1/namespaces/{self.namespace.name}/pods/engine-0:9600/proxy"

    def change(self, name, body=None):
        operation = self.owner.api("POST", f"/clusters/{self.id}/{name}", body or {})
        return self.owner.wait_for_operation(operation)["state"]

    def fall_asleep(self):
        """Have the cluster reconciled sooner than its next reading would, until its pod is gone."""

        def has_no_pod():
            run_sql(self.flowplane, f"UPDATE provisioning_cluster SET due_at = now() WHERE id = '{self.id}'")
            time.sleep(2)
            return not self.namespace.get("pods")["items"]

        wait_until(has_no_pod)


@pytest.fixture(autouse=True)
def patient_client(monkeypatch):
    """A pod starts slowly on a busy machine. The client never repeats a call."""
    monkeypatch.setattr(sample_client, "_TIMEOUT_SECONDS", 120)


@pytest.fixture(scope="module")
def sleeper(kubernetes, flowplane, reader):
    created = reader.create_cluster(region="trial", plan_type="micro", sleeps_when_unused=True)
    assert reader.wait_for_operation(created["operation"], seconds=WAIT_SECONDS)["state"] == "succeeded"
    cluster_id = created["cluster"]["id"]
    variables = reader.create_credential(cluster_id)

    def issue_token():
        grant = {"grant_type": "client_credentials", "audience": variables["ZEEBE_TOKEN_AUDIENCE"]}
        login = variables["ZEEBE_CLIENT_ID"], variables["ZEEBE_CLIENT_SECRET"]
        return requests.post(f"{CONSOLE}/oauth/token", grant, auth=login, timeout=60).json()["access_token"]

    edge = flowplane.get("service/edge")["spec"]["clusterIP"], 26500
    client = SampleClient(variables["ZEEBE_ADDRESS"], reader.page("/api/v1/trust/ca.pem"), issue_token, edge)
    found = Sleeper(cluster_id, reader, flowplane, kubernetes.inside(f"fp-{cluster_id}"), client)
    # The node derives all its times from this one, so a minute takes a second.
    kubernetes.kubectl("create", "--raw", f"{found.management}/doze?after=5", "-f", "/dev/null")
    yield found
    reader.delete_cluster(cluster_id)


@contextmanager
def stopped(flowplane, *names):
    deployments = [f"deployment/{name}" for name in names]
    flowplane.kubectl("scale", *deployments, "--replicas=0")
    selector = f"app.kubernetes.io/component in ({','.join(names)})"
    wait_until(lambda: not flowplane.get("pods", "-l", selector)["items"])
    try:
        yield
    finally:
        flowplane.kubectl("scale", *deployments, "--replicas=1")
        flowplane.kubectl("wait", *deployments, "--for=jsonpath={.status.readyReplicas}=1", "--timeout=300s")


def test_a_sleeper_has_no_pod_and_a_call_wakes_it(sleeper, reader, flowplane):
    key = sleeper.client.start_instance()
    sleeper.fall_asleep()
    assert reader.api("GET", f"/clusters/{sleeper.id}")["phase"] == "healthy"

    assert sleeper.client.has_instance(key)

    wait_until(lambda: sleeper.wake_at is None)
    assert 'flowplane_waker_wakes_total{cause="connection"}' in run_in(flowplane, "waker", "python", "-c", SCRAPE)


def test_a_timer_wakes_it_without_the_control_plane(sleeper, reader, flowplane):
    def count_instances():
        usage = json.loads(sleeper.namespace.kubectl("get", "--raw", f"{sleeper.management}/usage"))
        return sum(count for _, count in usage["instances_started"])

    due_at = datetime.now(UTC).replace(microsecond=0) + timedelta(seconds=100)
    form = sample_client.encode_multipart_formdata({"resources": ("later.bpmn", TIMER.format(due_at.isoformat()))})
    assert sleeper.client._send("POST", "deployments", *form).status == 200
    before = count_instances()
    sleeper.fall_asleep()
    assert int(sleeper.wake_at) < due_at.timestamp()

    with stopped(flowplane, "worker", "clock", "watch"):
        wait_until(lambda: sleeper.namespace.get("statefulset/engine")["status"].get("readyReplicas"))

        wait_until(lambda: count_instances() == before + 1)


def test_a_sleeper_that_is_suspended_never_wakes(sleeper):
    sleeper.fall_asleep()

    assert sleeper.change("suspend") == "succeeded"

    with pytest.raises(Temporary):
        sleeper.client.shake_hands()
    assert (sleeper.replicas, sleeper.wake_at) == (0, None)
    assert sleeper.change("resume") == "succeeded"


def test_the_edge_holds_new_connections_through_a_restart(sleeper):
    with ThreadPoolExecutor(21) as threads:
        resize = threads.submit(sleeper.change, "resize", {"plan_type": "small"})
        sleeper.namespace.kubectl("wait", "statefulset/engine", "--for=jsonpath={.spec.replicas}=0", "--timeout=300s")
        sleeper.namespace.kubectl("wait", "pod/engine-0", "--for=delete", "--timeout=300s")

        handshakes = [threads.submit(sleeper.client.shake_hands) for _ in range(20)]

    assert [it.exception() for it in handshakes] == [None] * 20
    assert resize.result() == "succeeded"


def test_an_operation_wakes_a_sleeper_without_the_waker(sleeper, flowplane):
    sleeper.fall_asleep()

    with stopped(flowplane, "waker"):
        assert sleeper.change("backups") == "succeeded"


@pytest.mark.parametrize("replicas", [0, 2])
def test_the_waker_may_neither_stop_nor_multiply_an_engine(sleeper, flowplane, replicas):
    script = SCALE.format(sleeper.namespace.name, replicas)

    assert "The waker may only start" in run_in(flowplane, "waker", "python", "-c", script)


def test_the_headroom_follows_the_sleepers_and_comes_before_a_new_cluster(kubernetes, flowplane, reader, sleeper):
    spec = sleeper.namespace.get("statefulset/engine")["spec"] | {"replicas": 0}
    spec["template"]["spec"]["containers"][0]["resources"] = {"requests": {"memory": f"{80 * 640}Mi"}}
    metadata = {"name": "engine", "labels": labels_of(uuid4(), "engine"), "annotations": {WAKE_AT: str(2**32)}}
    eighty_sleepers = {"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": metadata, "spec": spec}
    flowplane.kubectl("create", "-f", "-", objects=json.dumps(eighty_sleepers))
    wait_until(lambda: flowplane.get("deployment/headroom")["status"].get("readyReplicas") == 4)
    run_sql(flowplane, "UPDATE billing_plan SET max_clusters = 3")

    flowplane.edit("deployment/headroom", lambda it: it["spec"]["template"]["spec"].update(nodeSelector={"no": "room"}))
    wait_until(lambda: "Unschedulable" in json.dumps(flowplane.get("pods")))
    created = reader.create_cluster(region="trial", plan_type="micro")

    wait_until(lambda: "no_capacity" in str(reader.api("GET", f"/operations/{created['operation']['id']}")["error"]))
    sleeper.client.shake_hands()
    reader.delete_cluster(created["cluster"]["id"])
    flowplane.kubectl("delete", "statefulset/engine")
    wait_until(lambda: flowplane.get("deployment/headroom")["spec"]["replicas"] == 0)
