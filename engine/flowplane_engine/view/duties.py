"""Asks each part of the view that works in the background whether the node may stop the view, and until when."""

from __future__ import annotations

from datetime import datetime
from typing import TYPE_CHECKING, Final

from flowplane_engine.languages.bpmn.agent_providers import AGENT_TYPES
from flowplane_engine.languages.bpmn.assignments import write_time
from flowplane_engine.languages.bpmn.http_settings import REST_TYPE
from flowplane_engine.protocol.duties import Duty, Obstacle
from flowplane_engine.support.times import SECOND, to_ms
from flowplane_engine.view.exports.progress import ExportState
from flowplane_engine.view.history.follower import ViewState
from flowplane_engine.view.history.tables.task_inboxes import Inbox

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from flowplane_engine.view.app import View

_NEXT_TASK: Final = f"""
SELECT i.due FROM task_inboxes i CROSS JOIN user_tasks t ON t.key = task
WHERE inbox = '{Inbox.ALL}' AND i.due > ? AND t.due IS NOT NULL AND t.ended IS NULL ORDER BY i.due LIMIT 1"""
_NEXT_FOLLOW_UP: Final = f"""
SELECT min(follow_up) FROM task_inboxes CROSS JOIN user_tasks ON key = task
WHERE inbox = '{Inbox.ALL}' AND follow_up > ? AND ended IS NULL"""
_NEXT_START: Final = (
    "SELECT min(started_at) FROM instances WHERE process_id = ? AND state = 'active' AND started_at > ?"
)


def find_duty(view: View) -> Duty:
    """Return the first obstacle and the earliest time of all parts."""
    duties = [ask(view) for ask in PARTS.values()]
    obstacles = [duty.obstacle for duty in duties if duty.obstacle]
    return Duty(
        # An alert is not billed, so it must not hide work that is.
        obstacle=min(obstacles, key=lambda obstacle: obstacle is Obstacle.ALERT, default=None),
        due_at=min((duty.due_at for duty in duties if duty.due_at is not None), default=None),
        has_waits=any(duty.has_waits for duty in duties),
        has_senders=any(duty.has_senders for duty in duties),
    )


def _has_row(view: View, rows: str, *values: object) -> bool:
    return view.database.execute(f"SELECT 1 FROM {rows} LIMIT 1", values).fetchone() is not None


def _find_last_look(view: View) -> int:
    """Return a time before which the search for problems has seen every deadline."""
    return view.follower.progress.now - view.settings.alert_delay_seconds * SECOND


def _ask_follower(view: View) -> Duty:
    if view.follower.state is not ViewState.CURRENT:
        return Duty(Obstacle.HISTORY)
    return Duty(has_waits=_has_row(view, "instances WHERE state = 'active'"))


def _ask_exports(view: View) -> Duty:
    for exporter in view.exports.exporters.values():
        progress = exporter.describe()
        has_sent_all = progress["state"] is ExportState.CURRENT and not progress["pending_count"]
        if not has_sent_all and not exporter.export.is_paused:
            return Duty(Obstacle.EXPORT)
    return Duty()


def _ask_sources(view: View) -> Duty:
    if any(not reader.source.is_paused for reader in view.sources.readers.values()):
        return Duty(Obstacle.SOURCE)
    return Duty()


def _ask_monitors(view: View) -> Duty:
    if view.monitors.list_unevaluated():
        return Duty(Obstacle.HISTORY)
    return Duty(has_waits=bool(view.monitors.definitions))


def _ask_alerts(view: View) -> Duty:
    alerts = view.alerts
    active = [webhook.id for webhook in alerts.webhooks.values() if not webhook.is_paused]
    has_unsent = any(_has_row(view, "deliveries WHERE webhook = ? AND state = 'pending'", key) for key in active)
    if has_unsent or alerts.retired.entries or alerts.evaluator.is_deciding:
        return Duty(Obstacle.ALERT)
    task = view.database.execute(_NEXT_TASK, (_find_last_look(view),)).fetchone()
    return Duty(due_at=task[0] if task else None)


def _ask_task_counters(view: View) -> Duty:
    """A postponed task is new work on its follow-up date, and its mail needs a current counter."""
    (date,) = view.database.execute(_NEXT_FOLLOW_UP, (write_time(_find_last_look(view)),)).fetchone()
    return Duty(due_at=to_ms(datetime.fromisoformat(date)) if date else None)


def _ask_performance(view: View) -> Duty:
    times = []
    for settings in view.performance.entries.values():
        for age in (settings.warning_ms, settings.target_ms) if settings.target_ms else ():
            (started_at,) = view.database.execute(_NEXT_START, (settings.id, _find_last_look(view) - age)).fetchone()
            if started_at is not None:
                times.append(started_at + age)
    return Duty(due_at=min(times, default=None))


def _ask_repairs(view: View) -> Duty:
    if view.previews.has_recent or _has_row(view, "repair_items WHERE state IN ('pending', 'sent', 'waiting')"):
        return Duty(Obstacle.REPAIR)
    return Duty()


def _ask_erasures(view: View) -> Duty:
    if any(not erasure.clean_at for erasure in view.erasures.entries.values()):
        return Duty(Obstacle.ERASURE)
    return Duty()


def _ask_connectors(view: View) -> Duty:
    if not view.connectors.is_enabled:
        return Duty()
    for job_type in filter(view.connectors.runs, (REST_TYPE, *AGENT_TYPES)):
        if _has_row(view, "waits WHERE kind = 'job' AND name = ? AND state IN ('ready', 'activated')", job_type):
            return Duty(Obstacle.CONNECTOR)
    return Duty(has_senders=bool(view.connectors.catalogue.hooks))


def _ask_sender_keys(view: View) -> Duty:
    return Duty(has_senders=bool(view.sender_keys.valid))


def _ask_part_for_cells(_view: View) -> Duty:
    """Only a cluster of one node dozes."""
    return Duty()


# By the parts' names in `View`. A test fails if a part that can run is missing.
PARTS: Final[Mapping[str, Callable[[View], Duty]]] = {
    "follower": _ask_follower,
    "exports": _ask_exports,
    "sources": _ask_sources,
    "monitors": _ask_monitors,
    "alerts": _ask_alerts,
    "task_counters": _ask_task_counters,
    "performance": _ask_performance,
    "repairs": _ask_repairs,
    "erasures": _ask_erasures,
    "connectors": _ask_connectors,
    "sender_keys": _ask_sender_keys,
    "handover": _ask_part_for_cells,
    "sharing": _ask_part_for_cells,
}
