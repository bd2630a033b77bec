"""An operator changes the engines' node selector, and does nothing else. Each test goes on from the one before it.

The testbed has one real machine, so a pool of machines is a label on it.
"""

import json

import pytest

from provisioning.backends.engine import sample_client
from tests.charts.trial import commands
from tests.charts.trial.pods import list_alerts, run_sql
from tests.charts.trial.sleepers import SOON_SECONDS, create_sleepers, put_to_sleep
from tests.charts.trial.terminal import is_console_served, poll_slowly
from tests.provisioning.backends.kubernetes_faults import find_volume

pytestmark = [pytest.mark.kubernetes, pytest.mark.chaos, pytest.mark.timeout(1800)]

FIRST, SECOND, MISTYPED = "first-pool", "second-pool", "secnod-pool"
# The charts accept this value, and the API server does not.
REJECTED = "networkPolicy.managementFrom[0].ipBlock.cidr=10.0.0.0/33"
ZONE = "north-b"


class Region:
    """The trial's region, as its operator sees and changes it."""

    def __init__(self, terminal, flowplane):
        self._terminal = terminal
        self._flowplane = flowplane

    def add_pool(self, pool):
        self._flowplane.cluster.kubectl("label", "nodes", "-l", "type!=simulated", f"{pool}=yes", "--overwrite")

    def remove_pool(self, pool):
        self._flowplane.cluster.kubectl("label", "nodes", "-l", "type!=simulated", f"{pool}-")

    def select_pool(self, pool, *other_values):
        values = (f"scheduling.nodeSelector.{pool}=yes", *other_values)
        self._terminal.run(" ".join([commands.UPGRADE.strip(), *(f"--set 'region.values.{it}'" for it in values)]))
        poll_slowly(is_console_served)

    def let_half_an_hour_pass(self):
        """Flowplane restarts a cluster at most once in that time."""
        run_sql(self._flowplane, "UPDATE provisioning_operation SET created_at = created_at - interval '30 minutes'")

    def read_start_outcome(self):
        """Return how the start in the latest self-test has ended, or ""."""
        outcome = "results -> 'start' ->> 'outcome'"
        return run_sql(self._flowplane, f"SELECT {outcome} FROM provisioning_selftest ORDER BY created_at DESC LIMIT 1")


def pool_in(spec):
    return next(iter(spec.get("nodeSelector", {})), "")


def read_template_pool(namespace):
    return pool_in(namespace.get("statefulset/engine")["spec"]["template"]["spec"])


def list_ready_pools(namespace):
    """Return the pool of each pod that is ready."""
    pods = namespace.get("pods")["items"]
    return [pool_in(pod["spec"]) for pod in pods if has_condition(pod, "Ready", "True")]


def list_unscheduled(namespace):
    pods = namespace.get("pods")["items"]
    return [pod["metadata"]["name"] for pod in pods if has_condition(pod, "PodScheduled", "False")]


def has_condition(pod, kind, status):
    return any((it["type"], it["status"]) == (kind, status) for it in pod["status"].get("conditions", ()))


def bind_volume_to_zone(namespace):
    """The machine counts as in that zone while it has a label with the zone's name."""
    term = {"matchExpressions": [{"key": ZONE, "operator": "In", "values": [ZONE]}]}
    change = json.dumps({"spec": {"nodeAffinity": {"required": {"nodeSelectorTerms": [term]}}}})
    namespace.cluster.kubectl("patch", "pv", find_volume(namespace, 0)["metadata"]["name"], "-p", change)


def list_claims(*namespaces):
    return [claim["metadata"]["uid"] for namespace in namespaces for claim in namespace.get("pvc")["items"]]


