"""Members work on tasks through the console and REST, with a real engine that checks who they are."""

import re
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta

import pytest
from allauth.account.models import EmailAddress
from django.db.models import F
from django.db.models.functions import Now

from provisioning.models import Cluster, TaskSubscription
from provisioning.workflows import task_counters, task_mails
from provisioning.workflows.task_people import MAX_ADDRESSES, identify
from tenants import mail, tokens
from tenants.models import GroupMember, MemberGroup, OutgoingMail
from tenants.roles import Role
from tenants.services import groups
from tests.conftest import WebClient
from tests.console.pages import page, text_of
from tests.factories import make_membership, make_person, unique
from tests.provisioning.rows import make_healthy
from tests.views import view_engine

__all__ = ["view_engine"]

pytestmark = [pytest.mark.product, pytest.mark.engine]
both_kinds = pytest.mark.parametrize("is_native", [True, False])


@pytest.fixture
def cluster(orders, view_engine):
    view_engine.serve(row := make_healthy(orders.row))
    return row


@pytest.fixture
def tasks(cluster):
    return page("view_tasks", cluster.pk)


@pytest.fixture
def sales(alice):
    return groups.create_group(actor=alice.actor, name=unique("Büro"))


@pytest.fixture
def workers(alice, sales):
    """The last one is in no group."""
    people = [make_person(alice.organization, role=Role.TASK_WORKER) for _ in range(3)]
    for person in people[:2]:
        groups.add_to_group(actor=alice.actor, group_id=sales.pk, membership_id=person.membership.pk)
    return people


def listed(session, address):
    return set(re.findall(r'/view/tasks/(\d+)["?]', text_of(session, address)))


@both_kinds
def test_a_task_is_claimed_changed_handed_over_and_completed(
    browser, api, alice, charlie, tasks, sales, workers, view_engine, is_native
):
    key = view_engine.add_task("&lt;b>Check", is_native=is_native, groups=[sales.name.upper(), "<i>"])
    (ann, ben, cy), task = map(browser, workers), f"{tasks}/{key}"
    assert f"{tasks}/waiting" in ann.get("/", follow=True).text
    assert [listed(it, f"{tasks}/waiting") for it in (ann, cy)] == [{key}, set()]
    assert not re.search("<b>Check|<i>", text_of(ann, tasks))
    assert [it.post(f"{task}/act").status_code for it in (cy, ann, ann, ben)] == [404, 302, 302, 409]
    assert [listed(ben, f"{tasks}?list={it}") for it in ("mine", "groups", "unassigned")] == [set(), {key}, set()]

    assert "four digits" in ann.post(f"{task}/change", {"priority": 1, "due_at": "0027-01-31T09:00"}).text
    ann.cookies["time_zone"] = "Europe/Berlin"
    for wrong in ({"priority": 101}, {"priority": 1, "due_at": "0001-01-01T00:00"}, {"assignee": charlie.user.email}):
        assert ann.post(f"{task}/change", wrong).status_code == 422
    assert ann.post(f"{task}/change", {"priority": 80, "due_at": "2020-01-01T09:00"}).status_code == 302
    assert 'value="2020-01-01T09:00"' in text_of(ann, f"{task}/change")
    assert "Overdue" in text_of(ann, tasks)
    shown = api(alice).get(f"/api/v1{task}").json()
    assert (shown["priority"], shown["due_at"]) == (80, "2020-01-01T08:00:00Z")
    assert api(workers[0]).patch(f"/api/v1{task}", {"due_at": None}, format="json").status_code == 200
    assert "Overdue" not in text_of(ann, tasks)

    assert ann.post(f"{task}/act", {"release": shown["assignee"]}).status_code == 302
    assert ben.post(f"{task}/change", {"assignee": workers[2].user.email.upper()}).status_code == 302
    assert browser(alice).post(f"{task}/act", {"release": shown["assignee"]}).status_code == 409
    outcomes = [api(it).post(f"/api/v1{task}/completion", {}, format="json").status_code for it in (alice, *workers)]
    assert outcomes == [409, 409, 409, 200]
    assert [listed(it, f"{tasks}?list=done") for it in (ann, cy)] == [set(), {key}]


