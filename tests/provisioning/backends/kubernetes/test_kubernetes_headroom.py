"""Which placeholders the waker plans. tests/charts/room/ has what the scheduler makes of them."""

import pytest

from provisioning.backends.kubernetes.objects.places import Place, require_terms, required_terms, terms_outside
from provisioning.backends.kubernetes.waker.engines import Engines, EngineState
from provisioning.backends.kubernetes.waker.headroom.needs import LivePlaceholder, Volume, WaitingPod
from provisioning.backends.kubernetes.waker.headroom.plan import (
    MAX_PLACEHOLDERS,
    HeadroomSettings,
    RegionState,
    plan_placeholders,
)
from provisioning.backends.kubernetes.waker.pod_needs import Size

ZONE = "topology.kubernetes.io/zone"


def rule(key, *values, operator="In"):
    return {"key": key, "operator": operator, "values": list(values)}


def place_of(*rules):
    return Place.of({"spec": {"nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": rules}]}}}})


def region_with(*sleepers):
    """Each sleeper is a zone and a size."""
    region = RegionState(Engines())
    for number, (zone, size) in enumerate(sleepers):
        region.engines.set_state(f"fp-{number}", EngineState(wake_at=1, size=size))
        claim = f"fp-{number}", "data-engine-0"
        region.volumes[str(number)] = Volume(claim, place_of(rule(ZONE, zone)), "disks", is_bound=True)
    return region


def plan(region, min_mib=32, now=0):
    return plan_placeholders(region, HeadroomSettings("flowplane", 5, Size(min_mib, 10), 2560), now)


@pytest.mark.parametrize(
    ("sleepers", "min_mib", "kept"),
    [
        ([], 32, []),
        ([384], 32, [384]),
        ([640] * 80, 32, [640] * 4),
        ([160] * 80, 32, [160] * 4),
        ([160] * 80, 640, [640]),
        ([4096] * 20, 640, [4096]),
        ([384] * 60 + [4096] * 39 + [8192], 32, [8192, 4096, 384, 384, 384]),
    ],
)
def test_room_is_kept_for_every_twentieth_sleeper_from_the_largest_down(sleepers, min_mib, kept):
    region = region_with(*(("a", Size(mib, 200)) for mib in sleepers))

    assert [placeholder.size.memory_mib for placeholder in plan(region, min_mib)] == kept


def test_the_first_placeholder_has_the_most_memory_and_the_most_cpu():
    (placeholder,) = plan(region_with(("a", Size(4096, 100)), ("a", Size(384, 1000))))

    assert placeholder.size == Size(4096, 1000)


def test_one_wake_does_not_delete_a_disk_that_the_next_sleep_needs_again():
    region = region_with(*[("a", Size(640, 200))] * 30)
    region.placeholders = {it.name: LivePlaceholder("", "", 1) for it in plan(region)}

    region.engines.set_state("fp-0", EngineState(replicas=1))

    assert len(plan(region)) == 2
    region.placeholders = {}
    assert len(plan(region)) == 1


def test_every_zone_keeps_its_first_placeholder_when_their_number_is_bounded():
    planned = plan(region_with(*[("a", Size(640, 200))] * 11_000, ("b", Size(640, 200))))

    assert len(planned) == MAX_PLACEHOLDERS
    assert sum(placeholder.group.place.names == ["b"] for placeholder in planned) == 1


def test_only_the_zone_of_an_engine_without_a_slot_yields_and_not_for_ever():
    region = region_with(("a", Size(640, 200)), ("b", Size(640, 200)))
    region.volumes["replica"] = Volume(("fp-9", "data-engine-2"), place_of(rule(ZONE, "b")), "disks", is_bound=True)
    region.waiting_pods["uid"] = WaitingPod(("fp-9", "engine-2"), is_refused=True, awaits_slot=True)

    assert {it.group.place.names[0]: it.is_yielding for it in plan(region)} == {"a": False, "b": True}
    assert not any(placeholder.is_yielding for placeholder in plan(region, now=600))


@pytest.mark.parametrize(("zone", "has_disks"), [("a", [True]), ("b", [True, False])])
def test_a_placeholder_whose_disk_is_in_another_zone_gets_a_substitute(zone, has_disks):
    region = region_with(("a", Size(640, 200)))
    pod = f"{plan(region)[0].name}-0"
    region.waiting_pods["uid"] = WaitingPod(("flowplane", pod), is_refused=True)
    region.volumes["own"] = Volume(("flowplane", f"slot-{pod}"), place_of(rule(ZONE, zone)), "disks", is_bound=True)

    assert [placeholder.has_disk for placeholder in plan(region)] == has_disks


def test_a_volume_without_a_driver_needs_no_slot_and_may_have_its_zones_in_a_label():
    volume = Volume.of({"metadata": {"labels": {ZONE: "a__b"}}, "spec": {"nfs": {}, "storageClassName": "files"}})

    assert (volume.slot_class, volume.place.names) == ("", ["a", "b"])


def test_avoiding_a_zone_keeps_its_cloud_region_and_each_choice_of_the_pod():
    pools = [{"matchExpressions": [rule("pool", name)]} for name in "xy"]
    closed = place_of(rule(ZONE, "a"), rule("topology.kubernetes.io/region", "north"))

    spec = require_terms(require_terms({}, pools), terms_outside([closed]))

    elsewhere = rule(ZONE, "a", operator="NotIn")
    assert required_terms(spec) == [{"matchExpressions": [rule("pool", name), elsewhere]} for name in "xy"]
