"""The `limits` of members, invitations, groups and API credentials, in requests and responses."""

from __future__ import annotations

from typing import Any

from rest_framework import serializers

from tenants.api.base import StrictSerializer
from tenants.api.fields import documented
from tenants.limits import MAX_CLUSTERS, STAGES, Limits

_Stages = documented(serializers.ListField, type="array", items={"type": "string", "enum": list(STAGES)})


class AccessLimits(StrictSerializer):
    """Admits these clusters, and all clusters of these stages. Two empty lists admit none. Null sets no limits."""

    clusters = serializers.ListField(
        child=serializers.UUIDField(),
        required=False,
        max_length=MAX_CLUSTERS,
        help_text="The ids of the clusters that are admitted, whatever their stages.",
    )
    stages = _Stages(
        child=serializers.CharField(max_length=40),
        required=False,
        max_length=40,
        help_text="All clusters of these stages are admitted, also future ones.",
    )

    def __init__(self, **options: Any) -> None:
        super().__init__(**{"required": False, "allow_null": True, **options})

    def validate(self, attrs: dict[str, Any]) -> Limits:
        """Return the value that services take."""
        return Limits(frozenset(attrs.get("clusters", ())), frozenset(attrs.get("stages", ())))

    def to_representation(self, instance: Any) -> dict[str, Any]:
        """Return an actor's or a row's limits."""
        return instance.to_json() if isinstance(instance, Limits) else dict(instance)
