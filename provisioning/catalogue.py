"""What an installation starts with: releases, channels, plan types and its own region, as data. Pure.

`manage.py bootstrap` writes it into the tables; operators change the rows afterwards.
"""

from __future__ import annotations

from dataclasses import dataclass

from provisioning.spec import Gateway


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
    """Hardware and layout of an engine cluster; sizes in MiB. `gateway` is who answers clients on Kubernetes.

    Partitions are fixed when a cluster is created and cannot be added on these releases, so each size has the number
    that its largest load would need.
    """

    slug: str
    name: str
    brokers: int
    partitions: int
    replication_factor: int
    memory_mib: int
    heap_mib: int
    disk_mib: int
    gateway: Gateway = Gateway.EMBEDDED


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
PLAN_TYPES = (
    PlanTypeEntry("small", "Small", 1, 1, 1, memory_mib=640, heap_mib=160, disk_mib=1024),
    PlanTypeEntry("small-plus", "Small plus", 1, 1, 1, memory_mib=1024, heap_mib=480, disk_mib=2048),
    PlanTypeEntry("medium", "Medium", 1, 3, 1, memory_mib=1024, heap_mib=320, disk_mib=2048),
    # Every partition on three brokers, so that one may be lost or replaced while the others serve.
    PlanTypeEntry("resilient", "Resilient", 3, 3, 3, memory_mib=768, heap_mib=192, disk_mib=2048),
    PlanTypeEntry("resilient-4", "Resilient, four brokers", 4, 3, 3, memory_mib=768, heap_mib=192, disk_mib=2048),
    # Clients' connections cost their gateways, not the brokers; by gRPC only.
    PlanTypeEntry("large", "Large", 3, 6, 3, memory_mib=1536, heap_mib=512, disk_mib=8192, gateway=Gateway.STANDALONE),
)
