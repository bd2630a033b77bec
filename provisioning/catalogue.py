"""What an installation starts with: releases, channels, plan types and its own region, as data. Pure.

`manage.py bootstrap` writes it into the tables; operators change the rows afterwards.
"""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class ReleaseEntry:
    """An engine release, and the ones before it whose data it can go on with."""

    version: str
    upgrades_from: tuple[str, ...] = ()
    rolls_from: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class ChannelEntry:
    """A line of releases a cluster follows."""

    slug: str
    name: str
    default_release: str
    releases: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class PlanTypeEntry:
    """Hardware and layout of an engine cluster; sizes in MiB.

    Partitions are fixed when a cluster is created and cannot be added on these releases, so each size has the number
    that its largest load would need.
    """

    slug: str
    name: str
    brokers: int
    partitions: int
    replication_factor: int
    memory_mib: int
    disk_mib: int
    heap_mib: int = 0


@dataclass(frozen=True, slots=True)
class RegionEntry:
    """A place for engines; its clusters are named `<cluster id>.<domain>`. Without a limit nobody counts them."""

    slug: str
    name: str
    backend: str
    domain: str
    max_clusters: int | None = None


# The machine that Flowplane itself runs on. `localhost` names resolve to loopback without any set-up (RFC 6761).
HOME_REGION = RegionEntry("local", "This machine", backend="local", domain="local.flowplane.localhost")

RELEASES = (ReleaseEntry("1.0.0"),)

CHANNELS = (
    ChannelEntry("stable", "Stable", default_release="1.0.0", releases=("1.0.0",)),
    ChannelEntry("next", "Next", default_release="1.0.0", releases=("1.0.0",)),
)

# A node keeps its state in memory, so memory decides how many instances can wait (docs/performance.md).
# `heap_mib` has no effect. Two sizes keep theirs, because their running nodes' digests contain it.
PLAN_TYPES = (
    PlanTypeEntry("micro", "Micro", 1, 1, 1, memory_mib=384, disk_mib=1024),
    PlanTypeEntry("small", "Small", 1, 1, 1, memory_mib=640, disk_mib=1024, heap_mib=160),
    PlanTypeEntry("small-plus", "Small plus", 1, 1, 1, memory_mib=1024, disk_mib=2048, heap_mib=480),
    PlanTypeEntry("single-4g", "Single node, 4 GiB", 1, 1, 1, memory_mib=4096, disk_mib=8192),
)

# What only the former engine used. The columns may still be written, and the REST fields are still sent.
WITHOUT_EFFECT = (
    "These have no effect any more: the columns heap_mib and gateway of sizes; the columns serves_rest, coordinates, "
    "sha256, main_class and restore_class of releases; the REST fields plan_types[].gateway and releases[].serves_rest."
)
