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

    number: int
    id: str
    source: str
    type: str
    subject: str | None
    time: datetime
    received_at: datetime
    data: Any
    data_base64: NotRequired[Annotated[str, about("Only for binary data.")]]


class EventType(TypedDict):
    """The events of one type from one source."""

    source: str
    type: str
    count: int
    last_at: datetime


class EventTypes(TypedDict):
    """The types, the most frequent first."""

    items: list[EventType]
