"""The numbers of nodes, partitions and replicas that the engine can run. Pure."""

from __future__ import annotations

from typing import Protocol

from provisioning.domain.releases import FIRST_RELEASE_WITH, Feature, is_managed, supports

MAX_PARTITIONS = 32
REPLICATION_FACTORS = (1, 3, 5)


class Layout(Protocol):
    """Anything that has a size's three numbers."""

    @property
    def nodes(self) -> int: ...

    @property
    def partitions(self) -> int: ...

    @property
    def replication_factor(self) -> int: ...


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
