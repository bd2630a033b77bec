"""The initial channels, sizes and region of an installation, and their limits. Pure.

`manage.py bootstrap` inserts them. After that, operators edit the rows.
"""

from __future__ import annotations

import re
from dataclasses import dataclass

from provisioning.domain.releases import CURRENT_RELEASE
from provisioning.domain.spec import DEFAULT_CPU_MILLIS

# The ranges that the engine's chart accepts (charts/engine-cluster/values.schema.json). The chart has no maximum for
# memory, disk or CPU. The limits here catch a value that was meant in another unit. `layouts` has the
# engine's own rules.
SIZE_RANGES = {
    "cells": (1, 32),
    "nodes": (1, 99),
    "partitions": (1, 1000),
    "replication_factor": (1, 99),
    "memory_mib": (256, 4 * 2**20),
    "disk_mib": (128, 32 * 2**20),
    "cpu_millis": (10, 16_000),
}
VERSION = re.compile(r"((0|[1-9][0-9]*)\.){2}(0|[1-9][0-9]*)(-[0-9A-Za-z.-]+)?")
DNS_LABEL = re.compile(r"[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?")
INVALID_DOMAIN_MESSAGE = (
    "Give a DNS name in lower case, such as engines.example.com, without scheme, port, path or wildcard."
)

# The view gets a quarter of the disk. Pages, snapshots and log take up to six times an instance's size, here 5 kB.
_INSTANCES_PER_DISK_MIB = 2**20 * 3 / 4 / (6 * 5000)


def estimate_instances(disk_mib: int) -> int:
    """Return how many instances of 5 kB can wait on nodes with this disk, rounded down to two digits."""
    count = int(disk_mib * _INSTANCES_PER_DISK_MIB)
    return count - count % int(10 ** max(0, len(str(count)) - 2))


def is_domain(text: str) -> bool:
    """Return whether this name can have subdomains for clusters. An IP address cannot."""
    labels = text.split(".")
    return all(DNS_LABEL.fullmatch(label) for label in labels) and not labels[-1].isdigit()


@dataclass(frozen=True, slots=True)
class ChannelEntry:
    """A line of releases a cluster follows."""

    slug: str
    name: str
    default_release: str
    releases: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class SizeEntry:
    """Resources and layout of a cluster."""

    slug: str
    name: str
    nodes: int
    partitions: int
    replication_factor: int
    memory_mib: int
    disk_mib: int
    heap_mib: int = 0
    cpu_millis: int = DEFAULT_CPU_MILLIS
    cells: int = 1


@dataclass(frozen=True, slots=True)
class RegionEntry:
    """A region. Its clusters are named `<cluster id>.<domain>`. Without `max_clusters`, it has no limit."""

    slug: str
    name: str
    backend: str
    domain: str
    max_clusters: int | None = None


# The machine that Flowplane itself runs on. `localhost` names resolve to loopback without any set-up (RFC 6761).
DEFAULT_REGION = RegionEntry("local", "This machine", backend="local", domain="local.flowplane.localhost")

CHANNELS = (
    ChannelEntry("stable", "Stable", default_release=CURRENT_RELEASE, releases=(CURRENT_RELEASE,)),
    ChannelEntry("next", "Next", default_release=CURRENT_RELEASE, releases=(CURRENT_RELEASE,)),
)

