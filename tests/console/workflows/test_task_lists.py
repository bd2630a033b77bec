"""Members work on tasks through the console and REST, with a real engine that checks who they are."""

import re
from concurrent.futures import ThreadPoolExecutor

import pytest
from allauth.account.models import EmailAddress

from provisioning.workflows.task_people import MAX_ADDRESSES, identify
from tenants import tokens
from tenants.models import GroupMember, MemberGroup
from tenants.roles import Role
from tenants.services import groups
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
    return set(re.findall(r'/view/tasks/(\d+)"', text_of(session, address)))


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
