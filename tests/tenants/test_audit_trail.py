"""The audit trail's filters, links and download, and following it while others write."""

import html
import re
from concurrent.futures import ThreadPoolExecutor
from threading import Event

import pytest
from django.db import connection
from django.urls import reverse

from console.audit_links import KINDS
from provisioning.selectors.audit_trail import audit_events_of
from provisioning.services import create_cluster
from tenants import audit, services
from tenants.paging import Page
from tenants.services import groups
from tests.closing.steps import read_download
from tests.factories import make_credential, make_person
from tests.provisioning.conftest import cluster_request, region
from tests.provisioning.rows import make_backup
from tests.tenants.transactions import committed

__all__ = ["region"]

EVENTS = "/api/v1/audit-events"


@pytest.fixture
def cluster(alice, bob, region):
    row = create_cluster(actor=alice.actor, request=cluster_request(name="orders")).cluster
    groups.create_group(actor=alice.actor, name="<b>Clerks")
    make_credential(bob, audience_id=row.pk, name="worker")
    audit.record(bob.actor, action="backup.drill_requested", target=make_backup(row))
    audit.record(alice.actor, action="cluster.monitor_changed", target=row)
    services.change_role(actor=alice.actor, membership_id=bob.membership.pk, role="viewer")
    return row


def test_lists_and_downloads_agree_on_every_filter(api, browser, alice, bob, charlie, cluster):
    client, session = api(alice), browser(alice)
    trail = client.get(EVENTS).json()["items"][::-1]
    for query, positions in (
        ({"actor": bob.user.email.upper()}, [3, 2]),
        ({"action": "group.*"}, [1]),
        ({"target_id": bob.membership.pk}, [5]),
        ({"cluster": cluster.pk, "order": "asc"}, [0, 2, 3, 4]),
        ({"since": "2001-01-01T00:00Z", "until": "2001-01-02T00:00+02:00"}, []),
    ):
        expected = [trail[it]["action"] for it in positions]
        assert [it["action"] for it in client.get(EVENTS, query).json()["items"]] == expected
        assert [it.action for it, *_ in session.get("/audit", query).context["events"]] == expected
        for download in (client.get(f"{EVENTS}.csv", query), session.get("/audit-events.csv", query)):
            assert [it["Action"] for it in read_download(download)] == expected
    assert "no time zone" in client.get(EVENTS, {"since": "2001-01-01T00:00"}).text
    assert client.get(EVENTS, {"since": trail[1]["at"], "until": trail[2]["at"]}).json()["items"] == [trail[1]]
    assert client.get(EVENTS, {"target_kind": "backup"}).json()["items"] == [trail[3]]
    follow = {"order": "asc", "after": trail[0]["id"], "limit": 3}
    first = client.get(EVENTS, follow).json()
    assert first["items"] + client.get(EVENTS, follow | {"cursor": first["next_cursor"]}).json()["items"] == trail[1:]
    assert api(charlie).get(EVENTS, follow).status_code == 400
    assert client.get(f"{EVENTS}.csv", {"after": trail[0]["id"]}).status_code == 400
    assert session.get("/audit-events.csv", {"since": "soon"}).status_code == 422


def test_each_target_is_named_and_opens(browser, alice, bob, cluster):
    session = browser(alice)
    links = re.findall(r'reason"><a href="([^"]+)">([^<]+)', session.get("/audit").text)
    names = [f"Member {bob.user.email}", "Cluster orders", "Backup", "Credential worker", "Group &lt;b&gt;Clerks"]
    assert [text for _, text in links[:-1]] == names
    assert {session.get(html.unescape(url)).status_code for url, _ in links} == {200}
    assert all(reverse(f"console:{page}") for _, page in KINDS.values())


def test_a_follower_waits_for_an_earlier_event_that_commits_later(django_db_setup, django_db_blocker):
    written, may_commit = Event(), Event()

    def write(action):
        audit.record(owner.actor, action=action, target=owner.membership)
        written.set()

    def write_slowly():
        committed(lambda: (write("slow"), may_commit.wait(60)))
        connection.close()

    def follow():
        return [it.action for it in audit_events_of(owner.actor, Page(filters={"order": "asc"}))]

    with django_db_blocker.unblock(), ThreadPoolExecutor(1) as pool:
        owner = committed(make_person)
        slow = pool.submit(write_slowly)
        written.wait(60)
        committed(lambda: write("fast"))
        meanwhile = committed(follow)
        may_commit.set()
        slow.result()
        assert (meanwhile, committed(follow)) == ([], ["slow", "fast"])
        connection.close()
