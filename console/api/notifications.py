"""The routes for what the console's bell shows."""

from __future__ import annotations

from urllib.parse import urljoin

from django.conf import settings
from drf_spectacular.utils import extend_schema
from rest_framework import serializers, status
from rest_framework.request import Request
from rest_framework.response import Response

from common.errors import NotPermitted
from console.notifications.notification import Notification
from console.notifications.sources import notifications_for
from provisioning.api.base import ActorView
from tenants import selectors, services
from tenants.actor import Actor, PrincipalKind
from tenants.api.base import StrictSerializer, page_response, page_serializer, read_body
from tenants.api.fields import one_of
from tenants.api.idempotency import idempotent
from tenants.api.queries import PageQuery
from tenants.api.response_schema import ResponseSchema
from tenants.api.strict import accepts
from tenants.paging import slice_list
from tenants.roles import Permission
from tenants.services.notifications import MAX_READ_NOTIFICATIONS

_SEVERITIES = {"stops": "error", "waits": "warning"}


class NotificationShape(ResponseSchema):
    """Something that the caller should know."""

    id = serializers.UUIDField(help_text="Send it in `ids` to mark the notification as read.")
    title = serializers.CharField(help_text="What has happened, in one line for people.")
    detail = serializers.CharField(allow_blank=True, help_text="More about it, for people. It may be empty.")
    severity = one_of(("info", *_SEVERITIES.values()))(
        help_text="`error` if something has stopped, and `warning` if something waits."
    )
    url = serializers.URLField(allow_null=True, help_text="Its page in the console.")
    at = serializers.DateTimeField(allow_null=True, help_text="When it happened. Null while it lasts.")
    is_read = serializers.BooleanField(help_text="Always false for a credential.")


class ReadNotificationsBody(StrictSerializer):
    """The notifications that a member has read."""

    ids = serializers.ListField(
        child=serializers.UUIDField(), max_length=MAX_READ_NOTIFICATIONS, help_text="The notifications to mark as read."
    )


class NotificationsView(ActorView):
    """The caller's notifications."""

    @extend_schema(operation_id="list_notifications", responses=page_serializer("Notification", NotificationShape))
    @accepts(PageQuery)
    def get(self, request: Request) -> Response:
        """List what still lasts, and then what has happened in the last days, as far as the caller may read it."""
        _require_reader(self.actor)
        read = selectors.read_notifications(self.actor)
        items = slice_list(notifications_for(self.actor), self.page, lambda it: it.id)
        return page_response(items, lambda it: _serialize(it) | {"is_read": it.id in read})


class ReadNotificationsView(ActorView):
    """Marks notifications as read."""

    @extend_schema(operation_id="mark_notifications_read", request=ReadNotificationsBody, responses={204: None})
    @idempotent()
    def post(self, request: Request) -> Response:
        """Mark notifications as read, for the calling member only. Those that have ended are skipped."""
        _require_reader(self.actor)
        if self.actor.kind is not PrincipalKind.PERSON:
            raise NotPermitted("Only a member can mark notifications as read. Use a login instead of a credential.")
        wanted = read_body(ReadNotificationsBody, request)["ids"]
        ids = [it.id for it in notifications_for(self.actor) if it.id in wanted]
        services.mark_notifications_read(actor=self.actor, notification_ids=ids)
        return Response(status=status.HTTP_204_NO_CONTENT)


def _require_reader(actor: Actor) -> None:
    if not (actor.sees_only_tasks and actor.kind is PrincipalKind.PERSON):
        actor.require(Permission.ORGANIZATION_READ)


def _serialize(it: Notification) -> dict[str, object]:
    url, severity = urljoin(settings.PUBLIC_URL, it.url) if it.url else None, _SEVERITIES.get(it.mark, "info")
    return {"id": it.id, "title": it.title, "detail": it.detail, "severity": severity, "url": url, "at": it.at}
