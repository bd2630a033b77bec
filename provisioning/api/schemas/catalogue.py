"""The response that lists the options for a new cluster."""

from __future__ import annotations

from typing import Any

from drf_spectacular.utils import extend_schema_serializer
from rest_framework import serializers

from provisioning.domain.enums import (
    Stage,
)
from provisioning.domain.spec import Gateway


class RegionSchema(serializers.Serializer[Any]):
    """A region that currently accepts new clusters."""

    slug = serializers.CharField()
    name = serializers.CharField()
    labels = serializers.ListField(
        child=serializers.CharField(), help_text="The region's properties, such as country=de."
    )
    releases = serializers.ListField(
        child=serializers.CharField(), allow_null=True, help_text="The only releases that it can run; null for any."
    )
    maintenance_since = serializers.DateTimeField(
        allow_null=True, help_text="When maintenance started. Changes are accepted and wait until it ends."
    )
    silent_since = serializers.DateTimeField(
        allow_null=True,
        help_text="When the region became unreachable. The state of its clusters is unknown, and changes wait.",
    )


@extend_schema_serializer(deprecate_fields=["gateway"])
class PlanTypeSchema(serializers.Serializer[Any]):
    """A cluster size: its layout and resources. Memory and disk are in MiB."""

    slug = serializers.CharField()
    name = serializers.CharField()
    brokers = serializers.IntegerField()
    partitions = serializers.IntegerField(help_text="Fixed when a cluster is created.")
    replication_factor = serializers.IntegerField()
    memory_mib = serializers.IntegerField()
    disk_mib = serializers.IntegerField()
    gateway = serializers.ChoiceField(
        choices=[item.value for item in Gateway],
        help_text="Always embedded: every node serves clients.",
    )
    is_available = serializers.BooleanField(help_text="False if the engine cannot run this size’s layout.")
    monthly_price = serializers.IntegerField(
        allow_null=True,
        help_text="What a new cluster adds to a month of 730 hours, in the currency’s minor unit and without tax. "
        "Null without prices, or if the caller has neither `clusters:write` nor `billing:read`.",
    )
    currency = serializers.CharField(allow_null=True)
    exceeds_limit = serializers.BooleanField(help_text="Whether the plan has too little memory or disk left for it.")


class ReleaseSchema(serializers.Serializer[Any]):
    """An engine release."""

    version = serializers.CharField()
    licence = serializers.CharField()
    licence_allows = serializers.CharField()
    upgrades_from = serializers.ListField(
        child=serializers.CharField(), help_text="The releases that can be upgraded to this one."
    )
    downgrades_to = serializers.ListField(
        child=serializers.CharField(), help_text="The earlier releases that can read this one's data and backups."
    )
    serves_rest = serializers.BooleanField(help_text="Whether its clusters have `endpoint.rest`: from 1.3.0 on.")


class ChannelSchema(serializers.Serializer[Any]):
    """A line of releases."""

    slug = serializers.CharField()
    name = serializers.CharField()
    default_release = serializers.CharField()
    releases = ReleaseSchema(many=True)


class CatalogueSchema(serializers.Serializer[Any]):
    """The options available for a new cluster."""

    regions = RegionSchema(many=True)
    plan_types = PlanTypeSchema(many=True)
    channels = ChannelSchema(many=True)
    stages = serializers.ListField(child=serializers.ChoiceField(choices=[item.value for item in Stage]))
