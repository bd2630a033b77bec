"""Backup pages and their actions."""

from __future__ import annotations

from collections.abc import Callable
from datetime import timedelta
from uuid import uuid4

import pytest
from django.db.models.functions import Now

from provisioning import executor, services
from provisioning.domain.enums import BackupState, OperationKind
from provisioning.models import Backup, Cluster, Operation
from provisioning.selectors import ClusterDetail
from tenants.models import Organization
from tenants.roles import Role
from tests.conftest import WebClient
from tests.console.pages import clusters, operations, page, text_of
from tests.engine_releases import CURRENT_RELEASE, LATER_RELEASE, PREVIOUS_RELEASE
from tests.factories import Person, make_person
from tests.provisioning.fake_region import FakeRegion
from tests.provisioning.rows import make_backup, make_healthy, offer_downgrade, offer_release

Browser = Callable[[Person], WebClient]


@pytest.fixture
def healthy(orders: ClusterDetail) -> Cluster:
    """Make Alice's cluster healthy."""
    return make_healthy(Cluster.objects.get(pk=orders.row.pk))


@pytest.fixture
def backup(healthy: Cluster) -> Backup:
    """Create a completed backup of Alice's cluster."""
    return make_backup(healthy)


def test_a_backup_is_taken_with_a_button(browser: Browser, alice: Person, healthy: Cluster) -> None:
    session, url = browser(alice), page("cluster_backups", healthy.pk)
    assert "Back up now" in text_of(session, url)
    response = session.post(page("cluster_back_up", healthy.pk), follow=True)
    assert response.redirect_chain == [(url, 302)]
    text = response.content.decode()
    assert "Backup started" in text
    assert ">In progress<" in text
    assert f'hx-get="{url}?rows=1"' in text
    assert "<title>" not in text_of(session, f"{url}?rows=1")
    again = session.post(page("cluster_back_up", healthy.pk), follow=True).content.decode()
    assert "A backup of this cluster is in progress" in again


def test_backing_up_is_disabled_until_healthy(browser: Browser, alice: Person, orders: ClusterDetail) -> None:
    session = browser(alice)
    text = text_of(session, page("cluster_backups", orders.row.pk))
    assert 'id="back-up" type="button" disabled' in text
    assert "Only a healthy cluster can be backed up" in text
    response = session.post(page("cluster_back_up", orders.row.pk), follow=True).content.decode()
    assert response.count("conditions say what it is waiting for.") == 2


def test_backup_pages_poll_only_while_work_is_in_progress(browser: Browser, alice: Person, backup: Backup) -> None:
    session = browser(alice)
    urls = [page("backups"), page("cluster_backups", backup.cluster_id), page("backup", backup.pk)]
    for url in urls:
        assert "data-poll" not in text_of(session, url).partition("<main")[2]
    services.drill_backup(actor=alice.actor, backup_id=backup.pk)
    for url in urls:
        text = text_of(session, url)
        assert 'hx-trigger="every 3s"' in text
        assert ">Test in progress<" in text or "restore test</a> is in progress" in text


def test_a_result_says_if_the_history_was_not_checked(browser: Browser, alice: Person, healthy: Cluster) -> None:
    backup = make_backup(healthy, verified_at=Now(), recovery_seconds=42.0, loss_seconds=7200.0)
    assert "has not checked the history" not in text_of(browser(alice), page("backup", backup.pk))
    Backup.objects.update(release="1.8.0")
    assert "has not checked the history" in text_of(browser(alice), page("backup", backup.pk))


def test_restore_test_results_are_shown(browser: Browser, alice: Person, healthy: Cluster) -> None:
    backup = make_backup(healthy, verified_at=Now(), recovery_seconds=42.0, loss_seconds=7200.0)
    session = browser(alice)
    assert "Restored in 42 s" in text_of(session, page("backups"))
    for url in (page("backup", backup.pk), page("cluster_backups", healthy.pk)):
        text = text_of(session, url)
        assert "42 s" in text
        assert "2 h" in text
    assert "tested recovery time: 42 s" in text_of(session, page("cluster", healthy.pk))


def test_a_failed_restore_test_is_shown(browser: Browser, alice: Person, healthy: Cluster) -> None:
    backup = make_backup(healthy, error_message="The last restore test failed. The engine exited.")
    session = browser(alice)
    assert "Last test failed" in text_of(session, page("backups"))
    assert "The engine exited." in text_of(session, page("backup", backup.pk))


def test_backups_of_a_deleted_cluster_are_listed(browser: Browser, alice: Person, backup: Backup) -> None:
    Cluster.objects.filter(pk=backup.cluster_id).update(deleted_at=Now(), lifecycle="deleted", due_at=None)
    session = browser(alice)
    assert "(deleted)" in text_of(session, page("backups"))
    text = text_of(session, page("backup", backup.pk))
    assert "backups are kept" in text
    assert page("cluster_backups", backup.cluster_id) not in text
    assert page("backup_restore", backup.pk) not in text
    assert f"{page('cluster_new')}?from_backup={backup.pk}" in text
    assert session.get(page("backup_restore", backup.pk)).status_code == 404


