"""A cluster can leave a region in spite of drift, but it must be isolated in the new one."""

import pytest

from common.errors import Permanent, Temporary
from provisioning.errors import RepairLimitReached
from provisioning.services.moves.requests import move_cluster
from tests.provisioning.helpers import latest_operation, reconcile_now
from tests.provisioning.moves.conftest import run_until


@pytest.mark.parametrize(
    ("kind", "error", "succeeds"),
    [
        ("NetworkPolicy", RepairLimitReached, False),
        ("NetworkPolicy", Permanent, False),
        ("Service", Temporary, False),
        ("Service", RepairLimitReached, True),
        ("Service", Permanent, True),
    ],
)
def test_a_move_skips_only_a_futile_repair_of_harmless_drift(alice, cluster, region, other, kind, error, succeeds):
    operation = move_cluster(actor=alice.actor, cluster_id=cluster.pk, region="other")
    run_until(operation, "seal")
    for place in (region, other):
        place.clusters[cluster.pk].drift = f"{kind} engine differs at .spec"
        place.faults["repair"] = [error("It was not repaired.")] * 20
    reconcile_now(cluster, 12)

    cluster.refresh_from_db()
    assert cluster.region_id == "other"
    assert (latest_operation(cluster, alice).state == "succeeded") is succeeds
