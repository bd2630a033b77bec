"""Shows a region's capacity and its trend."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from provisioning.models import RegionDay
from provisioning.monitoring import capacity
from provisioning.monitoring.survey import Survey


def format_gib(mib: int) -> str:
    """Return an amount such as "1.5 GiB"."""
    return f"{mib / 1024:,.1f} GiB"


def format_cores(millis: int) -> str:
    """Return an amount such as "0.25 cores"."""
    return f"{millis / 1000:,.2f} cores"


@dataclass(frozen=True, slots=True)
class RegionRoom:
    """One resource of a region. Each mapping has `total`, `allotted` and `used`; a plot is 100 wide and high."""

    title: str
    resource: str
    figures: Mapping[str, int]
    days: Sequence[RegionDay]

    @property
    def amounts(self) -> dict[str, int]:
        """The present figures."""
        prefixes = {"total": "total_", "allotted": "", "used": "used_"}
        return {kind: self.figures[prefix + self.resource] for kind, prefix in prefixes.items()}

    @property
    def texts(self) -> dict[str, str]:
        """The figures with their unit."""
        return {kind: self._show(amount) for kind, amount in self.amounts.items()}

    @property
    def machine_load(self) -> str:
        """The load average of a local region's machine, or ""."""
        millis = self.figures.get("machine_load_millis") if self.resource == "cpu_millis" else None
        return "" if millis is None else f"{millis / 1000:,.1f}"

    @property
    def levels(self) -> list[str]:
        """The labels of the trend's axis, from its top."""
        return [self._show(self._top * halves // 2) for halves in (2, 1, 0)]

    @property
    def _top(self) -> int:
        past = (getattr(day, prefix + self.resource) for day in self.days for prefix in ("", "used_"))
        return int(max(1, self.amounts["total"], *past))

    def _show(self, amount: int) -> str:
        return format_gib(amount) if self.resource == "memory_mib" else format_cores(amount)

    @property
    def widths(self) -> dict[str, int]:
        """The lengths of the bars."""
        return {kind: 100 * amount // max(1, *self.amounts.values()) for kind, amount in self.amounts.items()}

    @property
    def forecast(self) -> str:
        """When the resource runs out."""
        return capacity.forecast(self.days, self.figures, self.resource)

    @property
    def paths(self) -> dict[str, str]:
        """The lines of the trend. A single day is a level line."""
        series = {
            "allotted": [getattr(day, self.resource) for day in self.days],
            "used": [getattr(day, f"used_{self.resource}") for day in self.days],
        }
        if total := self.amounts["total"]:
            series["total"] = [total] * len(self.days)
        top = self._top
        offsets = [(day.day - self.days[0].day).days for day in self.days]
        xs = [100 * offset / max(offsets[-1], 1) for offset in offsets]
        return {
            kind: "M" + "L".join(f"{x:.1f} {100 - 100 * y / top:.1f}" for x, y in zip(xs, ys, strict=True)) + "H100"
            for kind, ys in series.items()
        }


def add_rooms(regions: Iterable[Any], survey: Survey) -> None:
    """Give each region its `rooms` and `allotted_disk`. One that is newer than the survey has none. One statement."""
    days = defaultdict(list)
    for day in RegionDay.objects.order_by("day"):
        days[day.region_id].append(day)
    for region in regions:
        figures = survey.regions.get(region.pk, {})
        titles = zip(("Memory", "CPU"), capacity.RESOURCES, strict=True)
        region.rooms = [RegionRoom(title, name, figures, days[region.pk]) for title, name in titles if figures]
        region.allotted_disk = format_gib(figures.get("disk_mib", 0))
