"""Members work on tasks through the console and REST, with a real engine that checks who they are."""

import html
import re
from base64 import b64encode
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from functools import partial

import pytest
from allauth.account.models import EmailAddress
from django.db.models import F
from django.db.models.functions import Now

from console.workflows.tasks import next_task
from embedded.http_client import wait_for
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
from tests.periodic_jobs import JOBS
from tests.provisioning.rows import make_healthy
from tests.task_forms import write_model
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


def test_a_task_keeps_the_tab_of_its_list(browser, alice, tasks, view_engine):
    task, session = f"{tasks}/{view_engine.add_task()}", browser(alice)

    for query, title in (("", "Mine"), ("?list=all", "All"), ("?list=groups", "My groups’")):
        assert f'aria-current="true">{title}</a>' in text_of(session, task + query)


def test_a_suspended_task_offers_no_completion(browser, api, alice, tasks, view_engine):
    task, session = f"{tasks}/{view_engine.add_task_with_form()}", browser(alice)
    assert ">Complete task<" in text_of(session, task)
    instance = api(alice).get(f"/api/v1{task}").json()["instance_key"]
    repair = {"action": {"type": "suspend"}, "instances": [instance]}
    api(alice).post(f"/api/v1{tasks.removesuffix('tasks')}repairs", repair, format="json")
    wait_for(lambda: "is suspended" in text_of(session, task) or None, seconds=60, what="The suspension")

    shown = text_of(session, task)

    assert ">Complete" not in shown
    assert "Save for later" in shown


def test_an_ended_task_says_that_its_form_was_deleted(browser, api, alice, tasks, view_engine):
    model = write_model("linked", 'formId="check"')
    files = [("resources", ("a.form", '{"id": "check", "components": []}')), ("resources", ("a.bpmn", model))]
    view_engine.command("deployments", files=files)
    view_engine.start("linked")
    key = view_engine.find_newest_task()
    form_key = view_engine.request("GET", f"/v2/user-tasks/{key}").json()["formKey"]
    api(alice).post(f"/api/v1{tasks}/{key}/completion", {}, format="json")

    view_engine.command(f"resources/{form_key}/deletion")

    assert "is not deployed any more" in text_of(browser(alice), f"{tasks}/{key}")


def test_only_a_page_that_can_be_loaded_again_names_its_time_zone(browser, alice, tasks, view_engine):
    task, session = f"{tasks}/{view_engine.add_task()}", browser(alice)
    session.cookies["time_zone"] = "Europe/Berlin"

    assert 'data-zone="Europe/Berlin"' in text_of(session, task)
    assert "data-zone" not in session.post(f"{task}/change", {"priority": 101}).text
    confirmed = session.post(task, follow=True).text
    assert "Task completed." in confirmed
    assert "data-zone" not in confirmed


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
        assert not JOBS["task_mails"].is_due()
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


def test_task_mails_do_not_ask_a_sleeper(cluster, sales, workers, view_engine):
    task_mails.set_task_mails(actor=workers[0].actor, cluster_id=cluster.pk, is_subscribed=True)
    subscription = TaskSubscription.objects.get()
    view_engine.add_task(groups=[sales.name])
    Cluster.objects.update(is_asleep=True)
    headers = {task_counters.TICKET_HEADER: task_counters.issue_ticket(subscription)}

    response = WebClient().get("/task-counter", headers=headers)

    assert int(response.text) == subscription.counter


@pytest.mark.parametrize("is_asleep", [False, True])
def test_the_number_on_a_tab_does_not_ask_a_sleeper(browser, cluster, sales, workers, view_engine, is_asleep):
    view_engine.add_task(groups=[sales.name])
    Cluster.objects.update(sleeps_when_unused=True, is_asleep=is_asleep)

    shown = browser(workers[0]).get(page("view_count_tasks", cluster.pk)).text

    assert bool(re.search(r"\d", shown)) is not is_asleep


def choices(session, address):
    return [html.unescape(it) for it in re.findall(r'name="task" value="([^"]+)"', session.get(address).text)]


def test_a_managers_next_task_is_never_another_teams(browser, alice, tasks, sales, view_engine):
    name = unique("Managed")
    view_engine.add_task(name, groups=[sales.name])
    nobodys = view_engine.add_task(name)
    own = view_engine.add_task(name, users=[alice.user.email])
    origin = f"?list=all&search={name}"
    session = browser(alice)

    opened = [session.post(f"{tasks}/{it}{origin}", {"open_next": ""}).url for it in ("next", own, nobodys)]

    assert opened == [f"{tasks}/{own}{origin}", f"{tasks}/{nobodys}{origin}", tasks + origin]


def test_a_manager_is_told_that_a_long_list_is_another_teams(browser, alice, tasks, sales, view_engine, monkeypatch):
    name = unique("Managed")
    for _ in range(2):
        view_engine.add_task(name, groups=[sales.name])
    monkeypatch.setattr(next_task, "_MAX_PAGES", 1)
    monkeypatch.setattr(next_task, "query_tasks", partial(next_task.query_tasks, limit=1))

    text = browser(alice).post(f"{tasks}/next?list=all&search={name}", follow=True).text

    assert "its first unassigned tasks are meant for other people" in text


