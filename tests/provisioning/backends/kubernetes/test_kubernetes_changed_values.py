"""A region's changed values reach its sleepers, and a corrected value heals what the wrong one has reached."""

import time
from dataclasses import replace
from types import SimpleNamespace

import pytest

from common.errors import Permanent
from flowplane_shared.sleep import SleepPhase
from provisioning import conditions
from provisioning.backends.engine.node import NodeStatus
from provisioning.backends.engine.stores.encryption import SEALING_KEYS_DRIFT
from provisioning.backends.kubernetes import sleep, unbound_claims
from provisioning.backends.kubernetes.backend import KubernetesBackend
from provisioning.backends.kubernetes.client.errors import ObjectChanged
from provisioning.backends.kubernetes.failed_starts import FAILED_START_DRIFT
from provisioning.backends.kubernetes.objects.kinds import labels
from provisioning.backends.kubernetes.objects.names import POD_VALUES, SYSTEM, WAKE_AT
from provisioning.backends.kubernetes.workload import read_workload
from provisioning.domain.spec import DesiredRelease, Lifecycle
from tests.charts.cases import merged
from tests.engine_releases import LATER_RELEASE
from tests.provisioning.backends.conftest import served_store
from tests.provisioning.backends.contract import await_observed, converge, with_retries
from tests.provisioning.backends.contract_harnesses import new_cluster, reconcile_fully
from tests.provisioning.backends.kubernetes_harness import REPLICATED, SMALL, KubernetesHarness, make_settings
from tests.waiting import wait_until

pytestmark = pytest.mark.kubernetes

MISTYPED = {"scheduling": {"nodeSelector": {"pool": "no-such-pool"}}}
HARMLESS = {"podLabels": {"pool": "second"}}


@pytest.fixture(scope="module")
def harness(kubernetes, tmp_path_factory):
    return KubernetesHarness(make_settings(kubernetes, tmp_path_factory.mktemp("region")), kubernetes)


def with_values(harness, values):
    """Return the backend of a process that was restarted with these further values."""
    return KubernetesBackend(replace(harness.settings, values=merged(harness.settings.values, values)))


def read(harness, desired):
    return with_retries(read_workload, harness.backend._api, desired.cluster_id)


def put_to_sleep(harness, desired):
    """A simulated pod has no engine that could agree, so only that answer is made up."""
    reconcile_fully(harness, desired)
    harness.await_serving(desired)
    fenced = harness.backend._writer.acquire(desired, harness.next_token())
    node = SimpleNamespace(sleep=lambda: int(time.time()) + 86400)
    assert sleep.put_to_sleep(harness.backend._api, fenced, read(harness, desired), node, with_webhooks=False)
    wait_until(lambda: not read(harness, desired).pods, "The end of the pod")


def await_unscheduled(harness, desired, node_id):
    def is_unscheduled():
        pod = read(harness, desired).pods.get(node_id)
        return pod and pod.is_unschedulable

    wait_until(is_unscheduled, "The scheduler's refusal")


def list_volumes(harness, desired):
    return {node_id: claim["metadata"]["uid"] for node_id, claim in read(harness, desired).node_claims.items()}


def test_a_sleeper_gets_new_values_and_repairs_without_a_wake(harness):
    with new_cluster(harness) as desired:
        put_to_sleep(harness, desired)
        wake_at = read(harness, desired).wake_at
        assert harness.backend.observe(desired).drift == ""
        harness.namespace(desired).kubectl("delete", "resourcequota", "--all")
        changed = with_values(harness, HARMLESS)
        observed = changed.observe(desired)
        assert (observed.has_outdated_settings, observed.repairs_asleep) == (True, True)
        assert "without a wake" in str(conditions.derive(desired, observed, None, deletion_requested=False))

        observed = converge(changed, desired, harness.next_token)

        assert (observed.sleep.phase, observed.has_outdated_settings) == (SleepPhase.ASLEEP, False)
        workload = read(harness, desired)
        assert (workload.replicas, workload.wake_at) == (0, wake_at)
        assert workload.template.raw["metadata"]["labels"]["pool"] == "second"
        assert harness.namespace(desired).get("resourcequota")["items"]


def test_a_value_that_changes_no_pod_changes_only_the_full_digest(harness):
    changed = with_values(harness, {"storage": {"className": "encrypted"}})

    assert changed.read_start_digest() == harness.backend.read_start_digest()
    assert changed.read_full_digest() != harness.backend.read_full_digest()


