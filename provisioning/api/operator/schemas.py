"""The operator API's responses."""

from __future__ import annotations

from typing import Any

from rest_framework import serializers

from billing.api.invoices import ConvertedTaxShape, InvoicePartyShape, InvoiceShape
from billing.api.payments import PaymentShape
from provisioning import conditions
from provisioning.api.schemas.clusters import ConditionSchema
from provisioning.api.schemas.operations import OperationSchema, PreviewSchema
from provisioning.domain.enums import Phase
from provisioning.selectors.clusters import phase_of
from tenants.api.response_schema import ResponseSchema
from tenants.api.serializers import AuditEventShape

_SUSPENSION = "Empty unless an operator has suspended it."


class FleetOrganizationSchema(ResponseSchema):
    """An organization."""

    id = serializers.UUIDField()
    name = serializers.CharField()
    owner_email = serializers.CharField(allow_null=True)
    suspension_reason = serializers.CharField(allow_blank=True, help_text=_SUSPENSION)
    support_until = serializers.DateTimeField(allow_null=True, help_text="When its support access ends or has expired.")
    closes_at = serializers.DateTimeField(allow_null=True, help_text="Null unless it has a closure.")
    created_at = serializers.DateTimeField()


class FleetCaseSchema(ResponseSchema):
    """A case about an unpaid debt or an unused free cluster."""

    id = serializers.UUIDField()
    kind = serializers.CharField(help_text="`debt` or `unused`.")
    organization_id = serializers.UUIDField()
    cluster_id = serializers.UUIDField(allow_null=True)
    stage = serializers.CharField(
        help_text="`announced`, `warned`, `suspended`, `last_notice`, `deleted`, `closing` or `closed`."
    )
    next_step_at = serializers.DateTimeField(
        allow_null=True, help_text="Null while it is held or its notice is unsent."
    )
    waits_for = serializers.CharField(allow_blank=True)
    hold_reason = serializers.CharField(allow_blank=True)
    created_at = serializers.DateTimeField()


class FleetUserSchema(ResponseSchema):
    """A user."""

    id = serializers.UUIDField()
    email = serializers.CharField()
    is_active = serializers.BooleanField()
    closes_at = serializers.DateTimeField(allow_null=True, help_text="Null unless the account has a closure.")
    created_at = serializers.DateTimeField(source="date_joined")


class FleetClusterSchema(ResponseSchema):
    """A cluster of any organization."""

    id = serializers.UUIDField()
    organization_id = serializers.UUIDField()
    name = serializers.CharField()
    stage = serializers.CharField()
    tags = serializers.DictField(child=serializers.CharField(allow_blank=True))
    region = serializers.CharField(source="region_id")
    plan_type = serializers.CharField(source="size_id")
    channel = serializers.CharField(source="channel_id")
    release = serializers.CharField(source="release_id")
    lifecycle = serializers.CharField()
    phase = serializers.CharField(help_text="For display only. Do not branch on it.")
    conditions = ConditionSchema(many=True)
    spec_generation = serializers.IntegerField()
    observed_generation = serializers.IntegerField()
    suspension_reason = serializers.CharField(allow_blank=True, help_text=_SUSPENSION)
    is_organization_suspended = serializers.BooleanField()
    drill_of = serializers.UUIDField(
        source="drill_of_id", allow_null=True, help_text="The backup that a temporary copy tests."
    )
    current_operation = serializers.UUIDField(source="open_operation_id", allow_null=True)
    created_at = serializers.DateTimeField()

    @staticmethod
    def read_phase(row: Any) -> Phase:
        return phase_of(row)

    @staticmethod
    def read_conditions(row: Any) -> list[dict[str, Any]]:
        return [ConditionSchema.build(condition) for condition in conditions.from_json(row.conditions)]


class FleetCredentialSchema(ResponseSchema):
    """A credential, without its secrets."""

    id = serializers.UUIDField()
    organization_id = serializers.UUIDField()
    cluster_id = serializers.UUIDField(source="audience_id", allow_null=True, help_text="Null for an API credential.")
    name = serializers.CharField()
    client_id = serializers.CharField()
    created_at = serializers.DateTimeField()
    last_used_at = serializers.DateTimeField(allow_null=True)
    revoked_at = serializers.DateTimeField(allow_null=True)


class SelfTestCheckSchema(ResponseSchema):
    """The result of one check."""

    check = serializers.CharField(help_text="Such as `image` or `management_port`.")
    outcome = serializers.CharField(help_text="`passed`, `warning`, `failed`, `not_checked` or `not_applicable`.")
    message = serializers.CharField()
    advice = serializers.CharField(help_text="The settings to change. It may be empty unless the check has failed.")


class SelfTestSchema(ResponseSchema):
    """A region's latest self-test."""

    id = serializers.UUIDField()
    created_at = serializers.DateTimeField()
    state = serializers.CharField(help_text="`queued`, `running`, `passed`, `warning` or `failed`.")
    checks = SelfTestCheckSchema(many=True)


class FleetRegionSchema(ResponseSchema):
    """A region."""

    id = serializers.CharField(source="slug")
    name = serializers.CharField()
    backend = serializers.CharField()
    state = serializers.CharField(help_text="`open`, `closed`, `draining`, `maintenance` or `lost`.")
    labels = serializers.ListField(child=serializers.CharField())
    cluster_count = serializers.IntegerField()
    max_clusters = serializers.IntegerField(allow_null=True)
    unreachable_since = serializers.DateTimeField(allow_null=True)
    self_test = SelfTestSchema(allow_null=True)
    reserved_for = serializers.ListField(
        child=serializers.UUIDField(), help_text="The only organizations that see and use it. Empty: all do."
    )
    confined_organizations = serializers.ListField(
        child=serializers.UUIDField(), help_text="These organizations use only the regions that list them here."
    )


class FleetOperationSchema(OperationSchema):
    """An operation of any organization."""

    organization_id = serializers.UUIDField()

    @classmethod
    def build(cls, instance: Any) -> dict[str, Any]:
        """Return the body for a row with its `detail`."""
        return OperationSchema.build(instance.detail) | {"organization_id": instance.organization_id}


class FleetInvoiceSchema(InvoiceShape):
    """An invoice or a credit note. Amounts are in the currency's minor unit."""

    organization_id = serializers.UUIDField()
    buyer = InvoicePartyShape()
    converted_tax = ConvertedTaxShape(allow_null=True)
    payments = PaymentShape(many=True)

    @classmethod
    def build(cls, instance: Any) -> dict[str, Any]:
        """Return the body for a row with its `payment_state`."""
        return dict(cls(instance, context={"states": {instance.pk: instance.payment_state}}).data)


class FleetAuditEventSchema(AuditEventShape):
    """An audit event. Without an organization, it concerns an account or the installation."""

    organization_id = serializers.UUIDField(allow_null=True)


class ClusterEffectSchema(ResponseSchema):
    """What an action does to one cluster."""

    cluster_id = serializers.UUIDField(source="cluster.pk")
    operation_id = serializers.UUIDField(allow_null=True, help_text="Null in a dry run.")
    preview = PreviewSchema(allow_null=True, help_text="Only in a dry run.")


class ActionResultSchema(ResponseSchema):
    """What an action has started, or would start."""

    effects = ClusterEffectSchema(many=True)
    notes = serializers.ListField(child=serializers.CharField(), help_text="What else it does, and what it leaves out.")
