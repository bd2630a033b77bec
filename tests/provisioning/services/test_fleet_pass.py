"""One cluster's fault never ends a pass over the fleet, and only a region's own failure pauses that region."""

import pytest
from django.db.models.functions import Now

from billing.models import Resource
from common.errors import Permanent, Temporary
from provisioning.errors import RegionUnreachable, StoreRefused, StoreUnavailable
from provisioning.models import Backup, Cluster, ClusterKeys, ClusterReading
from tests.periodic_jobs import run_jobs
from tests.provisioning.conftest import cluster_request, put_on_plan
from tests.provisioning.helpers import create_healthy
from tests.provisioning.rows import make_backup

# By job: the region's call that each visit makes first, and what makes all clusters due.
PASSES = {
    "readings": ("read_figures", lambda: ClusterReading.objects.all().delete()),
    "cluster_keys": ("read_figures", lambda: ClusterKeys.objects.all().delete()),
    "backup_checks": ("store", lambda: Backup.objects.update(check_due_at=Now())),
    "store_cleanup": ("store", lambda: Cluster.objects.update(cleanup_due_at=Now())),
    "store_usage": ("store", lambda: Resource.objects.update(measure_due_at=Now())),
}
VISITS_BY_ERROR = [
    (Permanent("The region rejected the request."), 3),
    (Temporary("The cluster's namespace is being deleted."), 3),
    (StoreRefused("The backup store denied access."), 3),
    (KeyError("a bug"), 3),
    (RegionUnreachable("The region is not responding."), 1),
    (StoreUnavailable("The store is not responding."), 1),
]


@pytest.mark.parametrize("job", PASSES)
def test_a_pass_goes_on_unless_the_region_itself_fails(job, alice, region, monkeypatch):
    monkeypatch.setattr("provisioning.executor.store_of", lambda _slug: region.store)
    put_on_plan(alice, "team")
    for number in range(3):
        make_backup(create_healthy(alice, cluster_request(name=f"c{number}")))
    call, make_due = PASSES[job]

    for error, visits in VISITS_BY_ERROR:
        make_due()
        region.faults[call] = [error] * 10
        run_jobs(job)
        assert 10 - len(region.faults[call]) == visits, repr(error)
