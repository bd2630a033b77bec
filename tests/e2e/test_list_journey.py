"""The process's home, the search field, and a list beside its rows, in a real browser. The tests share a cluster."""

import re

import pytest
from playwright.sync_api import expect

from embedded.http_client import wait_for
from tests.e2e.form_steps import FormUser
from tests.e2e.list_steps import add_chips
from tests.e2e.page_checks import PageChecker
from tests.task_forms import write_form, write_model
from tools.screenshots.sample_orders import CARRIER_ERROR, PROVIDER_ERROR
from tools.screenshots.tour import DESKTOP, PHONE, BrowserUser, browser

pytestmark = [pytest.mark.browser, pytest.mark.engine, pytest.mark.timeout(900)]


@pytest.fixture(scope="module")
def owner(stack):
    return stack.customer()


@pytest.fixture(scope="module")
def ada(stack, owner):
    with browser() as context:
        ada = BrowserUser(context.pages[0], stack.public_url)
        sign_in(ada, owner)
        yield ada


@pytest.fixture(scope="module")
def cluster_id(ada, owner):
    cluster_id = owner.create_cluster(name="orders")["cluster"]["id"]
    owner.wait_for_phase(cluster_id, "healthy")
    ada.connect_shop(cluster_id).fill()
    yield cluster_id
    ada.page.goto("about:blank")
    owner.delete_cluster(cluster_id)


@pytest.fixture
def view(cluster_id):
    return f"/clusters/{cluster_id}/view"


@pytest.fixture
def checker(ada):
    checker = PageChecker(ada)
    yield checker
    errors, ada.errors = ada.errors, []
    assert (checker.findings, errors) == ([], [])


def sign_in(ada, customer):
    ada.page.goto("about:blank")
    cookies = customer.cookies.items()
    ada.page.context.add_cookies([{"name": name, "value": value, "url": ada.public_url} for name, value in cookies])


def press(page, key):
    with page.expect_navigation():
        page.keyboard.press(key)


def test_a_process_is_the_home(ada, view, checker):
    page = ada.page
    cluster_tabs = page.get_by_role("navigation", name="Pages of the cluster")
    process_tabs = page.get_by_role("navigation", name="Pages of the process")
    ada.open(f"{view}/processes")
    page.get_by_role("link", name="Order fulfilment").click()
    expect(process_tabs.locator(".tab-count")).not_to_be_empty()
    checker.check()
    for title in ("Problems", "Performance", "Versions"):
        process_tabs.get_by_role("link", name=title).click()
        expect(process_tabs.locator("[aria-current]")).to_contain_text(title)
        expect(page.locator("h1")).to_have_text("Order fulfilment")
        checker.check()

    page.locator("#process-menu").click()
    page.get_by_role("link", name="Customer notification").click()
    expect(page.locator("h1")).to_have_text("Customer notification")
    cluster_tabs.get_by_role("link", name="Settings").click()
    checker.check()
    cluster_tabs.get_by_role("link", name="Activity").click()
    checker.check()
    cluster_tabs.get_by_role("link", name="Processes").click()
    expect(page.locator("h1")).to_have_text("Customer notification")


def test_chips_are_typed_chosen_refused_and_removed(ada, view, checker):
    page, chips, rows = ada.page, ada.page.locator(".chip"), ada.page.locator("tbody tr")
    ada.open(f"{view}/instances")
    page.keyboard.press("/")
    page.keyboard.type("process:order fulfilment state:incident total > 20")
    press(page, "Enter")
    expect(chips).to_have_text(["state Incident", "process Order fulfilment", "variable total > 20"])
    expect(rows).to_have_count(6)
    expect(page.get_by_label("Search or filter")).to_be_focused()
    add_chips(page, "step:Issue the invoice")
    expect(rows).to_have_count(2)
    add_chips(page, "stat:all")
    expect(page.get_by_role("alert").first).to_contain_text("There is no filter “stat”")
    expect(rows).to_have_count(2)
    checker.check()
    page.get_by_role("link", name="Remove the filter step").click()
    expect(rows).to_have_count(6)
    page.locator("#filter-menu").click()
    checker.check()
    page.get_by_role("link", name="in the last hour").click()
    expect(chips).to_have_count(4)
    page.go_back()
    expect(chips).to_have_count(3)


