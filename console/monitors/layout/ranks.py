"""The first step: how far down each node lies."""

from __future__ import annotations

from collections.abc import Sequence
from graphlib import TopologicalSorter

from console.monitors.layout.graph import Edge


def span_tree(first: str, edges: Sequence[Edge]) -> list[Edge]:
    """Return the edges by which `first` reaches the other nodes, if it always takes the heaviest edge to a new one."""
    by_weight = sorted(edges, key=lambda edge: -edge.weight)
    reached, tree = {first}, []
    while edge := next((it for it in by_weight if it.source in reached and it.target not in reached), None):
        reached.add(edge.target)
        tree.append(edge)
    return tree


def rank_nodes(ids: Sequence[str], edges: Sequence[Edge]) -> dict[str, int]:
    """Return each node's rank. The first node is alone at the top, and the last one alone at the bottom."""
    first, *inner, last = ids
    parents: dict[str, set[str]] = {first: set(), **{it: {first} for it in inner}, last: {first, *inner}}
    # The tree comes first, so that a node lies below the one that usually leads to it, however busy a loop is.
    for edge in (*span_tree(first, edges), *sorted(edges, key=lambda edge: -edge.weight)):
        if edge.source != edge.target:
            is_back_edge = _is_above(edge.target, edge.source, parents)
            upper, lower = (edge.target, edge.source) if is_back_edge else (edge.source, edge.target)
            parents[lower].add(upper)
    ranks: dict[str, int] = {}
    for node in TopologicalSorter(parents).static_order():
        ranks[node] = max((ranks[parent] + 1 for parent in parents[node]), default=0)
    return ranks


def _is_above(upper: str, lower: str, parents: dict[str, set[str]]) -> bool:
    seen, pending = {lower}, [lower]
    while pending and upper not in seen:
        found = parents[pending.pop()] - seen
        seen |= found
        pending += found
    return upper in seen
