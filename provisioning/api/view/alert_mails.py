"""The caller's own alert mails. Flowplane stores this choice itself, so the view's contract does not have it."""

from __future__ import annotations

from uuid import UUID

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from provisioning import selectors, services
from provisioning.api.view.proxy import LiveView
from tenants.api.base import StrictSerializer, read_body

_TAGS = ["view"]


class AlertMails(StrictSerializer):
    """Whether the caller gets a mail when the cluster needs attention, and when it is well again."""

    is_subscribed = serializers.BooleanField(help_text="Whether you get these mails for this cluster.")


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
