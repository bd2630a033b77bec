"""A new user's path through the console, in a real browser."""

from __future__ import annotations

import re

import pytest
from playwright.sync_api import expect

from tests.e2e.page_checks import PageChecker
from tests.e2e.stack import Stack
from tools.screenshots.tour import BrowserUser, browser

pytestmark = [pytest.mark.browser, pytest.mark.engine]

FIRST_LOAD_BYTES = 150 * 1024


@pytest.mark.timeout(900)
def test_from_sign_up_to_the_environment_file(stack: Stack) -> None:
    with browser() as context:
        ada = BrowserUser(context.pages[0], stack.public_url)
        checker = PageChecker(ada)
        checker.crawl("/accounts/login/")
        ada.sign_up()
        checker.check()
        ada.read_mail()
        checker.check()
        ada.confirm()
        checker.check()
        ada.create_organization("Harbour Coffee")
        owner = stack.customer_with(context.cookies())
        checker.check()
        ada.preview_cluster("orders")
        checker.check()
        cluster_id = ada.create_cluster()
        checker.check()
        # The operation's page keeps its steps. The cluster's page shows them only while it is in progress.
        ada.open("/operations")
        ada.page.locator("a[href^='/operations/']").first.click()
        expect(ada.page.locator("#live")).to_contain_text("Start the engine")
        checker.check()
        ada.open(f"/clusters/{cluster_id}")
        ada.wait_for_phase("healthy")
        expect(ada.page.locator("#endpoint-grpc")).to_be_visible()
        expect(ada.page.locator("#nodes .leads")).to_have_text("Leads 1")
        checker.check()
        assert_first_load_is_light(ada)
        assert_refresh_disturbs_nothing(ada)
        assert_finder_works_by_keyboard(ada, checker)
        assert_bell_is_read_by_keyboard(ada, checker)
        assert_theme_is_remembered(ada)
        env_file = ada.create_credential("order workers")
        checker.check()
        assert re.search(r"^export ZEEBE_ADDRESS='\S+:\d+'$", env_file, re.MULTILINE)
        assert f"export ZEEBE_TOKEN_AUDIENCE='{cluster_id}'" in env_file
        assert re.search(r"^export ZEEBE_CLIENT_SECRET='fps_\w+'$", env_file, re.MULTILINE)
        assert ada.errors == []
        assert_error_clears_on_typing(ada, checker)
        ada.open("/no/such/page")
        checker.check()
        assert checker.findings == []
        ada.page.evaluate("document.body.style.color = 'gray'")
        checker.check()
        assert any("color-contrast" in finding for finding in checker.findings), "axe must be able to find a fault"
    owner.delete_cluster(cluster_id)


def assert_first_load_is_light(newcomer: BrowserUser) -> None:
    page = newcomer.page
    sizes = """() => ["navigation", "resource"].flatMap((type) => performance.getEntriesByType(type))
        .map((entry) => [entry.name, entry.transferSize])"""
    page.context.new_cdp_session(page).send("Network.clearBrowserCache")
    page.goto(page.url)
    first = page.evaluate(sizes)
    assert [size > 0 for name, size in first if ".woff2" in name] == [True]
    assert sum(size for _, size in first) < FIRST_LOAD_BYTES, first
    page.goto(page.url)
    assert [name for name, size in page.evaluate(sizes) if "/static/" in name and size] == []


def assert_refresh_disturbs_nothing(newcomer: BrowserUser) -> None:
    page, endpoint = newcomer.page, newcomer.page.locator("#endpoint-grpc")
    refresh = "htmx.ajax('GET', `${location.pathname}/live`, {source: '#live', target: '#live', swap: 'outerHTML'})"
    places = "[...document.querySelectorAll('[id^=live]')].map((part) => part.getBoundingClientRect().toJSON())"
    expect(page.locator("#gauge-disk")).to_be_visible()
    page.locator("#to-operations").focus()
    history, before = page.locator("#live-history").element_handle(), page.evaluate(places)
    page.evaluate("getSelection().selectAllChildren(document.getElementById('endpoint-grpc'))")
    page.evaluate(refresh)
    assert not history.evaluate("part => part.isConnected"), "a selection must not stop the other parts"
    assert page.evaluate("getSelection().toString()").strip() == endpoint.inner_text()
    assert page.evaluate(places) == before
    expect(page.locator("#to-operations")).to_be_focused()
    expect(page.get_by_role("button", name="Copy the endpoint")).to_be_visible()

    page.locator("#more").press("Enter")
    page.keyboard.press("ArrowDown")
    page.evaluate(refresh)
    expect(page.locator("#live .menu[open] a").first).to_be_focused()
    page.keyboard.press("Escape")
    expect(page.locator("#more")).to_be_focused()

    page.get_by_role("switch", name="Live updates").click()
    history = page.locator("#live-history").element_handle()
    page.evaluate(refresh)
    assert history.evaluate("part => part.isConnected")


def assert_finder_works_by_keyboard(newcomer: BrowserUser, checker: PageChecker) -> None:
    page, overview = newcomer.page, newcomer.page.url
    page.keyboard.press("Control+k")
    expect(page.locator("#matches a").first).to_contain_text("orders")
    checker.check()
    page.keyboard.type("audit")
    page.keyboard.press("Enter")
    expect(page.get_by_role("heading", level=1)).to_have_text("Audit")
    page.wait_for_load_state()
    page.keyboard.press("Control+k")
    expect(page.locator("#matches a").first).to_contain_text("orders")
    page.keyboard.press("ArrowDown")
    page.keyboard.press("Enter")
    page.wait_for_url(overview)


def assert_bell_is_read_by_keyboard(newcomer: BrowserUser, checker: PageChecker) -> None:
    page, count = newcomer.page, newcomer.page.locator("#unread")
    expect(count).to_have_text("1 unread")
    page.locator("#bell").press("Enter")
    expect(page.locator(".notifications .unread")).to_contain_text("orders: “Create” is complete")
    checker.check()
    page.keyboard.press("ArrowDown")
    page.keyboard.press("Enter")
    expect(count).to_be_empty()
    expect(page.locator(".notifications li:not(.unread)")).to_have_count(1)
    expect(page.get_by_role("button", name="Mark all as read")).to_be_focused()
    page.keyboard.press("Escape")


def assert_theme_is_remembered(newcomer: BrowserUser) -> None:
    page = newcomer.page
    for scheme in ("dark", "light dark"):
        page.locator("#account-menu").click()
        page.get_by_role("button", name="Switch light or dark").click()
        page.reload()
        expect(page.locator("html")).to_have_css("color-scheme", scheme)


def assert_error_clears_on_typing(newcomer: BrowserUser, checker: PageChecker) -> None:
    newcomer.open("/clusters/new")
    page, errors = newcomer.page, newcomer.page.locator(".error, [aria-invalid]")
    page.get_by_role("button", name="Create cluster").click()
    expect(errors).to_have_count(2)
    checker.check()
    page.get_by_label("Name").fill("payments")
    expect(errors).to_have_count(0)
