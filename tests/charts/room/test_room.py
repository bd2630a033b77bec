"""A sleeper finds room in a region that new clusters have filled."""

import json
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import replace
from urllib.request import urlopen

import pytest

from common.errors import Temporary
from provisioning.backends.kubernetes.checks.zone_checks import ZONE_CHECKS
from provisioning.backends.kubernetes.objects.names import cluster_of_namespace, namespace_of
from provisioning.backends.kubernetes.reservation import SCHEDULING_SECONDS
from provisioning.domain.operator_notes import with_plain_notes, without_notes
from provisioning.domain.sleep import Room
from provisioning.domain.spec import Lifecycle
from provisioning.planner import StartEngine, next_action
from tests.charts.cases import get_object
from tests.charts.room.region import NAMESPACE, as_list, next_token, wait_until
from tests.kubernetes import KubectlError, Kubernetes
from tests.provisioning.backends.contract import converge, with_retries
from tests.provisioning.backends.kubernetes_harness import REPLICATED

pytestmark = [pytest.mark.kubernetes, pytest.mark.timeout(600)]


def test_the_last_new_cluster_leaves_the_room_of_a_sleeper(region):
    machine = region.add_machine("a", 3 * 640)
    (sleeper,) = region.add_sleepers("a")
    region.await_room((machine, 640))

    assert region.fill() == 2

    assert region.wake_on(sleeper) == machine


def test_new_clusters_that_come_together_leave_it_too(region):
    machine = region.add_machine("a", 3 * 640)
    (sleeper,) = region.add_sleepers("a")
    region.await_room((machine, 640))

    with ThreadPoolExecutor(6) as threads:
        refusals = list(threads.map(region.try_start, [region.desired() for _ in range(6)]))

    assert refusals.count(None) == 2
    assert region.wake_on(sleeper) == machine


def test_a_slot_for_its_disk_is_kept_on_machines_with_much_free_memory(region):
    machine = region.add_machine("a", 14_000, slots=3)
    first, second = region.add_sleepers("a", 2)
    region.await_room((machine, 640))

    assert region.fill() == 2
    assert region.try_start(region.desired()).details["resource"] == "disk_slot"

    assert region.wake_on(first) == machine
    region.await_room(("", 640))
    region.wake(second)
    wait_until(lambda: region.list_engines(second)[0].missing_room is Room.DISK_SLOT)


def test_room_is_kept_in_each_zone_with_sleepers_and_in_no_other(region):
    a, b, _ = (region.add_machine(zone, 2 * 640) for zone in "abc")
    sleepers = region.add_sleepers("a", 3)[0], region.add_sleepers("b", 3)[0]
    region.await_room((a, 640), (b, 640))

    assert region.fill() == 4

    assert [region.wake_on(sleeper) for sleeper in sleepers] == [a, b]


def test_the_largest_sleeper_keeps_its_room_on_one_machine_while_a_small_one_wakes(region):
    large_machine = region.add_machine("a", 4096 + 600)
    (large,) = region.add_sleepers("a", memory_mib=4096)
    region.await_room((large_machine, 4096))
    small_machine = region.add_machine("a", 2 * 640)
    small = region.add_sleepers("a", 30)[0]
    region.await_room((large_machine, 4096), (small_machine, 640))

    assert region.fill() == 1

    assert region.wake_on(small) == small_machine
    assert region.wake_on(large) == large_machine


def test_a_zone_whose_sleepers_lack_room_is_closed_and_the_others_stay_open(region, wakers):
    region.add_machine("a", 2000)
    other = region.add_machine("b", 640)
    region.add_sleepers("a", memory_mib=4096)
    region.await_room(("", 4096))
    first, second = region.desired(), region.desired()

    assert region.try_start(first) is None
    refusal = region.try_start(second)

    assert region.list_machines(first) == [other]
    assert "They lack room in a." in with_plain_notes(refusal.message)
    assert without_notes(refusal.message).startswith("The region has no room for this.")
    with urlopen(wakers) as metrics:
        assert b"\nflowplane_waker_unplaced_placeholders 1.0" in metrics.read()


