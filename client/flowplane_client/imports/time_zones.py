"""Compares the cluster's time zone with the source's, which shows only in the offsets of its times."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from datetime import UTC, datetime, tzinfo
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from flowplane_client.imports.report import Importance, Report
from flowplane_client.imports.source import Json
from flowplane_client.imports.target import is_engine_outdated

_EFFECT = "Cron expressions, days and times without an offset would mean other times than in the source."


def check_time_zone(times: Iterable[str], progress: Json, report: Report) -> None:
    """Ask for a zone if the source needs one. The cluster itself refuses each cycle that another zone would move."""
    chosen = progress.get("time_zone")
    zone: tzinfo = UTC
    if chosen:
        try:
            zone = ZoneInfo(chosen)
        except ZoneInfoNotFoundError:
            # This computer has no database of zones.
            return
    others = [it for it in _read_times(times) if it.utcoffset() != it.astimezone(zone).utcoffset()]
    if not others:
        return
    finding = f"The source has the offset {max(others):%z} on {max(others):%Y-%m-%d}"
    advice = "Choose the zone of the source's JVM, as in `flowctl time-zone CLUSTER Europe/Berlin`."
    if is_engine_outdated(progress):
        report.problems.append(f"{finding}, but an engine before 1.10.0 has only UTC. {_EFFECT} Upgrade it first.")
    elif chosen:
        message = f"{finding}, unlike the cluster's zone {chosen}. {_EFFECT} {advice}"
        report.warn(message, "Time zone", Importance.DECISIVE)
    else:
        report.problems.append(f"{finding}, but the cluster has no time zone yet. {_EFFECT} {advice}")


def _read_times(times: Iterable[str]) -> list[datetime]:
    """The cluster reports a time that cannot be read."""
    moments = []
    for text in times:
        with suppress(ValueError):
            moments.append(datetime.fromisoformat(text))
    return [moment for moment in moments if moment.tzinfo]
