"""An operator's path through the view's pages in a real browser: from the overview to a repaired instance."""

import re

import pytest
from playwright.sync_api import expect

from embedded.http_client import wait_for
from tests.e2e.encrypted_variables import decode_variables
from tests.e2e.list_steps import add_chips
from tests.e2e.monitor_pages import walk_monitors
from tests.e2e.page_checks import PageChecker
from tools.screenshots.sample_orders import CARRIER_ERROR, MODELS, PROVIDER_ERROR
from tools.screenshots.tour import DESKTOP, PHONE, BrowserUser, browser

pytestmark = [pytest.mark.browser, pytest.mark.engine]

REFRESH = """(id) => {
  const poller = document.getElementById(id);
  return htmx.ajax("GET", poller.getAttribute("hx-get"), { source: poller });
}"""
PLACES = "[...document.querySelectorAll('.band, #live-history')].map((part) => part.getBoundingClientRect().toJSON())"


@pytest.mark.timeout(2400)
def test_from_the_overview_to_a_repaired_instance(stack, tmp_path):
    with browser() as context:
        ada = BrowserUser(context.pages[0], stack.public_url)
        page, checker = ada.page, PageChecker(ada)
        ada.sign_up()
        ada.read_mail()
        ada.confirm()
        ada.create_organization("Harbour Coffee")
        owner = stack.customer_with(context.cookies())
        ada.preview_cluster("orders")
        cluster_id = ada.create_cluster()
        cluster = f"/clusters/{cluster_id}"
        ada.wait_for_phase("healthy")
        expect(page.locator("#view-main")).to_contain_text("No process is deployed yet")
        shop = ada.connect_shop(cluster_id)
        assert_overview_fills_without_moving(ada, shop, cluster)
        checker.check()
        select_rows(ada, checker, cluster)
        retry_a_stall(page, checker)
        ada.open(f"{cluster}/view/processes")
        checker.check()
        key = find_instance_in_picture(page, checker)
        retry_and_migrate(page, checker, shop)
        set_missing_variable(ada, checker, shop, cluster)
        decode_variables(ada, checker, shop, cluster, tmp_path, refresh)
        assert_finder_opens_instance(ada, checker, key)
        lists = "attention", "instances", "jobs", "subscriptions", "messages", "timers", "repairs"
        for path in (*lists, "connectors", "secrets/new", "sender-keys"):
            ada.open(f"{cluster}/view/{path}")
            expect(page.locator("tbody tr" if path in lists else "h1").first).to_be_visible()
            checker.check()
        assert_list_reports_changes_without_moving(ada, checker, shop, cluster)
        delete_a_document(ada, checker, shop, cluster)
        limit_jobs_and_edit_a_cluster_variable(ada, checker, cluster)
        walk_monitors(ada, checker, shop, cluster_id, tmp_path)
        assert ada.errors == []
        ada.open(f"{cluster}/view/instances/1")
        checker.check()
        assert checker.findings == []
    owner.delete_cluster(cluster_id)


def assert_finder_opens_instance(ada, checker, key):
    """First from a page of its cluster, and then from one of the organization."""
    page = ada.page
    page.keyboard.press("Control+k")
    page.keyboard.type(key)
    page.keyboard.press("Enter")
    expect(page.locator("#instance-key")).to_have_text(key)
    ada.open("/clusters")
    page.keyboard.press("Control+k")
    page.keyboard.type("no such thing")
    expect(page.locator("#matches .nothing")).to_be_visible()
    page.locator("#finder [name=q]").fill(key)
    expect(page.locator("#matches a")).to_have_text(f"Instance {key} orders")
    expect(page.locator("#matches .nothing")).to_be_hidden()
    checker.check()
    page.route("**/view/matches*", lambda route: route.fulfill(status=503), times=1)
    errors = len(ada.errors)
    page.locator("#finder [name=q]").fill("fulfil")
    expect(page.get_by_role("link", name="Search the processes of orders")).to_be_visible()
    page.locator("#finder [name=q]").fill(key)
    page.keyboard.press("Enter")
    expect(page.locator("#instance-key")).to_have_text(key)
    del ada.errors[errors:]  # the browser reports the 503