@pytest.fixture(scope="module", autouse=True)
def patient_client():
    """A pod starts slowly on a busy machine. The client never repeats a call."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(sample_client, "_TIMEOUT_SECONDS", 120)
        yield


@pytest.fixture(scope="module")
def region(terminal, flowplane, reader, engines):
    """The region on its first pool. Its replicated cluster has just restarted for that."""
    found = Region(terminal, flowplane)
    run_sql(flowplane, "UPDATE billing_plan SET max_clusters = 6")
    found.let_half_an_hour_pass()
    found.add_pool(FIRST)
    found.select_pool(FIRST)
    poll_slowly(lambda: list_ready_pools(engines) == [FIRST] * 3)
    yield found
    for pool in (FIRST, SECOND, ZONE):
        found.remove_pool(pool)


@pytest.fixture(scope="module")
def singles(region, flowplane, reader):
    """Three clusters with one node, each with the key of its instance."""
    found = create_sleepers(flowplane, reader, 3, "micro")
    yield [(single, single.client.start_instance()) for single in found]
    for single in found:
        reader.delete_cluster(single.id)


@pytest.fixture(scope="module")
def sleepers(singles):
    for sleeper, _ in singles[:2]:
        sleeper.doze_after(SOON_SECONDS)
    return singles[:2]


@pytest.fixture(scope="module")
def awake(singles):
    return singles[2]


def test_sleepers_wake_on_a_pool_that_has_replaced_theirs(region, sleepers, awake, flowplane, operator):
    put_to_sleep(*(sleeper for sleeper, _ in sleepers))
    wake_times = [sleeper.wake_at for sleeper, _ in sleepers]
    first, second = (sleeper.namespace for sleeper, _ in sleepers)
    bind_volume_to_zone(second)
    region.add_pool(SECOND)

    region.select_pool(SECOND)

    poll_slowly(lambda: "settings" in list_alerts(flowplane))
    poll_slowly(lambda: read_template_pool(first) == SECOND)
    poll_slowly(lambda: f"select no machine in {ZONE}" in operator.page("/operator/"))
    assert read_template_pool(second) == FIRST
    flowplane.cluster.kubectl("label", "nodes", "-l", "type!=simulated", f"{ZONE}={ZONE}")
    poll_slowly(lambda: all(read_template_pool(it.namespace) == SECOND for it, _ in (*sleepers, awake)))
    assert region.read_start_outcome() == "passed", "the replicated cluster may not restart again so soon"
    assert [(sleeper.wake_at, sleeper.replicas) for sleeper, _ in sleepers] == [(it, 0) for it in wake_times]
    region.remove_pool(FIRST)
    for sleeper, key in sleepers:
        assert sleeper.client.has_instance(key)
        assert pool_in(sleeper.namespace.get("pod/engine-0")["spec"]) == SECOND


def test_a_mistyped_value_stops_one_pod_and_reaches_no_other_cluster(region, sleepers, awake, engines):
    put_to_sleep(*(sleeper for sleeper, _ in sleepers))
    region.select_pool(MISTYPED)
    region.let_half_an_hour_pass()

    poll_slowly(lambda: list_unscheduled(engines) == ["engine-2"])
    poll_slowly(lambda: region.read_start_outcome() == "failed")

    assert len(list_ready_pools(engines)) == 2
    assert {read_template_pool(it.namespace) for it, _ in (*sleepers, awake)} == {SECOND}
    sleeper, key = sleepers[0]
    assert sleeper.client.has_instance(key)


def test_a_resumption_keeps_the_earlier_values_while_the_present_ones_are_untried(awake):
    single, key = awake

    assert [single.change("suspend"), single.change("resume")] == ["succeeded"] * 2

    assert list_ready_pools(single.namespace) == [SECOND]
    assert single.client.has_instance(key)


def test_a_corrected_value_heals_every_cluster_that_the_wrong_one_has_reached(
    region, sleepers, awake, reader, cluster, engines, flowplane
):
    stopped = [*sleepers, awake]
    unbound, bound, third = (single.namespace for single, _ in stopped)
    namespaces = [engines, unbound, bound, third]
    claims = list_claims(*namespaces)
    assert [single.change("suspend") for single, _ in stopped] == ["succeeded"] * 3
    region.remove_pool(SECOND)
    resumes = [reader.api("POST", f"/clusters/{single.id}/resume", {}) for single, _ in stopped]
    # A node that cannot start with its earlier values gets the present ones, unless they are known to lack its zone.
    poll_slowly(lambda: all(read_template_pool(it) == MISTYPED for it in (engines, unbound, third)))
    poll_slowly(lambda: all(map(list_unscheduled, namespaces)))
    assert read_template_pool(bound) == SECOND
    region.add_pool(SECOND)

    region.select_pool(SECOND)

    poll_slowly(lambda: list_ready_pools(engines) == [SECOND] * 3)
    assert [reader.wait_for_operation(it)["state"] for it in resumes] == ["succeeded"] * 3
    assert all(single.client.has_instance(key) for single, key in stopped)
    reader.wait_for_phase(cluster.removeprefix("/clusters/"), "healthy")
    assert list_claims(*namespaces) == claims
    poll_slowly(lambda: "settings" not in list_alerts(flowplane))


def test_a_resumption_that_has_stalled_on_a_rejected_value_completes_once_that_is_corrected(region, awake, reader):
    single, key = awake
    assert single.change("suspend") == "succeeded"
    region.select_pool(SECOND, REJECTED)
    resumption = reader.api("POST", f"/clusters/{single.id}/resume", {})
    assert reader.wait_for_operation(resumption)["state"] == "failed"

    region.select_pool(SECOND)

    poll_slowly(lambda: reader.api("GET", f"/operations/{resumption['id']}")["state"] == "succeeded")
    assert single.client.has_instance(key)
