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

    id = serializers.UUIDField(help_text="Other objects name it as `organization_id`.")
    name = serializers.CharField(help_text="What its members call the organization.")
    owner_email = serializers.CharField(
        allow_null=True, help_text="The owner's address. Null if the organization has no owner."
    )
    suspension_reason = serializers.CharField(allow_blank=True, help_text=_SUSPENSION)
    support_until = serializers.DateTimeField(allow_null=True, help_text="When its support access ends or has expired.")
    closes_at = serializers.DateTimeField(allow_null=True, help_text="Null unless it has a closure.")
    created_at = serializers.DateTimeField(help_text="When the organization was created.")


class FleetCaseSchema(ResponseSchema):
    """A case about an unpaid debt or an unused free cluster."""

    id = serializers.UUIDField(help_text="Identifies the case in the routes that act on it.")
    kind = serializers.CharField(help_text="`debt` or `unused`.")
    organization_id = serializers.UUIDField(help_text="The organization that the case concerns.")
    cluster_id = serializers.UUIDField(allow_null=True, help_text="The unused cluster. Null in a case about a debt.")
    stage = serializers.CharField(
        help_text="`announced`, `warned`, `suspended`, `last_notice`, `deleted`, `closing` or `closed`."
    )
    next_step_at = serializers.DateTimeField(
        allow_null=True, help_text="Null while it is held or its notice is unsent."
    )
    waits_for = serializers.CharField(allow_blank=True, help_text="What it is waiting for, for people. Usually empty.")
    hold_reason = serializers.CharField(
        allow_blank=True, help_text="Why an operator holds the case. Empty unless it is held."
    )
    created_at = serializers.DateTimeField(help_text="When Flowplane opened the case.")


class FleetUserSchema(ResponseSchema):
    """A user."""

    id = serializers.UUIDField(help_text="Identifies the account, whatever its address.")
    email = serializers.CharField(help_text="The account's primary address.")
    is_active = serializers.BooleanField(help_text="If false, the user cannot sign in.")
    closes_at = serializers.DateTimeField(allow_null=True, help_text="Null unless the account has a closure.")
    created_at = serializers.DateTimeField(source="date_joined", help_text="When the account was created.")


class FleetClusterSchema(ResponseSchema):
    """A cluster of any organization."""

    id = serializers.UUIDField(help_text="Other objects name it as `cluster_id`.")
    organization_id = serializers.UUIDField(help_text="The organization to which it belongs.")
    name = serializers.CharField(help_text="What its team calls the cluster.")
    stage = serializers.CharField(help_text="What the cluster is for, such as `dev` or `prod`.")
    tags = serializers.DictField(
        child=serializers.CharField(allow_blank=True),
        help_text="The team's own keys and values, for filters and usage exports.",
    )
    region = serializers.CharField(source="region_id", help_text="The `slug` of the region in which the cluster runs.")
    plan_type = serializers.CharField(
        source="size_id", help_text="The `slug` of the cluster's size, from the catalogue's `plan_types`."
    )
    channel = serializers.CharField(
        source="channel_id", help_text="The `slug` of the series of engine releases that the cluster follows."
    )
    release = serializers.CharField(source="release_id", help_text="The engine release that the cluster should run.")
    lifecycle = serializers.CharField(help_text="What the cluster should be: running, suspended or deleted.")
    phase = serializers.CharField(help_text="For display only. Do not branch on it.")
    conditions = ConditionSchema(many=True, help_text="Facts about the cluster, such as whether it serves clients.")
    spec_generation = serializers.IntegerField(help_text="Counts the changes of the cluster's desired state.")
    observed_generation = serializers.IntegerField(
        help_text="The latest `spec_generation` on which Flowplane has acted."
    )
    suspension_reason = serializers.CharField(allow_blank=True, help_text=_SUSPENSION)
    is_organization_suspended = serializers.BooleanField(
        help_text="Whether a suspension applies to the cluster's whole organization."
    )
    drill_of = serializers.UUIDField(
        source="drill_of_id", allow_null=True, help_text="The backup that a temporary copy tests."
    )
    current_operation = serializers.UUIDField(
        source="open_operation_id", allow_null=True, help_text="The id of the open operation. Null if there is none."
    )
    created_at = serializers.DateTimeField(help_text="When the cluster was requested.")

    @staticmethod
    def read_phase(row: Any) -> Phase:
        return phase_of(row)

    @staticmethod
    def read_conditions(row: Any) -> list[dict[str, Any]]:
        return [ConditionSchema.build(condition) for condition in conditions.from_json(row.conditions)]


