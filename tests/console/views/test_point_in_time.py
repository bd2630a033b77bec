"""Point-in-time recovery: its setting, choosing a time, and restoring or copying a cluster as of it."""

from __future__ import annotations

import re
from collections.abc import Iterator
from datetime import datetime, timedelta
from functools import partial
from html import unescape

import pytest
from django.db.models.functions import Now
from django.utils import timezone
from django.utils.html import strip_tags

from common.errors import Temporary
from console.buttons import copy_url
from console.times import format_time, format_time_input
from provisioning import executor, services
from provisioning.domain.enums import OperationKind
from provisioning.models import Backup, Cluster, Operation
from provisioning.policy import format_instant
from provisioning.selectors import ClusterDetail
from tenants.models import Organization
from tenants.roles import Role
from tests.conftest import WebClient
from tests.console.buttons import refusal_of, shown_buttons
from tests.console.conftest import REGION
from tests.console.pages import Browser, page, text_of
from tests.engine_releases import CURRENT_RELEASE
from tests.factories import Person, make_membership, make_organization, make_person
from tests.provisioning.fake_region import FakeRegion
from tests.provisioning.rows import make_backup, make_healthy

pytestmark = pytest.mark.product

START = timezone.now().replace(second=0, microsecond=0) - timedelta(hours=6)
COPY = {"name": "copy", "stage": "dev", "region": REGION, "plan_type": "small", "release": f"stable/{CURRENT_RELEASE}"}


def minute(number: float) -> datetime:
    return START + timedelta(minutes=number)


@pytest.fixture
def fake(monkeypatch: pytest.MonkeyPatch) -> Iterator[FakeRegion]:
    """Give the console's region a backup store."""
    region = FakeRegion()
    monkeypatch.setitem(executor.BACKENDS, "pretend", lambda _slug: region)
    executor.backend_of.cache_clear()
    yield region
    executor.backend_of.cache_clear()


@pytest.fixture
def healthy(orders: ClusterDetail) -> Cluster:
    return make_healthy(Cluster.objects.get(pk=orders.row.pk))


@pytest.fixture
def archived(healthy: Cluster, fake: FakeRegion) -> Cluster:
    """Alice's cluster, restorable from minute 0 to just after 60, and from just before 90 to 120."""
    Cluster.objects.filter(pk=healthy.pk).update(archive_days=7)
    counts = [(minute(0), {}), (minute(30), {"instances": 12_345, "jobs": 41, "incidents": 2}), (minute(31), {})]
    fake.add_point(healthy.pk, minute(60) + timedelta(milliseconds=2_345), since=minute(0), counts=counts)
    fake.add_point(healthy.pk, minute(120), since=minute(90) - timedelta(milliseconds=1))
    return make_healthy(Cluster.objects.get(pk=healthy.pk))


def words_of(html: str | bytes) -> str:
    return " ".join(unescape(strip_tags(html if isinstance(html, str) else html.decode())).split())


def show(session: WebClient, cluster: Cluster, moment: datetime) -> str:
    return str(session.get(page("point_in_time", cluster.pk), {"at": format_time_input(moment)}).content.decode())


def link_of(html: str, element: str) -> str:
    (url,) = re.findall(f'id="{element}" href="([^"]+)"', html)
    return unescape(url)


def restore_url(cluster: Cluster, moment: datetime) -> str:
    return f"{page('time_restore', cluster.pk)}?as_of={format_instant(moment)}"


def copy_data(cluster: Cluster, moment: datetime) -> dict[str, str]:
    return COPY | {"from_cluster": str(cluster.pk), "as_of": format_instant(moment)}


# --- the setting ------------------------------------------------------------------------------------------------------


def test_the_archive_is_turned_on_after_a_preview(browser: Browser, alice: Person, healthy: Cluster) -> None:
    session = browser(alice)
    text = text_of(session, page("cluster_backups", healthy.pk))
    assert ">Off<" in text
    assert page("archive_range", healthy.pk) not in text
    url = link_of(text, "act-archive")
    text = text_of(session, url)
    assert '<option value="7" selected>7 days</option>' in text
    assert "Downtime:" in text
    response = session.confirm(url, {"generation": 1, "archive_days": 14}, follow=True)
    assert response.redirect_chain == [(page("cluster", healthy.pk), 302)]
    assert "Set point-in-time recovery" in response.content.decode()
    assert "The log is kept for 14 days." in text_of(session, page("cluster_backups", healthy.pk))