# The disk decides how many instances can wait (docs/admin/performance.md).
# `heap_mib` has no effect. Two sizes keep theirs, because their running nodes' digests contain it.
SIZES = (
    SizeEntry("micro", "Micro", 1, 1, 1, memory_mib=384, disk_mib=1024, cpu_millis=100),
    SizeEntry("small", "Small", 1, 1, 1, memory_mib=640, disk_mib=1024, heap_mib=160),
    SizeEntry("small-plus", "Small plus", 1, 1, 1, memory_mib=1024, disk_mib=2048, heap_mib=480, cpu_millis=400),
    SizeEntry("single-4g", "Single node, 4 GiB", 1, 1, 1, memory_mib=4096, disk_mib=8192, cpu_millis=1000),
    SizeEntry("single-large", "Single node, large disk", 1, 1, 1, memory_mib=2048, disk_mib=20480, cpu_millis=1000),
    # These two differ only in their nodes, so a resize between them restarts none.
    SizeEntry("resilient", "Resilient", 3, 3, 3, memory_mib=640, disk_mib=1024),
    SizeEntry("resilient-plus", "Resilient plus", 5, 3, 3, memory_mib=640, disk_mib=1024),
    # Each node leads two partitions, so those of a node that fails can go to two others.
    SizeEntry("resilient-6", "Resilient, 6 partitions", 3, 6, 3, memory_mib=2048, disk_mib=20480, cpu_millis=1000),
    SizeEntry("resilient-10", "Resilient, 10 partitions", 5, 10, 3, memory_mib=2048, disk_mib=40960, cpu_millis=1000),
    # Each cell is like `resilient`, so a resize from that size only adds cells.
    SizeEntry("resilient-2-cells", "Resilient, 2 cells", 6, 6, 3, memory_mib=640, disk_mib=1024, cells=2),
    SizeEntry("resilient-4-cells", "Resilient, 4 cells", 12, 12, 3, memory_mib=640, disk_mib=1024, cells=4),
    # Each cell is like `resilient-6`.
    SizeEntry("resilient-6-2-cells", "Resilient, 2 large cells", 6, 12, 3, 2048, 20480, cpu_millis=1000, cells=2),
    # A cell has one node for each replica, so `resilient-10` reaches the second of these by way of the first.
    SizeEntry("resilient-10-3-nodes", "Resilient, 10 partitions, 3 nodes", 3, 10, 3, 2048, 40960, cpu_millis=1000),
    SizeEntry(
        "resilient-10-2-cells", "Resilient, 2 cells, 20 partitions", 6, 20, 3, 2048, 40960, cpu_millis=1000, cells=2
    ),
    # A node runs its commands on one core, so these use a machine with many. Each cell is like `small-plus`.
    SizeEntry("multicore-8", "Multicore, 8 cells", 8, 8, 1, memory_mib=1024, disk_mib=2048, cpu_millis=400, cells=8),
    # With these, each layout above can get more memory.
    SizeEntry("single-8g", "Single node, 8 GiB", 1, 1, 1, memory_mib=8192, disk_mib=8192, cpu_millis=1000),
    SizeEntry("resilient-2g", "Resilient, 2 GiB", 3, 3, 3, memory_mib=2048, disk_mib=1024),
    SizeEntry("resilient-plus-2g", "Resilient plus, 2 GiB", 5, 3, 3, memory_mib=2048, disk_mib=1024),
    SizeEntry("resilient-6-4g", "Resilient, 6 partitions, 4 GiB", 3, 6, 3, 4096, 20480, cpu_millis=1000),
    SizeEntry("resilient-10-4g", "Resilient, 10 partitions, 4 GiB", 5, 10, 3, 4096, 40960, cpu_millis=1000),
    SizeEntry("resilient-2-cells-2g", "Resilient, 2 cells, 2 GiB", 6, 6, 3, 2048, 1024, cells=2),
    SizeEntry("resilient-4-cells-2g", "Resilient, 4 cells, 2 GiB", 12, 12, 3, 2048, 1024, cells=4),
    SizeEntry(
        "resilient-6-2-cells-4g", "Resilient, 2 large cells, 4 GiB", 6, 12, 3, 4096, 20480, cpu_millis=1000, cells=2
    ),
    SizeEntry(
        "resilient-10-3-nodes-4g", "Resilient, 10 partitions, 3 nodes, 4 GiB", 3, 10, 3, 4096, 40960, cpu_millis=1000
    ),
    SizeEntry(
        "resilient-10-2-cells-4g",
        "Resilient, 2 cells, 20 partitions, 4 GiB",
        6,
        20,
        3,
        4096,
        40960,
        cpu_millis=1000,
        cells=2,
    ),
    SizeEntry("multicore-8-2g", "Multicore, 8 cells, 2 GiB", 8, 8, 1, 2048, 2048, cpu_millis=400, cells=8),
)

# Only the former engine used these. The columns may still be written, and the REST field is still sent.
UNUSED_FIELDS_WARNING = (
    "These have no effect any more: the columns heap_mib and gateway of sizes; the columns serves_rest, coordinates, "
    "sha256, main_class and restore_class of releases; the REST field `plan_types[].gateway`."
)
