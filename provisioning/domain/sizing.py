"""When a cluster needs more disk or memory, how much it gets, and what can prevent that. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from datetime import timedelta
from enum import StrEnum, auto
from typing import Any

MIB_PER_GIB = 1024
MAX_DISK_GIB = 1024
# Anybody who has signed up may have a plan without a disk limit, and Kubernetes does not say how much disk is left.
_DEFAULT_MAX_DISK_GIB = 64
_DEFAULT_MAX_DISK_FACTOR = 4
# The history is deleted early at 100 % of its share, and new work is rejected at 80 % of the memory.
GROWTH_PERCENT = 70
# A cluster above this is read every minute. Below it, an obstacle is forgotten.
WATCH_PERCENT = 50
# Operations and the audit trail name this as the actor.
GROWTH_ACTOR = "Flowplane (automatic growth)"
EXPANSION_WINDOW = timedelta(hours=24)
CEILINGS = ("max_disk_gib", "max_size")

_HISTORY_DIVISOR = 4
_BYTES_PER_MIB = 2**20


class Resource(StrEnum):
    """What can grow."""

    DISK = auto()
    MEMORY = auto()


class Obstacle(StrEnum):
    """Why a cluster that needs more does not get it."""

    CEILING = auto()
    CATALOGUE = auto()
    PLAN = auto()
    BUDGET = auto()
    PAYMENT = auto()
    HEALTH = auto()
    FAILURE = auto()


_EXPLANATIONS: dict[str, str] = {
    Obstacle.CEILING: "its ceiling allows no more. Raise the ceiling",
    Obstacle.CATALOGUE: "no available size with its layout has more. Ask an operator for one, and raise the ceiling",
    Obstacle.PLAN: "the plan has no room for more. Shrink or delete another cluster, or choose a larger plan",
    Obstacle.BUDGET: "this month’s budget is used up. Raise the budget, or enlarge the cluster yourself",
    Obstacle.PAYMENT: "the organization may not raise its costs at present. Enlarge the cluster yourself to see why",
    Obstacle.HEALTH: "its state does not allow that at present. See its conditions and its last operation",
    Obstacle.FAILURE: "the last attempt has not succeeded. That operation says why, and Flowplane tries again later",
}


def explain_obstacle(resource: str, obstacle: str) -> str:
    """Return the sentences that the cluster's team reads."""
    return f"The cluster needs more {resource}, but {_EXPLANATIONS.get(obstacle, 'cannot get it')}."


def default_max_disk_gib(size_disk_mib: int) -> int:
    """Return how far a size's disk can be expanded under a plan without a disk limit."""
    return max(_DEFAULT_MAX_DISK_GIB, _DEFAULT_MAX_DISK_FACTOR * size_disk_mib // MIB_PER_GIB)


def history_limit_mib(disk_mib: int) -> int:
    """Return the history's share of a disk, as the engine's chart computes it."""
    return disk_mib // _HISTORY_DIVISOR


def measure_disk_percent(nodes: Iterable[Mapping[str, Any]], disk_mib: int) -> int:
    """Return how full the fullest of a reading's nodes is with this disk. The history's share counts on its own."""
    needs = (max(it.get("data_bytes") or 0, _HISTORY_DIVISOR * (it.get("history_bytes") or 0)) for it in nodes)
    return 100 * max(needs, default=0) // (disk_mib * _BYTES_PER_MIB)


def measure_memory_percent(nodes: Iterable[Mapping[str, Any]]) -> int:
    """Return how much of its memory the fullest of a reading's nodes uses."""
    return max((node.get("memory_percent") or 0 for node in nodes), default=0)


def choose_disk_gib(disk_mib: int, percent: int, ceiling_gib: int, recent_expansions: int) -> int:
    """Return a disk on which the data is below the threshold, and which is at least twice as large.

    Each expansion within `EXPANSION_WINDOW` doubles that factor. Amazon EBS allows four changes of a volume in that
    time, and factors of 2, 4, 8 and 16 lead from 1 GiB to `MAX_DISK_GIB`.
    """
    factor = 2 << recent_expansions
    while percent >= factor * GROWTH_PERCENT:
        factor *= 2
    return min(-(-factor * disk_mib // MIB_PER_GIB), ceiling_gib)
