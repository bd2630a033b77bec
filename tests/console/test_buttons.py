"""A button is enabled exactly if its service accepts the request, and a disabled one shows the service's sentence."""

from datetime import timedelta
from functools import partial

import pytest
from django.utils import timezone

from provisioning import services
from provisioning.domain.spec import ClusterRequest
from provisioning.models import Cluster, Operation, Region
from provisioning.services import access
from tests.console.buttons import refusal_of, shown_buttons
from tests.console.conftest import REGION
from tests.console.pages import page
from tests.engine_releases import CURRENT_RELEASE, LATER_RELEASE
from tests.provisioning.rows import make_backup, make_healthy

pytestmark = pytest.mark.product


def request(name, **fields):
    return ClusterRequest(name, "dev", REGION, "small", "next", CURRENT_RELEASE, **fields)


def protect(owner, backup):
    services.update_cluster(**owner, is_protected=True)


def protect_during_creation(owner, backup):
    Operation.objects.filter(cluster=owner["cluster_id"]).update(state="running")
    protect(owner, backup)


def close_undo_window(owner, backup):
    services.request_deletion(**owner)
    Cluster.objects.filter(pk=owner["cluster_id"]).update(delete_after=timezone.now() - timedelta(seconds=1))


def start_maintenance(owner, backup):
    Region.objects.filter(pk=REGION).update(maintenance_since=timezone.now())


# Each situation, and the buttons that it disables.
BLOCKED_BY_ROLLOUT = {"Resize", "Suspend", "Restore to cluster"}
SITUATIONS = {
    "healthy": (lambda owner, backup: None, set()),
    "protected": (protect, {"Delete"}),
    "protected while creating": (protect_during_creation, {"Delete", "Cancel operation"}),
    "suspending": (lambda owner, backup: services.suspend_cluster(**owner), {"Upgrade", "Back up now"}),
    "backing up": (lambda owner, backup: services.back_up_cluster(**owner), {"Back up now"}),
    "upgrading": (
        lambda owner, backup: services.upgrade_cluster(**owner, release=LATER_RELEASE),
        BLOCKED_BY_ROLLOUT | {"Back up now"},
    ),
    "restoring": (
        lambda owner, backup: services.restore_backup(**owner, backup_id=backup.pk),
        BLOCKED_BY_ROLLOUT | {"Upgrade", "Delete"},
    ),
    "being copied": (
        lambda owner, backup: services.create_cluster(
            actor=owner["actor"], request=request("clone", from_backup=backup.pk)
        ),
        {"Delete"},
    ),
    "another backup is tested": (
        lambda owner, backup: services.drill_backup(actor=owner["actor"], backup_id=make_backup(backup.cluster).pk),
        {"Test restore"},
    ),
    "maintenance": (start_maintenance, {"Test restore"}),
    "undo window": (lambda owner, backup: services.request_deletion(**owner), set()),
    "undo window closed": (close_undo_window, {"Undo deletion", "Cancel operation"}),
}


@pytest.mark.parametrize("name", SITUATIONS)
def test_buttons_agree_with_services(browser, alice, name):
    cluster = make_healthy(services.create_cluster(actor=alice.actor, request=request("orders")).cluster)
    backup, owner = make_backup(cluster), {"actor": alice.actor, "cluster_id": cluster.pk}
    prepare, expected = SITUATIONS[name]
    prepare(owner, backup)
    operation = Operation.objects.filter(cluster=cluster).exclude(kind="update").latest("created_at")
    of_backup = {"actor": alice.actor, "backup_id": backup.pk}
    pages = {
        page("cluster", cluster.pk): {
            "Resume": partial(services.resume_cluster, **owner),
            "Undo deletion": partial(services.undo_deletion, **owner),
            "Upgrade": partial(services.upgrade_cluster, **owner, release=LATER_RELEASE),
            "Resize": partial(services.resize_cluster, **owner, size="small-plus"),
            "Suspend": partial(services.suspend_cluster, **owner),
            "Revoke access": partial(services.revoke_access, **owner),
            "Delete": partial(services.request_deletion, **owner),
        },
        page("cluster_backups", cluster.pk): {"Back up now": partial(services.back_up_cluster, **owner)},
        page("backup", backup.pk): {
            "Test restore": partial(services.drill_backup, **of_backup),
            "Restore to cluster": partial(services.restore_backup, **owner, backup_id=backup.pk),
            "Delete": partial(services.delete_backup, **of_backup),
        },
        page("operation", operation.pk): {
            "Cancel operation": partial(services.cancel_operation, actor=alice.actor, operation_id=operation.pk)
        },
    }
    session, disabled = browser(alice), set()
    for url, behind in pages.items():
        shown = {
            label: why for label, why in shown_buttons(session.get(url).content.decode()).items() if label in behind
        }
        assert shown == {label: refusal_of(behind[label]) for label in shown}
        disabled |= {label for label, why in shown.items() if why}
    assert disabled == expected


def test_a_cluster_that_is_being_deleted_says_why_it_gets_no_credential(browser, alice, orders):
    owner = {"actor": alice.actor, "cluster_id": orders.row.pk}
    services.request_deletion(**owner)
    html = browser(alice).get(page("credentials", orders.row.pk)).content.decode()
    assert 'disabled aria-describedby="why-create">Create credential' in html
    assert refusal_of(partial(access.create_credential, **owner, name="worker")) in html
