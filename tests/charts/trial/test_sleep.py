"""A cluster sleeps without a pod, behind the chart's edge and waker. Each test goes on from the one before it."""

import json
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from common.errors import Temporary
from provisioning.backends.engine import sample_client
from provisioning.backends.kubernetes.left_revocations import REVOCATIONS
from provisioning.backends.kubernetes.objects.names import WAKE_AT
from provisioning.backends.kubernetes.objects.quantities import to_mib
from tests.charts.trial.pods import list_alerts, run_in, run_sql
from tests.charts.trial.sleepers import (
    SOON_SECONDS,
    connect,
    create_sleepers,
    put_to_sleep,
    reconcile_now,
    sum_requests_mib,
)
from tests.charts.trial.terminal import is_console_served, poll_slowly, wait_until

pytestmark = [pytest.mark.kubernetes, pytest.mark.chaos, pytest.mark.timeout(1800)]

# The least time by which a cluster wakes before its timer (docs/run/sleep.md).
LEAD_SECONDS = 120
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


@pytest.fixture(autouse=True)
def patient_client(monkeypatch):
    """A pod starts slowly on a busy machine. The client never repeats a call."""
    monkeypatch.setattr(sample_client, "_TIMEOUT_SECONDS", 120)


@pytest.fixture(scope="module")
def sleeper(flowplane, reader):
    run_sql(flowplane, "UPDATE billing_plan SET max_clusters = 6")
    (found,) = create_sleepers(flowplane, reader, 1, "micro")
    found.doze_after(SOON_SECONDS)
    yield found
    reader.delete_cluster(found.id)


@pytest.fixture
def neighbours(flowplane, reader, sleeper):
    found = create_sleepers(flowplane, reader, 3, "micro")
    yield found
    for neighbour in found:
        reader.delete_cluster(neighbour.id)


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
        poll_slowly(is_console_served)


def test_a_sleeper_has_no_pod_and_a_call_wakes_it(sleeper, reader, flowplane):
    key = sleeper.client.start_instance()
    put_to_sleep(sleeper)
    assert reader.api("GET", f"/clusters/{sleeper.id}")["phase"] == "healthy"

    assert sleeper.client.has_instance(key)

    # The calls keep it in use. With its shortened times, a late reconciliation would otherwise begin its next sleep.
    wait_until(lambda: sleeper.client.has_instance(key) and sleeper.wake_at is None)
    assert 'flowplane_waker_wakes_total{cause="connection"}' in run_in(flowplane, "waker", "python", "-c", SCRAPE)


def test_a_call_and_timers_that_are_due_together_wake_without_the_control_plane(sleeper, neighbours, flowplane):
    key = sleeper.client.start_instance()
    due_at = datetime.now(UTC).replace(microsecond=0) + timedelta(seconds=240 + LEAD_SECONDS)
    form = sample_client.encode_multipart_formdata({"resources": ("later.bpmn", TIMER.format(due_at.isoformat()))})
    for neighbour in neighbours:
        assert neighbour.client._send("POST", "deployments", *form).status == 200
        neighbour.doze_after(SOON_SECONDS)
    put_to_sleep(sleeper, *neighbours)
    assert all(int(neighbour.wake_at) < due_at.timestamp() for neighbour in neighbours)
    token = sleeper.client.issue_token()

    with stopped(flowplane, "web", "worker", "clock", "watch"):
        assert replace(sleeper.client, issue_token=lambda: token).has_instance(key)
        for neighbour in neighbours:
            assert not neighbour.has_pod
            # The shortened times have cut the lead to a few seconds, but a pod starts no faster.
            wake_at = f"{WAKE_AT}={due_at.timestamp() - LEAD_SECONDS:.0f}"
            neighbour.namespace.kubectl("annotate", "--overwrite", "statefulset/engine", wake_at)
        poll_slowly(lambda: all(neighbour.is_ready for neighbour in neighbours))
        assert count_instances(neighbours) == [0, 0, 0]
        spare_seconds = due_at.timestamp() - time.time()
        assert spare_seconds > 0, "The pods were not ready before their timers were due."

        time.sleep(spare_seconds)

        wait_until(lambda: count_instances(neighbours) == [1, 1, 1], min_pause=0.1)
        late_seconds = time.time() - due_at.timestamp()
        print(f"The pods were ready {spare_seconds:.0f} s early. The timers were at most {late_seconds:.2f} s late.")


def count_instances(sleepers):
    return [sleeper.count_instances() for sleeper in sleepers]


def reach_decision(sleeper):
    wait_until(lambda: not sleeper.replicas or sleeper.read("status")["sleep"] == "ready", min_pause=1)
    reconcile_now(sleeper)


def reach_stopping_pod(sleeper):
    reach_decision(sleeper)
    wait_until(lambda: not sleeper.replicas)


@pytest.mark.parametrize("reach_moment", [reach_decision, reach_stopping_pod])
def test_a_call_that_races_with_falling_asleep_takes_effect_once(sleeper, reach_moment):
    sleeper.client.start_instance()
    before = sleeper.count_instances()
    reach_moment(sleeper)

    sleeper.client.start_instance()

    assert sleeper.count_instances() == before + 1


def test_a_call_outlasts_the_deletion_of_the_pod_that_it_has_woken(sleeper):
    key = sleeper.client.start_instance()
    put_to_sleep(sleeper)
    with ThreadPoolExecutor(1) as threads:
        call = threads.submit(sleeper.client.has_instance, key)
        wait_until(lambda: sleeper.has_pod)

        sleeper.namespace.delete_pod("engine-0")

    assert call.result()


