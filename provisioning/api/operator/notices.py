"""The operator API's routes for service notices."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any
from uuid import UUID

from django.db import transaction
from django.urls import path
from drf_spectacular.utils import extend_schema
from rest_framework import serializers, status
from rest_framework.request import Request
from rest_framework.response import Response

from provisioning.api.notices import NoticeSchema
from provisioning.api.operator.views import OperatorApiView
from provisioning.api.queries import DryRunQuery
from provisioning.domain.notices import MAX_TEXT_LENGTH, MAX_UPDATE_LENGTH, NoticeKind
from provisioning.selectors.operator_lists import NOTICES
from provisioning.selectors.service_notices import query_affected, query_recipients
from provisioning.services.operator import notices
from tenants.api.base import StrictSerializer, page_response, page_serializer, read_body
from tenants.api.idempotency import idempotent
from tenants.api.queries import PageQuery
from tenants.api.strict import accepts


class NoticeChangeBody(StrictSerializer):
    """The fields to change."""

    kind = serializers.ChoiceField(
        [kind.value for kind in NoticeKind],
        required=False,
        help_text="What the notice announces, from mere information to an outage.",
    )
    text = serializers.CharField(
        max_length=MAX_TEXT_LENGTH, required=False, help_text="What to announce, as plain text."
    )
    regions = serializers.ListField(
        child=serializers.SlugField(max_length=32),
        required=False,
        help_text="The `slug` of each affected region. Empty: it concerns all organizations.",
    )
    starts_at = serializers.DateTimeField(
        required=False,
        allow_null=True,
        help_text="Until this time, the notice is `scheduled`. Null lets it apply at once.",
    )
    ends_at = serializers.DateTimeField(
        required=False, allow_null=True, help_text="From this time on, the notice is `ended`. Null sets no end."
    )


class NoticeDraftBody(NoticeChangeBody):
    """A new notice. Without regions, it concerns all organizations."""

    text = serializers.CharField(max_length=MAX_TEXT_LENGTH, help_text="What to announce, as plain text.")


class NoticeMailBody(StrictSerializer):
    """Whether the affected organizations' owners and admins are mailed."""

    sends_mail = serializers.BooleanField(
        default=True, help_text="Whether the owners and admins of the affected organizations get a mail."
    )


class NoticeCorrectionBody(StrictSerializer):
    """An update's text."""

    text = serializers.CharField(max_length=MAX_UPDATE_LENGTH, help_text="The news, as plain text.")


class NoticeUpdateBody(NoticeCorrectionBody, NoticeMailBody):
    """News about a published notice."""

    ends_notice = serializers.BooleanField(
        default=False, help_text="If true, this is the last update, and the notice is over."
    )


class NoticeResultSchema(serializers.Serializer[Any]):
    """A notice after a change, or as it would be."""

    notice = NoticeSchema(help_text="The notice with the change applied.")
    organizations = serializers.IntegerField(help_text="How many the notice concerns.")
    recipients = serializers.IntegerField(help_text="How many people get a mail about this change.")


def _handler(
    name: str, description: str, service: Callable[..., Any], body: Any = None, code: int = status.HTTP_200_OK
) -> Any:
    """Return a view's method that calls a service, and undoes that in a dry run."""

    @extend_schema(
        operation_id=name,
        description=f"{description} Needs the role support or fleet.",
        request=body,
        responses=dict.fromkeys((status.HTTP_200_OK, code), NoticeResultSchema),
    )
    @accepts(DryRunQuery)
    @idempotent()
    def handle(view: OperatorApiView, request: Request, **ids: UUID) -> Response:
        values = read_body(body, request) if body else {}
        if "object_id" in ids:
            ids["notice_id"] = ids.pop("object_id")
        with transaction.atomic():
            row = service(actor=view.actor, **ids, **values)
            transaction.set_rollback(view.query["dry_run"])
        result = {
            "notice": NoticeSchema.build(row),
            "organizations": query_affected(row).count(),
            "recipients": query_recipients(row).count() if values.get("sends_mail") else 0,
        }
        return Response(result, status.HTTP_200_OK if view.query["dry_run"] else code)

    return handle


class _ListView(OperatorApiView):
    post = _handler("draft_notice", "Draft a notice.", notices.draft_notice, NoticeDraftBody, status.HTTP_201_CREATED)

    @extend_schema(operation_id="list_notices", responses=page_serializer("FleetNotice", NoticeSchema))
    @accepts(PageQuery)
    def get(self, request: Request) -> Response:
        """List service notices, with drafts."""
        return page_response(NOTICES.page(self.actor, self.page), NoticeSchema.build)


class _RowView(OperatorApiView):
    patch = _handler("change_notice", "Change a notice without mail.", notices.change_notice, NoticeChangeBody)
    delete = _handler("delete_notice", "Delete a notice and its unsent mails.", notices.delete_notice)

    @extend_schema(operation_id="get_notice", responses=NoticeSchema)
    def get(self, request: Request, object_id: UUID) -> Response:
        """Get one service notice."""
        return Response(NoticeSchema.build(NOTICES.get(self.actor, object_id)))


class _PublishView(OperatorApiView):
    post = _handler("publish_notice", "Make a notice public.", notices.publish_notice, NoticeMailBody)


class _UpdatesView(OperatorApiView):
    post = _handler("post_notice_update", "Add news to a published notice.", notices.post_update, NoticeUpdateBody)


class _UpdateView(OperatorApiView):
    put = _handler("correct_notice_update", "Correct an update.", notices.correct_update, NoticeCorrectionBody)
    delete = _handler("delete_notice_update", "Delete an update.", notices.correct_update)


NOTICE_ROUTES = [
    path("notices", _ListView.as_view()),
    path("notices/<uuid:object_id>", _RowView.as_view()),
    path("notices/<uuid:object_id>/publish", _PublishView.as_view()),
    path("notices/<uuid:object_id>/updates", _UpdatesView.as_view()),
    path("notices/<uuid:object_id>/updates/<uuid:update_id>", _UpdateView.as_view()),
]
