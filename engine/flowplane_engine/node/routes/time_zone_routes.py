"""The routes that read and change the time zone of Camunda 7's models."""

from datetime import datetime
from difflib import get_close_matches
from functools import cache
from importlib.resources import files
from typing import Annotated, Final, TypedDict

import msgspec

from flowplane_engine.core.commands.time_zone import MAX_SHOWN_TIMERS, SHOWN_TIMES, TimerPreview
from flowplane_engine.node.gateway.calls import time_zone as calls
from flowplane_engine.node.gateway.own_protocol import Done, NewTimeZone
from flowplane_engine.node.routes.node_requests import GatewayRequest
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import Process, Router, Since, Spread
from flowplane_engine.protocol.types import Input, about
from flowplane_engine.support.times import to_datetime

route = Router[GatewayRequest](
    Since("1.10.0", "runs Camunda 7 models only in UTC"), process=Process.NODE, spread=Spread.OWN_CELL
)

_EFFECTS: Final = [
    (
        "Timers that instances already wait for keep their next due time. A cycle then continues in the new zone, and "
        "repeats no occurrence."
    ),
    "Running instances use the new zone for their next timers, task dates, expressions and decisions.",
]


class TimeZoneChange(Input, kw_only=True):
    """The zone for a cluster's Camunda 7 models."""

    time_zone: Annotated[
        Annotated[str, msgspec.Meta(min_length=1, max_length=64)] | None,
        about(
            "A name of the IANA database, such as `Europe/Berlin` or `UTC`. Null takes the choice back.", nullable=True
        ),
    ]
    preview_id: Annotated[
        str, about("From a dry run. Returns 409 if the zone or a timer start event has changed since.", maxLength=64)
    ] = ""
    dry_run: Annotated[bool, about("Only show the next due times.", in_query=True)] = False


class TimeZoneSetting(TypedDict):
    """The zone of a cluster's Camunda 7 models."""

    time_zone: Annotated[str | None, about("Null until somebody chooses one. The models then run in UTC.")]


class StartTimerTimes(TypedDict):
    """When a timer start event of a Camunda 7 model is due."""

    process_id: Annotated[str, about("The process that the timer starts.")]
    element_id: Annotated[str, about("The start event's id in its model.")]
    timer: Annotated[str, about("The date, duration or cycle, as the model has it.")]
    previous_due_times: Annotated[list[datetime], about(f"The next {SHOWN_TIMES} without the change, or fewer.")]
    due_times: Annotated[list[datetime], about(f"The next {SHOWN_TIMES} with the change, or fewer.")]


class ChangedTimeZone(TimeZoneSetting):
    """What a change of the zone has done, or would do."""

    previous_time_zone: Annotated[str | None, about("The zone before this request, if one was chosen.")]
    timers: Annotated[list[StartTimerTimes], about(f"The {MAX_SHOWN_TIMERS} timer start events that are due first.")]
    timer_count: Annotated[int, about("How many timer start events of Camunda 7 models are waiting.")]
    warnings: Annotated[list[str], about("What else the change does.")]
    preview_id: Annotated[str, about("Send it with the change, to apply only what the dry run has shown.")]


@route("GET", "time-zone")
async def get_time_zone(request: GatewayRequest) -> TimeZoneSetting:
    """Read the time zone of Camunda 7 models."""
    return {"time_zone": (await request.commands.run(calls.read_time_zone, Done())).zone or None}


@route("POST", "time-zone", needs=Scope.READ, credential_needs=Scope.WRITE_MODELS, has_dry_run=True)
async def set_time_zone(request: GatewayRequest, body: TimeZoneChange) -> ChangedTimeZone:
    """Change the time zone of Camunda 7 models.

    It applies to their cron expressions, their days, and their times without an offset. No occurrence of a timer runs
    twice.
    """
    zone = body.time_zone or ""
    if zone:
        _check_name(zone)
    call = calls.preview_time_zone if body.dry_run else calls.set_time_zone
    preview = (await request.commands.run(call, NewTimeZone(zone, body.preview_id))).preview
    return {
        "time_zone": zone or None,
        "previous_time_zone": preview.previous_zone or None,
        "timers": [_describe_timer(timer) for timer in preview.timers],
        "timer_count": preview.timer_count,
        "warnings": [] if zone == preview.previous_zone else _EFFECTS,
        "preview_id": preview.id,
    }


@cache
def _list_zones() -> dict[str, str]:
    """Each node has this package. A machine's own database may have further names, such as `localtime`."""
    names = files("tzdata").joinpath("zones").read_text(encoding="ascii").split()
    return {name.lower(): name for name in names if name != "Factory"}


def _check_name(zone: str) -> None:
    zones = _list_zones()
    if zones.get(zone.lower()) == zone:
        return
    cities = {name.rpartition("/")[2]: spelled for name, spelled in zones.items()} | zones
    similar = get_close_matches(zone.lower(), cities, n=1, cutoff=0.8)
    # In the database, Etc/GMT+1 is an hour behind UTC, and no fixed offset has summer time.
    has_offset = any(character.isdigit() for character in zone)
    example = cities[similar[0]] if similar and not has_offset else "Europe/Berlin"
    raise Refused(f"There is no time zone {zone!r}. Name one by its area and city, such as {example}.")


def _describe_timer(timer: TimerPreview) -> StartTimerTimes:
    return {
        "process_id": timer.process_id,
        "element_id": timer.element_id,
        "timer": timer.text[:200],
        "previous_due_times": [to_datetime(time) for time in timer.before],
        "due_times": [to_datetime(time) for time in timer.after],
    }
