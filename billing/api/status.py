"""The route for an organization's account status."""

from __future__ import annotations

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from billing.pricing.status import AccountState, Debt, StepKind
from billing.selectors.status import get_status
from tenants.api.base import actor_in
from tenants.api.response_schema import ResponseSchema
from tenants.api.strict import StrictView


def _list_values(values: type[AccountState | Debt | StepKind]) -> str:
    return ", ".join(f"`{value}`" for value in values)


class AccountStepShape(ResponseSchema):
    """What happens to the organization unless somebody acts."""

    kind = serializers.CharField(help_text=f"One of {_list_values(StepKind)}.")
    at = serializers.DateTimeField(allow_null=True, help_text="Its earliest time. Null while no time runs.")


class AccountStatusShape(ResponseSchema):
    """Where the organization stands, as its mails and the console say it."""

    state = serializers.CharField(help_text=f"One of {_list_values(AccountState)}.")
    debt = serializers.CharField(allow_null=True, help_text=f"What has to be settled: one of {_list_values(Debt)}.")
    next_step = AccountStepShape(
        allow_null=True, help_text="What Flowplane will do next about this status. Null if nothing is planned."
    )
    message = serializers.CharField(help_text="The status for people.")
    operator_reason = serializers.CharField(allow_blank=True, help_text="Why an operator has suspended it.")


class StatusView(StrictView):
    """The organization's account status."""

    @extend_schema(operation_id="get_account_status", responses=AccountStatusShape)
    def get(self, request: Request) -> Response:
        """Get the account status: whether the organization is restricted or suspended, and what happens next."""
        return Response(AccountStatusShape(get_status(actor_in(request))).data)
