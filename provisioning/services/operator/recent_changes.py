"""Shares the room in a region's record between organizations, and reports the changes that do not fit."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from django.db.models import Max, QuerySet, Window
from django.db.models.functions import RowNumber

_MAX_NAMED_ORGANIZATIONS = 20


@dataclass(frozen=True, slots=True)
class RecentChanges:
    """Rows of one kind. Those that agree in the `share_fields` have one share of the room."""

    label: str
    rows: QuerySet[Any]
    time_field: str
    share_fields: tuple[str, ...] = ("organization",)

    def order_fairly(self) -> QuerySet[Any]:
        """Return the newest row of each share, then the second newest of each, and so on."""
        newest_first = (f"-{self.time_field}", "pk")
        turn = Window(RowNumber(), partition_by=self.share_fields, order_by=newest_first)
        return self.rows.order_by(turn.asc(), *newest_first)

    def report_omitted(self, limit: int) -> list[list[str]]:
        """Return a kind, an id and an obstacle for the organizations that have rows beyond the limit."""
        omitted = self.rows.exclude(pk__in=self.order_fairly().values("pk")[:limit])
        latest = omitted.values_list("organization").annotate(until=Max(self.time_field)).order_by("-until")
        report = []
        for index, (organization_id, until) in enumerate(latest[: _MAX_NAMED_ORGANIZATIONS + 1]):
            subject = ["organization", str(organization_id)] if organization_id else ["installation", ""]
            if index == _MAX_NAMED_ORGANIZATIONS:
                subject = ["other organizations", ""]
            obstacle = (
                f"The {self.label} were too many to record. "
                f"If the database’s copy is older than {until:%Y-%m-%d %H:%M:%S} UTC, repeat those in between."
            )
            report.append([*subject, obstacle])
        return report
