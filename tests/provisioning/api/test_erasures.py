"""Retention and erasure through the REST API and the console, and the report on backups."""

from datetime import timedelta

import pytest

from embedded.http_client import wait_for
from provisioning import selectors
from provisioning.models import Cluster
from provisioning.selectors.erased_backups import Remains, StoredBackups
from provisioning.workflows.erasures import add_backups
from tenants.db_time import database_now
from tenants.models import AuditEvent
from tests.conftest import set_role
from tests.console.pages import text_of
from tests.provisioning.api.conftest import CLUSTERS, cluster_body
from tests.provisioning.conftest import cluster_request, put_on_plan
from tests.provisioning.helpers import create_healthy
from tests.provisioning.rows import make_backup, offer_release
from tests.views import view_engine

__all__ = ["view_engine"]

pytestmark = pytest.mark.django_db
KEY = "<b>ann@example.org"


@pytest.fixture
def view(cluster, view_engine):
    view_engine.serve(cluster)
    return f"/clusters/{cluster.pk}/view"


@pytest.mark.product
@pytest.mark.engine
def test_the_console_erases_after_a_confirmation_and_the_audit_trail_only_counts(
    view, view_engine, cluster, api, browser, alice
):
    backup, client, pages = make_backup(cluster), api(alice), browser(alice)
    view_engine.deploy("orders")
    view_engine.command("process-instances", {"processDefinitionId": "orders", "businessId": KEY})
    (instance,) = client.get(f"/api/v1{view}/instances", {"business_id": KEY}).json()["items"]
    assert "ann@example.org" in text_of(pages, f"{view}/instances/{instance['key']}")
    form, fields = f"{view}/erasures/new", {"business_key": KEY}
    preview = pages.post(form, fields).text
    assert "Cancel 1 running instance" in preview
    assert KEY not in preview
    assert "No instance has" not in preview
    assert "No instance has" in pages.post(form, {"business_key": KEY.upper()}).text
    assert "Nothing was changed" in pages.confirm(form, fields).text

    report = pages.confirm(form, fields | {"cancel_running": "on"}).url

    wait_for(lambda: client.get(f"/api/v1{report}").json()["erased_at"], seconds=60, what="The erasure")
    assert client.get(f"/api/v1{view}/instances/{instance['key']}").status_code == 404
    assert client.get(f"/api/v1{report}").json()["backups"]["to_delete"] == [str(backup.pk)]
    assert client.delete(f"/api/v1{report}").status_code == 409
    assert "1 backup" in text_of(pages, report)
    assert report in text_of(pages, f"{view}/retention")
    set_role("flowplane_system")
    changes = AuditEvent.objects.get(action="cluster.data_erased").changes
    assert set(changes) == {"erasure", "instances", "messages", "events", "cases", "documents"}


@pytest.mark.product
@pytest.mark.engine
def test_a_shorter_retention_needs_a_confirmation_of_that_number(view, api, browser, alice):
    client, pages, form = api(alice), browser(alice), f"{view}/retention/change"
    days = {"completed_days": "1,000 days", "troubled_days": 30, "message_days": 30, "event_days": 10}
    days["confirmed"] = pages.post(form, days).context["confirmed"]
    pages.post(form, days | {"event_days": 1})
    before = client.get(f"/api/v1{view}/retention").json()
    assert before["event_days"] == 90

    pages.post(form, days)

    assert client.get(f"/api/v1{view}/retention").json()["completed_days"] == 1000
    stale = client.patch(f"/api/v1{view}/retention", {}, format="json", headers={"If-Match": before["etag"]})
    assert stale.status_code == 412


def test_the_report_tells_the_backups_that_expire_from_those_that_stay(cluster, alice):
    now, day = database_now(), timedelta(days=1)
    cluster.backup_every_hours, cluster.backups_kept, cluster.archive_days = 24, 5, 0
    old = {"created_at": now - 2 * day}
    staying = [
        make_backup(cluster, **old),
        make_backup(cluster, reason="scheduled", verified_at=now, **old),
        make_backup(cluster, reason="point_in_time", as_of=now - 2 * day),
    ]
    make_backup(cluster, state="removed", **old)
    make_backup(cluster, reason="scheduled", **old)
    make_backup(cluster, reason="scheduled")

    remains = StoredBackups(alice.actor, cluster).find_before(now - day)
    assert (set(remains.to_delete), remains.expiring_count) == ({it.pk for it in staying}, 1)
    assert (remains.clean_at - now).days == 4
    cluster.archive_days = 7
    assert (StoredBackups(alice.actor, cluster).find_before(now - day).clean_at - now).days == 7


