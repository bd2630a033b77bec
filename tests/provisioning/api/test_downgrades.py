"""A cluster goes back to an earlier release where the catalogue allows it. `e2e/test_releases.py` has real engines."""

import pytest

from provisioning.domain.releases import RELEASES, data_format_of
from provisioning.models import Release
from tests.engine_releases import CURRENT_RELEASE, LATER_RELEASE, PREVIOUS_RELEASE
from tests.provisioning.api.conftest import CLUSTERS
from tests.provisioning.conftest import cluster_request
from tests.provisioning.helpers import create_healthy, make_due, reconcile_now
from tests.provisioning.rows import offer_downgrade, offer_release

pytestmark = [pytest.mark.product, pytest.mark.django_db]
SIZES = ("small", "resilient")


class Customer:
    """A cluster in the in-memory region, changed through the REST API."""

    def __init__(self, client, cluster, region):
        self.client, self.cluster, self.region = client, cluster, region

    def get(self, path=""):
        return self.client.get(f"{CLUSTERS}/{self.cluster.pk}{path}").json()

    def post(self, change, **body):
        return self.client.post(f"{CLUSTERS}/{self.cluster.pk}/{change}", body, format="json").json()

    def releases(self):
        return [node.release for node in self.region.clusters[self.cluster.pk].nodes.values() if node.running]

    def finish(self, operation):
        for _ in range(20):
            make_due(self.cluster)
            reconcile_now(self.cluster)
        return self.client.get(f"/api/v1/operations/{operation['id']}").json()


@pytest.fixture
def create(api, alice, region):
    offer_downgrade()

    def create(size="small", release=CURRENT_RELEASE):
        cluster = create_healthy(alice, cluster_request(size=size, channel="next", release=release))
        return Customer(api(alice), cluster, region)

    return create


def test_three_nodes_upgrade_and_go_back_one_at_a_time_after_a_backup(create):
    customer = create("resilient", PREVIOUS_RELEASE)
    for change, release, back in (
        ("upgrade", CURRENT_RELEASE, "downgrade"),
        ("downgrade", PREVIOUS_RELEASE, "upgrade"),
    ):
        before = customer.get()
        assert before[f"{change}s"] == [release]
        preview = customer.post(f"{change}?dry_run=true", release=release)
        assert (preview["reversible"], preview["interrupts_engine"]) == (True, False)
        assert f"you can {back} the cluster to {before['release']} with all its data" in preview["way_back"]

        operation = customer.post(change, release=release)
        for _ in range(15):
            reconcile_now(customer.cluster)
            backup = customer.get("/backups")["items"][0]
            assert len(customer.releases()) >= 2
            assert backup["state"] == "completed" or customer.releases() == [before["release"]] * 3

        assert (operation["kind"], customer.finish(operation)["state"]) == (change, "succeeded")
        assert (backup["reason"], backup["release"]) == (f"before_{change}", before["release"])
        assert customer.releases() == [release] * 3
    assert customer.get()["downgrades"] == []


def test_a_single_node_goes_back_and_can_restore_the_later_releases_backup(create):
    customer = create()
    operation = customer.finish(customer.post("downgrade", release=PREVIOUS_RELEASE))
    assert (operation["state"], customer.releases()) == ("succeeded", [PREVIOUS_RELEASE])
    assert customer.post("downgrade?dry_run=true", release=PREVIOUS_RELEASE)["changes"] == {}

    (backup,) = customer.get("/backups")["items"]
    assert customer.finish(customer.post("restore-backup", backup=backup["id"]))["state"] == "succeeded"


@pytest.mark.parametrize("size", SIZES)
def test_a_failed_downgrade_rolls_back(create, region, size):
    customer = create(size)
    region.crashing_release = PREVIOUS_RELEASE

    error = customer.finish(customer.post("downgrade", release=PREVIOUS_RELEASE))["error"]

    assert error["message"].endswith(f"rolled back to {CURRENT_RELEASE}, and keeps its data.")
    assert (customer.get()["phase"], set(customer.releases())) == ("healthy", {CURRENT_RELEASE})


def test_a_downgrade_waits_for_its_backup_and_can_be_requested_again(create, region):
    customer = create()
    region.failing.add("backup")
    assert customer.finish(customer.post("downgrade", release=PREVIOUS_RELEASE))["error"]["code"] == "backup_failed"
    assert customer.releases() == [CURRENT_RELEASE]

    customer.finish(customer.post("downgrade", release=PREVIOUS_RELEASE, without_backup=True))
    assert customer.releases() == [PREVIOUS_RELEASE]


def test_a_downgrade_blocks_other_changes_and_can_be_cancelled_half_way(create):
    customer = create("resilient")
    operation = customer.post("downgrade", release=PREVIOUS_RELEASE)
    reconcile_now(customer.cluster)
    while PREVIOUS_RELEASE not in customer.releases():
        reconcile_now(customer.cluster)
    assert f"The downgrade from {CURRENT_RELEASE} to {PREVIOUS_RELEASE} is in" in customer.post("suspend")["detail"]

    rollback = customer.client.post(f"/api/v1/operations/{operation['id']}/cancel").json()

    assert (customer.finish(rollback)["state"], customer.releases()) == ("succeeded", [CURRENT_RELEASE] * 3)


@pytest.mark.parametrize(
    ("current", "change", "release", "reason"),
    [
        (CURRENT_RELEASE, "downgrade", "1.2.0", "can write a data format that 1.2.0 cannot read"),
        (LATER_RELEASE, "downgrade", CURRENT_RELEASE, "the catalogue does not say"),
        (CURRENT_RELEASE, "downgrade", LATER_RELEASE, "Request an upgrade instead."),
        (CURRENT_RELEASE, "upgrade", PREVIOUS_RELEASE, "Request a downgrade instead."),
    ],
)
def test_a_path_outside_the_catalogue_is_refused_with_its_reason(create, current, change, release, reason):
    offer_release("1.2.0")
    customer = create(release=current)

    refusal = customer.post(change, release=release)

    assert (refusal["status"], refusal["code"], refusal["field"]) == (409, "path_blocked", "release")
    assert reason in refusal["detail"]
    assert release not in customer.get()[f"{change}s"]


def test_a_cluster_cannot_go_back_to_a_retired_release(create):
    customer = create(release=PREVIOUS_RELEASE)
    Release.objects.filter(pk=PREVIOUS_RELEASE).update(is_offered=False)
    preview = customer.post("upgrade?dry_run=true", release=CURRENT_RELEASE)
    assert (preview["reversible"], "A completed upgrade cannot be undone." in preview["way_back"]) == (False, True)

    customer.finish(customer.post("upgrade", release=CURRENT_RELEASE))

    assert customer.get()["downgrades"] == []
    assert customer.post("downgrade", release=PREVIOUS_RELEASE)["code"] == "invalid_spec"


def test_no_built_in_downgrade_crosses_a_data_format():
    for release in RELEASES:
        assert {data_format_of(target) for target in release.downgrades_to} <= {data_format_of(release.version)}