@pytest.mark.parametrize(
    ("days", "sentences"),
    [
        (7, ["No changes."]),
        (30, ["The engine is not affected.", "Can be undone"]),
        (1, ["The engine is not affected.", "Cannot be undone once completed."]),
        (0, ["Downtime:", "the log archive is permanently deleted"]),
    ],
)
def test_the_preview_says_what_restarts_and_what_is_lost(
    browser: Browser, alice: Person, archived: Cluster, days: int, sentences: list[str]
) -> None:
    response = browser(alice).post(
        page("cluster_archive_preview", archived.pk), {"generation": 1, "archive_days": days}
    )
    assert [sentence for sentence in sentences if sentence not in words_of(response.content)] == []
    assert Cluster.objects.get(pk=archived.pk).archive_days == 7


def test_changing_only_the_days_leads_back_to_the_backups(browser: Browser, alice: Person, archived: Cluster) -> None:
    session, url = browser(alice), page("cluster_archive", archived.pk)
    assert session.confirm(url, {"generation": 1, "archive_days": 36}).status_code == 422
    response = session.confirm(url, {"generation": 1, "archive_days": 1}, follow=True)
    assert response.redirect_chain == [(page("cluster_backups", archived.pk), 302)]
    assert "The log is kept for 1 day." in response.content.decode()


@pytest.mark.parametrize(("days", "kept"), [(0, 7), (6, 7), (8, 8)])
def test_a_developer_can_only_raise_the_days(
    browser: Browser, acorn: Organization, archived: Cluster, days: int, kept: int
) -> None:
    session, data = browser(make_person(acorn, role=Role.DEVELOPER)), {"generation": 1, "archive_days": days}
    for name in ("cluster_archive_preview", "cluster_archive"):
        assert ("Ask an owner or admin" in session.confirm(page(name, archived.pk), data).text) == (days != kept)
    assert Cluster.objects.get(pk=archived.pk).archive_days == kept


def test_an_old_release_disables_the_button(browser: Browser, alice: Person, healthy: Cluster) -> None:
    Cluster.objects.filter(pk=healthy.pk).update(release="1.1.0")
    refusal = refusal_of(partial(services.update_cluster, actor=alice.actor, cluster_id=healthy.pk, archive_days=7))
    assert "Upgrade the cluster first." in refusal
    for query in ("", "?rows=1"):
        assert shown_buttons(text_of(browser(alice), page("cluster_backups", healthy.pk) + query))["Turn on"] == refusal


def test_a_production_cluster_is_previewed_with_its_archive(browser: Browser, alice: Person) -> None:
    previews = [browser(alice).post(page("cluster_preview"), COPY | {"stage": stage}) for stage in ("prod", "dev")]
    assert ["keeps the log for 7 days" in words_of(preview.content) for preview in previews] == [True, False]


# --- choosing a time --------------------------------------------------------------------------------------------------


def test_the_range_is_loaded_by_a_request_of_its_own(browser: Browser, alice: Person, archived: Cluster) -> None:
    session, url = browser(alice), page("archive_range", archived.pk)
    assert f'hx-get="{url}" hx-trigger="load, ' in text_of(session, page("cluster_backups", archived.pk))
    assert 'hx-trigger="backups-idle from:body, every 30s"' in text_of(session, url)
    for text in (text_of(session, url), text_of(session, page("point_in_time", archived.pk))):
        assert f"Restorable from{format_time(minute(0))}" in words_of(text)
        assert f"Restorable until{format_time(minute(120))}" in words_of(text)


def test_the_range_is_read_again_when_a_backup_has_ended(browser: Browser, alice: Person, archived: Cluster) -> None:
    session, url = browser(alice), f"{page('cluster_backups', archived.pk)}?rows=1"
    assert session.get(url).headers["HX-Trigger"] == "backups-idle"
    services.back_up_cluster(actor=alice.actor, cluster_id=archived.pk)
    assert "HX-Trigger" not in session.get(url).headers


