"""The folders of many regions are planned with statements of a bounded size."""

import pytest
from django.db import connection
from django.test.utils import CaptureQueriesContext

from provisioning.models import Cluster, Region
from provisioning.models.stores import FolderRole, StoredFolder
from provisioning.services import store_folders
from tests.provisioning.conftest import make_clusters

pytestmark = pytest.mark.django_db


def add_regions(settings, count):
    """Each has a store of its own, which replaces the shared one."""
    slugs = [f"region-{number}" for number in range(count)]
    settings.REGION_STORES = {slug: {**settings.BACKUP_STORE, "bucket": slug} for slug in slugs}
    for slug in slugs:
        Region.objects.get_or_create(slug=slug, name=slug, backend="pretend", domain=f"{slug}.example")


def count_most_subqueries():
    with CaptureQueriesContext(connection) as queries:
        store_folders.plan_folders()
        list(Cluster.objects.filter(store_folders.is_changing_store()))
    return max(query["sql"].count("SELECT") for query in queries)


def test_further_regions_add_no_subqueries(region, settings):
    """Django is slow to build many of them, and PostgreSQL ends a transaction that stays idle meanwhile."""
    add_regions(settings, 2)
    with_few = count_most_subqueries()

    add_regions(settings, 12)

    assert count_most_subqueries() == with_few


def test_a_folder_counts_only_for_the_region_of_its_cluster(acorn, region, settings):
    add_regions(settings, 2)
    make_clusters(acorn, 1)
    changing = Cluster.objects.filter(store_folders.is_changing_store())
    Cluster.objects.update(region="region-0")
    store_folders.plan_folders()
    assert changing.exists()

    # A cluster that comes from another region brings its backups along.
    Cluster.objects.update(region="region-1")
    assert not changing.exists()
    store_folders.plan_folders()

    roles = dict(StoredFolder.objects.values_list("region_slug", "role"))
    assert roles == {"region-0": FolderRole.SURPLUS, "region-1": FolderRole.HOME}
    assert not changing.exists()
