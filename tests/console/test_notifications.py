"""The bell: what each member is told, and what counts as read."""

import re
from datetime import timedelta

import pytest
from django.db import connection
from django.db.models.functions import Now
from django.test.utils import CaptureQueriesContext
from django.utils import timezone

from provisioning import services
from provisioning.domain.spec import ClusterRequest
from provisioning.models import Announcement, Cluster, Operation
from provisioning.services import drills
from tenants.roles import Role
from tests.conftest import set_role
from tests.console.conftest import REGION
from tests.console.pages import page, text_of
from tests.factories import expire, make_credential, make_membership, make_person
from tests.provisioning.rows import make_backup, make_healthy

LONG_AGO = Now() - timedelta(days=8)


@pytest.fixture
def healthy(orders):
    cluster = make_healthy(orders.row)
    Operation.objects.update(finished_at=LONG_AGO)
    return cluster


def titles(session, *, only_unread=False):
    entries = session.get(page("notifications")).context["notifications"]
    return [it.title for it, is_unread in entries if is_unread or not only_unread]


def shown_in(session):
    return {"shown": re.findall(r'name="shown" value="(.+?)"', text_of(session, page("notifications")))}


def test_a_cluster_with_an_alert_is_unread_again_at_a_later_one(browser, acorn, alice, bob, charlie, healthy):
    session, title = browser(alice), "orders has a problem"
    assert "You have no notifications" in text_of(session, page("notifications"))
    Cluster.objects.update(attention=4)
    assert page("view_attention", healthy.pk) in text_of(session, page("notifications"))
    session.post(page("notifications_read"), shown_in(session))
    assert (titles(session), titles(session, only_unread=True)) == ([title], [])
    assert titles(browser(bob), only_unread=True) == [title]
    assert titles(browser(charlie)) == titles(browser(make_person(acorn, role=Role.BILLING))) == []
    Cluster.objects.update(attention=5)
    assert titles(session, only_unread=True) == [title]
    Cluster.objects.update(lifecycle="suspended")
    assert titles(session) == []


def test_what_arrives_after_the_list_was_shown_stays_unread(browser, alice, healthy):
    session = browser(alice)
    Cluster.objects.update(attention=4)
    shown = shown_in(session)
    set_role("flowplane_system")
    Announcement.objects.create(text="Upgrade <today>")
    bell = session.post(page("notifications_read"), shown, headers={"HX-Request": "true"}).text
    assert ('"unread-count">1<' in bell, "Upgrade &lt;today&gt;" in bell) == (True, True)
    assert titles(session, only_unread=True) == ["Information"]


def test_everybody_hears_of_a_failure_and_only_its_requester_of_a_success(browser, alice, bob, orders):
    make_healthy(orders.row)
    assert (titles(browser(alice)), titles(browser(bob))) == (["orders: “Create” is complete"], [])
    Operation.objects.update(state="failed", error_message="The disk is full.")
    assert titles(browser(bob)) == ["orders: “Create” has failed"]
    Operation.objects.update(finished_at=LONG_AGO)
    assert titles(browser(bob)) == []


def test_an_open_operation_is_named_only_if_a_member_can_help(browser, alice, healthy):
    request = ClusterRequest("payments", "dev", REGION, "small", "stable")
    waiting = Operation.objects.filter(pk=services.create_cluster(actor=alice.actor, request=request).pk)
    waiting.update(error_code="region_unreachable")
    assert titles(browser(alice)) == []
    waiting.update(error_code="no_capacity")
    assert titles(browser(alice)) == ["payments: “Create” needs your action"]


def test_failed_backups_and_restore_tests_are_named_but_no_cancelled_one(browser, alice, healthy):
    make_backup(healthy, state="failed", error_message="The store was full.", finished_at=LONG_AGO)
    make_backup(healthy, state="failed", error_message="The store is full.")
    tested = make_backup(healthy, finished_at=LONG_AGO)
    backing_up = services.back_up_cluster(actor=alice.actor, cluster_id=healthy.pk)
    services.cancel_operation(actor=alice.actor, operation_id=backing_up.pk)
    copy = services.drill_backup(actor=alice.actor, backup_id=tested.pk).cluster
    set_role("flowplane_system")
    drills.record_failure(copy, "It took too long.")
    assert titles(browser(alice)) == ["orders: a restore test has failed", "orders: a backup has failed"]


