"""What operators see of the regions' stores. The clock process probes them, because web may have a weaker key."""

from __future__ import annotations

from dataclasses import asdict
from datetime import timedelta
from typing import Any

from django.db.models import Count, Exists, Min, OuterRef, Q, QuerySet, Subquery, TextField, Value
from django.db.models.functions import Coalesce, Concat, Now, NullIf

from common.errors import ControlPlaneError
from provisioning import executor
from provisioning.domain.placement import format_minute
from provisioning.domain.releases import FIRST_RELEASE_WITH, Feature
from provisioning.domain.spec import Lifecycle
from provisioning.models import Cluster, Region
from provisioning.models.stores import FolderRole, StoredFolder
from provisioning.monitoring import kept
from provisioning.services import store_folders
from provisioning.services.stores import store_keys

NAME = "stores"
MAX_PROBE_AGE = timedelta(hours=1)
MAX_LAG = timedelta(minutes=5)
MAX_FILL_TIME = timedelta(hours=6)


class StoreWatch:
    """Follows the settings and the stores' abilities. A new process may have new keys, so it checks every engine's."""

    def __init__(self) -> None:
        self._hours: dict[str, int] = {}

    def __call__(self) -> None:
        """Plan the folders, and keep each region's counts and the result of its store's probe."""
        store_folders.plan_folders()
        found: dict[str, Any] = {}
        for region in (it for it in Region.objects.all() if executor.store_of(it.pk)):
            found[region.pk] = _count_clusters(region)
            store_keys.note_key(region.pk)
            try:
                scope = executor.backend_of(region.pk, region.backend).store_access.find_scope()
            except ControlPlaneError as error:
                found[region.pk]["probe"] = {"error": error.message}
                continue
            found[region.pk]["probe"] = asdict(scope)
            if self._hours.get(region.pk) != scope.hours:
                store_keys.request_renewal(region.pk)
                self._hours[region.pk] = scope.hours
        kept.keep(NAME, found)


def describe_store(region: Region) -> dict[str, Any]:
    """Return the facts for a region's page, or {} if it has no store. One query."""
    store, site = executor.store_of(region.pk), executor.second_site_of(region.pk)
    if store is None:
        return {}
    figures = kept.query_fresh(NAME, MAX_PROBE_AGE).values_list("figures", flat=True).first() or {}
    return {
        "location": store.location,
        "is_shared": store.is_shared,
        "site": site and site.location,
        "first_release": FIRST_RELEASE_WITH[Feature.STORE_KEY_FILE],
        **figures.get(region.pk, {}),
    }


def _count_clusters(region: Region) -> dict[str, Any]:
    site = executor.second_site_of(region.pk)
    counts = region.clusters.filter(deleted_at=None).aggregate(
        earlier=Count("pk", filter=~Q(release__in=store_keys.releases_with_key_file())),
        barred=Count("pk", filter=~Q(required_labels__contained_by=list(site.labels if site else ()))),
    )
    folders = StoredFolder.objects.filter(region_slug=region.pk, cluster__deleted_at=None)
    progress = folders.aggregate(
        changing=Count("pk", filter=Q(role=FolderRole.HOME, complete_at=None)),
        filling=Count("pk", filter=Q(role=FolderRole.SECOND_SITE, complete_at=None)),
        current_at=Min("current_at", filter=Q(role=FolderRole.SECOND_SITE)),
        surplus=Count("pk", filter=Q(role=FolderRole.SURPLUS, due_at__isnull=False)),
    )
    return {**counts, **progress, "current_at": (at := progress["current_at"]) and format_minute(at)}


def select_lagging(rows: QuerySet[Cluster]) -> QuerySet[Cluster]:
    """Select the clusters whose second site lacks their latest data."""
    sites = StoredFolder.objects.filter(role=FolderRole.SECOND_SITE).alias(at=Coalesce("current_at", "since"))
    return _with_problem(rows.filter(deleted_at=None), sites.filter(at__lt=Now() - MAX_LAG))


def select_failing(rows: QuerySet[Cluster]) -> QuerySet[Cluster]:
    """Select the clusters whose key is not renewed, or whose folder is not copied or deleted."""
    lacks_key = Q(~Q(poll_error=""), role=FolderRole.HOME, cluster__lifecycle=Lifecycle.RUNNING)
    is_slow = Q(~Q(role=FolderRole.SURPLUS), complete_at=None, since__lt=Now() - MAX_FILL_TIME)
    folders = StoredFolder.objects.filter(lacks_key | is_slow | ~Q(error=""), location__in=executor.all_stores())
    return _with_problem(rows, folders)


def _with_problem(rows: QuerySet[Cluster], folders: QuerySet[StoredFolder]) -> QuerySet[Cluster]:
    errors = (NullIf(name, Value(""), output_field=TextField()) for name in ("error", "poll_error"))
    problem = Coalesce(*errors, Value("The copy has not finished."), output_field=TextField())
    own = folders.filter(cluster=OuterRef("pk"))
    texts = own.annotate(text=Concat("location", Value(": "), problem, output_field=TextField())).values("text")
    return rows.filter(Exists(own)).annotate(store_problem=Subquery(texts[:1]))
