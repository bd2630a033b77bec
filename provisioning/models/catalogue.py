"""The catalogue: regions, sizes, releases and channels."""

from __future__ import annotations

from functools import cached_property
from uuid import UUID

from django.contrib.postgres.fields import ArrayField
from django.core.exceptions import ValidationError
from django.db import models
from django.db.models.expressions import RawSQL

from provisioning import sql
from provisioning.domain.catalogue import estimate_instances
from provisioning.domain.enums import (
    RegionState,
)
from provisioning.domain.placement import LABEL, RegionCapacity
from provisioning.domain.releases import is_managed
from provisioning.domain.spec import DEFAULT_CPU_MILLIS, Gateway
from tenants.naming import MAX_REASON_LENGTH

BACKEND_NAMES = {"local": "local process", "kubernetes": "Kubernetes"}
_ALL_CONFINED = RawSQL(sql.ALL_CONFINED, (), output_field=ArrayField(models.UUIDField()))  # noqa: S611 - a constant
_TOTAL_HELP = "What engines can have. It only serves forecasts and alerts. Empty in a local region: its machine’s."


class Region(models.Model):
    """Where clusters run: this machine, or one Kubernetes cluster."""

    slug = models.SlugField(primary_key=True, max_length=32)
    name = models.CharField(max_length=50)
    backend = models.CharField(max_length=16, choices=BACKEND_NAMES)
    domain = models.CharField(
        max_length=100, help_text="A DNS name. With engines.example.com, clients reach CLUSTER-ID.engines.example.com."
    )
    is_open = models.BooleanField(default=True, help_text="Whether new clusters may be placed here.")
    labels = ArrayField(
        models.CharField(max_length=127),
        default=list,
        db_default=[],
        blank=True,
        help_text="Comma-separated, such as country=de. A new cluster can require labels.",
    )
    max_clusters = models.PositiveIntegerField(
        "cluster limit", null=True, blank=True, help_text="The maximum number of clusters. Empty: no limit."
    )
    total_memory_gib = models.PositiveIntegerField("total memory in GiB", null=True, blank=True, help_text=_TOTAL_HELP)
    total_cores = models.PositiveIntegerField("total CPU cores", null=True, blank=True, help_text=_TOTAL_HELP)
    # Counts clusters in any state. Database triggers maintain it (docs/design/regions.md#limits-and-placement).
    cluster_count = models.PositiveIntegerField(default=0, db_default=0, editable=False, db_column="placed")
    # The only organizations that see and use it. Empty: all do.
    reserved_for = ArrayField(models.UUIDField(), default=list, db_default=[], editable=False)
    # These organizations use only the regions that list them here. All their clusters are in such regions.
    confined_organizations = ArrayField(models.UUIDField(), default=list, db_default=[], editable=False)
    draining_since = models.DateTimeField(null=True, blank=True, editable=False)
    # Flowplane moves the remaining clusters by then. None: only their teams do.
    drain_deadline = models.DateTimeField(null=True, blank=True, editable=False)
    drain_reason = models.CharField(max_length=MAX_REASON_LENGTH, default="", db_default="", editable=False)
    lost_since = models.DateTimeField(null=True, blank=True, editable=False)
    maintenance_since = models.DateTimeField(null=True, blank=True, editable=False)
    maintenance_note = models.CharField(max_length=200, default="", db_default="", blank=True, editable=False)
    # Results of the clock process's check, which runs every ten seconds.
    answered_at = models.DateTimeField(null=True, blank=True, editable=False)
    unreachable_since = models.DateTimeField(null=True, blank=True, editable=False, db_column="silent_since")
    unreachable_reason = models.CharField(
        max_length=300, default="", db_default="", blank=True, editable=False, db_column="silence"
    )
    lacks_waker = models.BooleanField(default=False, db_default=False, editable=False)
    # A digest of the settings that reach a node only when it starts, as the clock process last saw them.
    settings_digest = models.CharField(max_length=16, default="", db_default="", editable=False)
    settings_changed_at = models.DateTimeField(null=True, blank=True, editable=False)
    # How many steps of that change are left. See `region_settings`.
    settings_steps_left = models.SmallIntegerField(default=0, db_default=0, editable=False)
    # The last such digest with which any cluster has served, and the last with which a replicated one has.
    tried_settings = models.CharField(max_length=16, default="", db_default="", editable=False)
    settings_tried_by_replicas = models.CharField(max_length=16, default="", db_default="", editable=False)
    # The last such digest that was tried in the zones of the volumes, and whether any of these had no machine.
    settings_checked_for_zones = models.CharField(max_length=16, default="", db_default="", editable=False)
    lacks_zones = models.BooleanField(default=False, db_default=False, editable=False)
    # A digest that also covers the settings which need no restart, and when its last change retries stalled clusters.
    full_settings_digest = models.CharField(max_length=16, default="", db_default="", editable=False)
    retry_stalled_at = models.DateTimeField(null=True, blank=True, editable=False)
    # None until the first check, and in a region that fetches releases on demand.
    installed_releases = ArrayField(models.CharField(max_length=20), null=True, blank=True, editable=False)
    # A region that fetches releases offers these only once it has pulled their images.
    unverified_releases = ArrayField(models.CharField(max_length=20), default=list, db_default=[], blank=True)
    image_check = models.TextField(blank=True, default="", db_default="", editable=False)
    # The highest sequence number that this database has sent to the region. If the region holds a higher one, that came
    # from a newer database, however far this one has counted since.
    sequence = models.PositiveBigIntegerField(default=0, db_default=0, editable=False, db_column="beat")

    def __str__(self) -> str:
        return self.name

    @property
    def has_tried_settings(self) -> bool:
        """Whether a cluster has served with the present settings, and they have been checked in the zones."""
        return self.tried_settings == self.settings_checked_for_zones == self.settings_digest

    def clean(self) -> None:
        """Reject malformed labels, which no request could match."""
        if invalid := [label for label in self.labels if not LABEL.fullmatch(label)]:
            raise ValidationError(
                {"labels": f"“{invalid[0]}” is not a valid label. Use name=value, such as country=de."}
            )

    @classmethod
    def list_with_access(cls) -> list[Region]:
        """Return all regions, each ready to answer `admits` without a query. One query."""
        regions = list(Region.objects.annotate(confined=_ALL_CONFINED).order_by("slug"))
        for region in regions:
            region.all_confined = region.confined
        return list(regions)

    @cached_property
    def all_confined(self) -> list[UUID]:
        """The organizations that are confined to any regions. One query, unless it was read with the row."""
        return list(Region.objects.values_list(_ALL_CONFINED, flat=True).get(pk=self.pk))

    def admits(self, organization_id: UUID) -> bool:
        """Return whether an organization may see and use the region. Every way into a region asks this."""
        if self.reserved_for and organization_id not in self.reserved_for:
            return False
        return organization_id in self.confined_organizations or organization_id not in self.all_confined

    @property
    def capacity(self) -> RegionCapacity:
        """The region's input to placement."""
        return RegionCapacity(
            slug=self.slug,
            labels=frozenset(self.labels),
            is_open=self.is_open and self.lost_since is None,
            draining_since=self.draining_since,
            maintenance_since=self.maintenance_since,
            unreachable_since=self.unreachable_since,
            cluster_count=self.cluster_count,
            max_clusters=self.max_clusters,
            releases=self.installed_releases,
            unverified_releases=self.unverified_releases,
            is_reserved=bool(self.reserved_for),
        )

    @property
    def state(self) -> RegionState:
        """The state that operators have set."""
        if self.lost_since is not None:
            return RegionState.LOST
        if self.maintenance_since is not None:
            return RegionState.MAINTENANCE
        if self.draining_since is not None:
            return RegionState.DRAINING
        return RegionState.OPEN if self.is_open else RegionState.CLOSED


