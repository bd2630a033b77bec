"""A restore test passes only if its copy has the whole history."""

import time
from types import SimpleNamespace

import pytest

from common.errors import Temporary
from provisioning import services
from provisioning.backends.engine.figures import read_figures
from tests.provisioning.conftest import cluster_request
from tests.provisioning.helpers import create_backup, create_healthy, reconcile_until_idle

STATUS = {"state": "serving", "reason": "", "node_id": 0, "view_node": 0, "view": "current", "history_losses": []}


@pytest.fixture
def operation(alice, region, settings):
    settings.BACKUP_STORE = {"endpoint": "https://store.invalid", "region": "here", "bucket": "backups"}
    backup = create_backup(alice, create_healthy(alice, cluster_request()))
    return services.drill_backup(actor=alice.actor, backup_id=backup.pk)


def reconcile(operation):
    reconcile_until_idle(operation.cluster, limit=8)
    operation.refresh_from_db()


def report(region, **status):
    node = SimpleNamespace(request=lambda *_, **__: SimpleNamespace(content=STATUS | status))
    region.read_figures = lambda *_: read_figures(node)


def make_loss(cause, *, in_seconds):
    return {"kind": "records", "cause": cause, "count": 3, "last_at": int(1000 * (time.time() + in_seconds))}


@pytest.mark.parametrize("status", [{"view": "starting"}, {"history_losses": None}, {"state": "unheard of"}])
def test_it_waits_until_the_active_view_has_read_the_history(region, operation, status):
    report(region, **status)
    reconcile(operation)
    assert operation.steps.get(state="running").waits_for == "The temporary copy is restoring its history."

    report(region)
    reconcile(operation)

    assert operation.state == "succeeded"


def test_it_waits_while_the_copy_cannot_be_asked(region, operation):
    region.faults["read_figures"] = [Temporary("The region is down.")] * 8

    reconcile(operation)

    assert operation.state == "running"


def test_it_fails_if_the_restore_has_lost_history(region, operation):
    report(region, history_losses=[make_loss("damage", in_seconds=60)])

    reconcile(operation)

    backup = operation.cluster.drill_of
    assert (operation.state, backup.verified_at, backup.damage) == ("failed", None, "")
    assert "lacks a part of the history" in backup.error_message


def test_it_fails_if_the_history_does_not_fit(region, operation):
    report(region, view="no_space")

    reconcile(operation)

    assert "no disk space for its history" in operation.error_message


def test_earlier_losses_and_the_size_limit_do_not_count(region, operation):
    report(region, history_losses=[make_loss("damage", in_seconds=-3600), make_loss("size_limit", in_seconds=60)])

    reconcile(operation)

    assert operation.state == "succeeded"
