"""The response that lists the options for a new cluster."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, NamedTuple

from drf_spectacular.utils import extend_schema_serializer
from rest_framework import serializers

from provisioning.domain.enums import (
    Stage,
)
from provisioning.domain.releases import Feature, supports, version_order
from provisioning.domain.spec import Gateway
from provisioning.selectors import Catalogue
from provisioning.selectors.costs import SizeOffers
from tenants.api.response_schema import ResponseSchema

if TYPE_CHECKING:
    from provisioning.models import Channel, Release, Size


class PricedCatalogue(NamedTuple):
    """The options for a new cluster, and what each size costs the caller."""

    options: Catalogue
    offers: SizeOffers


class RegionSchema(ResponseSchema):
    """A region that currently accepts new clusters."""

    slug = serializers.CharField(help_text="The region's permanent id, which requests send as `region`.")
    name = serializers.CharField(help_text="What the console calls the region.")
    labels = serializers.ListField(
        child=serializers.CharField(), help_text="The region's properties, such as country=de."
    )
    releases = serializers.ListField(
        source="installed_releases",
        child=serializers.CharField(),
        allow_null=True,
        help_text="The only releases that it can run; null for any.",
    )
    unverified_releases = serializers.ListField(
        child=serializers.CharField(), help_text="The releases that it cannot run yet."
    )
    maintenance_since = serializers.DateTimeField(
        allow_null=True, help_text="When maintenance started. Changes are accepted and wait until it ends."
    )
    silent_since = serializers.DateTimeField(
        source="unreachable_since",
        allow_null=True,
        help_text="When the region became unreachable. The state of its clusters is unknown, and changes wait.",
    )


class _OfferedSize(NamedTuple):
    row: Size
    is_available: bool
    monthly_price: int | None
    currency: str | None
    exceeds_limit: bool
    gateway: Gateway = Gateway.EMBEDDED


@extend_schema_serializer(deprecate_fields=["gateway"])
class PlanTypeSchema(ResponseSchema):
    """A cluster size: its layout and resources. Memory and disk are in MiB."""

    slug = serializers.CharField(
        source="row.slug", help_text="The size's permanent id, which requests send as `plan_type`."
    )
    name = serializers.CharField(source="row.name", help_text="What the console calls the size.")
    brokers = serializers.IntegerField(source="row.nodes", help_text="How many nodes a cluster of this size has.")
    partitions = serializers.IntegerField(
        source="row.partitions", help_text="A resize can add partitions, but not remove any."
    )
    replication_factor = serializers.IntegerField(
        source="row.replication_factor", help_text="How many copies of each partition's log are kept."
    )
    cells = serializers.IntegerField(
        source="row.cells",
        help_text="Nodes and partitions are divided equally among the cells. "
        "Messages scale only in a cluster that was created with its cells.",
    )
    memory_mib = serializers.IntegerField(source="row.memory_mib", help_text="The memory of each node, in MiB.")
    disk_mib = serializers.IntegerField(source="row.disk_mib", help_text="The disk of each node, in MiB.")
    cpu_millis = serializers.IntegerField(source="row.cpu_millis", help_text="A node’s CPU share; 1000 is one core.")
    estimated_instances = serializers.IntegerField(
        source="row.estimated_instances",
        help_text="How many instances of 5 kB can wait, from engine release 1.7.0 on. Derived from the disk.",
    )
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
    currency = serializers.CharField(allow_null=True, help_text="The ISO 4217 code of the currency of `monthly_price`.")
    exceeds_limit = serializers.BooleanField(help_text="Whether the plan has too little memory or disk left for it.")


class ReleaseSchema(ResponseSchema):
    """An engine release."""

    version = serializers.CharField(help_text="The release's number, which requests send as `release`.")
    licence = serializers.CharField(help_text="The terms under which the engine may be used, such as `apache-2.0`.")
    licence_allows = serializers.CharField(help_text="What those terms permit, for people.")
    upgrades_from = serializers.ListField(
        child=serializers.CharField(), help_text="The releases that can be upgraded to this one."
    )
    downgrades_to = serializers.ListField(
        child=serializers.CharField(), help_text="The earlier releases that can read this one's data and backups."
    )
    serves_rest = serializers.BooleanField(help_text="Whether its clusters have `endpoint.rest`: from 1.3.0 on.")
    supported_until = serializers.DateField(allow_null=True, help_text="Flowplane upgrades its clusters by this day.")

    @staticmethod
    def read_licence_allows(release: Release) -> str:
        return "Any stage and any use."

    @staticmethod
    def read_serves_rest(release: Release) -> bool:
        return supports(release.version, Feature.REST)


class ChannelSchema(ResponseSchema):
    """A line of releases."""

    slug = serializers.CharField(help_text="The channel's permanent id, which requests send as `channel`.")
    name = serializers.CharField(help_text="What the console calls the channel.")
    default_release = serializers.CharField(
        source="default_release_id", help_text="The release that a new cluster gets unless its request names one."
    )
    releases = ReleaseSchema(many=True, help_text="The channel's engine releases, the oldest first.")

    @staticmethod
    def read_releases(channel: Channel) -> list[dict[str, Any]]:
        releases = sorted(channel.releases.all(), key=lambda release: version_order(release.pk))
        return [ReleaseSchema.build(release) for release in releases]


class CatalogueSchema(ResponseSchema):
    """The options available for a new cluster."""

    regions = RegionSchema(source="options.regions", many=True, help_text="Where a new cluster can run.")
    plan_types = PlanTypeSchema(many=True, help_text="The sizes, with their prices.")
    channels = ChannelSchema(
        source="options.channels", many=True, help_text="The series of engine releases that a cluster can follow."
    )
    stages = serializers.ListField(
        child=serializers.ChoiceField(choices=[item.value for item in Stage]),
        help_text="The values of a cluster's `stage`, which says what the cluster is for.",
    )

    @staticmethod
    def read_stages(catalogue: PricedCatalogue) -> list[Stage]:
        return list(Stage)

    @staticmethod
    def read_plan_types(catalogue: PricedCatalogue) -> list[dict[str, Any]]:
        options, offers = catalogue
        sizes = []
        for row in (*options.sizes, *options.unsupported_sizes):
            offer = offers.by_size[row.slug]
            exceeds_limit = offer.exceeds is not None
            sizes.append(_OfferedSize(row, row in options.sizes, offer.monthly_price, offers.currency, exceeds_limit))
        return [PlanTypeSchema.build(size) for size in sizes]
