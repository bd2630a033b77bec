"""Decides which placeholders a region needs. Pure."""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Container, Iterator, Mapping
from dataclasses import dataclass, field, replace
from functools import reduce
from hashlib import sha256

from provisioning.backends.kubernetes.objects.names import CLAIM_PREFIX, ENGINE_CLAIM, HEADROOM
from provisioning.backends.kubernetes.objects.places import Place
from provisioning.backends.kubernetes.waker.engines import Engines
from provisioning.backends.kubernetes.waker.headroom.needs import Key, LivePlaceholder, Volume, WaitingPod
from provisioning.backends.kubernetes.waker.pod_needs import Size

# Each may have a disk, which costs money.
MAX_PLACEHOLDERS = 500
# A disk is detached well within this time. An engine that still waits lacks more than the placeholders can give.
MAX_YIELD_SECONDS = 300.0
SLOT_CLAIM = "slot"


@dataclass(frozen=True, slots=True)
class HeadroomSettings:
    """The chart's values. `namespace` is the waker's own."""

    namespace: str
    percent: int
    min_size: Size
    disk_mib: int


@dataclass(slots=True)
class RegionState:
    """What the watches have reported. Only the event loop changes it."""

    engines: Engines
    volumes: dict[str, Volume] = field(default_factory=dict)
    waiting_pods: dict[str, WaitingPod] = field(default_factory=dict)
    placeholders: dict[str, LivePlaceholder] = field(default_factory=dict)


@dataclass(frozen=True, slots=True, order=True)
class Group:
    """What sleepers must share so that each can use the room that is kept for another."""

    place: Place
    scheduling: str
    slot_class: str

    def name_placeholder(self, number: int) -> str:
        """Return a name that has no size in it, so that a placeholder keeps its disk when its size changes."""
        key = f"{self.place.text} {self.scheduling} {self.slot_class}"
        return f"{HEADROOM}-{sha256(key.encode()).hexdigest()[:10]}-{number}"


@dataclass(frozen=True, slots=True)
class Placeholder:
    """A placeholder that should exist. The one with the number 0 has room for its group's largest sleeper.

    Attributes:
        is_yielding: it has no pod for now, so that an engine gets its disk's slot.
    """

    name: str
    group: Group
    number: int
    size: Size
    has_disk: bool
    is_yielding: bool = False


def plan_placeholders(region: RegionState, settings: HeadroomSettings, now: float) -> list[Placeholder]:
    """Return the placeholders, those for the groups' largest sleepers first."""
    volumes = {volume.claim: volume for volume in region.volumes.values() if volume.is_bound}
    waiting = {pod.key: pod for pod in region.waiting_pods.values()}
    # Since Kubernetes 1.32, the scheduler counts VolumeAttachments, also while it tries out an eviction. So it never
    # evicts for a slot.
    needy = (pod.key for pod in waiting.values() if pod.awaits_slot and now - pod.created_at < MAX_YIELD_SECONDS)
    claims = ((namespace, f"{CLAIM_PREFIX}{name}") for namespace, name in needy)
    yielding = {volumes[claim].place for claim in claims if claim in volumes}
    planned: list[Placeholder] = []
    for group, sizes in _group_sleepers(region.engines, volumes).items():
        for placeholder in _plan_group(group, sizes, settings, region.placeholders):
            planned.append(replace(placeholder, is_yielding=placeholder.has_disk and group.place in yielding))
            if _lacks_disk(placeholder, settings.namespace, waiting, volumes):
                planned.append(replace(placeholder, name=f"{placeholder.name}-diskless", has_disk=False))
    return sorted(planned, key=lambda placeholder: (placeholder.number, placeholder.name))[:MAX_PLACEHOLDERS]


def _group_sleepers(engines: Engines, volumes: Mapping[Key, Volume]) -> dict[Group, list[Size]]:
    groups: dict[Group, list[Size]] = defaultdict(list)
    for namespace, engine in engines.by_namespace.items():
        if engine.state.wake_at is not None:
            volume = volumes.get((namespace, ENGINE_CLAIM)) or Volume()
            groups[Group(volume.place, engine.state.scheduling, volume.slot_class)].append(engine.state.size)
    return groups


def _plan_group(
    group: Group, sizes: list[Size], settings: HeadroomSettings, existing: Container[str]
) -> Iterator[Placeholder]:
    """Yield a sample of the sleepers by size, such as every twentieth, which begins with the largest."""
    sizes = sorted(sizes, reverse=True)
    has_disk = bool(group.slot_class)
    largest = reduce(Size.covering, sizes, settings.min_size)
    yield Placeholder(group.name_placeholder(0), group, 0, largest, has_disk)
    # A placeholder that `min_size` enlarges stands for several sleepers.
    sleeping_mib = sum(size.memory_mib for size in sizes)
    enlarged_mib = sum(max(size.memory_mib, settings.min_size.memory_mib) for size in sizes)
    share = len(sizes) * settings.percent / 100 * sleeping_mib / enlarged_mib
    for number in range(1, math.ceil(share)):
        name = group.name_placeholder(number)
        # It comes later than it goes, or one cluster's wakes and sleeps would create and delete a disk each time.
        if number + 0.5 <= share or name in existing:
            size = sizes[int(number * len(sizes) / share)].covering(settings.min_size)
            yield Placeholder(name, group, number, size, has_disk)


def _lacks_disk(
    placeholder: Placeholder, namespace: str, waiting: Mapping[Key, WaitingPod], volumes: Mapping[Key, Volume]
) -> bool:
    """Return whether its StorageClass gives it no disk, or has given it one in another zone."""
    pod = waiting.get((namespace, f"{placeholder.name}-0"))
    if pod is None or not pod.is_refused or not placeholder.has_disk:
        return False
    volume = volumes.get((namespace, f"{SLOT_CLAIM}-{placeholder.name}-0"))
    if volume is None:
        return pod.lacks_volume
    return bool(volume.place.names) and set(volume.place.names).isdisjoint(placeholder.group.place.names)