def test_a_failing_store_leaves_the_backups_page_alone(
    browser: Browser, alice: Person, archived: Cluster, fake: FakeRegion
) -> None:
    session, url = browser(alice), page("cluster_backups", archived.pk)
    fake.faults["store"] = [Temporary("down")]
    assert "Date and time (UTC)" in text_of(session, url)
    assert 'name="at"' not in text_of(session, f"{url}?rows=1"), "a refresh would clear what is being typed"
    assert fake.faults["store"], "the page has called the store"
    text = text_of(session, page("archive_range", archived.pk))
    assert "The restorable range is unknown. The backup store is not available." in text
    assert 'hx-trigger="backups-idle from:body, every 30s"' in text


def test_a_failing_store_is_explained_on_every_page_that_needs_it(
    browser: Browser, alice: Person, archived: Cluster, fake: FakeRegion
) -> None:
    session, at = browser(alice), minute(30)
    fake.faults["store"] = [Temporary("down")] * 20
    for response in (
        session.get(page("point_in_time", archived.pk), {"at": format_time_input(at)}),
        session.get(restore_url(archived, at)),
        session.post(restore_url(archived, at), {"generation": 1, "typed_name": "orders"}),
        session.get(copy_url(archived.pk, at)),
        session.post(page("cluster_preview"), copy_data(archived, at)),
        session.confirm(page("cluster_new"), copy_data(archived, at)),
    ):
        assert words_of(response.content).count("The backup store is not available. Nothing was changed") == 1
    assert not Backup.objects.exists()


def test_a_time_shows_what_was_running(browser: Browser, alice: Person, archived: Cluster) -> None:
    session = browser(alice)
    typed = f"{minute(90):%d.%m.%Y %H:%M} +01:00"
    response = session.get(page("point_in_time", archived.pk), {"at": typed})
    text = words_of(response.content)
    assert f"As of {format_time(minute(30))}" in text
    assert "Running instances12,345Open jobs41Timers0Waits for messages0Open incidents2" in text
    assert "These numbers are from" not in text
    assert response.headers["Cache-Control"] == "no-store"
    assert f"These numbers are from {format_time(minute(30))}." in words_of(show(session, archived, minute(30.5)))


def test_an_unreadable_time_keeps_what_was_typed(browser: Browser, alice: Person, archived: Cluster) -> None:
    response = browser(alice).get(page("point_in_time", archived.pk), {"at": "before lunch"})
    assert response.status_code == 422
    assert 'value="before lunch"' in response.content.decode()
    assert "Enter a date and a time of day, such as" in response.content.decode()


@pytest.mark.parametrize(
    ("number", "sentence", "links"),
    [
        (-20_000, "is longer ago than this cluster keeps its log archive", 1),
        (-5, "is before the start of this cluster’s log archive", 1),
        (75, "is in a gap", 2),
        (125, "Taking a backup extends the archive to now.", 1),
        (2_000, "is in the future", 1),
    ],
)
def test_a_time_outside_the_archive_links_to_the_nearest_ones(
    browser: Browser, alice: Person, archived: Cluster, number: int, sentence: str, links: int
) -> None:
    session, at = browser(alice), minute(number)
    pages = [session.get(url).content.decode() for url in (restore_url(archived, at), copy_url(archived.pk, at))]
    for html in (show(session, archived, at), *pages):
        (error,) = re.findall(r'id="time-error".*', html)
        assert words_of(f"<div {error}").startswith(format_time(at))
        assert sentence in error
        assert 'id="act-copy"' not in html
        assert "Replace cluster data" not in html
        nearest = re.findall(r'<a href="([^"]+)"', error)
        assert len(nearest) == links
    for url in nearest:
        assert 'id="act-restore"' in text_of(session, unescape(url))


def test_a_cluster_without_restorable_times_says_why(
    browser: Browser, alice: Person, healthy: Cluster, fake: FakeRegion
) -> None:
    session = browser(alice)
    assert "Point-in-time recovery is off for this cluster" in show(session, healthy, minute(0))
    Cluster.objects.filter(pk=healthy.pk).update(archive_days=7)
    assert "No time can be restored yet." in text_of(session, page("archive_range", healthy.pk))