def assert_overview_fills_without_moving(ada, shop, cluster):
    page = ada.page
    ada.open(cluster)

    def measure():
        return [(ada.overflow(size), page.evaluate(PLACES)) for size in (PHONE, DESKTOP)]

    expect(page.locator("#view-main")).to_contain_text("No process is deployed yet")
    empty = measure()
    shop.fill()
    expect(page.locator("#figure-incidents strong")).to_have_text("6")
    expect(page.locator("#view-figures")).to_contain_text("As of")
    assert measure() == empty


def select_rows(ada, checker, cluster):
    page = ada.page
    ada.open(f"{cluster}/view/instances?state=incident")
    add_chips(page, "order.id != 10467")
    add_chips(page, "order.id ~ 10")
    expect(page.locator(".reading")).to_contain_text("“order.id” contains the text “10”.")
    expect(page.locator("#selection")).to_be_hidden()
    for row in (0, 2):
        page.locator("tbody").get_by_role("checkbox").nth(row).check()
    expect(page.locator("#selection")).to_contain_text("2 selected")
    checker.check()
    page.get_by_role("button", name="Cancel instances").click()
    expect(page.locator("#samples tbody tr")).to_contain_text([re.compile(r"order.id: .?10")] * 2)
    checker.check()
    ada.open(f"{cluster}/view/attention")
    page.get_by_role("checkbox").first.check()
    checker.check()
    page.get_by_role("button", name="Retry").click()
    expect(page.get_by_role("dialog", name="Retry 1 instance")).to_be_visible()
    ada.open(cluster)


def limit_jobs_and_edit_a_cluster_variable(ada, checker, cluster):
    page = ada.page
    ada.open(f"{cluster}/view/job-limit")
    page.get_by_label("Job type", exact=True).fill("call-mainframe")
    page.get_by_label("Concurrent jobs").fill("5")
    checker.check()
    page.get_by_role("button", name="Save limit").click()
    expect(page.get_by_text("5 at once")).to_be_visible()
    checker.check()
    ada.open(f"{cluster}/view/cluster-variables/edit")
    page.get_by_label("Name", exact=True).fill("PAYMENT_URL")
    page.get_by_label("Value").fill(f'"https://payments.example.com/{"long" * 30}"')
    checker.check()
    page.get_by_role("button", name="Save variable").click()
    expect(delete := page.get_by_role("link", name="Delete PAYMENT_URL")).to_be_visible()
    checker.check()
    delete.click()
    expect(page.get_by_role("button", name="Delete variable")).to_be_visible()
    checker.check()


def delete_a_document(ada, checker, shop, cluster):
    for name in ("invoice.pdf", f"{'delivery_note_' * 12}.pdf"):
        shop.upload(name, bytes(300_000))
    ada.open(f"{cluster}/view/limits")
    ada.page.get_by_role("link", name="2 documents").click()
    ada.page.wait_for_url("**/documents")

    def shows_both():
        ada.page.reload()
        return ada.page.locator("tbody tr").count() == 2 or None

    wait_for(shows_both, seconds=60, what="The documents")
    checker.check()
    ada.page.get_by_label("invoice.pdf").check()
    ada.page.get_by_role("button", name="Delete selected documents").click()
    expect(confirm := ada.page.get_by_role("button", name="Delete 1 document")).to_be_visible()
    checker.check()
    confirm.click()
    expect(ada.page.get_by_text("has deleted 1 document")).to_be_visible()


def retry_a_stall(page, checker):
    page.locator("tr", has_text=PROVIDER_ERROR).get_by_role("link", name="Retry 4").press("Enter")
    expect(page.get_by_role("heading", level=1)).to_have_text("Retry 4 instances")
    checker.check()
    page.get_by_role("button", name="Retry 4 instances").press("Enter")
    expect(page.locator("#repair-state")).to_have_text("Done")
    expect(page.locator("#outcome-succeeded")).to_have_text("Succeeded 4")
    checker.check()