def test_a_refused_cluster_asks_for_a_machine_and_starts_on_it(region):
    machine = region.add_machine("a", 640)
    region.add_sleepers("a")
    region.await_room((machine, 640))
    desired = region.desired()
    namespace = region.cluster.inside(namespace_of(desired.cluster_id))
    assert region.try_start(desired)
    (waiting,) = namespace.get("pods")["items"]
    # The Cluster Autoscaler ignores pods below this priority.
    assert waiting["spec"]["priority"] >= -10
    assert isinstance(next_action(desired, region.backend.observe(desired)), StartEngine)

    added = region.add_machine("b", 640)
    converge(region.backend, desired, next_token)

    assert region.list_machines(desired) == [added]
    assert [it["metadata"]["name"] for it in namespace.get("statefulsets,pods")["items"]] == ["engine", "engine-0"]
    region.await_room((machine, 640))


def test_a_cluster_that_is_suspended_while_it_waits_asks_for_no_machine(region):
    machine = region.add_machine("a", 640)
    region.add_sleepers("a")
    region.await_room((machine, 640))
    desired = region.desired()
    assert region.try_start(desired)
    suspended = replace(desired, lifecycle=Lifecycle.SUSPENDED)

    assert converge(region.backend, suspended, next_token).has_reservation
    region.backend.end_reservation(suspended, fencing_token=next_token())

    wait_until(lambda: not region.cluster.inside(namespace_of(desired.cluster_id)).get("statefulsets,pods")["items"])


def test_a_corrected_value_admits_a_cluster_that_the_wrong_one_kept_waiting(region):
    machine = region.add_machine("a", 2 * 640)
    region.add_sleepers("a")
    region.await_room((machine, 640))
    desired = region.desired()
    mistyped = region.backend_with({"storage": {"className": "diks"}})
    with pytest.raises(Temporary):
        mistyped.start(desired, desired.node_ids, fencing_token=next_token())

    assert region.try_start(desired) is None


def test_all_nodes_of_a_new_cluster_need_free_room_and_are_still_spread(region):
    machines = [region.add_machine(zone, 640 * pods) for zone, pods in zip("abc", (9, 1, 2), strict=True)]
    region.add_sleepers("c")
    region.await_room((machines[2], 640))
    spread = region.desired(REPLICATED)

    assert region.try_start(spread) is None
    assert region.try_start(region.desired(replace(REPLICATED, memory_mib=2048)))

    assert region.list_machines(spread) == machines
    region.await_room((machines[2], 640))


def test_a_recovery_may_take_the_room(region):
    machine = region.add_machine("a", 640)
    region.add_sleepers("a")
    region.await_room((machine, 640))

    assert region.try_start(replace(region.desired(), requires_data=True)) is None


def test_the_room_follows_a_sleeper_to_another_pool(region):
    old = region.add_machine("a", 640)
    (sleeper,) = region.add_sleepers("a")
    region.await_room((old, 640))
    new = region.add_machine("a", 640, pool="new", taints=[{"key": "engines", "effect": "NoSchedule"}])
    region.delete("", f"node/{old}")

    region.change_pod(sleeper, lambda pod: pod.update(nodeSelector={"pool": "new"}))
    region.await_room(("", 640))
    region.change_pod(sleeper, lambda pod: pod.update(tolerations=[{"key": "engines", "operator": "Exists"}]))

    region.await_room((new, 640))
    wait_until(lambda: region.count_placeholder_disks() == 1)
    assert region.wake_on(sleeper) == new


def test_the_room_follows_a_resize_and_goes_with_the_sleeper_and_its_disk(region):
    machine = region.add_machine("a", 4096)
    (sleeper,) = region.add_sleepers("a", memory_mib=8192)
    region.await_room(("", 8192))

    for mib in (384, 4096):
        resources = {"requests": {"memory": f"{mib}Mi"}}
        region.change_pod(sleeper, lambda pod, it=resources: pod["containers"][0].update(resources=it))
        region.await_room((machine, mib))
    assert region.count_placeholder_disks() == 1

    region.delete(sleeper, "statefulset/engine")

    wait_until(lambda: not region.cluster.inside(NAMESPACE).get("statefulsets,pods,pvc")["items"])
    wait_until(lambda: not region.count_placeholder_disks())


