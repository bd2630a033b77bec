"""What the pages make of a monitor's graph and variants: its figures, and the part of it that is worth drawing.

An engine before 1.8.0 reports neither the open cases nor the median duration. Both are then estimated from the 100
most frequent variants.
"""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass
from itertools import accumulate

from console.monitors.layout import Edge, span_tree
from console.workflows.page import Json

# No activity has one of these ids, because an event's type cannot have a control character.
START, END = "\0start", "\0end"
# The choices for hiding what fewer than this percentage of the cases do.
PERCENTAGES = (0, 1, 5, 20)

_READABLE_PATHS_PER_ACTIVITY = 2
_MAX_STEPS_AWAY = 10
_MAX_ACTIVITIES = 40
_MAX_PATHS = 80


@dataclass(frozen=True, slots=True)
class Discovery:
    """A monitor's process. A path is an edge of the view's graph, or one from `START` or to `END`."""

    activities: dict[str, Json]
    paths: list[Json]
    returns: list[Json]
    case_count: int
    typical_ms: int | None
    # How many cases the engine has measured for `typical_ms`. None means that the figures are estimates.
    measured_count: int | None

    @property
    def guessed_ends(self) -> list[str]:
        """The names of the activities that count as ends only because cases have stopped there."""
        return [it["name"] for it in self.activities.values() if it["end_source"] == "guess"]

    @property
    def is_estimated(self) -> bool:
        """Whether `open_count` and `typical_ms` rest on a guess."""
        return self.measured_count is None or bool(self.guessed_ends)

    @property
    def is_sampled(self) -> bool:
        """Whether `typical_ms` leaves out some complete cases."""
        return 0 < (self.measured_count or 0) < self.case_count - self.open_count

    @property
    def open_count(self) -> int:
        """The cases that have not reached an end."""
        return sum(activity["open_count"] for activity in self.activities.values())

    @property
    def systems(self) -> list[tuple[str, int]]:
        """Each system with its number of steps, the busiest first."""
        steps: Counter[str] = Counter()
        for activity in self.activities.values():
            steps[activity["system"]] += activity["count"]
        return steps.most_common()

    @property
    def readable_percentage(self) -> int:
        """The least of `PERCENTAGES` at which the graph is no tangle."""
        for percentage in PERCENTAGES[:-1]:
            activities, paths = self.select(percentage)
            if len(paths) <= min(_READABLE_PATHS_PER_ACTIVITY * len(activities) + 1, _MAX_PATHS // 2):
                return percentage
        return PERCENTAGES[-1]

    def select(self, percentage: int) -> tuple[list[Json], list[Json]]:
        """Return the activities and paths without the rare ones. Stuck cases always show, and so do usual ways."""
        least = self.case_count * percentage / 100
        wanted = [it for it in self.activities.values() if it["count"] >= least or it["stuck_count"]]
        activities = sorted(wanted or self.activities.values(), key=lambda it: not it["stuck_count"])[:_MAX_ACTIVITIES]
        ids = {START, END, *(it["id"] for it in activities)}
        paths = {Edge(it["source"], it["target"], it["count"]): it for it in self.paths}
        edges = sorted((it for it in paths if {it.source, it.target} <= ids), key=lambda it: -it.weight)
        usual_exits = {edge.source: edge for edge in reversed(edges) if edge.source != edge.target}
        needed = {*span_tree(START, edges), *usual_exits.values()}
        common = [edge for edge in edges if edge.weight >= least and edge not in needed]
        shown = {*needed, *common[: max(_MAX_PATHS - len(needed), 0)]}
        return activities, [paths[edge] for edge in edges if edge in shown]


def discover(graph: Json, variants: list[Json], *, has_given_ends: bool) -> Discovery:
    """Join the view's two answers. The most frequent variants are enough."""
    if "median_ms" not in graph:
        graph = _estimate_figures(graph, variants, has_given_ends=has_given_ends)
    activities, paths = {}, list(graph["edges"])
    for it in graph["activities"]:
        ended = it["end_count"] - it["open_count"]
        activities[it["id"]] = it
        paths.append({"source": START, "target": it["id"], "count": it["start_count"], "typical_ms": None})
        paths.append({"source": it["id"], "target": END, "count": ended, "typical_ms": None})
    ways_back = {way for it in graph["returns"] for way in _find_ways_back(graph, it)}
    paths = [it | {"is_return": (it["source"], it["target"]) in ways_back} for it in paths if it["count"]]
    return Discovery(
        activities, paths, graph["returns"], graph["case_count"], graph["median_ms"], graph.get("median_case_count")
    )


def _estimate_figures(graph: Json, variants: list[Json], *, has_given_ends: bool) -> Json:
    """Add to the graph of an engine before 1.8.0 what later engines measure."""
    activities = [
        it | {"end_source": _find_end_source(it, has_given_ends=has_given_ends)} for it in graph["activities"]
    ]
    graph = graph | {"activities": activities}
    complete = [it for it in variants if _is_complete(graph, it, has_given_ends=has_given_ends)]
    # A complete case may have further steps, such as a mail after the delivery.
    past_end: Counter[str] = Counter()
    for variant in complete:
        past_end[variant["activities"][-1]["id"]] += variant["case_count"]
    for it in activities:
        it["open_count"] = 0 if it["end_source"] else max(it["end_count"] - past_end[it["id"]], 0)
    return graph | {"median_ms": _median_duration(complete)}


def _find_end_source(activity: Json, *, has_given_ends: bool) -> str | None:
    if not activity["is_end"]:
        return None
    if activity["kind"] == "cancellation":
        return "model"
    if has_given_ends:
        return "given"
    # Such an engine also takes a task for an end if many instances wait after it.
    is_midway = activity["kind"] not in ("event", "endEvent") and activity["end_count"] < activity["count"]
    return None if is_midway else "guess"


def _is_complete(graph: Json, variant: Json, *, has_given_ends: bool) -> bool:
    """As in the view, a learned end that a case has passed counts only if it might as well have come last."""
    passed = [it["id"] for it in variant["activities"]]
    ends = {it["id"] for it in graph["activities"] if it["end_source"]}
    if not has_given_ends:
        ends &= {passed[-1], *(it["target"] for it in graph["edges"] if it["source"] == passed[-1])}
    return not ends.isdisjoint(passed)


def _find_ways_back(graph: Json, back: Json) -> set[tuple[str, str]]:
    """Return the edges that mostly carry this return. The view counts returns by system, so this is an estimate."""
    home, away = ({it["id"] for it in graph["activities"] if it["system"] == back[name]} for name in ("system", "via"))
    inward = [it for it in graph["edges"] if it["target"] in away]
    # How many of each activity's steps can have come from home, after ever more steps in the other system.
    from_home: Counter[str] = Counter()
    for _ in range(min(len(away), _MAX_STEPS_AWAY)):
        before, from_home = from_home, Counter()
        for it in inward:
            from_home[it["target"]] += it["count"] if it["source"] in home else min(it["count"], before[it["source"]])
    return {
        (it["source"], it["target"])
        for it in graph["edges"]
        if it["target"] in home and 2 * min(from_home[it["source"]], back["count"]) >= it["count"]
    }


def _median_duration(variants: list[Json]) -> int | None:
    """The view knows only each variant's mean, so that stands for each of its cases."""
    ordered = sorted(variants, key=lambda it: it["mean_ms"])
    counts = list(accumulate(it["case_count"] for it in ordered))
    return next((it["mean_ms"] for it, count in zip(ordered, counts, strict=True) if 2 * count >= counts[-1]), None)