def test_a_shortened_archive_is_clean_only_after_its_cleanup(alice, region):
    cluster, erased_at = create_healthy(alice, cluster_request(stage="prod")), database_now() - timedelta(days=9)

    def is_clean():
        return StoredBackups(alice.actor, cluster).find_before(erased_at) == Remains(None, 0, [])

    point = region.add_point(cluster.pk, erased_at, since=erased_at - timedelta(hours=1))
    assert not is_clean()
    del region.store.objects[point]
    assert is_clean()
    cluster.archive_days = 0
    assert not is_clean()
    cluster.cleanup_due_at = None
    assert is_clean()


def test_a_later_pinned_time_has_the_data_if_its_chain_began_earlier(alice, region):
    cluster, hour, pins = create_healthy(alice, cluster_request()), timedelta(hours=1), []
    erased_at = database_now() - 9 * hour
    for since in (erased_at - hour, erased_at + 4 * hour):
        pins.append(pin := make_backup(cluster, reason="point_in_time", as_of=since + 4 * hour))
        point = region.add_point(cluster.pk, pin.as_of, since=since)
        region.store.objects[f"{cluster.pk}/1/{pin.number}/manifest.json"] = region.store.objects.pop(point)

    assert StoredBackups(alice.actor, cluster).find_before(erased_at).to_delete == [pins[0].pk]


@pytest.mark.parametrize("has_erasures", [False, True])
def test_only_a_release_that_erases_again_restores_a_cluster_with_erasures(api, browser, alice, region, has_erasures):
    put_on_plan(alice, "team")
    offer_release(old := "1.6.0")
    client, source = api(alice), create_healthy(alice, cluster_request())
    target = create_healthy(alice, cluster_request(name="old", release=old))
    backup = str(make_backup(source, release_id=old).pk)
    if has_erasures:
        region.store.objects[f"{source.pk}/erasures/sealed"] = b"sealed"

    body = cluster_body(name="copy", from_backup=backup)
    for path, sent in (("", body | {"release": old}), (f"/{target.pk}/restore-backup", {"backup": backup})):
        response = client.post(f"{CLUSTERS}{path}?dry_run=true", sent, format="json")
        assert response.json().get("code") == ("backup_not_usable" if has_erasures else None)
    form = browser(alice).get("/clusters/new", {"from_backup": backup}).context["form"]
    client.post(CLUSTERS, body, format="json")
    client.post(f"/api/v1/backups/{backup}/drill")

    expected = source.release_id if has_erasures else old
    assert form["release"].initial == f"stable/{expected}"
    set_role("flowplane_system")
    assert [it.release_id for it in Cluster.objects.filter(data_source=backup)] == [expected] * 2


@pytest.mark.parametrize(("counts", "has_note"), [({}, True), ({"evaluation_count": 0}, False)])
def test_the_report_of_an_earlier_engine_says_that_evaluations_stay(alice, cluster, counts, has_note):
    report = {"state": "clean", "log_clean_at": database_now().isoformat(), "notes": [], **counts}
    add_backups(alice.actor, selectors.cluster(alice.actor, cluster.pk), report)
    assert ("decision-instances" in str(report["notes"])) is has_note


@pytest.mark.product
@pytest.mark.engine
def test_the_console_offers_to_keep_evaluations_that_match_by_chance(view, view_engine, api, browser, alice):
    decision = """<definitions xmlns="https://www.omg.org/spec/DMN/20191111/MODEL/" id="r" name="R" namespace="n">
      <decision id="discount" name="Discount"><literalExpression><text>10</text></literalExpression></decision>
    </definitions>"""
    view_engine.command("deployments", files={"resources": ("discount.dmn", decision)})
    view_engine.command("decision-definitions/evaluation", {"decisionDefinitionId": "discount"})
    pages = browser(alice)
    form = f"{view}/erasures/new"
    preview = pages.post(form, {"business_key": "10"}).text
    assert all(f"required>{choice} 1 decision evaluation" in preview for choice in ("Erase", "Keep"))

    report = pages.confirm(form, {"business_key": "10", "keep_evaluations": "on"}).url

    assert api(alice).get(f"/api/v1{report}").json()["evaluation_count"] == 0
    report = pages.confirm(form, {"business_key": "10", "keep_evaluations": ""}).url
    assert api(alice).get(f"/api/v1{report}").json()["evaluation_count"] == 1