def test_a_credential_is_named_before_and_after_it_expires(browser, alice, healthy):
    session, soon = browser(alice), timezone.now() + timedelta(days=3, hours=1)
    make_credential(alice, expires_at=soon + timedelta(days=30))
    credential = make_credential(alice, name="workers", audience_id=healthy.pk, expires_at=soon).credential
    assert titles(session) == ["The credential “workers” expires in 3\xa0days"]
    assert page("credential", healthy.pk, credential.pk) in text_of(session, page("notifications"))
    session.post(page("notifications_read"), shown_in(session))
    expire(credential)
    assert titles(session, only_unread=True) == ["The credential “workers” has expired"]


def test_the_bell_keeps_to_its_pages_organization(browser, acorn, charlie, healthy):
    make_membership(acorn, user=charlie.user, role="viewer")
    Cluster.objects.update(attention=1)
    session = browser(charlie)
    bell = session.get(page("notifications"), {"organization": acorn.pk}, headers={"HX-Request": "true"})
    assert ("orders has a problem" in bell.text, titles(session)) == (True, [])


def test_a_page_reads_nothing_for_its_bell(browser, alice):
    session = browser(alice)
    with CaptureQueriesContext(connection) as captured:
        assert f'hx-get="{page("notifications")}"' in text_of(session, page("groups"))
    assert not [query for query in captured if re.search("provisioning_(cluster|operation|backup)", query["sql"])]


def test_the_api_has_the_same_notifications(api, bearer, browser, alice, healthy):
    Cluster.objects.update(attention=4)
    member, path = api(alice), "/api/v1/notifications"
    (item,) = member.get(path).json()["items"]
    assert (item["title"], item["severity"], item["is_read"]) == ("orders has a problem", "warning", False)
    assert bearer(alice, "organization:read", "clusters:read", "workflows:read").get(path).json()["items"] == [item]
    assert bearer(alice, "organization:read").get(path).json()["items"] == []
    assert bearer(alice, "organization:read", "workflows:read").get(path).status_code == 200
    member.post(f"{path}/read", {"ids": [item["id"]]}, format="json")
    assert member.get(path).json()["items"][0]["is_read"]
    assert titles(browser(alice), only_unread=True) == []


def test_everybody_hears_of_an_automatic_growth(browser, bob, healthy):
    by_itself = {"actor_kind": "system", "actor_label": "Flowplane (automatic growth)"}

    Operation.objects.update(kind="expand_disk", changes={"disk_mib": [1024, 2048]}, finished_at=Now(), **by_itself)

    assert titles(browser(bob)) == ["orders: “Expand disk” is complete. The cluster has grown by itself"]


def test_a_cluster_that_cannot_grow_is_named_until_it_can(browser, bob, charlie, healthy):
    Cluster.objects.update(growth_obstacles={"disk": "ceiling"})
    shown = text_of(browser(bob), page("notifications"))
    assert "orders cannot grow" in shown
    assert "needs more disk, but its ceiling allows no more" in shown
    assert page("cluster_size", healthy.pk) in shown
    assert titles(browser(charlie)) == []

    Cluster.objects.update(growth_obstacles={})

    assert titles(browser(bob)) == []


@pytest.mark.parametrize("change", [{"growth_obstacles": {"disk": "plan"}}, {"expanded_disk_mib": 4096}])
def test_a_later_obstacle_to_growth_is_unread_again(browser, bob, healthy, change):
    session = browser(bob)
    Cluster.objects.update(growth_obstacles={"disk": "ceiling"})
    session.post(page("notifications_read"), shown_in(session))
    assert titles(session, only_unread=True) == []

    Cluster.objects.update(**change)

    assert titles(session, only_unread=True) == ["orders cannot grow"]
