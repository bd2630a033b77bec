"""Resize, upgrade and force delete pages: each shows a preview, or the reason the change is unavailable."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from provisioning import services
from provisioning.domain.enums import BackupState, OperationKind
from provisioning.domain.spec import ClusterRequest
from provisioning.models import Cluster, Operation, Release, Size
from provisioning.selectors import ClusterDetail
from tests.conftest import WebClient, read_preview_id
from tests.console.conftest import REGION
from tests.console.pages import clusters, operations, page, size_options, text_of
from tests.engine_releases import CURRENT_RELEASE, LATER_RELEASE, PREVIOUS_RELEASE
from tests.factories import Person
from tests.provisioning.rows import make_healthy, offer_downgrade

Browser = Callable[[Person], WebClient]


@pytest.fixture
def healthy(alice: Person) -> Cluster:
    """Create a healthy cluster for Alice on a channel with a newer release."""
    request = ClusterRequest("orders", "dev", REGION, "small", "next", CURRENT_RELEASE)
    return make_healthy(services.create_cluster(actor=alice.actor, request=request).cluster)


def test_resize_and_upgrade_are_shown_only_when_available(browser: Browser, alice: Person, healthy: Cluster) -> None:
    session, url = browser(alice), page("cluster", healthy.pk)
    text = text_of(session, url)
    assert page("cluster_resize", healthy.pk) in text
    assert page("cluster_upgrade", healthy.pk) in text
    Release.objects.filter(pk=LATER_RELEASE).update(is_offered=False)
    Size.objects.update(is_offered=False)
    text = text_of(session, url)
    assert page("cluster_resize", healthy.pk) not in text
    assert page("cluster_upgrade", healthy.pk) not in text
    assert "No other size has this cluster’s" in text_of(session, page("cluster_resize", healthy.pk))
    assert "No upgrade is available" in text_of(session, page("cluster_upgrade", healthy.pk))


def test_a_cluster_being_deleted_has_no_resize_or_upgrade_button(
    browser: Browser, alice: Person, healthy: Cluster
) -> None:
    services.request_deletion(actor=alice.actor, cluster_id=healthy.pk)
    text = text_of(browser(alice), page("cluster", healthy.pk))
    assert page("cluster_resize", healthy.pk) not in text
    assert page("cluster_upgrade", healthy.pk) not in text


def test_three_nodes_are_resized_to_five_without_downtime(browser: Browser, alice: Person) -> None:
    request = ClusterRequest("orders", "dev", REGION, "resilient", "stable")
    cluster = make_healthy(services.create_cluster(actor=alice.actor, request=request).cluster)
    session, url = browser(alice), page("cluster_resize", cluster.pk)
    text = text_of(session, f"{url}?size=resilient-plus")
    assert 'name="nodes" value="5" checked' in text
    assert "No downtime." in text
    assert "Downtime:" not in text
    assert session.confirm(url, {"generation": 1, "plan_type": "resilient-plus", "accept": "yes"}).status_code == 302
    cluster.refresh_from_db()
    assert cluster.size_id == "resilient-plus"


def test_an_upgrade_shows_a_preview_first(browser: Browser, alice: Person, healthy: Cluster) -> None:
    session, url = browser(alice), page("cluster_upgrade", healthy.pk)
    text = text_of(session, url)
    steps = ("Create a backup", "Prepare the engine release", "Stop the engine, keeping its data")
    assert sorted(steps, key=text.index) == list(steps)
    assert "Usually takes about" in text
    assert "Downtime:" in text
    assert "rolls back automatically to the previous release" in text
    assert operations(alice).count() == 1
    without_backup = {"generation": 1, "release": LATER_RELEASE, "without_backup": "on"}
    preview = session.post(page("cluster_upgrade_preview", healthy.pk), without_backup).content.decode()
    assert "Create a backup" not in preview
    assert "<title>" not in preview
    full_page = session.post(url, {**without_backup, "foresee": "yes"}).content.decode()
    assert "Create a backup" not in full_page
    assert operations(alice).count() == 1
    response = session.confirm(url, {"generation": 1, "release": LATER_RELEASE, "accept": "yes"})
    assert response.headers["Location"] == page("cluster", healthy.pk)
    upgrade = operations(alice).latest("created_at")
    assert upgrade.kind == OperationKind.UPGRADE
    assert healthy.backups.get().state == BackupState.PENDING
    text = text_of(session, page("cluster", healthy.pk))
    assert f"upgrading from {CURRENT_RELEASE}" in text
    assert page("cluster_upgrade", healthy.pk) not in text, "one at a time"
    assert page("cluster_suspend", healthy.pk) not in text
    assert f"{CURRENT_RELEASE} → {LATER_RELEASE}" in text_of(session, page("operation", upgrade.pk))
    assert f"upgrading from {CURRENT_RELEASE}" in text_of(session, page("cluster", healthy.pk))


def test_a_downgrade_is_offered_with_a_preview_where_it_is_safe(browser, alice, healthy) -> None:
    session, url = browser(alice), page("cluster_downgrade", healthy.pk)
    assert url not in text_of(session, page("cluster", healthy.pk))
    assert "No earlier release" in text_of(session, url)
    offer_downgrade()
    assert url in text_of(session, page("cluster", healthy.pk))
    text = text_of(session, url)
    assert all(part in text for part in ("Create a backup", "Downtime:", f"upgrade the cluster to {CURRENT_RELEASE}"))
    assert "MiB memory" not in text, "it shows the current release, not the size"
    session.confirm(url, {"generation": 1, "release": PREVIOUS_RELEASE, "accept": "yes"})
    downgrade = operations(alice).latest("created_at")
    assert downgrade.kind == OperationKind.DOWNGRADE
    assert f"{CURRENT_RELEASE} → {PREVIOUS_RELEASE}" in text_of(session, page("operation", downgrade.pk))
    assert f"downgrading from {CURRENT_RELEASE}" in text_of(session, page("cluster", healthy.pk))


def test_a_resize_shows_a_preview_first(browser: Browser, alice: Person, healthy: Cluster) -> None:
    session, url = browser(alice), page("cluster_resize", healthy.pk)
    assert "1 GiB" in size_options(text_of(session, url))
    text = session.post(f"{url}/plan", {"generation": 1, "replication_factor": 1, "memory_mib": 1024, "nodes": 1}).text
    assert "Resize the cluster to its previous size" in text
    session.confirm(url, {"generation": 1, "plan_type": "small-plus"})
    assert clusters(alice).get().size_id == "small-plus"


@pytest.mark.parametrize(
    ("name", "form_data", "message"),
    [
        ("resize", {"generation": 1, "plan_type": "huge"}, "huge is not one of the available choices"),
        ("resize", {"generation": 4, "plan_type": "small-plus"}, "has changed since you read it"),
        ("upgrade", {"generation": 1, "release": "9.9"}, "9.9 is not one of the available choices"),
        ("upgrade", {"generation": 1}, "This field is required"),
    ],
)
def test_an_invalid_choice_shows_the_error(
    browser: Browser, alice: Person, healthy: Cluster, name: str, form_data: dict[str, object], message: str
) -> None:
    response = browser(alice).post(page(f"cluster_{name}", healthy.pk), form_data)
    assert response.status_code == 422
    assert message in response.content.decode()
    assert operations(alice).count() == 1


def test_a_rejected_change_shows_the_reason_instead_of_a_preview(
    browser: Browser, alice: Person, healthy: Cluster
) -> None:
    services.suspend_cluster(actor=alice.actor, cluster_id=healthy.pk)
    text = text_of(browser(alice), page("cluster_upgrade", healthy.pk))
    assert "Only a healthy cluster can be upgraded" in text


def test_a_deletion_shows_its_report(browser: Browser, alice: Person, healthy: Cluster) -> None:
    operation = services.request_deletion(actor=alice.actor, cluster_id=healthy.pk, purge=True)
    session, url = browser(alice), page("operation", operation.pk)
    assert "Resources to delete" not in text_of(session, url)
    report = {"removed": ["StatefulSet broker"], "kept": ["Backup 7 of 2026-11-28 12:00 UTC"]}
    Operation.objects.filter(pk=operation.pk).update(deletion_report=report)
    assert "Resources to delete" in text_of(session, url)
    Operation.objects.filter(pk=operation.pk).update(state="succeeded")
    text = text_of(session, url)
    assert "Deleted resources" in text
    assert "StatefulSet broker" in text
    assert "Backup 7 of" in text


# --- force ------------------------------------------------------------------------------------------------------------


def test_a_blocked_deletion_can_be_forced(browser: Browser, alice: Person, healthy: Cluster) -> None:
    operation = services.request_deletion(actor=alice.actor, cluster_id=healthy.pk, purge=True)
    session, url = browser(alice), page("operation_force", operation.pk)
    assert url not in text_of(session, page("operation", operation.pk))
    assert "Only a stuck or failed deletion can be forced" in text_of(session, url)
    assert "Only a stuck or failed deletion" in session.post(url, follow=True).content.decode()
    Operation.objects.filter(pk=operation.pk).update(error_code="region_unreachable", error_message="No response.")
    assert url in text_of(session, page("operation", operation.pk))
    assert "are recorded and deleted as soon as the region allows" in text_of(session, url)
    response = session.post(url, follow=True)
    assert response.redirect_chain == [(page("operation", operation.pk), 302)]
    assert "Force delete completed" in response.content.decode()
    assert page("cluster", healthy.pk) not in response.content.decode(), "the cluster is deleted"
    healthy.refresh_from_db()
    assert healthy.deleted_at is not None


def test_force_delete_requires_the_delete_permission(
    browser: Browser, alice: Person, bob: Person, healthy: Cluster
) -> None:
    operation = services.request_deletion(actor=alice.actor, cluster_id=healthy.pk)
    Operation.objects.filter(pk=operation.pk).update(error_code="internal", error_message="Something.")
    session, url = browser(bob), page("operation_force", operation.pk)
    assert url not in text_of(session, page("operation", operation.pk))
    assert session.get(url).status_code == 403
    assert session.post(url).status_code == 403


def test_a_cluster_being_created_has_no_upgrade_button(browser: Browser, alice: Person, orders: ClusterDetail) -> None:
    assert page("cluster_upgrade", orders.row.pk) not in text_of(browser(alice), page("cluster", orders.row.pk))


def test_a_ceiling_is_saved_only_after_its_own_preview(browser: Browser, alice: Person, healthy: Cluster) -> None:
    session, url = browser(alice), page("cluster_growth", healthy.pk)
    chosen = {"generation": healthy.spec_generation, "max_disk_gib": 0, "max_size": "small-plus"}

    early = session.post(url, chosen | {"preview_id": read_preview_id(text_of(session, url))})

    assert "you had not seen this preview" in early.text
    assert clusters(alice).get().max_size_id is None
    live_id = read_preview_id(session.post(f"{url}/plan", chosen).text)
    assert live_id == read_preview_id(early.text)
    assert session.post(url, chosen | {"max_disk_gib": 4, "preview_id": live_id}).status_code == 422
    session.post(url, chosen | {"preview_id": live_id})
    assert clusters(alice).get().max_size_id == "small-plus"


def test_a_purge_is_not_confirmed_by_the_preview_of_a_deletion_that_can_be_undone(
    browser: Browser, alice: Person, healthy: Cluster
) -> None:
    session, url = browser(alice), page("cluster_delete", healthy.pk)
    form = {"generation": healthy.spec_generation, "typed_name": "orders", "purge": "on"}

    shown = session.post(url, form | {"preview_id": read_preview_id(text_of(session, url))}).text

    assert ("Cannot be undone once completed" in shown, "You can undo the deletion" in shown) == (True, False)
    assert clusters(alice).get().lifecycle == "running"
