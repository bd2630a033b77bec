"""The parameters of the routes that read the projection."""

from datetime import datetime
from typing import Annotated, Literal, TypeAlias

import msgspec

from flowplane_engine.protocol.types import ANY_OF, Before, From, Input, Key, PageQuery, about
from flowplane_engine.view.stalls.stall import Reason

InstanceState: TypeAlias = Literal["active", "incident", "stuck", "ended", "completed", "canceled", "unknown"]
_Duration: TypeAlias = Annotated[int, msgspec.Meta(ge=0, le=10**13)]
_Keys: TypeAlias = Annotated[list[Key], msgspec.Meta(max_length=1000)]


class OverviewQuery(Input, kw_only=True):
    """How far back the figures reach."""

    range: Annotated[Literal["1h", "6h", "24h"], about("`1h` by default.", since="1.7.0")] = "1h"


class StallQuery(Input, kw_only=True):
    """Which stalls are wanted."""

    process: Annotated[str, about("A process id. The stalls of what it calls match too.", since="1.8.0")] = ""
    reason: Annotated[Reason, about("Why something is stuck.", since="1.8.0")] | None = None
    search: Annotated[
        str,
        msgspec.Meta(max_length=256),
        about("A part of the summary, the explanation, or the step's or process's name, in any case.", since="1.8.0"),
    ] = ""


class ProcessQuery(Input, kw_only=True):
    """Which version of a process is wanted."""

    version: Annotated[Key, about("The latest one by default.", format=None, minimum=1, maximum=None)] | None = None


class InstanceQuery(PageQuery, kw_only=True):
    """Which instances are wanted."""

    process: Annotated[str, about("A process id.")] = ""
    definition: Annotated[Key, about("The key of one version of a process.")] | None = None
    element: Annotated[str, about("The id of an element at which the instance has a token.")] = ""
    stall: Annotated[str, about("The id of a stall that holds the instance.")] = ""
    variable: Annotated[
        list[str],
        msgspec.Meta(max_length=10),
        about("Conditions such as `orderId = 10482` or `customer.city ~ bonn`. They need `variables:read`."),
    ] = []
    message: Annotated[str, about("A part of the message of an open incident, in any case.", since="1.7.0")] = ""
    business_id: Annotated[str, about("The exact business id. It needs `variables:read`.", since="1.7.0")] = ""
    business_key: Annotated[str, about("The exact business key or id. It needs `variables:read`.", since="1.7.0")] = ""
    business_keys: Annotated[
        list[str], msgspec.Meta(max_length=101), about("Like `business_key`, for any of these.", since="1.9.0")
    ] = []
    key: Annotated[_Keys, about("The instance is one of these.", since="1.7.0")] = []
    incident: Annotated[_Keys, about("The instance has one of these open incidents.", since="1.7.0")] = []
    root: Annotated[Key, about("An instance. It matches, and so does every instance that it calls.")] | None = None
    waits_for: Annotated[
        Literal["", "retry", "timer", "resumption"],
        about("A failed job's next attempt, a timer, or the end of its suspension.", since="1.9.0"),
    ] = ""
    job_type: Annotated[
        str, about("It has an open job of this type. A `retry` must be that job's.", since="1.9.0", exact=True)
    ] = ""
    timer: Annotated[str, about("It waits for the timer with this element id.", since="1.9.0")] = ""
    started_after: Annotated[datetime, about("The earliest start.")] | None = None
    started_before: Annotated[datetime, about("The instance started before this time.")] | None = None


class InstanceListQuery(InstanceQuery, kw_only=True):
    """Which instances are wanted, and which of their variables."""

    state: Annotated[list[InstanceState], ANY_OF] = []
    former_id: Annotated[
        str, about("The id that an imported instance, or one of its tasks, had in Camunda 7.", since="1.9.0")
    ] = ""
    ended_after: From | None = None
    ended_before: Before | None = None
    longer_than_ms: (
        Annotated[_Duration, about("The instance took longer, or has run longer.", since="1.8.0")] | None
    ) = None
    shorter_than_ms: Annotated[_Duration, about("Its duration so far is below this.", since="1.8.0")] | None = None
    sort: Annotated[Literal["started", "duration"], about("`started` by default.", since="1.8.0")] = "started"
    column: Annotated[
        list[str],
        msgspec.Meta(max_length=5),
        about("Variables to show, such as `total` or `customer.city`. They need `variables:read`.", since="1.7.0"),
    ] = []


class PlaceQuery(PageQuery, kw_only=True):
    """Filters for things that are at an element of an instance."""

    process: Annotated[str, about("A process id.")] = ""
    element: Annotated[str, about("An element id.")] = ""
    instance: Annotated[Key, about("An instance's key.")] | None = None


class FailureQuery(PlaceQuery, kw_only=True):
    """Filters for things that have an error message."""

    message: Annotated[
        str, about("A part of the incident's message or of the job's last failure, in any case.", since="1.7.0")
    ] = ""


class JobQuery(FailureQuery, kw_only=True):
    """Filters for jobs."""

    type: Annotated[str, about("A job type.")] = ""
    state: Annotated[list[Literal["ready", "activated", "retrying", "blocked"]], ANY_OF] = []
    worker: Annotated[str, about("The name of the worker that last activated the job.")] = ""
    user_tasks: Annotated[Literal["", "excluded"], about("They are listed by default.", since="1.7.0")] = ""


class SubscriptionQuery(PlaceQuery, kw_only=True):
    """Filters for subscriptions."""

    kind: Annotated[Literal["message", "signal", "condition"], about("`message` by default.")] = "message"
    name: Annotated[str, about("The name of the message or signal.")] = ""
    correlation_key: Annotated[str, about("The exact correlation key.")] = ""


class MessageQuery(PageQuery, kw_only=True):
    """Filters for messages."""

    state: Annotated[list[Literal["buffered", "received", "late", "unmatched"]], ANY_OF] = []
    published_after: From | None = None
    published_before: Before | None = None
    name: Annotated[str, about("The message's name.")] = ""
    correlation_key: Annotated[str, about("The exact correlation key.")] = ""
