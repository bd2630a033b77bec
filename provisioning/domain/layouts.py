"""The numbers of cells, nodes, partitions and replicas that the engine can run, and how they can change. Pure."""

from __future__ import annotations

from dataclasses import dataclass

from provisioning.domain.cells import Layout, count_cells
from provisioning.domain.releases import FIRST_RELEASE_WITH, Feature, is_managed, supports

MAX_PARTITIONS = 32
REPLICATION_FACTORS = (1, 3, 5)
# The numbers that can only rise. An operation's changes have them under these names.
GROWING_NUMBERS = ("partitions", "replication_factor", "cells")


@dataclass(frozen=True, slots=True)
class DataLayout:
    """The numbers with which data was written. Its messages stay on the partitions with which it was first created."""

    partitions: int
    message_partitions: int
    replication_factor: int
    cells: int = 1


def broken_rules(*, nodes: int, partitions: int, replication_factor: int, cells: int) -> dict[str, str]:
    """Return the rules that these numbers break, each under the name of the number to correct."""
    rules = {}
    if partitions > MAX_PARTITIONS:
        rules["partitions"] = f"A cluster has at most {MAX_PARTITIONS} partitions."
    elif partitions % cells:
        rules["partitions"] = f"All cells are equal, so the number of partitions must be a multiple of {cells}."
    if replication_factor not in REPLICATION_FACTORS:
        rules["replication_factor"] = "The replication factor must be 1, 3 or 5."
    elif replication_factor > nodes:
        rules["replication_factor"] = "The replication factor cannot exceed the number of nodes."
    elif cells > 1 and nodes != cells * replication_factor:
        rules["nodes"] = (
            f"A cell has one node for each replica, so {cells} cells need {cells * replication_factor} nodes."
        )
    elif replication_factor == 1 and nodes > cells:
        rules["nodes"] = "A cluster with several nodes needs a replication factor of 3 or 5."
    return rules


def refusal_reason(layout: Layout, release: str = "") -> str:
    """Return why the engine cannot run this layout, or "". With a `release`, that release must be able to."""
    rules = broken_rules(
        nodes=layout.nodes,
        partitions=layout.partitions,
        replication_factor=layout.replication_factor,
        cells=layout.cells,
    )
    if not rules and layout.cells > 1 and is_managed(release) and not supports(release, Feature.CELLS):
        return f"Release {release} runs only one cell. More need release {FIRST_RELEASE_WITH[Feature.CELLS]} or later."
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
    if reason := _cell_refusal(data, size):
        return reason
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


def _cell_refusal(data: DataLayout, size: Layout) -> str:
    if size.cells < data.cells:
        return (
            f"It has {data.cells} cells, and none can be removed. Choose a size with at least as many, or create a "
            "new cluster and move your processes to it."
        )
    current = (data.partitions // data.cells, data.replication_factor)
    requested = (size.partitions // size.cells, size.replication_factor)
    if size.cells == 1 or requested == current:
        return ""
    advice = "Choose a size with more cells of the same shape."
    can_take_shape = requested[0] >= data.partitions and data.replication_factor in (1, size.replication_factor)
    if data.cells == 1 and can_take_shape:
        advice = "First resize it to a single cell of the new shape, or choose another size."
    return (
        f"A resize to several cells keeps the shape of a cell, which is {_describe_cell(*current)}. The cells of that "
        f"size have {_describe_cell(*requested)}. {advice}"
    )


def _describe_cell(partitions: int, replication_factor: int) -> str:
    return f"{_name_partitions(partitions)} with replication factor {replication_factor}"


def _name_partitions(count: int) -> str:
    return "1 partition" if count == 1 else f"{count} partitions"


def backup_numbers(size: Layout, partitions: int) -> dict[str, int]:
    """Return the numbers of a backup with this many partitions, of a cluster that may have grown to this size since."""
    cells = count_cells(size, partitions)
    if cells > 1:
        # At a point in time during a growth, the last cell may have had only some of its partitions.
        partitions = cells * size.partitions // size.cells
    return {
        "cells": cells,
        "nodes": cells * size.nodes // size.cells,
        "partitions": partitions,
        "replication_factor": size.replication_factor,
    }


def fits_cells(data: DataLayout, partitions: int, cells: int) -> bool:
    """Return whether each of a backup's partitions would stay in its cell, which also has its history."""
    if data.cells == 1:
        return partitions // cells >= data.partitions
    return cells >= data.cells and partitions // cells == data.partitions // data.cells


def restore_refusal(data: DataLayout, partitions: int, cells: int, release: str) -> str:
    """Return why this release cannot run a backup's data on this many partitions, or "". Nodes do not matter."""
    if partitions < data.partitions and data.cells == 1:
        return f"The backup has {data.partitions} partitions, so choose a size with at least as many."
    if not fits_cells(data, partitions, cells):
        each = _name_partitions(data.partitions // data.cells)
        if data.cells == 1:
            return f"The backup has one cell with {each}, so choose a size with at least as many in each cell."
        return f"The backup has {data.cells} cells with {each} each, so choose a size with at least as many such cells."
    if partitions != data.message_partitions and not supports(release, Feature.GROWTH):
        return (
            f"Release {release} cannot run {partitions} partitions on data that began with {data.message_partitions}. "
            f"That needs release {FIRST_RELEASE_WITH[Feature.GROWTH]} or later."
        )
    return ""
