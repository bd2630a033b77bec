"""A stall as responses and alerts show it."""

from datetime import datetime
from typing import Annotated, NotRequired, TypedDict

from flowplane_engine.protocol.types import about


class Stall(TypedDict):
    """What is stuck, why, and what to do."""

    id: Annotated[str, about("Selects what it holds as the filter `stall`.")]
    reason: Annotated[str, about("The kind of problem, for programs, such as `overdue_timer`.")]
    summary: Annotated[str, about("What is stuck, in one line for people.")]
    explanation: Annotated[str, about("Why it is stuck, for people.")]
    advice: Annotated[str, about("What to do about it, for people.")]
    subject: Annotated[str, about("What it is about within its `reason`, such as a job type or a message's name.")]
    count: Annotated[int, about("How much it holds, such as instances, messages or cases.")]
    since_at: Annotated[datetime, about("When the problem began.")]
    process_id: Annotated[str | None, about("The process in which it occurs. Null if it has no place in a model.")]
    process_name: Annotated[str | None, about("That process's name. Null if it has no place in a model.")]
    element_id: Annotated[str | None, about("The element at which it occurs. Null if it has no place in a model.")]
    element_name: Annotated[str | None, about("That element's name. Null if it has no place in a model.")]
    is_mixed: NotRequired[Annotated[bool, about("It holds incidents with different errors.")]]
    next_attempt_at: NotRequired[
        Annotated[datetime, about("When the first of its failed jobs runs again, if any waits.", since="1.9.0")]
    ]
    recent_count: NotRequired[
        Annotated[int, about("The instances that it has gained in the last 15 minutes. From engine 1.8.0 on.")]
    ]
    weight: NotRequired[
        Annotated[int, about("Its instances, messages or cases, plus `recent_count`. From engine 1.8.0 on.")]
    ]
    caller_process_ids: NotRequired[
        Annotated[
            list[str], about("The processes that it holds through call activities, if any. From engine 1.8.0 on.")
        ]
    ]


class Alert(TypedDict):
    """A stall that has lasted, as it was last seen."""

    id: Annotated[int, about("Identifies the alert in routes, and as `alert_id` in deliveries.")]
    state: Annotated[str, about("`open` or `closed`.")]
    opened_at: Annotated[datetime, about("When the problem had lasted long enough for an alert.")]
    closed_at: Annotated[datetime | None, about("When the alert ended. Null while it is open.")]
    stall: Annotated[Stall, about("The problem, as it was last seen.")]
