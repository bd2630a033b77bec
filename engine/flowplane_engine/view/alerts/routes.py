"""Lists alerts, and manages webhooks and their deliveries."""

from __future__ import annotations

from http import HTTPStatus
from operator import attrgetter
from typing import TYPE_CHECKING, Final, Protocol, TypeAlias

import msgspec

from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.changes import (
    FIRST_CHANGES,
    refuse_changes,
    require_again,
)
from flowplane_engine.protocol.routes.declaration import Router, Spread
from flowplane_engine.protocol.types import Json, Page
from flowplane_engine.support.times import to_datetime
from flowplane_engine.view.alerts import schemas
from flowplane_engine.view.alerts.deliveries import MAX_WEBHOOKS
from flowplane_engine.view.destinations.base.channel import LATER_REASONS, Channel
from flowplane_engine.view.destinations.registry import CHANNELS, DEFAULT_CHANNEL
from flowplane_engine.view.history.tables.database import transaction
from flowplane_engine.view.history.tables.rows import read_rows
from flowplane_engine.view.outbound.headers import change_headers
from flowplane_engine.view.outbound.probes import Inconclusive
from flowplane_engine.view.queries.listing import Listing
from flowplane_engine.view.queries.request import FeatureRequest, ReadSide, not_found, refusing_invalid, writing
from flowplane_engine.view.stalls.schemas import Alert
from flowplane_shared.access import clean_access
from flowplane_shared.addresses import parse_url, warn_of_host
from flowplane_shared.notices import TEST
from flowplane_shared.signatures import make_secret

if TYPE_CHECKING:
    from flowplane_engine.view.alerts.alerts import Alerts

_DELIVERY: Final = """
SELECT id, webhook AS webhook_id, message_id, type, alert AS alert_id, state, created_at, attempts, attempted_at,
    due_at AS next_attempt_at, status, error
FROM deliveries WHERE id = ?"""
_identify: Final = attrgetter("kind", "name", "url", "routing_key")
_COUNTS: Final = """
SELECT count(*) FILTER (WHERE state = 'pending') AS pending_count,
    count(*) FILTER (WHERE state = 'failed') AS failed_count
FROM deliveries WHERE webhook = ?"""


class _View(ReadSide, Protocol):
    alerts: Alerts


_Request: TypeAlias = FeatureRequest[_View]
route = Router[_Request](spread=Spread.FIRST_CELL)


@route("GET", "alerts")
def list_alerts(request: _Request, query: schemas.AlertQuery) -> Page[Alert]:
    """List alerts, the newest first."""
    listing = Listing("alerts", ("id", "id"), is_descending=True)
    listing.filter_any("CASE WHEN closed_at IS NULL THEN 'open' ELSE 'closed' END", query.state)
    listing.filter_time("opened_at", query.opened_after, query.opened_before)
    page = listing.read(request.database, query, "SELECT ? AS id")
    return {**page, "items": [request.view.alerts.evaluator.describe(item["id"]) for item in page["items"]]}


@route("GET", "alerts/{alert_id}", since=FIRST_CHANGES)
def get_alert(request: _Request) -> Alert:
    """Read an alert."""
    if not request.database.execute("SELECT 1 FROM alerts WHERE id = ?", (request.key,)).fetchone():
        raise not_found(f"This cluster has no alert {request.key}.")
    return request.view.alerts.evaluator.describe(request.key)


# Webhooks -------------------------------------------------------------------------------------------------------------


def _describe_with_secret(request: _Request, webhook: Channel) -> schemas.CreatedWebhook:
    return {**_describe_webhook(request, webhook), "secret": webhook.secret}  # type: ignore[typeddict-item]  # no warnings


def _describe_webhook(request: _Request, webhook: Channel) -> schemas.Webhook:
    pending_count, failed_count = request.database.execute(_COUNTS, (webhook.id,)).fetchone()
    described: schemas.Webhook = {
        "id": webhook.id,
        "name": webhook.name,
        # With many services, whoever knows the path may post there.
        "origin": parse_url(webhook.url).origin,
        "reasons": webhook.all_reasons,
        "processes": webhook.processes,
        "created_at": to_datetime(webhook.created_at),
        "pending_count": pending_count,
        "failed_count": failed_count,
        "is_paused": webhook.is_paused,
        "etag": webhook.etag,
        "changed_by": webhook.changed_by,
    }
    if webhook.headers:
        described["header_names"] = list(webhook.headers)
    if webhook.kind == DEFAULT_CHANNEL:
        return described
    return {**described, "kind": webhook.kind}