def test_each_role_sees_only_its_permitted_actions(browser: Browser, acorn: Organization, archived: Cluster) -> None:
    shown = {}
    for role in (Role.VIEWER, Role.DEVELOPER, Role.ADMIN):
        session = browser(make_person(acorn, role=role))
        text = show(session, archived, minute(30)) + text_of(session, page("cluster_backups", archived.pk))
        urls = page("cluster_archive", archived.pk), copy_url(archived.pk, minute(0)), restore_url(archived, minute(0))
        shown[role] = [f'id="{name}"' in text for name in ("act-archive", "act-copy", "act-restore")]
        assert [session.get(url).status_code for url in urls] == [200 if is_on else 403 for is_on in shown[role]]
    assert shown == {Role.VIEWER: [False] * 3, Role.DEVELOPER: [True, True, False], Role.ADMIN: [True] * 3}


def test_a_rollout_disables_the_restore(browser: Browser, alice: Person, archived: Cluster) -> None:
    owner = {"actor": alice.actor, "cluster_id": archived.pk}
    services.restore_backup(**owner, backup_id=make_backup(archived).pk)
    shown = shown_buttons(show(browser(alice), archived, minute(30)))
    assert shown["Restore to this time"] == refusal_of(partial(services.restore_to_time, **owner, as_of=minute(30)))
    assert shown["Restore to this time"]
    assert shown["Create copy as of this time"] == ""


# --- restoring and copying --------------------------------------------------------------------------------------------


def test_restoring_a_time_needs_the_name(browser: Browser, alice: Person, archived: Cluster, fake: FakeRegion) -> None:
    session, stored = browser(alice), set(fake.store.objects)
    url = link_of(show(session, archived, minute(30.5)), "act-restore")
    text = text_of(session, url)
    assert "Can be undone only as far as the log archive reaches." in text
    assert "all later changes are removed from the cluster" in text
    assert "Cannot be undone" not in text
    assert "Type “orders” to replace its data" in session.confirm(url, {"generation": 1, "typed_name": "x"}).text
    assert "has changed since you read it" in session.confirm(url, {"generation": 9, "typed_name": "orders"}).text
    assert set(fake.store.objects) == stored
    response = session.confirm(url, {"generation": 1, "typed_name": "orders"}, follow=True)
    assert response.redirect_chain == [(page("cluster", archived.pk), 302)]
    assert "Restore to a point in time" in response.text
    assert f"Being restored from the point in time {format_time(minute(30.5))}" in words_of(response.content)
    operation = Operation.objects.get(kind=OperationKind.RESTORE_BACKUP)
    for url in (page("operation", operation.pk), page("audit")):
        assert format_time(minute(30.5)) in text_of(session, url)


def test_a_pinned_backup_shows_the_time_of_its_data(browser: Browser, alice: Person, archived: Cluster) -> None:
    services.restore_to_time(actor=alice.actor, cluster_id=archived.pk, as_of=minute(30.5))
    session, pinned = browser(alice), Backup.objects.get()
    for url in (page("backups"), page("cluster_backups", archived.pk)):
        assert "Point in time pinned just now" in words_of(text_of(session, url))
    pages = [page(name, pinned.pk) for name in ("backup", "backup_restore", "backup_delete")]
    for url in (page("backups"), *pages, f"{page('cluster_new')}?from_backup={pinned.pk}"):
        assert format_time(minute(30.5)) in text_of(session, url)


@pytest.mark.parametrize("as_of", ["", "5 minutes ago", "2026-12-26T14:03:00", "0001-01-01T00:00:00Z"])
def test_a_link_needs_an_exact_time(browser: Browser, alice: Person, archived: Cluster, as_of: str) -> None:
    session = browser(alice)
    assert session.get(page("time_restore", archived.pk), {"as_of": as_of}).status_code == 400
    assert session.get(page("cluster_new"), {"from_cluster": archived.pk, "as_of": as_of}).status_code == 400