def find_instance_in_picture(page, checker):
    page.get_by_role("link", name="Order fulfilment").click()
    step = page.get_by_role("link", name="Issue the invoice: 2 open, 2 incidents")
    step.focus()
    refresh(page, "#picture")
    expect(step).to_be_focused()
    page.keyboard.press("Enter")
    expect(page.locator("tbody tr")).to_have_count(2)
    checker.check()
    add_chips(page, "order.id = 10467")
    expect(page.locator("tbody tr")).to_have_count(1)
    page.locator("tbody a").click()
    expect(page.locator("#instance-problems")).to_contain_text(CARRIER_ERROR)
    expect(page.locator("#picture .taken")).to_have_count(4)
    return page.locator("#instance-key").inner_text()


def retry_and_migrate(page, checker, shop):
    page.locator("#variables summary").click()
    page.evaluate("getSelection().selectAllChildren(document.querySelector('.message'))")
    refresh(page, "#timeline")
    expect(page.locator("#variables pre")).to_be_visible()
    assert CARRIER_ERROR in page.evaluate("getSelection().toString()")
    checker.check()
    page.get_by_role("button", name="Retry", exact=True).click()
    expect(page.locator("#instance-repair")).to_have_text("The retry has succeeded.")
    expect(page.locator("#instance-state")).to_have_text("Running")

    shop.deploy((MODELS / "order_fulfilment.bpmn").read_bytes().replace(b"Issue the invoice", b"Send the invoice"))
    page.locator("#more").click()
    page.get_by_role("link", name="Migrate to another version").click()
    checker.check()
    page.get_by_role("button", name="Migrate this instance").click()
    expect(page.locator("#instance-repair")).to_have_text("The migration has succeeded.")
    expect(page.locator("#instance-origin")).to_contain_text("version 2")


def set_missing_variable(ada, checker, shop, cluster):
    page = ada.page
    shop.deploy(WITHOUT_LAYOUT)
    path = f"{cluster}/view/instances/{shop.start('labels')}"
    wait_for(lambda: ada.open(path) or page.get_by_label("postcode").count() or None, seconds=60, what="The incident")
    page.get_by_label("postcode").fill('"20457"')
    page.get_by_role("heading", level=1).click()
    refresh(page, "#timeline")
    checker.check()
    page.get_by_role("button", name="Set and retry").click()
    expect(page.locator("#instance-repair")).to_have_text("The retry has succeeded.")
    expect(page.locator("#variables")).to_contain_text(re.compile(r'postcode\s+"20457"'))


def assert_list_reports_changes_without_moving(ada, checker, shop, cluster):
    page, notice = ada.page, ada.page.get_by_text("This list has changed")
    ada.open(f"{cluster}/view/instances")
    first = page.locator("tbody a").first
    key, place = first.inner_text(), first.bounding_box()
    first.select_text()
    expect(notice).to_be_hidden()
    added = shop.start("labels", postcode="20095")
    expect(notice).to_be_visible()
    assert (page.evaluate("getSelection().toString()"), first.bounding_box()) == (key, place)
    checker.check()
    page.get_by_role("link", name="Refresh").click()
    expect(first).to_have_text(added)


def refresh(page, part):
    """Wait until a refresh has replaced this part."""
    before = page.locator(part).element_handle()
    page.evaluate(REFRESH, "view-age")
    page.wait_for_function("(part) => !part.isConnected", arg=before)


WITHOUT_LAYOUT = b"""<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL"
    xmlns:zeebe="http://camunda.org/schema/zeebe/1.0">
  <process id="labels" isExecutable="true">
    <startEvent id="start"/>
    <sequenceFlow id="flow" sourceRef="start" targetRef="print"/>
    <serviceTask id="print"><extensionElements><zeebe:taskDefinition type="=postcode"/></extensionElements>
    </serviceTask>
  </process>
</definitions>"""
