"""REST views for an organization's webhooks."""

from __future__ import annotations

from typing import Any
from uuid import UUID

from django.urls import path
from drf_spectacular.utils import extend_schema
from rest_framework import serializers, status
from rest_framework.request import Request
from rest_framework.response import Response

from flowplane_shared.notices import PAGERDUTY_EU_URL, PAGERDUTY_URL
from tenants.api.base import StrictSerializer, actor_in, page_response, page_serializer, read_body
from tenants.api.fields import NameField, one_of
from tenants.api.idempotency import idempotent
from tenants.api.queries import NameQuery, PageQuery
from tenants.api.response_schema import ResponseSchema
from tenants.api.serializers import EmptyBody
from tenants.api.strict import StrictView, accepts
from tenants.services.webhooks import subscriptions
from tenants.services.webhooks.outbox import Event

_EventName = one_of(Event)


class OrganizationWebhookBody(StrictSerializer):
    """A new webhook. An organization can have 10.

    A new `url`, `routing_key` or `headers` queues the delivery `webhook.probe`, which notifies nobody.
    """

    name = NameField(help_text="Who receives the events, for people.")
    url = serializers.CharField(help_text="A public HTTPS address. Responses show only its origin.")
    events = serializers.ListField(
        child=_EventName(), help_text="Invoices need `billing:read`, and the others `clusters:read`."
    )
    is_paused = serializers.BooleanField(required=False, help_text="Messages wait while it is paused.")
    kind = one_of(subscriptions.KINDS)(required=False, help_text="`webhook` by default. It cannot change.")
    routing_key = serializers.CharField(
        required=False,
        help_text=f"PagerDuty's integration key, a secret. Give it with each new `url`: {PAGERDUTY_URL} or "
        f"{PAGERDUTY_EU_URL}. The cluster's next success of the same kind resolves an incident.",
    )
    headers = serializers.DictField(
        child=serializers.CharField(),
        required=False,
        help_text="For each request, and replaced whole. Their values are secret, so a new origin needs them again. "
        "`user:password@` in the URL becomes `Authorization`.",
    )


class OrganizationWebhookChangeBody(OrganizationWebhookBody):
    """Changes to a webhook. Omitted members stay."""

    name = NameField(required=False, help_text="Who receives the events, for people.")
    url = serializers.CharField(required=False, help_text="A public HTTPS address. Responses show only its origin.")
    events = serializers.ListField(
        child=_EventName(), required=False, help_text="Replaces the types of events that the webhook gets."
    )


class OrganizationWebhookShape(ResponseSchema):
    """A receiver of the organization's events.

    It gets `type`, `timestamp` and `data`. The data has `organization` (id) and `webhook` (id, name). By its type, it
    also has `cluster` (id, name, stage), `operation` (id, kind, error_code), `backup` (id, reason), or `invoice` (id,
    kind, number, currency, total in minor units, due_on).
    """

    id = serializers.UUIDField(help_text="Identifies the webhook in routes, and in the data of its messages.")
    name = serializers.CharField(help_text="Who receives the events, for people.")
    kind = serializers.CharField(
        help_text="The form of its messages: `webhook` for signed JSON, or the name of a service."
    )
    origin = serializers.CharField(
        help_text="The scheme and host of its URL. The rest may be secret, and is not shown."
    )
    header_names = serializers.ListField(
        child=serializers.CharField(),
        allow_null=True,
        help_text="The headers that each request gets, without their secret values. Null if none.",
    )
    events = serializers.ListField(
        child=serializers.CharField(), help_text="The types of events that the webhook gets."
    )
    is_paused = serializers.BooleanField(help_text="Messages wait while it is paused.")
    created_at = serializers.DateTimeField(help_text="When the webhook was added.")


class OrganizationWebhookSecretShape(OrganizationWebhookShape):
    """A webhook with its secret for Standard Webhooks, which is shown only once."""

    secret = serializers.CharField(
        allow_null=True, help_text="Verifies the messages' signatures. Store it now. Null in a repeated response."
    )


class OrganizationDeliveryShape(ResponseSchema):
    """One message for a webhook. The last 1,000 are kept for 30 days."""

    id = serializers.UUIDField(help_text="The header `webhook-id`.")
    event = serializers.CharField(help_text="The type of the event, such as `backup.failed`.")
    state = serializers.CharField(help_text="`pending`, `delivered` or `failed`.")
    attempts = serializers.IntegerField(help_text="How often Flowplane has tried to send the message.")
    error = serializers.CharField(help_text="Why the last attempt failed, or empty.")
    created_at = serializers.DateTimeField(help_text="When the message was queued.")