def count_requests(backend, desired):
    before = backend.requests
    backend.observe(desired)
    return backend.requests - before


def test_a_sleeper_costs_fewer_requests_than_an_idle_cluster(harness):
    with new_cluster(harness) as desired:
        reconcile_fully(harness, desired)
        harness.await_serving(desired)
        idle = count_requests(harness.backend, desired)
        put_to_sleep(harness, desired)
        on_trial = replace(desired, tried_settings=harness.settings.start_digest)

        assert count_requests(harness.backend, desired) < idle
        assert count_requests(with_values(harness, HARMLESS), on_trial) < idle


@pytest.mark.parametrize("is_asleep", [True, False])
def test_untried_values_reach_no_template_but_other_drift_is_repaired(harness, is_asleep):
    with new_cluster(harness) as desired:
        reconcile_fully(harness, desired)
        harness.await_serving(desired)
        if is_asleep:
            put_to_sleep(harness, desired)
        template = read(harness, desired).template
        harness.namespace(desired).kubectl("delete", "networkpolicy", "--all")
        on_trial = replace(desired, tried_settings=harness.settings.start_digest)

        observed = converge(with_values(harness, MISTYPED), on_trial, harness.next_token)

        assert observed.has_outdated_settings
        assert read(harness, desired).template == template
        assert harness.namespace(desired).get("networkpolicy")["items"]


def test_a_template_keeps_the_secret_that_untried_values_no_longer_name(harness):
    harness.cluster.inside(SYSTEM).kubectl("create", "secret", "generic", "first-registry")
    settings = replace(harness.settings, values=merged(harness.settings.values, naming_secret("first-registry")))
    before = KubernetesHarness(settings, harness.cluster)
    with new_cluster(before) as desired:
        put_to_sleep(before, desired)
        before.namespace(desired).kubectl("delete", "networkpolicy", "--all")
        mistyped = with_values(harness, naming_secret("frist-registry"))

        converge(mistyped, replace(desired, tried_settings=settings.start_digest), before.next_token)

        assert before.namespace(desired).get("secret/first-registry")


def await_pods(harness, desired):
    """Return the cluster's pods once all are ready with this state."""

    def list_current():
        pods = [pod for pod in read(harness, desired).pods.values() if pod.is_ready and pod.is_current(desired)]
        return pods if len(pods) == desired.size.nodes else None

    return wait_until(list_current, "The start of all pods")


@pytest.mark.parametrize("size", [SMALL, REPLICATED], ids=["single", "replicated"])
def test_a_restart_keeps_the_earlier_values_unless_it_is_meant_to_try_the_present_ones(harness, size):
    with new_cluster(harness, size=size) as desired:
        reconcile_fully(harness, desired)
        with_retries(harness.backend.store_settings)
        changed = KubernetesHarness(
            replace(harness.settings, values=merged(harness.settings.values, HARMLESS)), harness.cluster
        )
        changed.next_token = harness.next_token
        with_retries(changed.backend.store_settings)
        restarted = replace(desired, requested_restarts=1, tried_settings=harness.settings.start_digest)

        observed = reconcile_fully(changed, restarted)

        assert (observed.has_outdated_settings, observed.drift) == (True, "")
        assert not any("pool" in labels(pod.raw) for pod in await_pods(harness, restarted))

        trial = replace(restarted, requested_restarts=2, tries_settings=True)
        assert not reconcile_fully(changed, trial).has_outdated_settings
        assert all(labels(pod.raw)["pool"] == "second" for pod in await_pods(harness, trial))


def test_a_cluster_resumes_although_the_chart_refuses_the_untried_values(harness):
    with new_cluster(harness) as desired:
        reconcile_fully(harness, desired)
        with_retries(harness.backend.store_settings)
        reconcile_fully(harness, replace(desired, lifecycle=Lifecycle.SUSPENDED))
        changed = with_values(harness, {"scheduling": {"nodeSelecter": {"pool": "second"}}})
        resumed = replace(desired, tried_settings=harness.settings.start_digest)
        with pytest.raises(Permanent):
            changed.check_move(resumed)

        assert changed.observe(resumed).exists
        with_retries(lambda: changed.start(resumed, [0], fencing_token=harness.next_token()))

        assert len(await_pods(harness, resumed)) == 1


