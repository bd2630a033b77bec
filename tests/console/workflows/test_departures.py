"""Tasks follow a person and not an address, and admins settle what a leaver has left. The engine is real."""

import itertools
import time
from datetime import timedelta
from types import SimpleNamespace

import pytest
from django.db import connection
from django.db.models import F
from django.test.utils import CaptureQueriesContext
from django.utils import timezone

from billing.models import Plan
from provisioning import services
from provisioning.domain.spec import ClusterRequest
from provisioning.models import Cluster, Release
from tenants.models import Credential, Departure, FormerAddress, IdempotencyRecord, Webhook
from tenants.services import change_role
from tenants.services.departures import reopen_departures
from tests.automation import make_webhook
from tests.console.pages import text_of
from tests.factories import Person, make_credential, unique
from tests.provisioning.conftest import make_clusters
from tests.provisioning.rows import make_healthy
from tests.tenants.directory import Directory, member
from tests.tenants.mailbox import deliver_all
from tests.views import view_engine
from tools.scratch import free_port

__all__ = ["view_engine"]

pytestmark = [pytest.mark.product, pytest.mark.engine]


@pytest.fixture
def tasks(orders, view_engine):
    view_engine.serve(row := make_healthy(orders.row))
    return f"/api/v1/clusters/{row.pk}/view/tasks"


@pytest.fixture
def directory(alice):
    return Directory(alice)


@pytest.fixture
def old():
    return f"{unique('old')}@corp.example"


@pytest.fixture
def tasks_of(api, tasks):
    def read(address, wanted="mine"):
        return {it["key"] for it in api(person(address)).get(tasks, {"list": wanted}).json()["items"]}

    return read


@pytest.fixture
def leaver(alice, directory, old, tasks, view_engine):
    """Return the path of an admin's departure, and the key of their task."""
    entry = directory.add(old)
    key = member(old).pk
    change_role(actor=alice.actor, membership_id=key, role="admin")
    make_credential(person(old), name="Deployments")
    make_webhook(person(old))
    task = view_engine.add_task(assignee=old)
    directory.send("DELETE", entry)
    return f"/departures/{key}", task


def list_open_departures():
    return Departure.objects.filter(settled_at=None)


def person(address):
    row = member(address)
    return Person(user=row.user, organization=row.organization, membership=row)


@pytest.mark.parametrize("is_native", [True, False])
def test_tasks_follow_a_rename_and_never_reach_the_next_holder(directory, old, tasks_of, view_engine, is_native):
    new = f"new-{old}"
    directory.rename(directory.add(old), new)
    own = {view_engine.add_task(assignee=it, is_native=is_native) for it in (old.upper(), new)}
    assert tasks_of(new) == own
    directory.add(old)
    later = view_engine.add_task(assignee=old)
    assert tasks_of(old) == {later}
    assert tasks_of(new) == own


def test_two_members_swap_addresses_and_keep_their_tasks(directory, old, tasks_of, view_engine):
    other = f"other-{old}"
    first, second = directory.add(old), directory.add(other)
    of_first, of_second = view_engine.add_task(assignee=old), view_engine.add_task(assignee=other)
    for entry, address in ((first, f"spare-{old}"), (second, old), (first, other)):
        directory.rename(entry, address)
    assert tasks_of(other) == {of_first}
    assert tasks_of(old) == {of_second}


def test_the_next_holder_sees_no_done_task(alice, api, directory, old, tasks, tasks_of, view_engine):
    entry, key = directory.add(old), view_engine.add_task(assignee=old)
    api(person(old)).post(f"{tasks}/{key}/completion", {}, format="json")
    directory.send("DELETE", entry)
    directory.add(old)
    change_role(actor=alice.actor, membership_id=member(old).pk, role="task_worker")
    assert tasks_of(old, "done") == set()
    assert api(person(old)).get(f"{tasks}/{key}").status_code == 404
    assert api(person(old)).get(f"{tasks}/{key}/form").status_code == 404
    assert "earlier holder" in api(person(old)).get(f"{tasks}/{key}/document?id=scan").text
    assert api(person(old)).post(f"{tasks}/{key}/comments", {"text": "Hi"}, format="json").status_code == 404


def test_admins_are_told_what_a_leaver_has_left(alice, api, browser, old, leaver):
    path, _ = leaver
    left = api(alice).get(f"/api/v1{path}").json()["leftovers"]
    assert {it["kind"]: it["task_count"] for it in left} == {"api_credential": None, "webhook": None, "tasks": 1}
    assert "Deployments" in text_of(browser(alice), path)
    assert old in text_of(browser(alice), "/departures")
    assert [it.to for it in deliver_all() if path in it.body] == [[alice.user.email]]


