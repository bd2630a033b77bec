"""Builds the operator API's views: for each kind of row, each action, and each control of an operation."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Any
from uuid import UUID

from django.urls import URLPattern, path, reverse
from drf_spectacular.utils import extend_schema
from rest_framework import serializers, status
from rest_framework.request import Request
from rest_framework.response import Response

from provisioning import services
from provisioning.api.base import PREVIEW, ActorView
from provisioning.api.operator.schemas import ActionResultSchema, FleetOperationSchema
from provisioning.api.queries import DryRunQuery
from provisioning.api.schemas import PreviewSchema
from provisioning.selectors.operator_lists import OPERATIONS, OperatorList
from provisioning.services.operator.actions import TOGETHER_WITH, ActionArgument, OperatorAction, perform
from provisioning.services.operator.run import within
from tenants.api.base import StrictSerializer, page_response, page_serializer, read_body
from tenants.api.idempotency import idempotent
from tenants.api.queries import PageQuery
from tenants.api.serializers import EmptyBody
from tenants.api.strict import KEEP_POLLING, accepts
from tenants.auth.operators import OperatorTokenAuthentication
from tenants.naming import MAX_REASON_LENGTH
from tenants.roles import OperatorRole


class OperatorApiView(ActorView):
    """A view that only operator tokens open."""

    authentication_classes = (OperatorTokenAuthentication,)


class ReasonBody(StrictSerializer):
    """Why an operator acts."""

    reason = serializers.CharField(max_length=MAX_REASON_LENGTH, help_text="The organization's members read it.")


def read_routes(
    noun: str, rows: OperatorList, schema: Any, filters: type[PageQuery], key: str = "uuid"
) -> list[URLPattern]:
    """Return the routes for a list and for one of its rows."""
    name, words = noun.replace("-", "_"), noun.replace("-", " ")
    page_schema = page_serializer(schema.__name__.removesuffix("Schema"), schema)

    class ListView(OperatorApiView):
        @extend_schema(operation_id=f"list_{name}s", description=f"List {words}s.", responses=page_schema)
        @accepts(filters)
        def get(self, request: Request) -> Response:
            return page_response(rows.page(self.actor, self.page), schema.build)

    class RowView(OperatorApiView):
        @extend_schema(operation_id=f"get_{name}", description=f"Get one {words}.", responses=schema)
        def get(self, request: Request, object_id: UUID | str) -> Response:
            body = schema.build(rows.get(self.actor, object_id))
            return Response(body, headers=None if body.get("is_settled", True) else KEEP_POLLING)

    return [
        path(f"{noun}s", ListView.as_view()),
        path(f"{noun}s/<{key}:object_id>", RowView.as_view(), name=f"operator-{noun}"),
    ]


def _build_field(argument: ActionArgument) -> serializers.CharField | serializers.ListField:
    if argument.is_list:
        return serializers.ListField(
            child=serializers.CharField(),
            max_length=100,
            required=argument is not TOGETHER_WITH,
            help_text=argument.description,
        )
    return serializers.CharField(help_text=argument.description)


def action_route(action: OperatorAction) -> URLPattern:
    """Return the route of an action."""
    fields = {argument.name: _build_field(argument) for argument in action.arguments}
    body = type(f"{action.key.title().replace('_', '')}Body", (ReasonBody,), fields) if fields else ReasonBody

    class ActionView(OperatorApiView):
        @extend_schema(
            operation_id=action.key,
            summary=action.title,
            description=f"{action.description} Needs the role {' or '.join(action.roles)}.",
            request=body,
            responses={200: ActionResultSchema, 202: ActionResultSchema},
        )
        @accepts(DryRunQuery)
        @idempotent()
        def post(self, request: Request, object_id: UUID | str) -> Response:
            run = perform(
                action,
                actor=self.actor,
                target_id=object_id,
                is_dry_run=self.query["dry_run"],
                **read_body(body, request),
            )
            return Response(
                ActionResultSchema.build(run), status.HTTP_200_OK if run.is_dry_run else status.HTTP_202_ACCEPTED
            )

    return path(f"{action.target}s/<{action.id_converter}:object_id>/{action.name}", ActionView.as_view())


def control_route(name: str, service: Callable[..., Any], description: str) -> URLPattern:
    """Return the route that retries or cancels an operation."""

    class ControlView(OperatorApiView):
        @extend_schema(
            operation_id=f"operation_{name}",
            description=f"{description} Needs the role support or fleet.",
            request=None,
            responses={200: PREVIEW, 202: FleetOperationSchema},
        )
        @accepts(DryRunQuery)
        @idempotent()
        def post(self, request: Request, object_id: UUID) -> Response:
            read_body(EmptyBody, request)
            self.actor.require_role(OperatorRole.SUPPORT, OperatorRole.FLEET)
            actor = within(self.actor, OPERATIONS.get(self.actor, object_id).organization_id)
            if self.query["dry_run"]:
                preview = services.preview(service, actor=actor, operation_id=object_id)
                # A preview takes any change of an operation's state for its cancellation.
                return Response(PreviewSchema.build(replace(preview, how_to_undo="") if name == "retry" else preview))
            row = OPERATIONS.get(self.actor, service(actor=actor, operation_id=object_id).pk)
            headers = {"Location": reverse("operator-operation", args=[row.pk])}
            return Response(FleetOperationSchema.build(row), status.HTTP_202_ACCEPTED, headers=headers)

    return path(f"operations/<uuid:object_id>/{name}", ControlView.as_view())