def test_backup_lists_are_paginated(browser: Browser, alice: Person, healthy: Cluster) -> None:
    for age in range(25):
        row = make_backup(healthy)
        Backup.objects.filter(pk=row.pk).update(created_at=Now() - timedelta(hours=age))
    session = browser(alice)
    for url in (page("backups"), page("cluster_backups", healthy.pk)):
        first = session.get(url)
        assert len(first.context["backups"]) == 20
        second = session.get(url, {"cursor": first.context["next_cursor"]})
        assert len(second.context["backups"]) == 5


# --- schedule ---------------------------------------------------------------------------------------------------------


def test_a_schedule_is_set(browser: Browser, alice: Person, healthy: Cluster) -> None:
    form_data = {"generation": 1, "backup_every_hours": 24, "backups_kept": 5, "drill_every_days": 7}
    response = browser(alice).confirm(page("cluster_schedule", healthy.pk), form_data, follow=True)
    assert "Saved." in response.content.decode()
    row = clusters(alice).get()
    assert (row.backup_every_hours, row.backups_kept, row.drill_every_days) == (24, 5, 7)
    assert row.backup_due_at is not None


def test_an_interval_set_through_the_api_is_kept(browser: Browser, alice: Person, healthy: Cluster) -> None:
    services.update_cluster(actor=alice.actor, cluster_id=healthy.pk, backup_every_hours=5)
    text = text_of(browser(alice), page("cluster_backups", healthy.pk))
    assert '<option value="5" selected>Every 5 hours</option>' in text


@pytest.mark.parametrize(
    ("change", "message"),
    [
        ({"backups_kept": 0}, "“Backups to keep” must be between 1 and 100, not 0"),
        ({"backups_kept": 1000}, "“Backups to keep” must be between 1 and 100"),
        ({"backup_every_hours": "often"}, "often is not one of the available choices"),
        ({"generation": 9}, "has changed since you read it"),
    ],
)
def test_an_invalid_schedule_shows_the_error(
    browser: Browser, alice: Person, healthy: Cluster, change: dict[str, object], message: str
) -> None:
    form_data = {"generation": 1, "backup_every_hours": 24, "backups_kept": 5, "drill_every_days": 7, **change}
    response = browser(alice).post(page("cluster_schedule", healthy.pk), form_data)
    assert response.status_code == 422
    assert message in response.content.decode()
    assert clusters(alice).get().backup_every_hours == 0


# --- restore tests ----------------------------------------------------------------------------------------------------


def test_starting_a_restore_test_shows_its_operation(browser: Browser, alice: Person, backup: Backup) -> None:
    session = browser(alice)
    response = session.post(page("backup_drill", backup.pk), follow=True)
    text = response.content.decode()
    assert "Restore test of “orders”" in text
    assert page("backup", backup.pk) in text
    assert "Restore test" in text_of(session, page("operations"))
    copy = Cluster.objects.get(drill_of=backup)
    assert copy.name not in text_of(session, page("clusters"))
    assert "temporary copy" in text_of(session, page("cluster", copy.pk))
    again = session.post(page("backup_drill", backup.pk), follow=True).content.decode()
    assert "of this backup is already in progress" in again


def test_a_restore_test_can_be_cancelled(browser: Browser, alice: Person, backup: Backup) -> None:
    operation = services.drill_backup(actor=alice.actor, backup_id=backup.pk)
    response = browser(alice).post(page("operation_cancel", operation.pk), follow=True)
    assert response.redirect_chain == [(page("backup", backup.pk), 302)]
    assert "Cancelled" in response.content.decode()
    assert Cluster.objects.get(drill_of=backup).lifecycle == "deleted"


# --- restoring and copying --------------------------------------------------------------------------------------------


def test_restoring_needs_the_name(browser: Browser, alice: Person, backup: Backup) -> None:
    session, url = browser(alice), page("backup_restore", backup.pk)
    text = text_of(session, url)
    assert "Download the backup" in text
    assert "Cannot be undone once completed." in text
    response = session.confirm(url, {"generation": 1, "typed_name": "order"})
    assert response.status_code == 422
    assert "Type “orders” to replace its data" in response.content.decode()
    response = session.confirm(url, {"generation": 1, "typed_name": "orders"})
    assert response.headers["Location"] == page("cluster", backup.cluster_id)
    assert operations(alice).latest("created_at").kind == OperationKind.RESTORE_BACKUP
    assert "backup of" in text_of(session, page("cluster", backup.cluster_id))


def test_an_incompatible_backup_shows_the_reason(browser: Browser, alice: Person, healthy: Cluster) -> None:
    backup = make_backup(healthy, partitions=3)
    text = text_of(browser(alice), page("backup_restore", backup.pk))
    assert "The backup has 3 partitions" in text
    assert "Replace cluster data" not in text


