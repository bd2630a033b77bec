"""Lists alerts, and manages webhooks and their deliveries."""

from __future__ import annotations

from http import HTTPStatus
from typing import TYPE_CHECKING, Annotated, Final, Literal

import msgspec

from flowplane_engine.alerts.deliveries import TEST
from flowplane_engine.alerts.webhooks import LATER_REASONS, MAX_WEBHOOKS, Webhook
from flowplane_engine.contract.requests import Input, Refused
from flowplane_engine.outbound.addresses import check_url, parse_url
from flowplane_engine.projection.database import transaction
from flowplane_engine.projection.rows import read_rows
from flowplane_engine.queries.listing import Listing, Page
from flowplane_engine.queries.request import not_found, writing
from flowplane_engine.stalls.stall import Reason
from flowplane_engine.support.times import to_datetime

if TYPE_CHECKING:
    from flowplane_engine.contract.requests import Json
    from flowplane_engine.queries.request import Routes, ViewRequest

_DELIVERY: Final = """
SELECT id, webhook AS webhook_id, message_id, type, alert AS alert_id, state, created_at, attempts, attempted_at,
    due_at AS next_attempt_at, status, error
FROM deliveries WHERE id = ?"""
_COUNTS: Final = """
SELECT count(*) FILTER (WHERE state = 'pending') AS pending_count,
    count(*) FILTER (WHERE state = 'failed') AS failed_count
FROM deliveries WHERE webhook = ?"""
_ProcessId = Annotated[str, msgspec.Meta(min_length=1, max_length=1000)]


class _AlertFilter(Page, kw_only=True):
    state: Literal["", "open", "closed"] = ""


class _DeliveryFilter(Page, kw_only=True):
    webhook: str = ""
    state: Literal["", "pending", "succeeded", "failed"] = ""


class _NewWebhook(Input, kw_only=True):
    url: Annotated[str, msgspec.Meta(max_length=2000)]
    name: Annotated[str, msgspec.Meta(max_length=100)] = ""
    reasons: list[Reason] = []
    processes: Annotated[list[_ProcessId], msgspec.Meta(max_length=50)] = []


def _list_alerts(request: ViewRequest) -> Json:
    wanted, listing = request.read_query(_AlertFilter), Listing("alerts", ("id", "id"), is_descending=True)
    listing.filter("CASE WHEN closed_at IS NULL THEN 'open' ELSE 'closed' END = ?", wanted.state)
    page = listing.read(request.database, wanted, "SELECT ? AS id")
    return page | {"items": [request.view.alerts.evaluator.describe(item["id"]) for item in page["items"]]}


# Webhooks -------------------------------------------------------------------------------------------------------------


def _describe_webhook(request: ViewRequest, webhook: Webhook) -> Json:
    return {
        "id": webhook.id,
        "name": webhook.name,
        # With many services, whoever knows the path may post there.
        "origin": parse_url(webhook.url).origin,
        "reasons": webhook.all_reasons,
        "processes": webhook.processes,
        "created_at": to_datetime(webhook.created_at),
        **read_rows(request.database, _COUNTS, (webhook.id,))[0],
    }


def _find_webhook(request: ViewRequest) -> Webhook:
    if (webhook := request.view.alerts.webhooks.get(request.name)) is None:
        raise not_found(f"The view has no webhook {request.name[:100]!r}.")
    return webhook


def _list_webhooks(request: ViewRequest) -> Json:
    request.read_query(Input)
    items = [_describe_webhook(request, webhook) for webhook in request.view.alerts.webhooks.values()]
    return {"items": items, "total": len(items)}


def _create_webhook(request: ViewRequest) -> Json:
    body, alerts = request.read_body(_NewWebhook), request.view.alerts
    try:
        target = check_url(body.url, request.view.settings.networks)
    except ValueError as error:
        raise Refused(str(error)) from None
    if len(alerts.webhooks) >= MAX_WEBHOOKS:
        detail = f"A cluster has at most {MAX_WEBHOOKS} webhooks. Delete one first."
        raise Refused(detail, HTTPStatus.CONFLICT, "INVALID_STATE")
    webhook = Webhook(
        name=body.name.strip() or target.host,
        url=body.url,
        reasons=tuple(it for it in dict.fromkeys(body.reasons) if it not in LATER_REASONS),
        later_reasons=tuple(it for it in LATER_REASONS if it in body.reasons),
        processes=tuple(dict.fromkeys(body.processes)),
        created_at=request.view.follower.progress.now,
    )
    # This makes it safe to repeat a request whose response was lost.
    if any((other.name, other.url) == (webhook.name, webhook.url) for other in alerts.webhooks.values()):
        detail = "A webhook with this name and URL exists. Choose another name, or delete it to get a new secret."
        raise Refused(detail, HTTPStatus.CONFLICT, "ALREADY_EXISTS")
    with writing("webhooks"):
        alerts.add_webhook(webhook)
    return _describe_webhook(request, webhook) | {"secret": webhook.secret}


def _delete_webhook(request: ViewRequest) -> Json:
    request.read_body(Input)
    with writing("webhooks"):
        request.view.alerts.delete_webhook(_find_webhook(request).id)
    return {}


def _test_webhook(request: ViewRequest) -> Json:
    request.read_body(Input)
    webhook = _find_webhook(request)
    # Tests must not push alerts out of the queue.
    query = "SELECT id FROM deliveries WHERE webhook = ? AND state = 'pending' AND type = ?"
    if waiting := request.database.execute(query, (webhook.id, TEST)).fetchone():
        return _describe_delivery(request, waiting[0])
    with transaction(request.database):
        delivery = request.view.alerts.deliveries.add(webhook, TEST, request.view.follower.progress.now)
    return _describe_delivery(request, delivery)


# Deliveries -----------------------------------------------------------------------------------------------------------


def _describe_delivery(request: ViewRequest, delivery: int) -> Json:
    if not (found := read_rows(request.database, _DELIVERY, (delivery,))):
        raise not_found(f"The view has no delivery {delivery}.")
    return found[0]


def _list_deliveries(request: ViewRequest) -> Json:
    wanted, listing = request.read_query(_DeliveryFilter), Listing("deliveries", ("id", "id"), is_descending=True)
    listing.filter("webhook = ?", wanted.webhook)
    listing.filter("state = ?", wanted.state)
    return listing.read(request.database, wanted, _DELIVERY)


def _get_delivery(request: ViewRequest) -> Json:
    request.read_query(Input)
    delivery = _describe_delivery(request, request.key)
    (body,) = request.database.execute("SELECT body FROM deliveries WHERE id = ?", (request.key,)).fetchone()
    return delivery | {"body": msgspec.Raw(body)}


def _replay(request: ViewRequest) -> Json:
    request.read_body(Input)
    _describe_delivery(request, request.key)
    with transaction(request.database):
        delivery = request.view.alerts.deliveries.replay(request.key)
    return _describe_delivery(request, delivery)


ROUTES: Final[Routes] = {
    "GET alerts": _list_alerts,
    "GET webhooks": _list_webhooks,
    "POST webhooks": _create_webhook,
    "DELETE webhooks/{}": _delete_webhook,
    "POST webhooks/{}/test": _test_webhook,
    "GET deliveries": _list_deliveries,
    "GET deliveries/{}": _get_delivery,
    "POST deliveries/{}/replay": _replay,
}