def test_a_token_that_was_revoked_during_the_sleep_is_refused(sleeper, reader):
    token = sleeper.client.issue_token()
    put_to_sleep(sleeper)

    assert sleeper.change("revoke-access") == "succeeded"

    assert replace(sleeper.client, issue_token=lambda: token)._send("GET", "topology", b"").status == 401
    assert REVOCATIONS in sleeper.namespace.get("pod/engine-0")["metadata"]["annotations"]
    sleeper.client = connect(sleeper.flowplane, reader, sleeper.id)


def test_a_sleeper_wakes_when_its_owner_no_longer_accepts_lost_webhooks(sleeper, reader):
    reader.api("PATCH", f"/clusters/{sleeper.id}", {"sleeps_with_webhooks": True})
    sleeper.client.start_instance()
    put_to_sleep(sleeper)

    reader.api("PATCH", f"/clusters/{sleeper.id}", {"sleeps_with_webhooks": False})

    wait_until(lambda: sleeper.has_pod)


def test_a_suspension_wins_over_a_wake(sleeper):
    put_to_sleep(sleeper)
    with ThreadPoolExecutor(1) as threads:
        threads.submit(sleeper.client.shake_hands)

        assert sleeper.change("suspend") == "succeeded"

    # Kubernetes still lists a pod for a moment after its container has ended.
    phases = {pod["status"]["phase"] for pod in sleeper.namespace.get("pods")["items"]}
    assert phases <= {"Succeeded", "Failed"}
    assert (sleeper.replicas, sleeper.wake_at) == (0, None)
    assert sleeper.change("resume") == "succeeded"


def test_a_sleeper_that_is_suspended_never_wakes(sleeper):
    put_to_sleep(sleeper)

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


def test_without_the_waker_an_alert_opens_and_an_operation_still_wakes(sleeper, flowplane):
    put_to_sleep(sleeper)

    with stopped(flowplane, "waker"):
        assert sleeper.change("backups") == "succeeded"
        poll_slowly(lambda: list_alerts(flowplane) & {"waker", "edge_down"} == {"waker"})

    poll_slowly(lambda: "waker" not in list_alerts(flowplane))


@pytest.mark.parametrize("replicas", [0, 2])
def test_the_waker_may_neither_stop_nor_multiply_an_engine(sleeper, flowplane, replicas):
    script = SCALE.format(sleeper.namespace.name, replicas)

    assert "The waker may only start" in run_in(flowplane, "waker", "python", "-c", script)


@contextmanager
def full_machine(kubernetes, flowplane, *, evicted_mib=0):
    """Give a pod all the memory that is left on Flowplane's machine, and that of some placeholders."""
    (pod,) = flowplane.get("pods", "-l", "app.kubernetes.io/component=edge")["items"]
    machine = pod["spec"]["nodeName"]
    pods = kubernetes.api.request("GET", f"/api/v1/pods?fieldSelector=spec.nodeName={machine}")
    free_mib = to_mib(kubernetes.get(f"node/{machine}")["status"]["allocatable"]["memory"]) - sum_requests_mib(pods)
    spec = flowplane.get("podtemplate/headroom")["template"]["spec"]
    del spec["priorityClassName"]
    spec["containers"][0]["resources"] = {"requests": {"memory": f"{free_mib + evicted_mib - 200}Mi"}}
    filler = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "filler"}, "spec": spec}
    flowplane.kubectl("create", "-f", "-", objects=json.dumps(filler))
    try:
        wait_until(lambda: flowplane.get("pod/filler")["status"]["phase"] == "Running")
        yield
    finally:
        flowplane.delete_pod("filler")


def list_placeholders(flowplane):
    return flowplane.get("pods", "-l", "app.kubernetes.io/component=headroom")["items"]


def test_a_full_region_gives_its_headroom_to_a_wake_and_not_to_a_new_cluster(kubernetes, flowplane, reader, sleeper):
    put_to_sleep(sleeper)
    wait_until(lambda: [pod["status"]["phase"] for pod in list_placeholders(flowplane)] == ["Running"])
    with full_machine(kubernetes, flowplane):
        created = reader.create_cluster(region="trial", plan_type="micro")
        operation = f"/operations/{created['operation']['id']}"
        poll_slowly(lambda: "no_capacity" in str(reader.api("GET", operation)["error"]))

        sleeper.client.start_instance()

        reader.delete_cluster(created["cluster"]["id"])


def test_a_wake_without_room_is_an_outage_until_there_is_room(kubernetes, flowplane, reader, sleeper):
    key = sleeper.client.start_instance()
    put_to_sleep(sleeper)
    wait_until(lambda: [pod["status"]["phase"] for pod in list_placeholders(flowplane)] == ["Running"])
    kept_mib = sum_requests_mib({"items": list_placeholders(flowplane)})

    with ThreadPoolExecutor(1) as threads, full_machine(kubernetes, flowplane, evicted_mib=kept_mib):
        threads.submit(sleeper.client.shake_hands)
        shown = reader.wait_for_phase(sleeper.id, "unhealthy", seconds=180)
        assert "The region has no memory to wake this cluster." in str(shown["conditions"])
        poll_slowly(lambda: "unhealthy" in list_alerts(flowplane))

    reader.wait_for_phase(sleeper.id, "healthy")
    assert sleeper.client.has_instance(key)