@both_kinds
@pytest.mark.parametrize("action", ["claim", "completion"])
def test_of_two_members_at_once_only_one_succeeds(cluster, sales, workers, view_engine, is_native, action):
    task = f"/view/v1/tasks/{view_engine.add_task(is_native=is_native, groups=[sales.name])}"
    signed = [tokens.issue_view_token(it.actor, cluster.audience_id, identify(it.actor)) for it in workers[:2]]
    with ThreadPoolExecutor() as pool:
        won = list(pool.map(lambda token: view_engine.request("POST", f"{task}/{action}", token).ok, signed))
    assert sorted(won) == [False, True]
    assert view_engine.request("GET", task).json()["assignee"] == workers[won.index(True)].user.email


def test_only_verified_addresses_and_present_groups_count(browser, alice, charlie, tasks, sales, view_engine):
    member = make_membership(alice.organization, user=charlie.user, role=Role.TASK_WORKER)
    elsewhere = groups.create_group(actor=charlie.actor, name=sales.name)
    groups.add_to_group(actor=charlie.actor, group_id=elsewhere.pk, membership_id=charlie.membership.pk)
    address = EmailAddress.objects.create(user=charlie.user, email="second@example.com")
    own, shared = view_engine.add_task(assignee="Second@Example.com"), view_engine.add_task(groups=[sales.name])
    session, everything = browser(charlie), f"{tasks}?list=all"
    assert listed(session, everything) == set()
    address.set_verified()
    groups.add_to_group(actor=alice.actor, group_id=sales.pk, membership_id=member.pk)
    assert listed(session, everything) == {own, shared}
    groups.rename_group(actor=alice.actor, group_id=sales.pk, name="Other")
    assert listed(session, everything) == {own}


def test_the_most_groups_and_addresses_fit_into_a_token(browser, acorn, tasks, view_engine):
    person = make_person(acorn, role=Role.TASK_WORKER, email=f"{'+' * 240}@example.com")
    for number in range(MAX_ADDRESSES):
        EmailAddress.objects.create(user=person.user, email=f"{number}@example.com", verified=True)
    names = [f"{'語' * 97}{number}" for number in range(groups.MAX_GROUPS_OF_MEMBER)]
    made = MemberGroup.objects.bulk_create(MemberGroup(organization=acorn, name=it) for it in names)
    GroupMember.objects.bulk_create(
        GroupMember(organization=acorn, group=it, membership=person.membership) for it in made
    )
    key = view_engine.add_task(groups=names)
    assert listed(browser(person), f"{tasks}?list=all") == {key}


def test_credentials_keep_their_access_and_gain_none(bearer, alice, tasks, view_engine):
    first, second = (view_engine.add_task(assignee="other@example.com") for _ in range(2))
    scopes = (("clusters:read", "workflows:write"), ("tasks:work",), ("tasks:work", "tasks:manage"))
    outcomes = [bearer(alice, *it).post(f"/api/v1{tasks}/{first}/completion", {}, format="json") for it in scopes]
    assert [it.status_code for it in outcomes] == [403, 404, 200]
    view_engine.command(f"user-tasks/{second}/completion")


def test_two_members_do_not_get_the_same_next_task(browser, tasks, sales, workers, view_engine):
    keys = [view_engine.add_task("Shared", groups=[sales.name]) for _ in range(4)]
    origin = "?list=mine&search=shared"
    sessions = [browser(workers[0]), browser(workers[1])]

    opened = [it.post(f"{tasks}/{keys.pop()}{origin}", {"open_next": ""}).url for it in sessions]

    assert opened == [f"{tasks}/{key}{origin}" for key in keys]


def test_completing_leads_to_the_next_task_of_the_filter_or_back_to_the_instance(
    browser, api, alice, tasks, sales, workers, view_engine
):
    first, other, second = (view_engine.add_task(it, groups=[sales.name]) for it in ("Refund", "Order", "Refund"))
    ann = browser(workers[0])
    origin = "?list=mine&search=refund"
    assert listed(ann, tasks + origin) == {first, second}
    assert listed(ann, f"{tasks}?due=overdue") == set()
    assert ann.post(f"{tasks}/{first}{origin}", {"open_next": ""}).url == f"{tasks}/{second}{origin}"
    assert ann.post(f"{tasks}/{second}{origin}", {"open_next": ""}).url == tasks + origin
    for session, reason in ((ann, "was already completed"), (browser(workers[1]), "has ended")):
        refusal = session.post(f"{tasks}/{first}", headers={"Form-Script": "1"}).json()
        assert (refusal["has_ended"], reason in refusal["problem"]) == (True, True)

    instance = tasks.replace("tasks", f"instances/{api(alice).get(f'/api/v1{tasks}/{other}').json()['instance_key']}")
    (link,) = re.findall(rf'href="({tasks}/{other}[^"]*)"', text_of(browser(alice), instance))
    assert browser(alice).post(link).url == instance