def test_instances_stay_beside_the_one_that_is_open(ada, view, checker):
    page, rows, current = ada.page, ada.page.locator("#pane [data-row]"), ada.page.locator("#pane [aria-current]")
    ada.open(address := f"{view}/instances?state=incident")
    keys = page.locator("tbody th a").all_inner_texts()
    for key in "jjx":
        page.keyboard.press(key)
    expect(page.locator("#selection")).to_contain_text("1 selected")
    press(page, "Enter")
    expect(current).to_contain_text(keys[1])
    checker.check()

    searches = []
    page.on("request", lambda request: "list-pane" in request.headers and searches.append(request.url))
    for key, place in (("j", 2), ("ArrowDown", 3), ("k", 2)):
        press(page, key)
        expect(page.locator("#instance-key")).to_have_text(keys[place])
        expect(current).to_be_focused()
    assert searches == []
    page.keyboard.press("Enter")
    expect(page.locator("main")).to_be_focused()

    page.get_by_role("button", name="Retry", exact=True).click()
    expect(page.locator("#instance-repair")).to_have_text("The retry has succeeded.")
    expect(rows.first).to_be_visible()
    assert "beside=" in page.url
    press(page, "Escape")
    assert page.url.endswith(address)

    page.locator("tbody th a").first.click()
    expect(current).to_be_visible()
    press(page, "j")
    opened = page.locator("#instance-key").inner_text()
    page.go_back()
    expect(page.get_by_role("link", name=opened)).to_be_focused()


def test_a_phone_shows_either_the_list_or_the_row(ada, view):
    page = ada.page
    ada.overflow(PHONE)
    ada.open(address := f"{view}/instances?state=incident")
    page.locator("tbody th a").first.click()
    expect(back := page.get_by_role("link", name="Back to the list")).to_be_visible()
    expect(page.locator("#pane")).to_be_empty()
    back.click()
    page.wait_for_url(f"{ada.public_url}{address}")
    ada.overflow(DESKTOP)


def test_letter_keys_can_be_switched_off(ada, view):
    page, first = ada.page, ada.page.locator("[data-row]").first
    ada.open(f"{view}/jobs")
    for choice, expected in (("off", 0), ("on", 1)):
        page.locator("#account-menu").click()
        page.get_by_role("button", name=f"Turn letter keys {choice}").click()
        ada.open(f"{view}/instances")
        page.keyboard.press("j")
        expect(first.and_(page.locator(":focus"))).to_have_count(expected)


def test_problems_stay_beside_a_problem_and_its_incidents(ada, view, checker):
    page = ada.page
    ada.open(f"{view}/attention")
    checker.check()
    page.get_by_role("link", name=CARRIER_ERROR).click()
    expect(page.locator("#pane [aria-current]")).to_contain_text(CARRIER_ERROR)
    expect(page.locator("tbody tr").first).to_contain_text(CARRIER_ERROR)
    checker.check()
    page.locator("#pane [data-row]", has_text=PROVIDER_ERROR).last.click()
    expect(page.locator("#instance-problems")).to_contain_text(PROVIDER_ERROR)
    expect(page.locator("#pane [aria-current]")).to_contain_text(PROVIDER_ERROR)


def test_a_task_worker_never_loses_sight_of_the_queue(stack, ada, owner, cluster_id, view, checker):
    page, worker, forms = ada.page, stack.customer(), FormUser(ada, cluster_id)
    address = worker.api("GET", "/me")["label"]
    owner.api("POST", "/invitations", {"email": address, "role": "task_worker"})
    link = wait_for(
        lambda: re.search(r"/invitations/[\w-]+", worker.page(f"/mailbox?to={address}")), seconds=60, what="The mail"
    )
    assert worker.post_form(f"{link[0]}/accept")
    schema = write_form([{"type": "textfield", "key": "note", "label": "Note"}])
    key = forms.deploy(write_model("checks", schema=schema, assignment=f'candidateUsers="{address}"'))
    for number in range(3):
        forms.call("instances", definition_key=key, business_key=f"A-{number}")
    sign_in(ada, worker)
    rows, current = page.locator("#pane [data-row]"), page.locator("#pane [aria-current]")

    def lists_all():
        ada.open(f"{view}/tasks")
        return page.locator("[data-row]").count() == 3 or None

    wait_for(lists_all, seconds=60, what="The tasks")
    checker.check()
    page.get_by_role("button", name="Open next task").click()
    expect(current).to_contain_text("A-0")
    forms.form.get_by_label("Note").fill("Half")
    checker.check()
    rows.last.click()
    expect(current).to_contain_text("A-2")
    rows.first.click()
    expect(forms.form.get_by_label("Note")).to_have_value("Half")
    page.get_by_role("button", name="Complete and open next").click()
    expect(current).to_contain_text("A-1")
    expect(rows).to_have_count(2)
    sign_in(ada, owner)