class Size(models.Model):
    """Resources and layout of a cluster."""

    slug = models.SlugField(primary_key=True, max_length=32)
    name = models.CharField(max_length=50)
    cells = models.PositiveSmallIntegerField(
        default=1, db_default=1, help_text="Nodes and partitions are divided equally among the cells."
    )
    nodes = models.PositiveSmallIntegerField(db_column="brokers")
    partitions = models.PositiveSmallIntegerField(help_text="A resize can add partitions, but not remove any.")
    replication_factor = models.PositiveSmallIntegerField()
    memory_mib = models.PositiveIntegerField(verbose_name="memory in MiB")
    disk_mib = models.PositiveIntegerField(verbose_name="disk in MiB")
    cpu_millis = models.PositiveIntegerField(
        default=DEFAULT_CPU_MILLIS, db_default=DEFAULT_CPU_MILLIS, verbose_name="CPU share in millicores"
    )
    # These two have no effect. Running nodes' digests contain them, so a change would restart those nodes.
    heap_mib = models.PositiveIntegerField(default=0, db_default=0, editable=False)
    gateway = models.CharField(
        max_length=12,
        choices=[(gateway.value, gateway.value) for gateway in Gateway],
        default=Gateway.EMBEDDED.value,
        db_default=Gateway.EMBEDDED.value,
        editable=False,
    )
    is_offered = models.BooleanField(default=True, verbose_name="available")

    class Meta:
        db_table = "provisioning_plantype"

    def __str__(self) -> str:
        return self.name

    def has_more_room_than(self, other: Size, expanded_disk_mib: int = 0) -> bool:
        """Return whether a node has more memory or disk than with another size, and less of neither."""
        more_disk_mib = max(self.disk_mib, expanded_disk_mib) - max(other.disk_mib, expanded_disk_mib)
        changes = (self.memory_mib - other.memory_mib, more_disk_mib)
        return min(changes) >= 0 and max(changes) > 0

    @property
    def cpu_cores(self) -> float:
        """A node's CPU share in cores."""
        return self.cpu_millis / 1000

    @property
    def total_memory_mib(self) -> int:
        """The memory of all nodes."""
        return self.nodes * self.memory_mib

    def sum_disks_mib(self, expanded_disk_mib: int = 0) -> int:
        """Return the disk of all nodes, in a cluster that may have expanded them."""
        return self.nodes * max(self.disk_mib, expanded_disk_mib)

    def has_layout_of(self, other: Size) -> bool:
        """Return whether the two sizes differ only in what each node gets."""
        numbers = ("cells", "nodes", "partitions", "replication_factor")
        return all(getattr(self, name) == getattr(other, name) for name in numbers)

    @property
    def estimated_instances(self) -> int:
        """How many instances can wait; see `catalogue.estimate_instances`."""
        return estimate_instances(self.cells * self.disk_mib)


