"""What is known of a cluster's former engine."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime

from django.utils.html import format_html, format_html_join

from provisioning.domain.enums import (
    BackupState,
    FormerState,
)
from provisioning.domain.placement import format_minute
from provisioning.domain.releases import is_managed
from provisioning.models import IS_MANAGED, Cluster


@dataclass(frozen=True, slots=True)
class FormerEngineDetail:
    """The last observed state of a cluster's former engine. `is_running` is None before the first observation."""

    release: str
    state: FormerState
    is_running: bool | None
    observed_at: datetime | None
    locations: Sequence[str]
    backups: int

    @property
    def reason(self) -> str:
        """Why Flowplane does not manage it."""
        return (
            f"Flowplane now has an engine of its own, and no longer runs release {self.release}. The new engine cannot "
            "read the former one’s data or backups. They stay untouched until you delete them, and count towards no "
            "limit."
        )


def former_engine_of(row: Cluster, backups: int) -> FormerEngineDetail | None:
    """Return the former engine's details. None if the cluster never had one, or nothing of it is left."""
    state = FormerState(row.former_engine_state)
    if is_managed(row.release_id) and not (row.former_engine_locations or backups or state is FormerState.STOPPING):
        return None
    return FormerEngineDetail(
        release=row.former_engine_release or row.release_id,
        state=state,
        is_running=row.former_engine_runs,
        observed_at=row.former_engine_observed_at,
        locations=row.former_engine_locations,
        backups=backups,
    )


def former_engine_table(row: Cluster) -> str:
    """Return those details as a table for the operator site."""
    backups = row.backups.filter(~IS_MANAGED, state=BackupState.COMPLETED).count()
    former = former_engine_of(row, backups)
    if former is None:
        return "None"
    details = {
        "Release": former.release,
        "Running": {True: "yes", False: "no", None: "not checked yet"}[former.is_running],
        "Checked": format_minute(former.observed_at) if former.observed_at else "never",
        "Owner’s request": former.state or "none",
        "Data": "; ".join(former.locations) or "none",
        "Backups": former.backups,
        "Message to owner": former.reason,
    }
    return format_html("<table>{}</table>", format_html_join("", "<tr><th>{}</th><td>{}</td></tr>", details.items()))