def test_the_cluster_form_is_prefilled_from_a_backup(browser: Browser, alice: Person, backup: Backup) -> None:
    session, url = browser(alice), f"{page('cluster_new')}?from_backup={backup.pk}"
    response = session.get(url)
    text = response.content.decode()
    assert 'value="orders copy"' in text
    assert f'name="from_backup" value="{backup.pk}"' in text
    form = response.context["form"]
    assert {choice for choice, _ in form.fields["plan_type"].choices} >= {"micro", "small", "medium", "resilient"}
    assert (f"next/{LATER_RELEASE}", f"Next: {LATER_RELEASE}, to test the upgrade") in form.fields["release"].choices
    assert form.initial["release"] == f"stable/{CURRENT_RELEASE}"
    form_data = {
        "name": "copy",
        "stage": "dev",
        "region": "nowhere",
        "plan_type": "small",
        "release": f"stable/{CURRENT_RELEASE}",
    }
    form_data |= {"from_backup": str(backup.pk)}
    preview = session.post(page("cluster_preview"), form_data).content.decode()
    assert "Download the backup" in preview
    session.confirm(page("cluster_new"), form_data)
    copy = clusters(alice).get(name="copy")
    assert copy.data_source == backup


def test_a_copy_can_have_a_release_that_the_backup_downgrades_to(
    browser, alice, backup, form_data, monkeypatch
) -> None:
    monkeypatch.setattr(executor, "backend_of", lambda *_: FakeRegion())
    session, choice = browser(alice), f"stable/{PREVIOUS_RELEASE}"
    offer_downgrade()
    offer_release("1.2.0")
    choices = dict(
        session.get(page("cluster_new"), {"from_backup": backup.pk}).context["form"].fields["release"].choices
    )
    assert (choices[choice], "stable/1.2.0" in choices) == (
        f"Stable: {PREVIOUS_RELEASE} (older), to test the downgrade",
        False,
    )
    session.confirm(page("cluster_new"), form_data | {"release": choice, "from_backup": backup.pk})
    assert clusters(alice).get(name="payments").release_id == PREVIOUS_RELEASE


def test_a_backup_without_a_compatible_size_shows_a_warning(browser: Browser, alice: Person, healthy: Cluster) -> None:
    backup = make_backup(healthy, partitions=11)
    text = text_of(browser(alice), f"{page('cluster_new')}?from_backup={backup.pk}")
    assert "No available configuration fits this backup" in text


@pytest.mark.parametrize("backup_id", ["nonsense", pytest.param(str(uuid4()), id="unknown")])
def test_creating_from_an_unknown_backup_returns_404(browser: Browser, alice: Person, backup_id: str) -> None:
    session = browser(alice)
    assert session.get(f"{page('cluster_new')}?from_backup={backup_id}").status_code == 404
    assert session.post(page("cluster_preview"), {"from_backup": backup_id}).status_code == 404


def test_creating_from_another_organizations_backup_returns_404(
    browser: Browser, charlie: Person, backup: Backup
) -> None:
    assert browser(charlie).get(f"{page('cluster_new')}?from_backup={backup.pk}").status_code == 404


# --- deleting ---------------------------------------------------------------------------------------------------------


def test_a_backup_is_deleted_after_confirmation(browser: Browser, alice: Person, backup: Backup) -> None:
    session, url = browser(alice), page("backup_delete", backup.pk)
    assert "permanently deleted from the backup store" in text_of(session, url)
    response = session.confirm(url, follow=True)
    assert ">Deleting<" in response.content.decode()
    again = session.confirm(url, follow=True).content.decode()
    assert "Wait for that to finish" in again
    Backup.objects.filter(pk=backup.pk).update(state=BackupState.REMOVED)
    assert ">Deleted<" in text_of(session, page("backup", backup.pk))
    assert "No backups yet" in text_of(session, page("backups"))


def test_each_role_sees_only_its_permitted_actions(
    browser: Browser, acorn: Organization, alice: Person, backup: Backup
) -> None:
    shown = {}
    for role in (Role.VIEWER, Role.DEVELOPER, Role.ADMIN):
        text = text_of(browser(make_person(acorn, role=role)), page("backup", backup.pk))
        shown[role] = [name for name in ("act-drill", "act-copy", "act-restore", "act-delete") if name in text]
    assert shown == {
        Role.VIEWER: [],
        Role.DEVELOPER: ["act-drill", "act-copy"],
        Role.ADMIN: ["act-drill", "act-copy", "act-restore", "act-delete"],
    }
    viewer = text_of(browser(make_person(acorn, role=Role.VIEWER)), page("cluster_backups", backup.cluster_id))
    assert "Back up now" not in viewer
    assert "Save" not in viewer


def test_a_restore_test_is_not_titled_as_a_creation(browser: Browser, alice: Person, backup: Backup) -> None:
    services.drill_backup(actor=alice.actor, backup_id=backup.pk)
    rows = Operation.objects.filter(cluster__drill_of=backup)
    assert rows.get().kind == OperationKind.CREATE
    assert "Create" not in text_of(browser(alice), page("operation", rows.get().pk))