def test_the_region_keeps_only_the_present_values_and_those_in_use(harness):
    unused, present = (with_values(harness, {"podLabels": {"pool": name}}) for name in ("unused", "present"))
    with new_cluster(harness) as desired:
        reconcile_fully(harness, desired)

        for backend in (harness.backend, unused, present):
            with_retries(backend.store_settings)

        stored = harness.cluster.inside(SYSTEM).get(f"configmap/{POD_VALUES}")["data"]
        assert [it.read_start_digest() in stored for it in (harness.backend, unused, present)] == [True, False, True]


def naming_secret(name):
    return {"image": {"pullSecrets": [name]}}


def test_a_repair_does_not_stop_a_cluster_that_has_just_woken(harness):
    with new_cluster(harness) as desired:
        put_to_sleep(harness, desired)
        changed = with_values(harness, HARMLESS)
        fenced = changed._writer.acquire(desired, harness.next_token())
        asleep = read(harness, desired)
        harness.namespace(desired).kubectl("scale", "statefulset/engine", "--replicas=1")

        with pytest.raises(ObjectChanged):
            changed._writer.apply_around_pods(desired, fenced, asleep)

        assert read(harness, desired).replicas == 1


def test_new_sealing_keys_wait_for_a_wake_and_come_after_the_values(harness, tmp_path):
    with served_store(tmp_path) as store:
        network = {"backupStore": {"network": {"cidr": "127.0.0.1/32", "port": 9000}}}
        settings = replace(harness.settings, values=merged(harness.settings.values, network))
        before = KubernetesHarness(replace(settings, store=replace(store, master_keys=("a" * 50,))), harness.cluster)
        rotated = replace(store, master_keys=("b" * 50, "a" * 50))
        after = KubernetesBackend(replace(settings, store=rotated, values=merged(settings.values, HARMLESS)))
        with new_cluster(before) as desired:
            put_to_sleep(before, desired)

            observed = converge(after, desired, before.next_token, lambda observed: not observed.repairs_asleep)

            assert (observed.drift, observed.has_outdated_settings) == (SEALING_KEYS_DRIFT, False)


def test_a_corrected_value_heals_a_sleeper_that_woke_with_the_wrong_one(harness):
    with new_cluster(harness) as desired:
        put_to_sleep(harness, desired)
        volumes = list_volumes(harness, desired)
        converge(with_values(harness, MISTYPED), desired, harness.next_token)
        harness.namespace(desired).kubectl("scale", "statefulset/engine", "--replicas=1")
        await_unscheduled(harness, desired, 0)

        converge(harness.backend, desired, harness.next_token, lambda it: it.available and not it.sleep.is_away)

        assert list_volumes(harness, desired) == volumes


def test_a_corrected_value_heals_a_rolling_restart_that_the_wrong_one_has_halted(harness):
    with new_cluster(harness, size=REPLICATED) as desired:
        reconcile_fully(harness, desired)
        harness.await_serving(desired)
        volumes = list_volumes(harness, desired)
        mistyped = with_values(harness, MISTYPED)
        restarted = replace(desired, requested_restarts=1)
        with_retries(mistyped.stop, restarted, [2], fencing_token=harness.next_token())
        await_unscheduled(harness, restarted, 2)
        assert mistyped.observe(restarted).drift == "", "another pod with the same values would not start either"
        assert mistyped.read_figures(desired.cluster_id, 2).status is NodeStatus.NO_RESPONSE

        observed = reconcile_fully(harness, restarted)

        assert all(node.healthy and node.digest == restarted.digest for node in observed.nodes)
        assert not observed.has_outdated_settings
        assert list_volumes(harness, desired) == volumes


def test_a_corrected_value_heals_a_cluster_without_a_majority_while_a_change_waits(harness):
    with new_cluster(harness, size=REPLICATED) as desired:
        reconcile_fully(harness, desired)
        harness.await_serving(desired)
        volumes = list_volumes(harness, desired)
        converge(with_values(harness, MISTYPED), desired, harness.next_token)
        for node_id in (1, 2):
            harness.namespace(desired).delete_pod(f"engine-{node_id}")
            await_unscheduled(harness, desired, node_id)
        restarted = replace(desired, requested_restarts=1)

        observed = reconcile_fully(harness, restarted)

        assert all(node.healthy and node.digest == restarted.digest for node in observed.nodes)
        assert list_volumes(harness, desired) == volumes


