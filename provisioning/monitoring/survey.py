"""One pass over the whole fleet. Tiles, filters and metrics read it, so they agree and need no pass of their own."""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass
from datetime import timedelta
from typing import Any

from django.db.models import Count, QuerySet, Value

from provisioning.models import Cluster
from provisioning.monitoring import capacity, kept
from provisioning.monitoring.operator_alerts import OPERATOR_ALERTS

INTERVAL = timedelta(seconds=20)
MAX_AGE = 3 * INTERVAL
# Where more rows have an alert, a scan soon finds a page of them.
MAX_KEYS = 300
_NAME = "survey"


@dataclass(frozen=True)
class Survey:
    """The fleet at one time.

    Attributes:
        counts: by alert and region. Rows without a region count under "".
        keys: by alert, the keys of its oldest rows.
        regions: the result of `capacity.sum_regions`.
        releases: how many clusters run each release.
    """

    counts: dict[str, dict[str, int]]
    keys: dict[str, list[str]]
    regions: dict[str, dict[str, int]]
    releases: dict[str, int]

    def count(self, alert: str) -> int:
        """Return how many rows have an alert."""
        return sum(self.counts[alert].values())


def load_survey() -> Survey:
    """Return the clock process's survey with one statement, or take one if that process is down."""
    return _find_kept() or _take_survey()


def keep_survey() -> None:
    """Take a survey and store it, also in the regions' trends."""
    survey = _take_survey()
    kept.keep(_NAME, vars(survey))
    capacity.record_day(survey.regions)


def select_alerting(alert: str, rows: QuerySet[Any]) -> QuerySet[Any]:
    """Return the rows that a tile has counted, if they still have its alert."""
    if (survey := _find_kept()) and survey.count(alert) <= MAX_KEYS:
        rows = rows.filter(pk__in=survey.keys[alert])
    return OPERATOR_ALERTS[alert].select(rows)


def _find_kept() -> Survey | None:
    row = kept.query_fresh(_NAME, MAX_AGE).first()
    # During an upgrade, the clock process may know other alerts.
    return Survey(**row.figures) if row and row.figures["counts"].keys() >= OPERATOR_ALERTS.keys() else None


def _take_survey() -> Survey:
    counts = {}
    keys = {}
    for name, alert in OPERATOR_ALERTS.items():
        rows = alert.select(alert.model._default_manager.all()).order_by(alert.order)
        found = list(rows.values_list("pk", alert.region_path or Value("")))
        counts[name] = dict(Counter(region for _, region in found))
        keys[name] = [str(key) for key, _ in found[:MAX_KEYS]]
    releases = dict(Cluster.objects.named().values_list("release").annotate(Count("pk")))
    return Survey(counts, keys, capacity.sum_regions(), releases)
