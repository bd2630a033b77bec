"""A healthy engine that clients cannot reach is still backed up and upgraded."""

import pytest

from provisioning import selectors, services
from provisioning.services.cluster.schedules import start_due_backups
from tests.engine_releases import CURRENT_RELEASE, LATER_RELEASE
from tests.provisioning.conftest import cluster_request
from tests.provisioning.helpers import (
    create_backup,
    create_healthy,
    latest_operation,
    reconcile_now,
    reconcile_until_idle,
)

pytestmark = pytest.mark.django_db


def test_backups_and_upgrades_go_on(alice, region):
    cluster = create_healthy(alice, cluster_request(channel="next", release=CURRENT_RELEASE))
    region.client_failure = "The certificate has expired."
    reconcile_now(cluster)
    assert not selectors.cluster(alice.actor, cluster.pk).is_available

    assert create_backup(alice, cluster).state == "completed"
    services.update_cluster(actor=alice.actor, cluster_id=cluster.pk, backup_every_hours=24)
    reconcile_until_idle(cluster)
    assert start_due_backups() == 1
    reconcile_until_idle(cluster)
    services.upgrade_cluster(actor=alice.actor, cluster_id=cluster.pk, release=LATER_RELEASE)
    reconcile_until_idle(cluster)
    assert latest_operation(cluster, alice).state == "succeeded"
