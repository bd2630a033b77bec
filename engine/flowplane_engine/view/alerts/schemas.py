"""The requests and responses about alerts, webhooks and deliveries."""

from collections.abc import Sequence
from datetime import datetime
from typing import Annotated, Literal, NotRequired, TypeAlias, TypedDict

import msgspec

from flowplane_engine.protocol.routes.changes import Paused, make_change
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
    reasons: Annotated[
        list[Reason],
        about(
            "Sends only the alerts with these reasons. Empty lets all pass.",
            labels={it.value: it.label for it in Reason},
        ),
    ] = []
    processes: Annotated[
        list[_ProcessId],
        msgspec.Meta(max_length=50),
        about("Sends only the alerts of the processes with these ids. Empty lets all pass."),
    ] = []
    kind: _Kind = DEFAULT_CHANNEL
    headers: SecretHeaders = {}
    routing_key: Annotated[str, msgspec.Meta(max_length=100), about("PagerDuty's integration key, a secret.")] = ""


WebhookChange = make_change("WebhookChange", NewWebhook, kind=_Kind, is_paused=Paused)


class Webhook(Pausable, Probed):
    """A webhook, without its path and secret."""

    id: Annotated[str, about("Identifies the webhook in routes, and as `webhook_id` in deliveries.")]
    name: Annotated[str, about("What each message calls the webhook.")]
    origin: Annotated[str, about("The scheme and host of its URL. The rest may be secret, and is not shown.")]
    created_at: Annotated[datetime, about("When the webhook was added.")]
    pending_count: Annotated[int, about("Its deliveries that have yet to succeed.")]
    failed_count: Annotated[int, about("Its deliveries that were given up, as far as they are still listed.")]
    reasons: Annotated[Sequence[str], about("It gets only the alerts with these reasons. Empty lets all pass.")]
    processes: Annotated[
        Sequence[str], about("It gets only the alerts of the processes with these ids. Empty lets all pass.")
    ]
    kind: NotRequired[_Kind]
    header_names: NotRequired[HeaderNames]


class CreatedWebhook(Webhook):
    """A new webhook, with the secret that signs its messages."""

    secret: Annotated[str, about("Verifies the messages' signatures. Store it now, because no read returns it.")]
    warnings: NotRequired[Annotated[list[str], about("Only from a creation: why nothing may arrive.")]]


class Webhooks(TypedDict):
    """All webhooks of the cluster."""

    items: Annotated[list[Webhook], about("The webhooks, the oldest first.")]
    total: Annotated[int, about("How many there are in all.")]


class Delivery(TypedDict):
    """One message to one webhook."""

    id: Annotated[int, about("Identifies the delivery in the routes that read or replay it.")]
    webhook_id: Annotated[str, about("The webhook that gets the message.")]
    message_id: Annotated[str, about("The header `webhook-id`. A replay keeps it.")]
    type: Annotated[str, about("What the message reports, such as `alert.opened`.")]
    alert_id: Annotated[int | None, about("The alert that the message is about. Null in a test.")]
    state: Annotated[str, about("`pending` until the message is delivered, or has `failed` for good.")]
    created_at: Annotated[datetime, about("When the message was queued.")]
    attempts: Annotated[int, about("How often the cluster has tried to send it.")]
    attempted_at: Annotated[datetime | None, about("When it was last tried. Null if it has not been.")]
    next_attempt_at: Annotated[datetime | None, about("When it is tried next, while it is pending.")]
    error: Annotated[str | None, about("Why the last attempt failed. Null if it did not.")]
    status: Annotated[int | None, about("The HTTP status of the last attempt.")]


class DeliveryWithBody(Delivery):
    """A delivery with its message, as a plain webhook gets it."""

    body: Annotated[Opaque, about("The message, as a plain webhook gets it.")]