def test_the_page_of_a_large_organization_asks_some_clusters_and_leads_to_the_others(
    alice, api, browser, orders, leaver
):
    make_clusters(alice.organization, 30, region=orders.row.region_id)
    client = browser(alice)
    with CaptureQueriesContext(connection) as statements:
        first = client.get(leaver[0])
    older = client.get(f"{leaver[0]}?cursor={first.context['asked_clusters'].next_cursor}")

    # The budget of every page, and a token for each cluster that it asks.
    assert len(statements) <= 20 + 20
    assert "This page has asked 20 of your clusters" in first.text
    assert ["1 open" in first.text, "1 open" in older.text] == [False, True]
    assert ["Ask older clusters" in first.text, "Ask older clusters" in older.text] == [True, False]
    by_rest = api(alice).get(f"/api/v1{leaver[0]}").json()["leftovers"]
    assert len([it for it in by_rest if it["kind"] == "tasks"]) == 31


def test_one_step_hands_tasks_over_and_revokes_the_rest(alice, browser, directory, old, leaver, tasks_of):
    path, task = leaver
    directory.add(old)
    assert tasks_of(old) == set()
    browser(alice).post(path, {"successor_id": member(old).pk})
    assert tasks_of(old) == {task}
    assert Credential.objects.get(name="Deployments").revoked_at
    assert not Webhook.objects.exists()
    assert not list_open_departures().exists()


def test_without_a_successor_the_tasks_are_released(alice, api, leaver, tasks):
    path, task = leaver
    api(alice).post(f"/api/v1{path}/settlement", {"keeps_credentials": False}, format="json")
    assert api(alice).get(f"{tasks}/{task}").json()["assignee"] is None


def test_the_page_releases_no_task_unless_that_is_chosen(alice, browser, leaver):
    response = browser(alice).post(leaver[0], {"successor_id": ""})

    assert response.status_code == 422
    assert list_open_departures().exists()


def test_the_page_says_where_released_tasks_wait(alice, api, browser, leaver, tasks):
    path, task = leaver

    response = browser(alice).post(path, {"successor_id": "nobody"}, follow=True)

    assert "waits in the list “All”" in response.text
    assert api(alice).get(f"{tasks}/{task}").json()["assignee"] is None


def test_a_reopened_departure_hands_over_restored_tasks_and_keeps_the_successors_credentials(
    alice, api, directory, old, leaver, tasks_of, view_engine
):
    path, task = leaver
    directory.add(successor := f"next-{old}")
    restored_time = timezone.now()
    body = {"successor_id": member(successor).pk, "keeps_credentials": True}
    api(alice).post(f"/api/v1{path}/settlement", body, format="json")
    view_engine.command(f"user-tasks/{task}/assignment", {"assignee": old, "allowOverride": True})
    reopen_departures(alice.organization.pk, restored_time)

    api(alice).post(f"/api/v1{path}/settlement", body | {"keeps_credentials": False}, format="json")

    assert tasks_of(successor) == {task}
    assert Credential.objects.get(name="Deployments").revoked_at is None
    assert api(alice).get(f"/api/v1{path}").status_code == 404


def test_credentials_that_were_handed_over_are_the_successors_to_leave(alice, api, directory, old, leaver):
    entry = directory.add(f"next-{old}")
    body = {"successor_id": member(f"next-{old}").pk, "keeps_credentials": True}
    api(alice).post(f"/api/v1{leaver[0]}/settlement", body, format="json")
    directory.activate(entry, False)
    assert Credential.objects.get(name="Deployments").pk in list_open_departures().get().item_ids


@pytest.fixture
def slow_clusters(alice, orders, leaver, monkeypatch):
    """Three clusters without a view, of which a request has the time to ask two."""
    Plan.objects.update(max_clusters=3)
    for name in ("second", "third"):
        request = ClusterRequest(name, "dev", orders.row.region_id, "small", "stable")
        services.create_cluster(actor=alice.actor, request=request)
    Cluster.objects.update(release=Release.objects.get_or_create(pk="1.0.0")[0])
    readings = itertools.count(step=6)
    monkeypatch.setattr("provisioning.workflows.departures.time", SimpleNamespace(monotonic=lambda: next(readings)))


