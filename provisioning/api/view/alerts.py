"""The routes of a cluster's alerts, webhooks and deliveries, and of the caller's own alert mails."""

from __future__ import annotations

import re
from typing import Any
from uuid import UUID

from drf_spectacular.utils import extend_schema
from rest_framework import serializers, status
from rest_framework.request import Request
from rest_framework.response import Response

from common.errors import InvalidRequest
from provisioning import selectors, services, workflows
from provisioning.api.view import answers
from provisioning.api.view.requests import KEY_PATTERN, ListQuery
from provisioning.api.view.views import LiveView, question
from tenants.api.base import StrictSerializer, read_body
from tenants.api.queries import ChoiceParameter
from tenants.api.serializers import EmptyBody

_TAGS = ["view"]


class AlertQuery(ListQuery):
    """Filters for listing alerts."""

    state = ChoiceParameter(["open", "closed"])


class DeliveryQuery(ListQuery):
    """Filters for listing deliveries."""

    webhook = serializers.CharField(required=False, help_text="A webhook's id.")
    state = ChoiceParameter(["pending", "succeeded", "failed"])


class NewWebhook(StrictSerializer):
    """Where alerts go. An alert must pass both filters, and an empty one lets all pass."""

    url = serializers.CharField(max_length=2000, help_text="An HTTPS URL with a public address.")
    name = serializers.CharField(max_length=100, required=False, help_text="The URL's host by default.")
    reasons = serializers.ListField(child=serializers.ChoiceField(workflows.STALL_REASONS), required=False)
    processes = serializers.ListField(child=serializers.CharField(), max_length=50, required=False)


class AlertMails(StrictSerializer):
    """Whether the caller gets a mail when the cluster needs attention, and when it is well again."""

    is_subscribed = serializers.BooleanField()


_WebhookList: Any = question("webhooks", "list_webhooks", "List webhooks", answers.WEBHOOKS)


class WebhooksView(_WebhookList):  # type: ignore[misc]
    """A cluster's webhooks."""

    @extend_schema(
        operation_id="create_webhook",
        summary="Create a webhook",
        description="Needs `workflows:write`. Only this response has the `secret`.",
        request=NewWebhook,
        responses={201: answers.NEW_WEBHOOK},
        tags=_TAGS,
    )
    def post(self, request: Request, cluster_id: UUID) -> Response:
        """Create a webhook and return it with its secret."""
        cluster = selectors.cluster(self.actor, cluster_id)
        webhook = workflows.create_webhook(actor=self.actor, cluster=cluster, body=read_body(NewWebhook, request))
        return Response(webhook, status.HTTP_201_CREATED)


class WebhookView(LiveView):
    """One webhook."""

    @extend_schema(
        operation_id="delete_webhook",
        summary="Delete a webhook with its deliveries",
        description="Needs `workflows:write`.",
        responses={204: None},
        tags=_TAGS,
    )
    def delete(self, request: Request, cluster_id: UUID, webhook_id: str) -> Response:
        """Delete the webhook."""
        cluster = selectors.cluster(self.actor, cluster_id)
        read_body(EmptyBody, request)
        workflows.delete_webhook(actor=self.actor, cluster=cluster, webhook_id=webhook_id)
        return Response(status=status.HTTP_204_NO_CONTENT)


class WebhookTestView(LiveView):
    """Tests a webhook."""

    @extend_schema(
        operation_id="test_webhook",
        summary="Send a test to a webhook",
        description="Needs `workflows:write`. Poll the delivery until its `state` is not `pending`.",
        request=None,
        responses=answers.DELIVERY,
        tags=_TAGS,
    )
    def post(self, request: Request, cluster_id: UUID, webhook_id: str) -> Response:
        """Queue a test and return its delivery."""
        cluster = selectors.cluster(self.actor, cluster_id)
        read_body(EmptyBody, request)
        return Response(workflows.send_webhook_test(actor=self.actor, cluster=cluster, webhook_id=webhook_id))


class ReplayView(LiveView):
    """Replays a delivery."""

    @extend_schema(
        operation_id="replay_delivery",
        summary="Send a delivery's message again",
        description="Needs `workflows:write`. The message keeps its `webhook-id`.",
        request=None,
        responses=answers.DELIVERY,
        tags=_TAGS,
    )
    def post(self, request: Request, cluster_id: UUID, delivery_id: str) -> Response:
        """Queue the message and return its pending delivery."""
        cluster = selectors.cluster(self.actor, cluster_id)
        read_body(EmptyBody, request)
        if not re.fullmatch(KEY_PATTERN, delivery_id):
            raise InvalidRequest("A delivery’s id is a number.", field="delivery_id")
        return Response(workflows.replay_delivery(actor=self.actor, cluster=cluster, delivery_id=int(delivery_id)))


class AlertMailsView(LiveView):
    """The caller's own alert mails about a cluster."""

    @extend_schema(
        operation_id="get_alert_mails",
        summary="Read whether you get a cluster's alerts by mail",
        description="Needs `workflows:read`.",
        responses=AlertMails,
        tags=_TAGS,
    )
    def get(self, request: Request, cluster_id: UUID) -> Response:
        """Return the caller's choice."""
        cluster = selectors.cluster(self.actor, cluster_id)
        return Response({"is_subscribed": selectors.gets_alert_mails(self.actor, cluster.row.pk)})

    @extend_schema(
        operation_id="set_alert_mails",
        summary="Turn your alert mails about a cluster on or off",
        description="Needs `workflows:read`, and a member's session.",
        request=AlertMails,
        responses=AlertMails,
        tags=_TAGS,
    )
    def post(self, request: Request, cluster_id: UUID) -> Response:
        """Store the caller's choice."""
        cluster = selectors.cluster(self.actor, cluster_id)
        body = read_body(AlertMails, request)
        services.set_alert_mails(actor=self.actor, cluster_id=cluster.row.pk, **body)
        return Response(body)
