"""A new user's path through the console, in a real browser."""

from __future__ import annotations

import re

import pytest
from playwright.sync_api import expect

from embedded.screenshots import PASSWORD, PHASE_TIMEOUT_MILLISECONDS, BrowserUser, browser
from tests.e2e.page_checks import PageChecker
from tests.e2e.rare_pages import check_former_engine_pages, check_second_factor_pages
from tests.e2e.stack import Stack

pytestmark = [pytest.mark.browser, pytest.mark.stack, pytest.mark.engine]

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
        check_other_pages(ada, checker, cluster_id)
        check_point_in_time(ada, checker, cluster_id)
        check_former_engine_pages(ada, checker, stack, cluster_id)
        check_operation_in_progress(ada, checker, cluster_id)
        assert ada.errors == []
        assert_error_clears_on_typing(ada, checker)
        ada.open("/no/such/page")
        checker.check()
        check_second_factor_pages(ada, checker, stack)
        assert checker.findings == []
        ada.page.evaluate("document.body.style.color = 'gray'")
        checker.check()
        assert any("color-contrast" in finding for finding in checker.findings), "axe must be able to find a fault"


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

    page.get_by_role("button", name="Pause live updates").click()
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


def check_other_pages(newcomer: BrowserUser, checker: PageChecker, cluster_id: str) -> None:
    """Add a backup, an archive, an API credential and an invitation, then check every page that a link leads to."""
    page, cluster = newcomer.page, f"/clusters/{cluster_id}"
    newcomer.open(f"{cluster}/backups")
    page.get_by_role("button", name="Back up now").click()
    newcomer.open("/api-credentials")
    page.get_by_label("Name").fill("deployments")
    page.get_by_label("View clusters").check()
    page.get_by_role("button", name="Create credential").click()
    checker.check()
    newcomer.open("/members")
    page.get_by_label("E-mail address").fill(f"guest-{newcomer.email}")
    page.get_by_role("button", name="Send invitation").click()
    newcomer.open("/backups")
    expect(page.locator("#backup-rows")).to_contain_text("Completed", timeout=PHASE_TIMEOUT_MILLISECONDS)
    newcomer.open(f"{cluster}/archive")
    page.get_by_role("button", name="Save setting").click()
    newcomer.wait_for_phase("healthy")
    newcomer.open("/accounts/2fa/totp/activate/")
    checker.check()
    page.get_by_label("Password").fill(PASSWORD)
    page.get_by_role("button", name="Confirm").click()
    page.wait_for_url("**/totp/activate/")
    operation = page.request.get(f"{newcomer.public_url}/api/v1/operations").json()["items"][0]["id"]
    member = page.request.get(f"{newcomer.public_url}/api/v1/members").json()["items"][0]["id"]
    newcomer.open("/mailbox")
    invitation = page.locator(f"article:has-text('guest-{newcomer.email}') a").first.inner_text()
    # Nothing links to these pages for this user and this cluster.
    unlinked = (
        invitation.removeprefix(newcomer.public_url),
        f"{cluster}/upgrade",
        f"/operations/{operation}/force",
        f"/members/{member}/remove",
        f"/members/{member}/transfer",
        "/accounts/logout/",
    )
    # Other states of these pages have been checked.
    checker.checked -= {"/clusters", "/clusters/*/credentials", "/api-credentials"}
    checker.crawl(cluster, *unlinked)
    assert {"/audit", "/backups/*/restore", "/clusters/*/credentials/*/revoke", "/accounts/2fa/"} <= checker.checked


def check_point_in_time(newcomer: BrowserUser, checker: PageChecker, cluster_id: str) -> None:
    page = newcomer.page
    page.context.new_cdp_session(page).send("Emulation.setTimezoneOverride", {"timezoneId": "Asia/Tokyo"})
    newcomer.open("/clusters")  # This page reports the zone.
    newcomer.open(f"/clusters/{cluster_id}/backups")
    latest = page.locator("#archive-range a").last
    expect(latest).to_contain_text("UTC+9", timeout=PHASE_TIMEOUT_MILLISECONDS)
    checker.check()
    latest.click()
    expect(page.get_by_label("Date and time (Asia/Tokyo)")).to_be_visible()
    checker.check()
    page.get_by_role("link", name="Restore to this time").click()
    checker.check()


def check_operation_in_progress(newcomer: BrowserUser, checker: PageChecker, cluster_id: str) -> None:
    """Delete the cluster: the undo window keeps that operation open. Check the overview, and its menus."""
    page = newcomer.page
    newcomer.open(f"/clusters/{cluster_id}/delete")
    page.get_by_label("Type the cluster’s name").fill("orders")
    page.get_by_role("button", name="Delete cluster").click()
    expect(page.locator(".way .now")).to_contain_text("undo window", timeout=PHASE_TIMEOUT_MILLISECONDS)
    checker.check()
    for menu in ("#organization-menu", "#account-menu"):
        page.locator(menu).click()
        checker.check()
