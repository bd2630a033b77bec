"""The filters of the operator API's lists."""

from __future__ import annotations

from datetime import date

from rest_framework import serializers

from billing.pricing.periods import Period
from provisioning.api.queries import ClusterQuery, OperationQuery
from provisioning.policy.waves import MemberStatus
from tenants.api.fields import one_of
from tenants.api.queries import AuditQuery, NameQuery, PageQuery


class OwnedQuery(PageQuery):
    """A list that can be narrowed to one organization."""

    organization_id = serializers.UUIDField(required=False)


class FleetOrganizationQuery(NameQuery):
    """Filters for organizations."""

    owner_email = serializers.EmailField(required=False, source="owner_email__iexact")


class FleetUserQuery(PageQuery):
    """Filters for users."""

    email = serializers.EmailField(required=False, source="email__iexact")


class FleetClusterQuery(OwnedQuery, ClusterQuery):
    """Filters for clusters."""

    phase = None  # type: ignore[assignment]  # it is derived on read, which would scan the fleet


class FleetCredentialQuery(OwnedQuery):
    """Filters for credentials."""

    cluster_id = serializers.UUIDField(required=False, source="audience_id")
    client_id = serializers.CharField(required=False)


class FleetOperationQuery(OwnedQuery, OperationQuery):
    """Filters for operations."""

    cluster_id = serializers.UUIDField(required=False)


class FleetInvoiceQuery(OwnedQuery):
    """Filters for invoices."""

    month = serializers.CharField(required=False, help_text="The month of the usage, such as `2026-11`.")

    def validate_month(self, month: str) -> date:
        """Return the month's first day, as invoices store it."""
        return Period.parse(month).month


class FleetAuditQuery(OwnedQuery, AuditQuery):
    """Filters for audit events."""


class WaveMemberQuery(PageQuery):
    """Filters for the members of fleet upgrades."""

    upgrade_id = serializers.UUIDField(required=False)
    cluster_id = serializers.UUIDField(required=False)
    wave = serializers.IntegerField(required=False, min_value=0)
    status = one_of(MemberStatus)(required=False)