@pytest.mark.parametrize("is_deleted", [False, True])
def test_a_copy_is_created_as_of_a_time(browser: Browser, alice: Person, archived: Cluster, is_deleted: bool) -> None:
    session = browser(alice)
    if is_deleted:
        Cluster.objects.filter(pk=archived.pk).update(deleted_at=Now(), lifecycle="deleted", due_at=None)
    assert (page("point_in_time", archived.pk) in text_of(session, page("backups"))) == is_deleted
    text = show(session, archived, minute(30))
    assert ("This cluster was deleted" in text, "act-restore" in text) == (is_deleted, not is_deleted)
    response = session.get(link_of(text, "act-copy"))
    assert f"a copy of “orders” as of {format_time(minute(30))}" in words_of(response.content)
    form_data = {field.name: field.value() or "" for field in response.context["form"]}
    assert "Download the backup" in session.post(page("cluster_preview"), form_data).text
    assert "Download the backup" in session.confirm(page("cluster_new"), form_data | {"foresee": "yes"}).text
    assert not Backup.objects.exists()
    session.confirm(page("cluster_new"), form_data)
    assert Cluster.objects.get(name="orders copy").data_source == Backup.objects.get(as_of=minute(30))


def test_another_organization_cannot_copy(browser: Browser, charlie: Person, archived: Cluster) -> None:
    session = browser(charlie)
    assert session.get(copy_url(archived.pk, minute(30))).status_code == 404
    for name in ("cluster_new", "cluster_preview"):
        assert session.post(page(name), copy_data(archived, minute(30))).status_code == 404
        assert session.post(page(name), COPY | {"from_cluster": "nonsense"}).status_code == 404


def test_a_link_to_a_deleted_cluster_switches_the_organization(
    browser: Browser, alice: Person, archived: Cluster
) -> None:
    Cluster.objects.filter(pk=archived.pk).update(deleted_at=Now(), lifecycle="deleted", due_at=None)
    session, other = browser(alice), make_organization(name="Cedar")
    make_membership(other, user=alice.user, role=Role.VIEWER.value)
    session.post(page("organization_switch"), {"organization": str(other.pk)})
    assert "Running instances" in show(session, archived, minute(30))


# --- the deletion report ----------------------------------------------------------------------------------------------

KEPT = {"kept": ["Log archive, until 2027-01-02 15:03 UTC"], "archive_kept_until": "2027-01-02T15:03:00Z"}


@pytest.mark.parametrize(
    ("entries", "sentence"),
    [
        (KEPT, "Still kept Log archive, until 2027-01-02 15:03 UTC"),
        ({}, "Waiting for the backup store to confirm"),
        ({"store_error": "The bucket locks its objects."}, "The bucket locks its objects."),
        ({"store_emptied_at": "2027-01-02T16:04:05Z"}, "All backups were gone by 2 Jan 2027 16:04:05 UTC."),
    ],
)
def test_a_deletion_report_follows_the_store(
    browser: Browser, alice: Person, healthy: Cluster, entries: dict[str, object], sentence: str
) -> None:
    operation = services.request_deletion(actor=alice.actor, cluster_id=healthy.pk, purge=True)
    report = {"removed": ["Volume 0"], "kept": [], "store_emptied_at": None} | entries
    Operation.objects.filter(pk=operation.pk).update(deletion_report=report, state="succeeded")
    text = text_of(browser(alice), page("operation", operation.pk))
    assert sentence in words_of(text)
    assert ("data-poll" in text.partition("<main")[2]) == (report["store_emptied_at"] is None)
    assert (page("point_in_time", healthy.pk) in text) == (entries is KEPT)


def test_times_are_shown_and_typed_in_the_readers_zone(browser: Browser, alice: Person, archived: Cluster) -> None:
    session, other = browser(alice), browser(alice)
    session.cookies["time_zone"] = "Asia/Kolkata"
    text = text_of(session, page("point_in_time", archived.pk))
    assert "Date and time (Asia/Kolkata)" in text
    assert 'name="zone" value="Asia/Kolkata"' in text
    local = minute(30) + timedelta(hours=5, minutes=30)
    typed = {"at": f"{local:%Y-%m-%d %H:%M}", "zone": "Asia/Kolkata"}
    assert f"{local:%H:%M} UTC+5:30" in words_of(session.get(page("point_in_time", archived.pk), typed).content)
    # An address means the same time for every reader, with a zone in it or without.
    assert other.get(page("point_in_time", archived.pk), typed).context["point"].as_of == minute(30)
    assert link_of(show(session, archived, minute(30)), "act-copy") == copy_url(archived.pk, minute(30))
    earliest = unescape(re.findall(r'Restorable from</dt><dd><a href="([^"]+)"', text)[0])
    assert session.get(earliest).context["point"].as_of == minute(0)