@pytest.mark.usefixtures("slow_clusters")
def test_a_settlement_continues_with_the_clusters_for_which_it_had_no_time(alice, api, leaver):
    first = api(alice).post(f"/api/v1{leaver[0]}/settlement", {"keeps_credentials": False}, format="json")
    assert len(first.json()["leftovers"]) == 1

    second = api(alice).post(f"/api/v1{leaver[0]}/settlement", {"keeps_credentials": False}, format="json")

    assert second.json()["leftovers"] == []
    assert not list_open_departures().exists()


@pytest.mark.usefixtures("slow_clusters")
def test_a_later_settlement_asks_all_clusters_again(alice, api, leaver):
    api(alice).post(f"/api/v1{leaver[0]}/settlement", {"keeps_credentials": False}, format="json")
    Departure.objects.update(settling_since=timezone.now() - timedelta(minutes=31))

    later = api(alice).post(f"/api/v1{leaver[0]}/settlement", {"keeps_credentials": False}, format="json")

    assert len(later.json()["leftovers"]) == 1


@pytest.mark.usefixtures("slow_clusters")
def test_a_settlement_asks_a_restored_cluster_again(alice, api, leaver):
    api(alice).post(f"/api/v1{leaver[0]}/settlement", {"keeps_credentials": False}, format="json")
    Cluster.objects.update(timeline=1)

    second = api(alice).post(f"/api/v1{leaver[0]}/settlement", {"keeps_credentials": False}, format="json")

    assert len(second.json()["leftovers"]) == 1
    assert list_open_departures().exists()


def test_a_settlement_notices_a_restore_that_ends_while_it_asks_the_clusters(alice, api, leaver, monkeypatch):
    def restore_and_read_clock():
        Cluster.objects.update(timeline=F("timeline") + 1)
        return time.monotonic()

    monkeypatch.setattr("provisioning.workflows.departures.time", SimpleNamespace(monotonic=restore_and_read_clock))

    response = api(alice).post(f"/api/v1{leaver[0]}/settlement", {"keeps_credentials": False}, format="json")

    assert len(response.json()["leftovers"]) == 1
    assert list_open_departures().exists()


def test_a_departure_stays_open_while_a_cluster_is_being_restored(alice, api, leaver):
    Cluster.objects.update(timeline=1, is_rolling_out=True)

    response = api(alice).post(f"/api/v1{leaver[0]}/settlement", {"keeps_credentials": False}, format="json")

    (leftover,) = response.json()["leftovers"]
    assert "being restored" in leftover["problem"]
    assert list_open_departures().exists()


def test_the_next_holder_who_looks_during_a_restore_gets_no_restored_task(
    directory, old, leaver, tasks_of, view_engine
):
    _, task = leaver
    directory.add(old)
    Cluster.objects.update(timeline=1, is_rolling_out=True)
    tasks_of(old)

    # The restored data has the task's earlier assignee.
    view_engine.command(f"user-tasks/{task}/assignment", {"assignee": old, "allowOverride": True})
    Cluster.objects.update(is_rolling_out=False)

    assert tasks_of(old) == set()


def test_a_cluster_that_is_down_keeps_no_credential_alive(alice, api, leaver):
    Cluster.objects.update(endpoint_grpc=f"localhost:{free_port()}")
    options = {"format": "json", "headers": {"Idempotency-Key": "first"}}
    response = api(alice).post(f"/api/v1{leaver[0]}/settlement", {"keeps_credentials": False}, **options)
    assert "This cluster is not settled" in str(IdempotencyRecord.objects.get().body)
    assert [it["kind"] for it in response.json()["leftovers"]] == ["tasks"]
    assert Credential.objects.get(name="Deployments").revoked_at
    assert list_open_departures().exists()


@pytest.mark.parametrize("is_native", [True, False])
def test_candidate_users_follow_a_rename(alice, api, directory, old, tasks, tasks_of, view_engine, is_native):
    key = view_engine.add_task(users=["bo", old.upper()], is_native=is_native)
    directory.rename(directory.add(old), new := f"new-{old}")
    assert tasks_of(new, "groups") == {key}
    directory.add(old)
    assert tasks_of(old, "groups") == set()
    assert tasks_of(new, "groups") == {key}
    assert api(alice).get(f"{tasks}/{key}").json()["candidate_users"] == ["bo", new]