def test_a_corrected_value_heals_a_pod_with_its_earlier_release_while_an_upgrade_waits_for_all_nodes(harness):
    with new_cluster(harness, size=REPLICATED) as desired:
        reconcile_fully(harness, desired)
        harness.await_serving(desired)
        converge(with_values(harness, MISTYPED), desired, harness.next_token)
        harness.namespace(desired).delete_pod("engine-1")
        await_unscheduled(harness, desired, 1)
        upgraded = replace(desired, release=DesiredRelease(LATER_RELEASE), may_roll_back=True)
        assert harness.backend.observe(upgraded).drift == FAILED_START_DRIFT

        with_retries(harness.backend.repair, upgraded, fencing_token=harness.next_token())

        wait_until(lambda: sum(pod.is_ready for pod in read(harness, desired).pods.values()) == 3, "The new pod")
        assert all(pod.is_current(desired) for pod in read(harness, desired).pods.values())


@pytest.mark.parametrize("size", [SMALL, REPLICATED], ids=["single", "replicated"])
def test_a_corrected_storage_class_heals_a_new_cluster(harness, size, monkeypatch):
    monkeypatch.setattr(unbound_claims, "LATE_SECONDS", -1)
    mistyped = with_values(harness, {"storage": {"className": "encrpyted"}})
    with new_cluster(harness, size=size) as desired:
        with_retries(mistyped.start, desired, desired.node_ids, fencing_token=harness.next_token())
        for node_id in desired.node_ids:
            await_unscheduled(harness, desired, node_id)
        assert mistyped.observe(desired).drift == ""

        observed = reconcile_fully(harness, desired)

        assert all(node.healthy for node in observed.nodes)
        volumes = list_volumes(harness, desired)
        converge(mistyped, desired, harness.next_token)
        assert list_volumes(harness, desired) == volumes, "a claim with a volume stays, whatever its class"


def test_a_corrected_class_heals_a_load_balancer_that_has_no_address(harness):
    def with_class(name):
        return with_values(harness, {"edge": {"kind": "loadBalancer", "loadBalancer": {"className": name}}})

    with new_cluster(harness) as desired:
        with_retries(with_class("cloud.test/nbl").start, desired, [0], fencing_token=harness.next_token())
        namespace = harness.namespace(desired)

        converge(with_class("cloud.test/nlb"), desired, harness.next_token)

        corrected = namespace.get("service/gateway")
        assert corrected["spec"]["loadBalancerClass"] == "cloud.test/nlb"
        with pytest.raises(Permanent, match="rejected"):
            with_class("no class").repair(desired, fencing_token=harness.next_token())
        address = '{"status": {"loadBalancer": {"ingress": [{"ip": "192.0.2.7"}]}}}'
        namespace.kubectl("patch", "service/gateway", "--subresource=status", "--type=merge", "--patch", address)
        with pytest.raises(Permanent, match="has an address"):
            with_class("cloud.test/other").repair(desired, fencing_token=harness.next_token())
        assert namespace.get("service/gateway")["metadata"]["uid"] == corrected["metadata"]["uid"]


@pytest.mark.parametrize(
    ("value", "field"),
    [
        ({"className": "cloud.test/nbl"}, "loadBalancerClass"),
        ({"sourceRanges": ["192.0.2.0/24"]}, "loadBalancerSourceRanges"),
    ],
)
def test_a_removed_value_leaves_the_load_balancer(harness, value, field):
    before = with_values(harness, {"edge": {"kind": "loadBalancer", "loadBalancer": value}})
    with new_cluster(harness) as desired:
        with_retries(before.start, desired, [0], fencing_token=harness.next_token())
        converge(before, desired, harness.next_token)
        assert field in harness.namespace(desired).get("service/gateway")["spec"]

        converge(with_values(harness, {"edge": {"kind": "loadBalancer"}}), desired, harness.next_token)

        assert field not in harness.namespace(desired).get("service/gateway")["spec"]


def test_a_sleeper_without_its_volume_can_be_kept_from_waking(harness):
    with new_cluster(harness) as desired:
        put_to_sleep(harness, desired)
        harness.namespace(desired).kubectl("delete", "pvc", "--all")
        await_observed(harness.backend, desired, lambda observed: observed.sleep.lacks_data)

        with_retries(harness.backend.stop, desired, [0], fencing_token=harness.next_token())

        assert WAKE_AT not in harness.namespace(desired).get("statefulset/engine")["metadata"]["annotations"]
        assert not harness.backend.observe(desired).sleep.lacks_data
