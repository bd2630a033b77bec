"""The few facts of pods, volumes and placeholders that decide which room is kept. Pure."""

from __future__ import annotations

import sys
from dataclasses import dataclass, field

from provisioning.backends.kubernetes.objects.kinds import Object, annotations_in, labels, meta, name_in
from provisioning.backends.kubernetes.objects.names import COMPONENT, DIGEST, ENGINE
from provisioning.backends.kubernetes.objects.places import Place
from provisioning.backends.kubernetes.objects.pods import NO_FREE_SLOT, Pod, parse_time

# A namespace, and the name of an object in it.
Key = tuple[str, str]

_NO_VOLUME = ("unbound immediate PersistentVolumeClaims", "didn't find available persistent volumes")


@dataclass(frozen=True, slots=True)
class Volume:
    """A PersistentVolume. `slot_class` is its StorageClass if it takes one of a machine's slots for disks."""

    claim: Key = ("", "")
    place: Place = field(default_factory=Place)
    slot_class: str = ""
    is_bound: bool = False
    is_retained: bool = False

    @classmethod
    def of(cls, volume: Object) -> Volume:
        """Read a PersistentVolume."""
        spec = volume["spec"]
        claim = spec.get("claimRef") or {}
        has_driver = "csi" in spec or "pv.kubernetes.io/migrated-to" in annotations_in(volume)
        return cls(
            claim=(claim.get("namespace", ""), claim.get("name", "")),
            place=Place.of(volume),
            slot_class=sys.intern(spec.get("storageClassName", "")) if has_driver else "",
            is_bound=(volume.get("status") or {}).get("phase") == "Bound",
            is_retained=spec.get("persistentVolumeReclaimPolicy") == "Retain",
        )


@dataclass(frozen=True, slots=True)
class WaitingPod:
    """An engine's or a placeholder's pod that has no machine.

    Attributes:
        awaits_slot: it is an engine that lacks a slot for its disk, and the scheduler evicts nothing for it.
        lacks_volume: its claim has no volume, and choosing a machine would not create one.
    """

    key: Key
    created_at: float = 0.0
    is_refused: bool = False
    awaits_slot: bool = False
    lacks_volume: bool = False

    @classmethod
    def of(cls, raw: Object) -> WaitingPod:
        """Read a pod."""
        pod = Pod(raw)
        status = raw.get("status") or {}
        message = " ".join(condition.get("message", "") for condition in status.get("conditions") or ())
        is_engine = labels(raw).get(COMPONENT) == ENGINE
        return cls(
            key=(meta(raw)["namespace"], name_in(raw)),
            created_at=parse_time(meta(raw)["creationTimestamp"]).timestamp(),
            is_refused=pod.is_unschedulable,
            awaits_slot=is_engine and NO_FREE_SLOT in message and not status.get("nominatedNodeName"),
            lacks_volume=any(words in message for words in _NO_VOLUME),
        )


@dataclass(frozen=True, slots=True)
class LivePlaceholder:
    """A placeholder's StatefulSet as it exists."""

    uid: str
    digest: str
    replicas: int

    @classmethod
    def of(cls, stateful_set: Object) -> LivePlaceholder:
        """Read a StatefulSet."""
        digest = annotations_in(stateful_set).get(DIGEST, "")
        return cls(meta(stateful_set)["uid"], digest, stateful_set["spec"].get("replicas", 0))