def test_an_earlier_release_keeps_a_candidates_tasks_from_the_next_holder(directory, old, tasks_of, view_engine):
    key = view_engine.add_task(users=[old])
    current = Cluster.objects.get().release_id
    Cluster.objects.update(release=Release.objects.get_or_create(pk="1.8.0")[0])
    directory.rename(directory.add(old), f"new-{old}")
    directory.add(old)
    assert tasks_of(old, "groups") == set()
    Cluster.objects.update(release=current)
    assert tasks_of(old, "groups") == set()
    assert tasks_of(f"new-{old}", "groups") == {key}


def test_only_a_manager_replaces_candidates(alice, api, directory, old, tasks, view_engine):
    directory.add(old)
    change_role(actor=alice.actor, membership_id=member(old).pk, role="task_worker")
    key = view_engine.add_task(users=[old, "bo"])
    body = {"replace_candidate": {"user": "bo"}}
    assert api(person(old)).patch(f"{tasks}/{key}", body, format="json").status_code == 403
    assert api(alice).patch(f"{tasks}/{key}", body, format="json").status_code == 200


def test_the_successor_becomes_a_candidate(alice, api, browser, old, leaver, tasks, view_engine):
    key = view_engine.add_task(users=[old])
    browser(alice).post(leaver[0], {"successor_id": alice.membership.pk})
    assert api(alice).get(f"{tasks}/{key}").json()["candidate_users"] == [alice.user.email]


@pytest.mark.parametrize("is_kept", [True, False])
@pytest.mark.parametrize("kind", ["export", "webhook", "source", "sender_key"])
def test_a_clusters_settings_are_listed_and_settled(
    alice, api, browser, directory, old, tasks, view_engine, kind, is_kept
):
    entry, successor = directory.add(old), directory.add(f"next-{old}")
    path, settings = f"/departures/{member(old).pk}", tasks.replace("tasks", f"{kind.replace('_', '-')}s")
    bodies = {
        "export": {"kind": "events", "destination": {"url": view_engine.webhook_url}},
        "webhook": {"url": view_engine.webhook_url},
        "source": {"kind": "messages", "kafka": view_engine.kafka, "topics": ["orders"]},
        "sender_key": {"name": unique("key")},
    }
    change_role(actor=alice.actor, membership_id=member(old).pk, role="admin")
    key = api(person(old)).post(settings, bodies[kind], format="json").json()["id"]
    directory.send("DELETE", entry)
    assert key in text_of(browser(alice), path)

    body = {"successor_id": member(f"next-{old}").pk, "keeps_credentials": is_kept}
    api(alice).post(f"/api/v1{path}/settlement", body, format="json")

    directory.send("DELETE", successor)
    assert list_open_departures().get().setting_ids == [key] * is_kept
    assert api(alice).delete(f"{settings}/{key}").status_code == (204 if is_kept else 404)


def test_a_settled_departure_no_longer_names_the_settings_that_were_handed_over(alice, api, directory, old, tasks):
    entry, keys = directory.add(old), tasks.replace("tasks", "sender-keys")
    path = f"/api/v1/departures/{member(old).pk}/settlement"
    key = api(person(old)).post(keys, {"name": unique("key")}, format="json").json()["id"]
    directory.send("DELETE", entry)
    assert Departure.objects.get().setting_ids == [key]

    api(alice).post(path, {"successor_id": alice.membership.pk, "keeps_credentials": True}, format="json")

    assert Departure.objects.get().setting_ids == []
    assert api(alice).delete(f"{keys}/{key}").status_code == 204


def test_the_page_admits_that_it_cannot_find_the_tasks_of_a_forgotten_address(alice, browser, leaver):
    FormerAddress.objects.all().delete()

    assert "cannot find their tasks" in text_of(browser(alice), leaver[0])


def test_a_second_settlement_keeps_what_the_first_has_handed_over(alice, api, directory, old, tasks, view_engine):
    entry, keys = directory.add(old), tasks.replace("tasks", "sender-keys")
    path = f"/api/v1/departures/{member(old).pk}/settlement"
    key = api(person(old)).post(keys, {"name": unique("key")}, format="json").json()["id"]
    view_engine.add_task(users=[old])
    directory.send("DELETE", entry)
    # This release cannot replace the candidate, so the departure stays.
    Cluster.objects.update(release=Release.objects.get_or_create(pk="1.8.0")[0])
    for is_kept in (True, False):
        body = {"successor_id": alice.membership.pk, "keeps_credentials": is_kept}
        assert [it["kind"] for it in api(alice).post(path, body, format="json").json()["leftovers"]] == ["tasks"]
    assert api(alice).delete(f"{keys}/{key}").status_code == 204