def test_a_postponed_task_leaves_the_list_and_is_not_served(browser, cluster, tasks, sales, workers, view_engine):
    first, second = (view_engine.add_task(groups=[sales.name]) for _ in range(2))
    ann = browser(workers[0])
    ann.cookies["time_zone"] = "Europe/Berlin"
    change = {"task": choices(ann, tasks)[0], "change": "postpone", "until": "2099-01-10"}

    ann.post(page("view_task_bulk_change", cluster.pk), change)

    assert view_engine.request("GET", f"/view/v1/tasks/{first}").json()["follow_up_at"] == "2099-01-09T23:00:00Z"
    assert [listed(ann, tasks), listed(ann, f"{tasks}?postponed=yes")] == [{second}, {first}]
    assert "1 postponed task" in text_of(ann, tasks)
    assert second in ann.post(f"{tasks}/next?list=all").url


@pytest.mark.parametrize(("year", "label"), [(2099, "Postponed until"), (2020, "Was postponed until")])
def test_a_task_says_whether_it_is_still_postponed(browser, tasks, alice, view_engine, year, label):
    key = view_engine.add_task()
    view_engine.request("PATCH", f"/view/v1/tasks/{key}", json={"follow_up_at": f"{year}-01-10T00:00:00Z"})
    view_engine.wait_for_view()

    shown = browser(alice).get(f"{tasks}/{key}").text

    assert f"<dt>{label}</dt>" in shown


def test_a_handover_of_many_names_the_task_that_a_colleague_took_meanwhile(
    browser, cluster, tasks, sales, workers, view_engine
):
    taken, *free = (view_engine.add_task(groups=[sales.name]) for _ in range(3))
    ann, ben, cy = map(browser, workers)
    change = {"task": choices(ann, tasks), "change": "assign", "assignee": workers[2].user.email, "comment": "<b>Away"}
    ben.post(f"{tasks}/{taken}/act")

    response = ann.post(page("view_task_bulk_change", cluster.pk), change)

    assert response.status_code == 409
    assert "2 tasks handed over" in response.text
    assert f"now assigned to {workers[1].user.email}" in response.text
    assert listed(cy, tasks) == set(free)
    assert "&lt;b&gt;Away" in cy.get(f"{tasks}/{free[0]}").text


def test_a_comment_follows_its_authors_rename(api, tasks, sales, workers, view_engine):
    task = f"/api/v1{tasks}/{view_engine.add_task(groups=[sales.name])}"
    api(workers[0]).post(f"{task}/comments", {"text": "Called them"}, format="json")
    workers[0].user.email = "renamed@example.com"
    workers[0].user.save()
    (comment,) = api(workers[1]).get(f"{task}/form").json()["comments"]
    assert comment["author"] == "renamed@example.com"
    assert comment["may_delete"] is False


def test_a_clerk_sees_which_credential_has_commented(api, bearer, alice, tasks, sales, workers, view_engine):
    task = f"/api/v1{tasks}/{view_engine.add_task(groups=[sales.name])}"
    program = bearer(alice, "clusters:read", "tasks:work", "tasks:manage")
    assert program.post(f"{task}/comments", {"text": "Reassigned"}, format="json").status_code < 300

    (comment,) = api(workers[0]).get(f"{task}/form").json()["comments"]

    assert re.fullmatch(r"credential.* \(credential\)", comment["author"])


def test_a_column_is_chosen_by_its_label_and_orders_the_next_task(browser, alice, tasks, view_engine):
    keys = [view_engine.add_task_with_form(account=it) for it in (77009, 770010)]
    session = browser(alice)
    session.post(tasks, {"column": ["Account", "Note"]})
    assert listed(session, f"{tasks}?list=all&search=order+77009") == {keys[0]}
    assert keys[1] in session.post(f"{tasks}/next?list=all&sort_column=account&order=desc").url


def test_a_preview_warns_of_an_unknown_group(api, alice, cluster):
    groups.create_group(actor=alice.actor, name="Finance")
    model = write_model("typos", assignment='candidateGroups="FINANCE, financ"')
    files = [{"name": "typos.bpmn", "content_base64": b64encode(model.encode()).decode()}]
    address = f"/api/v1/clusters/{cluster.pk}/view/deployments?dry_run=true"
    (warning,) = api(alice).post(address, {"files": files}, format="json").json()["files"][0]["warnings"]
    assert re.search("no group “financ”.*Did you mean “Finance”", warning["message"])


def test_the_engine_1_8_says_what_needs_an_upgrade(browser, api, alice, cluster, tasks, view_engine):
    key = view_engine.add_task()
    Cluster.objects.update(release="1.8.0")
    for address in (f"{tasks}?list=all&search=approve", f"{tasks}/{key}"):
        assert "the engine 1.9.0" in text_of(browser(alice), address)
    assert "1.9.0" in api(alice).post(f"/api/v1{tasks}/{key}/comments", {"text": "Hi"}, format="json").text


def test_a_list_that_was_not_read_to_its_end_is_not_called_empty(browser, alice, tasks, monkeypatch):
    monkeypatch.setattr("console.workflows.tasks.next_task._MAX_PAGES", 0)
    assert "too long to find your next task" in browser(alice).post(f"{tasks}/next", follow=True).text