def _show(webhook: Any, secret: str = "") -> dict[str, Any]:
    return dict(OrganizationWebhookShape(webhook).data) | ({"secret": secret} if secret else {})


class WebhooksView(StrictView):
    """The organization's webhooks."""

    @extend_schema(
        operation_id="list_organization_webhooks",
        responses=page_serializer("OrganizationWebhook", OrganizationWebhookShape),
    )
    @accepts(NameQuery)
    def get(self, request: Request) -> Response:
        """List webhooks, newest first."""
        return page_response(subscriptions.list_webhooks(actor_in(request), self.page), _show)

    @extend_schema(
        operation_id="create_organization_webhook",
        request=OrganizationWebhookBody,
        responses={201: OrganizationWebhookSecretShape},
    )
    @idempotent(secret_fields=("secret",))
    def post(self, request: Request) -> Response:
        """Create a webhook. Its secret appears only in this response."""
        created = subscriptions.create_webhook(actor=actor_in(request), **read_body(OrganizationWebhookBody, request))
        return Response(_show(*created), status=status.HTTP_201_CREATED)


class WebhookView(StrictView):
    """One webhook."""

    @extend_schema(operation_id="get_organization_webhook", responses=OrganizationWebhookShape)
    def get(self, request: Request, hook_id: UUID) -> Response:
        """Get a webhook."""
        return Response(_show(subscriptions.get_webhook(actor_in(request), hook_id)))

    @extend_schema(
        operation_id="update_organization_webhook",
        request=OrganizationWebhookChangeBody,
        responses=OrganizationWebhookShape,
    )
    @idempotent()
    def patch(self, request: Request, hook_id: UUID) -> Response:
        """Change, pause or resume the webhook."""
        body = read_body(OrganizationWebhookChangeBody, request)
        return Response(_show(subscriptions.update_webhook(actor=actor_in(request), webhook_id=hook_id, **body)))

    @extend_schema(operation_id="delete_organization_webhook", request=None, responses={204: None})
    @idempotent()
    def delete(self, request: Request, hook_id: UUID) -> Response:
        """Delete the webhook with its pending messages."""
        subscriptions.delete_webhook(actor=actor_in(request), webhook_id=hook_id)
        return Response(status=status.HTTP_204_NO_CONTENT)


class WebhookSecretView(StrictView):
    """A webhook's secret."""

    @extend_schema(
        operation_id="rotate_organization_webhook_secret", request=EmptyBody, responses=OrganizationWebhookSecretShape
    )
    @idempotent(secret_fields=("secret",))
    def post(self, request: Request, hook_id: UUID) -> Response:
        """Replace the secret. For a day, messages also have a signature by the previous one."""
        read_body(EmptyBody, request)
        return Response(_show(*subscriptions.rotate_secret(actor=actor_in(request), webhook_id=hook_id)))


class WebhookTestView(StrictView):
    """A webhook's tests."""

    @extend_schema(
        operation_id="test_organization_webhook", request=EmptyBody, responses={201: OrganizationDeliveryShape}
    )
    @idempotent()
    def post(self, request: Request, hook_id: UUID) -> Response:
        """Queue a `webhook.test`. It goes first and is tried once."""
        read_body(EmptyBody, request)
        delivery = subscriptions.send_test(actor=actor_in(request), webhook_id=hook_id)
        return Response(OrganizationDeliveryShape(delivery).data, status=status.HTTP_201_CREATED)


class DeliveriesView(StrictView):
    """A webhook's log."""

    @extend_schema(
        operation_id="list_organization_webhook_deliveries",
        responses=page_serializer("OrganizationDelivery", OrganizationDeliveryShape),
    )
    @accepts(PageQuery)
    def get(self, request: Request, hook_id: UUID) -> Response:
        """List deliveries, newest first."""
        rows = subscriptions.list_deliveries(actor_in(request), hook_id, self.page)
        return page_response(rows, lambda it: dict(OrganizationDeliveryShape(it).data))


urlpatterns = [
    path("webhooks", WebhooksView.as_view()),
    path("webhooks/<uuid:hook_id>", WebhookView.as_view()),
    path("webhooks/<uuid:hook_id>/rotate-secret", WebhookSecretView.as_view()),
    path("webhooks/<uuid:hook_id>/test", WebhookTestView.as_view()),
    path("webhooks/<uuid:hook_id>/deliveries", DeliveriesView.as_view()),
]
