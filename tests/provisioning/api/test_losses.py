"""Who may change a setting that deletes or lifts a guard, and what previews say is lost."""

from datetime import timedelta

import pytest
from django.urls import reverse

from provisioning import services
from provisioning.models import Backup, Cluster, Size
from tenants.db_time import database_now
from tests.provisioning.api.conftest import CLUSTERS, cluster_body
from tests.provisioning.conftest import cluster_request
from tests.provisioning.helpers import create_backup, create_healthy, reloaded
from tests.provisioning.rows import make_backup, offer_release

pytestmark = pytest.mark.django_db


@pytest.fixture
def cluster(alice, region):
    """A protected production cluster with seven daily backups, of which the oldest was tested."""
    cluster = create_healthy(alice, cluster_request(stage="prod"))
    Cluster.objects.filter(pk=cluster.pk).update(is_protected=True, backup_every_hours=24)
    for number in range(7):
        tested = {} if number else {"verified_at": database_now(), "recovery_seconds": 1, "loss_seconds": 1}
        make_backup(cluster, reason="scheduled", created_at=database_now() - timedelta(days=6.4 - number), **tested)
    return cluster


def patch(client, cluster, query="", **body):
    return client.patch(f"{CLUSTERS}/{cluster.pk}{query}", body, format="json")


def test_a_setting_that_deletes_or_lifts_a_guard_needs_the_right_to_delete(bearer, api, alice, cluster):
    writer, admin = bearer(alice, "clusters:read", "clusters:write"), api(alice)
    for body, deleted in (
        ({"backups_kept": 1}, 5),
        ({"backup_every_hours": 1}, 6),
        ({"backup_every_hours": 0}, 0),
        ({"archive_days": 6}, 0),
        ({"archive_days": 0}, 0),
        ({"is_protected": False}, 0),
        ({"stage": "dev"}, 0),
    ):
        refused = patch(writer, cluster, name="other", **body)
        assert (refused.status_code, "clusters:delete" in refused.text) == (403, True), body
        preview = patch(admin, cluster, "?dry_run=true", **body).json()
        assert (preview["backups_deleted"], bool(preview["warnings"])) == (deleted, True), body
        assert not (deleted and preview["reversible"])
    assert reloaded(cluster).name == "orders"


def test_a_developer_may_repeat_the_settings_and_keep_more(api, bob, cluster):
    for body in (
        {"backups_kept": 7, "is_protected": True, "stage": "prod", "archive_days": 8},
        {"backup_every_hours": 12, "backups_kept": 14},
    ):
        assert patch(api(bob), cluster, **body).status_code == 202
    assert patch(api(bob), cluster, backup_every_hours=13).json()["changes"] == {"backup_every_hours": [12, 13]}


def test_the_console_confirms_the_number_of_backups_that_then_go(browser, alice, bob, cluster):
    url = reverse("console:cluster_schedule", args=[cluster.pk])
    form = {"backup_every_hours": 24, "backups_kept": 1, "drill_every_days": 0, "generation": cluster.spec_generation}
    assert "needs the right to delete" in browser(bob).confirm(url, form).text
    assert "Save and delete 5 backups" in browser(alice).post(url, form).text
    assert reloaded(cluster).backups_kept == 7

    browser(alice).confirm(url, form)
    create_backup(alice, cluster)

    assert Backup.objects.filter(cluster=cluster, state="removing").count() == 5


def test_previews_announce_no_loss_of_what_the_backup_has(api, alice, cluster):
    client, backup = api(alice), str(make_backup(cluster).pk)
    patch(client, cluster, is_protected=False)
    restore = client.post(f"{CLUSTERS}/{cluster.pk}/restore-backup?dry_run=true", {"backup": backup}, format="json")
    copy = client.post(f"{CLUSTERS}?dry_run=true", cluster_body(name="copy", from_backup=backup), format="json")
    assert "history goes back to the restored time" in restore.json()["warnings"][0]
    assert "keeps its current secrets" in restore.text
    assert "secrets. Its connectors are off" in copy.text
    assert "paused until you resume" in copy.json()["warnings"][0]
    assert client.delete(f"{CLUSTERS}/{cluster.pk}?dry_run=true").json()["warnings"] == []


def test_previews_name_what_a_backup_of_an_earlier_release_lacks(api, browser, alice, cluster):
    offer_release("1.6.0")
    client, backup = api(alice), str(make_backup(cluster).pk)
    patch(client, cluster, is_protected=False)
    Backup.objects.update(release="1.6.0")
    Cluster.objects.update(release="1.6.0")
    previews = (
        client.post(f"{CLUSTERS}/{cluster.pk}/restore-backup?dry_run=true", {"backup": backup}, format="json"),
        client.post(f"{CLUSTERS}?dry_run=true", cluster_body(name="copy", from_backup=backup), format="json"),
        client.delete(f"{CLUSTERS}/{cluster.pk}?dry_run=true"),
    )
    page = browser(alice).get(reverse("console:backup_restore", args=[backup])).text
    for text in (page, *(" ".join(preview.json()["warnings"]) for preview in previews)):
        for lost in ("finished instances", "outside events", "monitors", "webhooks", "exports", "kafka sources"):
            assert lost in text.lower()
    assert client.delete(f"{CLUSTERS}/{cluster.pk}?dry_run=true&purge=true").json()["backups_deleted"] == 8


@pytest.mark.parametrize(("kept", "before", "after", "deleted"), [(14, 12, 6, 2), (14, 2, 1, 5), (7, 0, 1, 6)])
def test_lost_backups_are_counted_by_their_age(api, alice, bob, cluster, kept, before, after, deleted):
    Cluster.objects.filter(pk=cluster.pk).update(backups_kept=kept, backup_every_hours=before)

    assert patch(api(bob), cluster, backup_every_hours=after).status_code == 403
    assert patch(api(alice), cluster, "?dry_run=true", backup_every_hours=after).json()["backups_deleted"] == deleted


@pytest.mark.parametrize(("disk_mib", "warnings"), [(512, 1), (1024, 0)])
def test_a_smaller_disk_warns_that_history_may_go(alice, cluster, disk_mib, warnings):
    sizes = Size.objects.filter(pk__in=("micro", "small")).exclude(pk=cluster.size_id)
    sizes.update(disk_mib=disk_mib)
    preview = services.preview(services.resize_cluster, actor=alice.actor, cluster_id=cluster.pk, size=sizes.get().pk)
    assert ["The disk shrinks from 1,024 to 512 MiB" in it for it in preview.warnings] == [True] * warnings