def _find_webhook(request: _Request) -> Channel:
    if (webhook := request.view.alerts.webhooks.get(request.name)) is None:
        raise not_found(f"This cluster has no webhook {request.name[:100]!r}.")
    return webhook


def _find_for_change(request: _Request) -> Channel:
    webhook = _find_webhook(request)
    request.check_etag(webhook.etag)
    return webhook


def _read_members(body: schemas.NewWebhook) -> Json:
    """Return the members of a `Channel` that a client sets. Raises `ValueError`."""
    url, headers = clean_access(body.url, body.headers)
    return {
        "name": body.name,
        "url": url,
        "headers": headers,
        "routing_key": body.routing_key,
        "reasons": tuple(it for it in dict.fromkeys(body.reasons) if it not in LATER_REASONS),
        "later_reasons": tuple(it for it in LATER_REASONS if it in body.reasons),
        "processes": tuple(dict.fromkeys(body.processes)),
    }


def _merge(webhook: Channel, given: Json) -> Channel:
    """Return a webhook with the given members. Raises `ValueError`."""
    stored = {name: getattr(webhook, name) for name in ("url", "name", "processes", "routing_key")}
    stored |= {"reasons": webhook.all_reasons, "headers": change_headers(given, webhook.url, webhook.headers)}
    members = _read_members(msgspec.convert(stored | given, schemas.NewWebhook))
    # Unlike a header, the key is in the body, which another path of the same host might show.
    if members["url"] != webhook.url:
        require_again(given, routing_key=webhook.routing_key)
    return msgspec.structs.replace(webhook, **members)


def _refuse_repeat(request: _Request, webhook: Channel) -> None:
    """This makes it safe to repeat a creation whose response was lost."""
    others = (it for it in request.view.alerts.webhooks.values() if it.id != webhook.id)
    if any(_identify(it) == _identify(webhook) for it in others):
        detail = "A webhook with this name and URL exists. Choose another name, or rotate its secret to get a new one."
        raise Refused(detail, HTTPStatus.CONFLICT, "ALREADY_EXISTS")


def _refuse_paused(webhook: Channel | None) -> None:
    if webhook and webhook.is_paused:
        raise Refused("The webhook is paused. Resume it first.", HTTPStatus.CONFLICT, "INVALID_STATE")


async def _probe(view: _View, webhook_id: str) -> str:
    if (webhook := view.alerts.webhooks.get(webhook_id)) is None or webhook.is_paused:
        raise Inconclusive("The webhook was deleted or paused meanwhile.")
    return await view.alerts.deliveries.probe(webhook)


@route("GET", "webhooks")
def list_webhooks(request: _Request) -> schemas.Webhooks:
    """List webhooks."""
    webhooks = sorted(request.view.alerts.webhooks.values(), key=lambda it: it.created_at)
    items = [_describe_webhook(request, webhook) for webhook in webhooks]
    return {"items": items, "total": len(items)}


@route("POST", "webhooks", proxy_status=HTTPStatus.CREATED, probe=_probe, credential_needs=Scope.READ)
def create_webhook(request: _Request, body: schemas.NewWebhook) -> schemas.CreatedWebhook:
    """Create a webhook.

    Only this response has the `secret`. The `probe` notifies nobody, and sends no request to a plain webhook or Teams.
    """
    alerts = request.view.alerts
    if body.kind not in CHANNELS:
        raise Refused(f"The body is not valid: `kind` must be one of {', '.join(CHANNELS)}.")
    with refusing_invalid():
        webhook = CHANNELS[body.kind](
            **_read_members(body), created_at=request.view.follower.progress.now, changed_by=request.actor_id
        ).clean(request.view.settings.networks)
    if len(alerts.webhooks) >= MAX_WEBHOOKS:
        detail = f"A cluster has at most {MAX_WEBHOOKS} webhooks. Delete one first."
        raise Refused(detail, HTTPStatus.CONFLICT, "INVALID_STATE")
    _refuse_repeat(request, webhook)
    with writing("webhooks"):
        alerts.add_webhook(webhook)
    created = _describe_with_secret(request, webhook)
    if warnings := warn_of_host(webhook.url, request.view.settings.networks):
        created["warnings"] = warnings
    return created


@route("GET", "webhooks/{webhook_id}", since=FIRST_CHANGES)
def get_webhook(request: _Request) -> schemas.Webhook:
    """Read a webhook."""
    return _describe_webhook(request, _find_webhook(request))


