"""The routes about tasks that concern members. Flowplane answers them itself, so the view's contract lacks them."""

from __future__ import annotations

from uuid import UUID

from django.http import HttpRequest, HttpResponse
from django.views.decorators.cache import never_cache
from django.views.decorators.http import require_GET
from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from common.errors import ControlPlaneError
from provisioning import selectors
from provisioning.api.view.proxy import LiveView
from provisioning.selectors.alerts import gets_task_mails
from provisioning.workflows.task_counters import TICKET_HEADER, redeem_ticket
from provisioning.workflows.task_mails import set_task_mails
from provisioning.workflows.task_people import MAX_COLLEAGUES, list_colleagues
from tenants.api.base import StrictSerializer, read_body
from tenants.api.response_schema import ResponseSchema

_TAGS = ["view"]


class TaskMails(StrictSerializer):
    """Whether the caller gets a mail when the cluster has new or overdue tasks for them."""

    is_subscribed = serializers.BooleanField(help_text="Whether you get these mails for this cluster.")


class TaskColleagues(ResponseSchema):
    """The members to whom a task can be handed over."""

    addresses = serializers.ListField(child=serializers.EmailField(), help_text=f"At most {MAX_COLLEAGUES}.")


class TaskMailsView(LiveView):
    """The caller's own mails about a cluster's tasks."""

    @extend_schema(
        operation_id="get_task_mails",
        summary="Read whether you get mails about your tasks",
        description="Needs `tasks:work`.",
        responses=TaskMails,
        tags=_TAGS,
    )
    def get(self, request: Request, cluster_id: UUID) -> Response:
        """Return the caller's choice."""
        cluster = selectors.cluster(self.actor, cluster_id, for_tasks=True)
        return Response({"is_subscribed": gets_task_mails(self.actor, cluster.row.pk)})

    @extend_schema(
        operation_id="set_task_mails",
        summary="Turn the mails about your tasks on or off",
        description="Needs `tasks:work`, a member's session, and the engine 1.8.0.",
        request=TaskMails,
        responses=TaskMails,
        tags=_TAGS,
    )
    def post(self, request: Request, cluster_id: UUID) -> Response:
        """Store the caller's choice."""
        cluster = selectors.cluster(self.actor, cluster_id, for_tasks=True)
        body = read_body(TaskMails, request)
        set_task_mails(actor=self.actor, cluster_id=cluster.row.pk, **body)
        return Response(body)


class TaskColleaguesView(LiveView):
    """The members who can get a cluster's tasks."""

    @extend_schema(
        operation_id="get_task_colleagues",
        summary="Read to whom you can hand a task over",
        description="Needs `tasks:work`. Without `members:read`, these are only the members of your own groups.",
        responses=TaskColleagues,
        tags=_TAGS,
    )
    def get(self, request: Request, cluster_id: UUID) -> Response:
        """Return their addresses."""
        cluster = selectors.cluster(self.actor, cluster_id, for_tasks=True)
        return Response({"addresses": list_colleagues(self.actor, cluster.row.pk)})


@require_GET
@never_cache
def task_counter(request: HttpRequest) -> HttpResponse:
    """Tell the clock process a subscriber's counter. A failure has no text, which could quote workflow state."""
    try:
        return HttpResponse(str(redeem_ticket(request.headers.get(TICKET_HEADER, ""))), "text/plain")
    except ControlPlaneError as error:
        return HttpResponse(status=error.http_status)