def test_volumes_without_a_zone_get_their_room_anywhere(region):
    machine = region.add_machine("", 2 * 640)
    first, _ = region.add_sleepers("", 2)
    region.await_room((machine, 640))

    assert region.fill() == 1
    assert region.wake_on(first) == machine

    region.await_room(("", 640))
    assert region.try_start(region.desired())


def test_memory_is_kept_even_if_the_sleepers_class_creates_no_disks(region):
    machine = region.add_machine("a", 2 * 640)
    (sleeper,) = region.add_sleepers("a", storage_class="deleted")
    region.await_room(("", 640), (machine, 640))

    assert region.fill() == 1

    assert region.wake_on(sleeper) == machine


def test_the_placeholders_and_their_disks_go_with_the_charts_template(region, chart):
    machine = region.add_machine("a", 640)
    region.add_sleepers("a")
    region.await_room((machine, 640))

    region.delete(NAMESPACE, "podtemplate/headroom")
    try:
        wait_until(lambda: not region.cluster.inside(NAMESPACE).get("statefulsets,pods,pvc")["items"])
        wait_until(lambda: not region.count_placeholder_disks())
    finally:
        region.cluster.apply(as_list([get_object(chart, "PodTemplate", "headroom")]))

    region.await_room((machine, 640))


@pytest.mark.parametrize(
    ("own", "other", "missing_room"),
    [
        ((639, 9), (640, 9), Room.MEMORY),
        ((640, 0), (640, 9), Room.DISK_SLOT),
        ((640, 0), (639, 9), Room.SLOT_BESIDE_ROOM),
    ],
    ids=["memory", "slot", "slot, and memory in another zone"],
)
def test_a_wake_without_room_names_what_its_zone_lacks(region, own, other, missing_room):
    for zone, (memory_mib, slots) in zip("ab", (own, other), strict=True):
        region.add_machine(zone, memory_mib, slots=slots)
    (sleeper,) = region.add_sleepers("a")

    region.wake(sleeper)

    wait_until(lambda: region.list_engines(sleeper)[0].is_unschedulable)
    assert region.list_engines(sleeper)[0].missing_room is missing_room


def test_a_wake_in_a_zone_without_machines_says_so(region):
    region.add_machine("b", 640)
    (sleeper,) = region.add_sleepers("a")

    region.wake(sleeper)

    wait_until(lambda: region.explain(sleeper))
    assert without_notes(region.explain(sleeper)) == "The engine has no machine in the zone of its volume."


def test_values_are_found_to_lack_a_sleepers_zone_until_their_pool_has_a_machine_there(region):
    region.add_machine("x", 3000)
    region.add_machine("y", 3000)
    region.add_machine("x", 3000, pool="second")
    sleepers = [*region.add_sleepers("x"), *region.add_sleepers("y")]
    reached, stranded = map(cluster_of_namespace, sleepers)
    backend = region.backend_with({"scheduling": {"nodeSelector": {"pool": "second"}}})

    wait_until(lambda: with_retries(backend.find_lacking_zones).get(stranded) == "y")

    assert reached not in with_retries(backend.find_lacking_zones)
    region.add_machine("y", 3000, pool="second")
    wait_until(lambda: stranded not in with_retries(backend.find_lacking_zones))
    region.cluster.kubectl("delete", "namespace", ZONE_CHECKS, "--ignore-not-found")