@route(
    "PATCH",
    "webhooks/{webhook_id}",
    since=FIRST_CHANGES,
    needs=Scope.READ,
    own_body=schemas.WebhookChange,
    checks_etag=True,
    probe=_probe,
    changes_all_cells=True,
)
def change_webhook(request: _Request) -> schemas.Webhook:
    """Change, pause or resume a webhook.

    It keeps its secret and its queue.
    """
    webhook = _find_for_change(request)
    given = request.read_change(schemas.WebhookChange)
    is_paused = given.pop("is_paused", webhook.is_paused)
    with refusing_invalid():
        refuse_changes(given, "webhook", kind=webhook.kind)
        if given:
            webhook = _merge(webhook, given).clean(request.view.settings.networks)
    if given or is_paused != webhook.is_paused:
        webhook = webhook.revise(is_paused=is_paused, changed_by=request.actor_id)
        _refuse_repeat(request, webhook)
        with writing("webhooks"):
            request.view.alerts.change_webhook(webhook)
    return _describe_webhook(request, webhook)


@route(
    "POST",
    "webhooks/{webhook_id}/rotate-secret",
    since=FIRST_CHANGES,
    needs=Scope.READ,
    checks_etag=True,
    changes_all_cells=True,
    reveals_secret=True,
)
def rotate_webhook_secret(request: _Request) -> schemas.CreatedWebhook:
    """Replace the secret that signs a webhook's messages.

    Only this response has the new `secret`, which is used at once.
    """
    webhook = _find_for_change(request).revise(secret=make_secret(), changed_by=request.actor_id)
    with writing("webhooks"):
        request.view.alerts.change_webhook(webhook)
    return _describe_with_secret(request, webhook)


@route("DELETE", "webhooks/{webhook_id}", checks_etag=True, changes_all_cells=True)
def delete_webhook(request: _Request) -> None:
    """Delete a webhook with its deliveries."""
    with writing("webhooks"):
        request.view.alerts.delete_webhook(_find_for_change(request).id)


@route("POST", "webhooks/{webhook_id}/test")
def test_webhook(request: _Request) -> schemas.Delivery:
    """Send a test to a webhook.

    Poll the delivery until its `state` is not `pending`. At PagerDuty, a second delivery resolves the test's incident.
    """
    webhook = _find_webhook(request)
    _refuse_paused(webhook)
    with transaction(request.database):
        delivery = request.view.alerts.deliveries.add_test(webhook, request.view.follower.progress.now)
    return _describe_delivery(request, delivery)


# Deliveries -----------------------------------------------------------------------------------------------------------


def _describe_delivery(request: _Request, delivery: int) -> schemas.Delivery:
    found: list[schemas.Delivery] = read_rows(request.database, _DELIVERY, (delivery,))
    if not found:
        raise not_found(f"This cluster has no delivery {delivery}.")
    return found[0]


@route("GET", "deliveries")
def list_deliveries(request: _Request, query: schemas.DeliveryQuery) -> Page[schemas.Delivery]:
    """List the deliveries to webhooks."""
    listing = Listing("deliveries", ("id", "id"), is_descending=True)
    listing.filter("webhook = ?", query.webhook)
    listing.filter_any("state", query.state)
    listing.filter_time("created_at", query.created_after, query.created_before)
    return listing.read(request.database, query, _DELIVERY)


@route("GET", "deliveries/{delivery_id}")
def get_delivery(request: _Request) -> schemas.DeliveryWithBody:
    """Read a delivery with its message."""
    delivery = _describe_delivery(request, request.key)
    (body,) = request.database.execute("SELECT body FROM deliveries WHERE id = ?", (request.key,)).fetchone()
    return {**delivery, "body": msgspec.Raw(body)}


@route("POST", "deliveries/{delivery_id}/replay")
def replay_delivery(request: _Request) -> schemas.Delivery:
    """Send a delivery's message again.

    The message keeps its `webhook-id`.
    """
    earlier = _describe_delivery(request, request.key)
    _refuse_paused(webhook := request.view.alerts.webhooks.get(earlier["webhook_id"]))
    if webhook and webhook.keeps_incidents and earlier["state"] != "pending":
        is_open = earlier["alert_id"] in request.view.alerts.evaluator.list_open().values()
        if earlier["type"] in (TEST, "alert.opened") and not is_open:
            detail = (
                "This would open an incident that nothing resolves, because the alert has closed. Send a test instead."
            )
            raise Refused(detail, HTTPStatus.CONFLICT, "INVALID_STATE")
    with transaction(request.database):
        delivery = request.view.alerts.deliveries.replay(request.key)
    return _describe_delivery(request, delivery)