class Release(models.Model):
    """An engine release, the releases that can be upgraded to it, and those that it can be downgraded to."""

    version = models.CharField(primary_key=True, max_length=20)
    licence = models.CharField(max_length=32, db_default="apache-2.0", default="apache-2.0", editable=False)
    # This has no effect: `releases.supports` knows it from the version.
    serves_rest = models.BooleanField(default=False, db_default=False, editable=False)
    upgrades_from = ArrayField(models.CharField(max_length=20), default=list, blank=True)
    rolls_from = ArrayField(
        models.CharField(max_length=20),
        default=list,
        db_default=[],
        blank=True,
        help_text="The releases from which a rolling upgrade, one node at a time, is possible.",
    )
    downgrades_to = ArrayField(
        models.CharField(max_length=20),
        default=list,
        db_default=[],
        blank=True,
        help_text="Earlier releases that can read everything this release writes, backups included.",
    )
    is_offered = models.BooleanField(default=True, verbose_name="available")
    is_stopped = models.BooleanField(
        "stopped",
        default=False,
        db_default=False,
        help_text="Set when a fleet upgrade fails. No new cluster and no upgrade gets a stopped release.",
    )
    supported_until = models.DateField(
        null=True, blank=True, help_text="45 days before, a fleet upgrade to the channel’s default starts by itself."
    )

    def __str__(self) -> str:
        return self.version

    @property
    def is_managed(self) -> bool:
        """Whether Flowplane runs this release; see `releases.is_managed`."""
        return is_managed(self.version)


class Channel(models.Model):
    """A line of releases that a cluster follows."""

    slug = models.SlugField(primary_key=True, max_length=32)
    name = models.CharField(max_length=50)
    default_release = models.ForeignKey(Release, on_delete=models.PROTECT, related_name="+")
    releases = models.ManyToManyField(Release, related_name="channels")

    def __str__(self) -> str:
        return self.name