def test_a_refused_pod_neither_passes_nor_fails_the_check_of_its_zone(region):
    region.add_machine("z", 3000)
    (sleeper,) = region.add_sleepers("z")
    region.cluster.kubectl("delete", "namespace", ZONE_CHECKS, "--ignore-not-found")
    region.cluster.kubectl("create", "namespace", ZONE_CHECKS)
    checks = region.cluster.inside(ZONE_CHECKS)
    checks.kubectl("create", "quota", "no-pods", "--hard=pods=0")
    backend = region.backend_with({"scheduling": {"nodeSelector": {"pool": "absent"}}})
    with suppress(Temporary):
        backend.find_lacking_zones()
    wait_until(lambda: any(event["reason"] == "FailedCreate" for event in checks.get("events")["items"]))
    time.sleep(SCHEDULING_SECONDS + 2)

    with pytest.raises(Temporary, match="not tried every zone"):
        backend.find_lacking_zones()

    checks.kubectl("delete", "quota", "no-pods")
    wait_until(lambda: with_retries(backend.find_lacking_zones).get(cluster_of_namespace(sleeper)) == "z")
    region.cluster.kubectl("delete", "namespace", ZONE_CHECKS)


def test_the_waker_may_write_nothing_but_placeholders(region, accounts):
    machine = region.add_machine("a", 640)
    (sleeper,) = region.add_sleepers("a")
    region.await_room((machine, 640))
    (live,) = region.cluster.inside(NAMESPACE).get("statefulsets")["items"]
    waker = Kubernetes(accounts["waker"]).api
    pod = "/spec/template/spec"

    def try_changed(path, value):
        changed = json.loads(json.dumps(live)) | {"metadata": {"name": "headroom-other"}}
        *parents, last = path.strip("/").split("/")
        part = changed
        for name in parents:
            part = part[int(name) if name.isdecimal() else name]
        part[last] = value
        waker.request("POST", f"/apis/apps/v1/namespaces/{NAMESPACE}/statefulsets?dryRun=All", changed)

    try_changed("/spec/replicas", 0)
    for path, value in {
        "/metadata/name": "postgres",
        "/spec/replicas": 2,
        "/spec/template/metadata/labels/role": "web",
        "/spec/template/metadata/annotations": {"sidecar": "yes"},
        f"{pod}/serviceAccountName": "worker",
        f"{pod}/automountServiceAccountToken": True,
        f"{pod}/priorityClassName": "system-node-critical",
        f"{pod}/volumes": [{"name": "keys", "secret": {"secretName": "flowplane"}}],
        f"{pod}/containers/0/image": "other",
        f"{pod}/containers/0/command": ["sh"],
        f"{pod}/containers/0/envFrom": [{"secretRef": {"name": "flowplane"}}],
        f"{pod}/containers/0/livenessProbe": {"exec": {"command": ["sh"]}},
        "/spec/volumeClaimTemplates/0/spec/volumeName": sleeper,
        "/spec/volumeClaimTemplates/0/spec/resources": {"requests": {"storage": "1Ti"}},
    }.items():
        with pytest.raises(KubectlError, match="ValidatingAdmissionPolicy"):
            try_changed(path, value)
    change = {"spec": {"persistentVolumeReclaimPolicy": "Delete"}}
    with pytest.raises(KubectlError, match="only if it was created for a placeholder"):
        waker.request(
            "PATCH", f"/api/v1/persistentvolumes/{sleeper}", change, Content_Type="application/merge-patch+json"
        )


@pytest.mark.chaos
@pytest.mark.timeout(1800)
def test_a_thousand_sleepers_get_a_twentieth_of_their_room_and_then_cost_no_request(region, plane):
    machines = [region.add_machine(zone, 13 * 640) for zone in "abcd"]
    sleepers = [region.add_sleepers(zone, 250)[0] for zone in "abcd"]
    region.await_room(*[(machine, 640) for machine in machines] * 13)
    # The wakers still change the last disks to be deleted with their claims.
    time.sleep(10)

    with (plane.logs / "audit.log").open() as audit:
        audit.read()
        time.sleep(70)
        requests = [json.loads(line) for line in audit]

    assert {it["objectRef"]["resource"] for it in requests if it["verb"] != "watch"} == {"podtemplates"}
    print(f"Two wakers sent {sum(it['stage'] == 'ResponseComplete' for it in requests)} requests in 70 s.")
    assert region.fill() == 0
    assert [region.wake_on(sleeper) for sleeper in sleepers] == machines
