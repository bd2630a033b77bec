"""Which resources sleep when they are unused. Billing itself sees only that their running time has gaps."""

from __future__ import annotations

from collections.abc import Callable, Collection
from dataclasses import dataclass
from datetime import datetime
from typing import Any
from uuid import UUID

from django.db.models import QuerySet

from billing.pricing.projection import Sleeper


@dataclass(frozen=True, slots=True)
class SleeperSource:
    """A query for organizations' present and former sleepers, which joins other reads, and the meaning of its rows."""

    query: Callable[[Collection[UUID], datetime], QuerySet[Any]]
    describe: Callable[[Any], Sleeper | None]


# The layer that owns the resources adds its source at startup.
SLEEPER_SOURCES: list[SleeperSource] = []
