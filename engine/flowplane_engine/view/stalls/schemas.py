"""A stall as responses and alerts show it."""

from datetime import datetime
from typing import Annotated, NotRequired, TypedDict

from flowplane_engine.protocol.types import about


class Stall(TypedDict):
    """What is stuck, why, and what to do."""

    id: str
    reason: str
    summary: str
    explanation: str
    advice: str
    subject: str
    count: int
    since_at: datetime
    process_id: str | None
    process_name: str | None
    element_id: str | None
    element_name: str | None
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

    id: int
    state: str
    opened_at: datetime
    closed_at: datetime | None
    stall: Stall
