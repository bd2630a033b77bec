"""The requests and responses about outside events."""

from datetime import datetime
from typing import Annotated, Any, Final, NotRequired, TypedDict

from flowplane_engine.protocol.routes.declaration import Since
from flowplane_engine.protocol.types import Before, From, PageQuery, about

FIRST_EVENTS: Final = Since("1.6.0", "takes no outside events and has no monitors")


class EventQuery(PageQuery, kw_only=True):
    """Filters for outside events. Each is an exact value."""

    type: Annotated[str, about("The event's `type`.")] = ""
    source: Annotated[str, about("The event's `source`.")] = ""
    subject: Annotated[str, about("The event's `subject`.")] = ""
    id: Annotated[str, about("The `id` that the sender gave it.")] = ""
    received_after: From | None = None
    received_before: Before | None = None


class Event(TypedDict):
    """An outside event. The engine leaves out subject and data for a token without `variables:read`."""

    number: Annotated[int, about("The event's place in the order in which the cluster has stored events.")]
    id: Annotated[str, about("The CloudEvents attribute that identifies the event within its `source`.")]
    source: Annotated[str, about("The CloudEvents attribute that names the sender.")]
    type: Annotated[str, about("The CloudEvents attribute that says what has happened.")]
    subject: Annotated[str | None, about("What the event is about. Null if it has none. It needs `variables:read`.")]
    time: Annotated[datetime, about("When it happened.")]
    received_at: Annotated[datetime, about("When the cluster stored the event.")]
    data: Annotated[Any, about("The event's payload. It needs `variables:read`.")]
    data_base64: NotRequired[Annotated[str, about("Only for binary data.")]]


class EventType(TypedDict):
    """The events of one type from one source."""

    source: Annotated[str, about("The CloudEvents attribute that names the sender.")]
    type: Annotated[str, about("The CloudEvents attribute that says what has happened.")]
    count: Annotated[int, about("How many such events the cluster has.")]
    last_at: Annotated[datetime, about("The time of the latest one.")]


class EventTypes(TypedDict):
    """The types, the most frequent first."""

    items: Annotated[list[EventType], about("One entry for each source and type, the most frequent first.")]
