"""Turns readings into percentiles, means and shares. These cannot be added up any more, so this comes last."""

from __future__ import annotations

from dataclasses import dataclass
from math import ceil
from typing import TYPE_CHECKING

from flowplane_engine.support.times import to_datetime
from flowplane_engine.view.history.sums.added_time import SCOPE_KINDS
from flowplane_engine.view.history.sums.histogram import BOUNDS, Histogram, find_bucket
from flowplane_engine.view.history.sums.store import Sums
from flowplane_engine.view.performance.reading import OpenTokens

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from flowplane_engine.view.performance import schemas
    from flowplane_engine.view.performance.reading import Reading
    from flowplane_engine.view.performance.tracker import ProcessSettings


@dataclass(frozen=True, slots=True)
class Report:
    """Describes the readings of one process and period. `steps` has the name and kind for each element id."""

    settings: ProcessSettings
    slots: Sequence[int]
    steps: Mapping[str, tuple[str, str]]

    def describe(self, version: int | None, reading: Reading) -> schemas.PerformanceFigures:
        """Return all figures."""
        return {
            "summary": self.summarize(version, reading),
            "slots": [
                {"start_at": to_datetime(slot), **self._describe_instances(reading.slots.get(slot, Sums()))}
                for slot in self.slots
            ],
            "steps": self._describe_steps(reading),
            "split": self._describe_split(reading) if self.settings.split_variable else [],
            "slowest": reading.slowest,
            "oldest": reading.oldest,
        }

    def summarize(self, version: int | None, reading: Reading) -> schemas.PerformanceSummary:
        """Return the figures of the whole period."""
        whole = sum(reading.slots.values(), Sums())
        figures = self._describe_instances(whole)
        ages = reading.ages
        slow_count = 0
        if figures["p95_ms"] is not None:
            slow_count = ages.count - ages.count_within(BOUNDS[find_bucket(figures["p95_ms"])])
        met_share = None
        # A late instance has missed the target already. Without those, a jam would meet it.
        if figures["met_count"] is not None and (decided := figures["timed_count"] + reading.late):
            met_share = figures["met_count"] / decided
        oldest_age = median_age = None
        if reading.oldest:
            oldest_age = reading.oldest[0]["duration_ms"]
            median_age = min(ages.find_percentile(50) or 0, oldest_age)
        return {
            "version": version,
            **figures,
            "running_count": ages.count,
            "median_age_ms": median_age,
            "oldest_age_ms": oldest_age,
            "slow_count": slow_count,
            "at_risk_count": reading.at_risk,
            "late_count": reading.late,
            "met_share": met_share,
            "median_range": _find_median_range(whole, ages),
        }

    def _describe_instances(self, sums: Sums) -> schemas.InstanceFigures:
        return {
            "started_count": sums.started,
            "canceled_count": sums.canceled,
            **_describe_durations(sums),
            "met_count": self._count_met(sums),
        }

    def _count_met(self, sums: Sums) -> int | None:
        if self.settings.target_ms is None:
            return None
        return sums.durations.count_within(self.settings.target_ms)

    def _describe_steps(self, reading: Reading) -> list[schemas.StepFigures]:
        """The step that adds the most time comes first."""
        items: list[schemas.StepFigures] = []
        times = {}
        completed = sum(it.completed for it in reading.slots.values())
        for element_id in sorted(reading.steps.keys() | reading.tokens.keys()):
            sums = reading.steps.get(element_id, Sums())
            tokens = reading.tokens.get(element_id, OpenTokens())
            # An instance may have migrated here from another process.
            name, kind = self.steps.get(element_id, (element_id, ""))
            if kind not in SCOPE_KINDS:
                # The share also stands for the passes that an earlier release has summed, or a large instance has lost.
                share = reading.added.get(element_id, Sums()).added_share
                times[element_id] = share * sums.total_ms + tokens.total_ms - tokens.repeated_ms
            # A running instance may have passed the step already, in any time, or may pass it as often as others did.
            passes_each = max(sums.completed / max(completed, 1), 1)
            coming = max(ceil(reading.ages.count * passes_each), tokens.count)
            items.append(
                {
                    "element_id": element_id,
                    "name": name,
                    "kind": kind,
                    **_describe_durations(sums),
                    "mean_waiting_ms": _find_mean(sums.waiting_ms, sums.divided),
                    "mean_working_ms": _find_mean(sums.working_ms, sums.divided),
                    "open_count": tokens.count,
                    "mean_open_ms": _find_mean(tokens.total_ms, tokens.count),
                    "longest_open_ms": tokens.longest_ms if tokens.count else None,
                    "time_share": None,
                    "may_overlap": element_id in times and sums.total_ms > 0 and element_id not in reading.added,
                    "median_range": _find_median_range(sums, Histogram.of_buckets({0: coming})),
                }
            )
        total = sum(times.values()) or 1
        for item in items:
            if item["element_id"] in times:
                item["time_share"] = times[item["element_id"]] / total
        return sorted(items, key=lambda it: -(it["time_share"] or 0))

    def _describe_split(self, reading: Reading) -> list[schemas.SplitFigures]:
        """The most frequent value comes first, and the rest last."""
        groups: list[tuple[str | None, Sums]] = [
            *sorted(reading.values.items(), key=lambda it: (-it[1].completed, it[0]))
        ]
        whole = sum(reading.slots.values(), Sums())
        named = sum(reading.values.values(), Sums())
        if (count := whole.completed - named.completed) > 0:
            groups.append(
                (None, Sums(whole.durations - named.durations, whole.total_ms - named.total_ms, completed=count))
            )
        return [{"value": value, **_describe_durations(it), "met_count": self._count_met(it)} for value, it in groups]


def _describe_durations(sums: Sums) -> schemas.DurationFigures:
    return {
        "completed_count": sums.completed,
        "timed_count": sums.durations.count,
        "median_ms": sums.find_percentile(50),
        "p95_ms": sums.find_percentile(95),
        "mean_ms": _find_mean(sums.total_ms, sums.durations.count),
    }


def _find_median_range(sums: Sums, unfinished: Histogram) -> schemas.MedianRange:
    """Return where the median can end up. `unfinished` has the least that each further duration will be."""
    median = sums.find_percentile(50)
    if median is None or not unfinished.count:
        return {"lowest_ms": median, "highest_ms": median}
    rank = ceil((sums.durations.count + unfinished.count) / 2)
    return {"lowest_ms": (sums.durations + unfinished).find_nth(rank), "highest_ms": sums.durations.find_nth(rank)}


def _find_mean(total: float, count: int) -> int | None:
    return round(total / count) if count else None
