"""The numbers of nodes, partitions and replicas that the engine can run, and how they can change. Pure."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Protocol

from provisioning.domain.releases import FIRST_RELEASE_WITH, Feature, is_managed, supports

MAX_PARTITIONS = 32
REPLICATION_FACTORS = (1, 3, 5)
# The numbers that can only rise. An operation's changes have them under these names.
GROWING_NUMBERS = ("partitions", "replication_factor")


class Layout(Protocol):
    """Anything that has a size's three numbers."""

    @property
    def nodes(self) -> int: ...

    @property
    def partitions(self) -> int: ...

    @property
    def replication_factor(self) -> int: ...


@dataclass(frozen=True, slots=True)
class DataLayout:
    """The numbers with which data was written. Its messages stay on the partitions with which it was first created."""

    partitions: int
    message_partitions: int
    replication_factor: int


def broken_rules(*, nodes: int, partitions: int, replication_factor: int) -> dict[str, str]:
    """Return the rules that these numbers break, each under the name of the number to correct."""
    rules = {}
    if partitions > MAX_PARTITIONS:
        rules["partitions"] = f"A cluster has at most {MAX_PARTITIONS} partitions."
    if replication_factor not in REPLICATION_FACTORS:
        rules["replication_factor"] = "The replication factor must be 1, 3 or 5."
    elif replication_factor > nodes:
        rules["replication_factor"] = "The replication factor cannot exceed the number of nodes."
    elif replication_factor == 1 and nodes > 1:
        rules["nodes"] = "A cluster with several nodes needs a replication factor of 3 or 5."
    return rules


def refusal_reason(layout: Layout, release: str = "") -> str:
    """Return why the engine cannot run this layout, or "". With a `release`, that release must be able to."""
    rules = broken_rules(nodes=layout.nodes, partitions=layout.partitions, replication_factor=layout.replication_factor)
    # Such a release ignores the settings of a larger layout, so each node would run as a separate engine.
    is_single_node = is_managed(release) and not supports(release, Feature.REPLICATION)
    if not rules and is_single_node and (layout.nodes, layout.partitions) != (1, 1):
        first = FIRST_RELEASE_WITH[Feature.REPLICATION]
        return f"Release {release} runs only one node with one partition. More need release {first} or later."
    return " ".join(rules.values())


def growth_of(data: DataLayout, size: Layout) -> dict[str, list[int]]:
    """Return the numbers that this size raises, each before and after."""
    pairs = {name: [getattr(data, name), getattr(size, name)] for name in GROWING_NUMBERS}
    return {name: pair for name, pair in pairs.items() if pair[1] > pair[0]}


def resize_refusal(data: DataLayout, size: Layout, release: str) -> str:
    """Return why a cluster on this release cannot take its data to this size, or ""."""
    if size.partitions < data.partitions:
        single = " Nor can it go back to one node." if size.replication_factor == 1 < data.replication_factor else ""
        return (
            f"It has {data.partitions} partitions, and none can be removed.{single} Choose a size with at least as "
            "many, or create a new cluster and move your processes to it."
        )
    if data.replication_factor not in (1, size.replication_factor):
        return (
            f"It has {data.replication_factor} replicas, and can neither change their number nor go back to one node. "
            "Create a cluster of that size from a backup of this one."
        )
    if growth_of(data, size) and not supports(release, Feature.GROWTH):
        return (
            f"Release {release} cannot add partitions or replicas. Upgrade the cluster to "
            f"{FIRST_RELEASE_WITH[Feature.GROWTH]} or later first."
        )
    return ""


def restore_refusal(data: DataLayout, partitions: int, release: str) -> str:
    """Return why this release cannot run a backup's data on this many partitions, or "". Nodes do not matter."""
    if partitions < data.partitions:
        return f"The backup has {data.partitions} partitions, so choose a size with at least as many."
    if partitions != data.message_partitions and not supports(release, Feature.GROWTH):
        return (
            f"Release {release} cannot run {partitions} partitions on data that began with {data.message_partitions}. "
            f"That needs release {FIRST_RELEASE_WITH[Feature.GROWTH]} or later."
        )
    return ""