def test_a_worker_chooses_among_the_members_of_their_groups(browser, api, alice, tasks, sales, workers, view_engine):
    colleagues = f"/api/v1{tasks.removesuffix('s')}-colleagues"
    addresses = [it.user.email for it in workers]
    assert set(api(workers[0]).get(colleagues).json()["addresses"]) == set(addresses[:2])
    assert set(api(alice).get(colleagues).json()["addresses"]) == {alice.user.email, *addresses}
    key = view_engine.add_task(groups=[sales.name])
    ann = browser(workers[0])
    assert ann.post(f"{tasks}/{key}/change", {"colleague": addresses[1], "assignee": addresses[2]}).status_code == 422
    assert ann.post(f"{tasks}/{key}/change", {"colleague": addresses[1], "assignee": ""}).status_code == 302
    assert api(alice).get(f"/api/v1{tasks}/{key}").json()["assignee"] == addresses[1]


def test_a_subscriber_hears_of_new_work_at_most_once_an_hour(
    browser, api, alice, cluster, tasks, sales, workers, view_engine, mailoutbox
):
    def check(hours_later=0):
        TaskSubscription.objects.update(check_at=Now(), mailed_at=F("mailed_at") - timedelta(hours=hours_later))
        task_mails.check_due()
        assert not task_mails.has_due()
        mailoutbox.clear()
        for row in OutgoingMail.objects.exclude(due_at=None):
            mail.deliver(row.pk)
        return [it.to[0] for it in mailoutbox]

    ann = workers[0]
    switch = page("view_task_mails", cluster.pk)
    for person in (ann, workers[2], alice):
        browser(person).post(switch, {"is_subscribed": "true"})
    assert check() == []
    view_engine.add_task("Hidden name", groups=[sales.name])
    assert check() == [ann.user.email]
    assert (tasks in mailoutbox[0].body, "Hidden" in mailoutbox[0].body) == (True, False)
    assert [it["title"] for it in api(ann).get("/api/v1/notifications").json()["items"]] == ["orders has tasks for you"]
    view_engine.add_task(groups=[sales.name])
    assert [check(), check(1), check(1)] == [[], [ann.user.email], []]

    view_engine.add_task(groups=[sales.name])
    Cluster.objects.update(endpoint_grpc="")
    assert check(1) == []
    Cluster.objects.update(endpoint_grpc=cluster.endpoint_grpc)
    api(ann).post(f"/api/v1{switch}", {"is_subscribed": False}, format="json")
    assert check(1) == []


def test_the_engine_1_7_has_its_lists_without_filters_and_mails(browser, alice, cluster, tasks):
    Cluster.objects.update(release="1.7.0")
    assert "Choose columns" not in text_of(browser(alice), tasks)
    assert "1.8.0" in browser(alice).post(page("view_task_mails", cluster.pk), {"is_subscribed": "true"}).text
    assert not TaskSubscription.objects.exists()


def test_the_web_process_gives_a_counter_only_for_a_fresh_ticket(cluster, sales, workers, view_engine, monkeypatch):
    def ask(ticket):
        return WebClient().get("/task-counter", headers={task_counters.TICKET_HEADER: ticket})

    task_mails.set_task_mails(actor=workers[0].actor, cluster_id=cluster.pk, is_subscribed=True)
    view_engine.add_task(groups=[sales.name])
    ticket = task_counters.issue_ticket(TaskSubscription.objects.get())
    assert int(ask(ticket).text) > 0
    assert [ask(it).status_code for it in ("", f"x{ticket}")] == [403, 403]
    monkeypatch.setattr(task_counters, "_TICKET_SECONDS", -1)
    assert ask(ticket).status_code == 403
