"""The requests and responses about alerts, webhooks and deliveries."""

from collections.abc import Sequence
from datetime import datetime
from typing import Annotated, Literal, NotRequired, TypeAlias, TypedDict

import msgspec

from flowplane_engine.protocol.routes.changes import (
    make_change,
)
from flowplane_engine.protocol.types import ANY_OF, Before, From, Input, Opaque, PageQuery, Pausable, about
from flowplane_engine.view.destinations.registry import CHANNELS, DEFAULT_CHANNEL
from flowplane_engine.view.outbound.headers import HeaderNames, SecretHeaders
from flowplane_engine.view.outbound.probes import Probed
from flowplane_engine.view.stalls.stall import Reason
from flowplane_shared.notices import PAGERDUTY_EU_URL, PAGERDUTY_URL

_ProcessId: TypeAlias = Annotated[str, msgspec.Meta(min_length=1, max_length=1000)]
_Kind: TypeAlias = Annotated[str, about(f"`{DEFAULT_CHANNEL}` by default.", enum=list(CHANNELS))]
_URL = (
    "An HTTPS URL with a public address: your receiver's, a Slack incoming webhook's or a Teams workflow's. "
    f"PagerDuty has {PAGERDUTY_URL} and {PAGERDUTY_EU_URL}."
)


class AlertQuery(PageQuery, kw_only=True):
    """Filters for alerts."""

    state: Annotated[list[Literal["open", "closed"]], ANY_OF] = []
    opened_after: From | None = None
    opened_before: Before | None = None


class DeliveryQuery(PageQuery, kw_only=True):
    """Filters for deliveries."""

    webhook: Annotated[str, about("A webhook's id.")] = ""
    state: Annotated[list[Literal["pending", "succeeded", "failed"]], ANY_OF] = []
    created_after: From | None = None
    created_before: Before | None = None


class NewWebhook(Input, kw_only=True):
    """Where alerts go. An alert must pass both filters, and an empty one lets all pass."""

    url: Annotated[str, msgspec.Meta(max_length=2000), about(_URL)]
    name: Annotated[str, msgspec.Meta(max_length=100), about("Each message has it. The URL's host by default.")] = ""
    reasons: Annotated[list[Reason], about(labels={it.value: it.label for it in Reason})] = []
    processes: Annotated[list[_ProcessId], msgspec.Meta(max_length=50)] = []
    kind: _Kind = DEFAULT_CHANNEL
    headers: SecretHeaders = {}
    routing_key: Annotated[str, msgspec.Meta(max_length=100), about("PagerDuty's integration key, a secret.")] = ""


WebhookChange = make_change("WebhookChange", NewWebhook, kind=_Kind, is_paused=bool)


class Webhook(Pausable, Probed):
    """A webhook, without its path and secret."""

    id: str
    name: str
    origin: str
    created_at: datetime
    pending_count: int
    failed_count: int
    reasons: Sequence[str]
    processes: Sequence[str]
    kind: NotRequired[_Kind]
    header_names: NotRequired[HeaderNames]


class CreatedWebhook(Webhook):
    """A new webhook, with the secret that signs its messages."""

    secret: str
    warnings: NotRequired[Annotated[list[str], about("Only from a creation: why nothing may arrive.")]]


class Webhooks(TypedDict):
    """All webhooks of the cluster."""

    items: list[Webhook]
    total: int


class Delivery(TypedDict):
    """One message to one webhook."""

    id: int
    webhook_id: str
    message_id: str
    type: str
    alert_id: int | None
    state: str
    created_at: datetime
    attempts: int
    attempted_at: datetime | None
    next_attempt_at: datetime | None
    error: str | None
    status: Annotated[int | None, about("The HTTP status of the last attempt.")]


class DeliveryWithBody(Delivery):
    """A delivery with its message, as a plain webhook gets it."""

    body: Opaque