class FleetCredentialSchema(ResponseSchema):
    """A credential, without its secrets."""

    id = serializers.UUIDField(help_text="Identifies the credential in the route that revokes it.")
    organization_id = serializers.UUIDField(help_text="The organization to which it belongs.")
    cluster_id = serializers.UUIDField(source="audience_id", allow_null=True, help_text="Null for an API credential.")
    name = serializers.CharField(help_text="What its team calls the credential.")
    client_id = serializers.CharField(help_text="What the client sends to the token endpoint, with a secret.")
    created_at = serializers.DateTimeField(help_text="When the credential was created.")
    last_used_at = serializers.DateTimeField(
        allow_null=True, help_text="When it last got a token, approximately. Null if it never has."
    )
    revoked_at = serializers.DateTimeField(allow_null=True, help_text="When it was revoked. Null unless it was.")


class SelfTestCheckSchema(ResponseSchema):
    """The result of one check."""

    check = serializers.CharField(help_text="Such as `image` or `management_port`.")
    outcome = serializers.CharField(help_text="`passed`, `warning`, `failed`, `not_checked` or `not_applicable`.")
    message = serializers.CharField(help_text="What the check has found, for people.")
    advice = serializers.CharField(help_text="The settings to change. It may be empty unless the check has failed.")


class SelfTestSchema(ResponseSchema):
    """A region's latest self-test."""

    id = serializers.UUIDField(help_text="Identifies this run of the test.")
    created_at = serializers.DateTimeField(help_text="When the test was requested.")
    state = serializers.CharField(help_text="`queued`, `running`, `passed`, `warning` or `failed`.")
    checks = SelfTestCheckSchema(many=True, help_text="The result of each check that has run.")


class FleetRegionSchema(ResponseSchema):
    """A region."""

    id = serializers.CharField(source="slug", help_text="The region's `slug`, which clusters have as `region`.")
    name = serializers.CharField(help_text="What the console calls the region.")
    backend = serializers.CharField(help_text="How the region runs engines: as local processes, or on Kubernetes.")
    state = serializers.CharField(help_text="`open`, `closed`, `draining`, `maintenance` or `lost`.")
    labels = serializers.ListField(
        child=serializers.CharField(), help_text="The region's properties, such as country=de."
    )
    cluster_count = serializers.IntegerField(help_text="How many clusters the region has.")
    max_clusters = serializers.IntegerField(
        allow_null=True, help_text="How many clusters the region may have. Null is no limit."
    )
    unreachable_since = serializers.DateTimeField(
        allow_null=True, help_text="When Flowplane lost contact with the region. Null while it responds."
    )
    self_test = SelfTestSchema(allow_null=True, help_text="The latest self-test. Null if the region has had none.")
    reserved_for = serializers.ListField(
        child=serializers.UUIDField(), help_text="The only organizations that see and use it. Empty: all do."
    )
    confined_organizations = serializers.ListField(
        child=serializers.UUIDField(), help_text="These organizations use only the regions that list them here."
    )


class FleetOperationSchema(OperationSchema):
    """An operation of any organization."""

    organization_id = serializers.UUIDField(help_text="The organization to which it belongs.")

    @classmethod
    def build(cls, instance: Any) -> dict[str, Any]:
        """Return the body for a row with its `detail`."""
        return OperationSchema.build(instance.detail) | {"organization_id": instance.organization_id}


class FleetInvoiceSchema(InvoiceShape):
    """An invoice or a credit note. Amounts are in the currency's minor unit."""

    organization_id = serializers.UUIDField(help_text="The organization that is the buyer.")
    buyer = InvoicePartyShape(help_text="The organization's billing details, as the document states them.")
    converted_tax = ConvertedTaxShape(
        allow_null=True, help_text="The tax in the seller's currency. Null unless it was converted."
    )
    payments = PaymentShape(many=True, help_text="The payments for this invoice, and the failed attempts.")

    @classmethod
    def build(cls, instance: Any) -> dict[str, Any]:
        """Return the body for a row with its `payment_state`."""
        return dict(cls(instance, context={"states": {instance.pk: instance.payment_state}}).data)


class FleetAuditEventSchema(AuditEventShape):
    """An audit event. Without an organization, it concerns an account or the installation."""

    organization_id = serializers.UUIDField(
        allow_null=True, help_text="Null if the event concerns an account or the installation."
    )


class ClusterEffectSchema(ResponseSchema):
    """What an action does to one cluster."""

    cluster_id = serializers.UUIDField(source="cluster.pk", help_text="The cluster that the action changes.")
    operation_id = serializers.UUIDField(allow_null=True, help_text="Null in a dry run.")
    preview = PreviewSchema(allow_null=True, help_text="Only in a dry run.")


class ActionResultSchema(ResponseSchema):
    """What an action has started, or would start."""

    effects = ClusterEffectSchema(many=True, help_text="One entry for each cluster that the action changes.")
    notes = serializers.ListField(child=serializers.CharField(), help_text="What else it does, and what it leaves out.")
