"""A release's image is verified, and a fleet upgrade takes real engines in pods to it."""

import pytest

from embedded.http_client import wait_for
from provisioning import reconciler
from provisioning.backends.kubernetes.checks.image_checks import CHECKS
from provisioning.models import Cluster, Region, Release
from provisioning.monitoring import readings
from provisioning.services.maintenance.periodic import run_maintenance
from provisioning.services.releases import release_checks
from tests.engine_releases import LATER_RELEASE, patch_release
from tests.periodic_jobs import JOBS
from tests.provisioning.backends.faults.customers import SLUG, Customers
from tests.provisioning.backends.faults.region import DirectRegion
from tests.provisioning.backends.kubernetes_harness import real_region
from tests.provisioning.waves.fleet import latest, start

pytestmark = [pytest.mark.kubernetes, pytest.mark.chaos, pytest.mark.timeout(1800)]


@pytest.fixture
def customers(committed, kubernetes, tmp_path):
    with real_region(kubernetes, tmp_path) as settings:
        pool = Customers(DirectRegion(kubernetes, settings), 300)
        pool.add_region(SLUG, settings)
        yield pool
        pool.clean_up()


def test_only_a_release_with_an_image_is_verified(customers, kubernetes):
    missing, region = Release.objects.create(version=patch_release(9)), Region.objects.filter(pk=SLUG)
    region.update(unverified_releases=[LATER_RELEASE, missing.pk])

    def is_decided():
        is_refused = "ErrImageNeverPull" in str(kubernetes.inside(CHECKS).get("pods"))
        release_checks.verify_due()
        return (is_refused and region.get().unverified_releases == [missing.pk]) or None

    wait_for(is_decided, seconds=200, what="The images' check")
    missing.delete()
    release_checks.verify_due()
    assert not JOBS["release_checks"].is_due()
    wait_for(lambda: CHECKS not in kubernetes.kubectl("get", "namespaces") or None, seconds=200, what="The cleanup")


def test_a_fleet_upgrade_completes(customers, kubernetes):
    cluster = customers.new().healthy()
    start(observe_minutes=1)

    def run():
        run_maintenance()
        reconciler.process_due(seconds=1.0)
        readings.read_due()
        return None if latest().state == "active" else latest()

    upgrade = wait_for(run, seconds=900, what="The fleet upgrade")
    assert [it["counts"] for it in upgrade.waves] == [{"passed": 1}] * 2, upgrade.stop_reason
    assert not Cluster.objects.live().exclude(drill_of=None).exists()
    pod = kubernetes.inside(f"fp-{cluster.pk}").get("pod/engine-0")
    assert pod["spec"]["containers"][0]["image"].endswith(f":{LATER_RELEASE}")
