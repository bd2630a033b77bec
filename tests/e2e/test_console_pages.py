"""Every page of the console, in a real browser. The tests share a member and her cluster."""

from __future__ import annotations

from contextlib import contextmanager

import pytest
from playwright.sync_api import expect

from tests.closing.steps import unzip
from tests.e2e.notice_pages import check_notice_pages, check_token_pages
from tests.e2e.page_checks import PageChecker
from tests.e2e.rare_pages import check_former_engine_pages, check_second_factor_pages
from tests.receiver import serve
from tools.screenshots.tour import PASSWORD, PHASE_TIMEOUT_MILLISECONDS, BrowserUser, browser

# A test checks dozens of pages, and beside the other suites the browser gets only a fraction of a core.
pytestmark = [pytest.mark.browser, pytest.mark.engine, pytest.mark.timeout(2400)]


@pytest.fixture(scope="module")
def ada(stack):
    with browser() as context:
        ada = BrowserUser(context.pages[0], stack.public_url)
        ada.sign_up()
        ada.read_mail()
        ada.confirm()
        ada.create_organization("Harbour Coffee")
        yield ada


@pytest.fixture(scope="module")
def cluster_id(ada):
    """The id of a cluster with a credential, a backup and an archive."""
    ada.preview_cluster("orders")
    cluster_id = ada.create_cluster()
    ada.wait_for_phase("healthy")
    ada.open(f"/clusters/{cluster_id}/credentials")
    ada.page.get_by_label("Name", exact=True).fill("shop")
    ada.page.get_by_role("button", name="Create credential").click()
    ada.open(f"/clusters/{cluster_id}/backups")
    ada.page.get_by_role("button", name="Back up now").click()
    ada.open("/backups")
    expect(ada.page.locator("#backup-rows")).to_contain_text("Completed", timeout=PHASE_TIMEOUT_MILLISECONDS)
    ada.open(f"/clusters/{cluster_id}/archive")
    ada.page.get_by_role("button", name="Save setting").click()
    ada.wait_for_phase("healthy")
    return cluster_id


@pytest.fixture(scope="module")
def operator(stack):
    return stack.operator()


@contextmanager
def as_operator(ada, operator):
    context, own = ada.page.context, ada.page.context.cookies()
    ada.page.goto("about:blank")
    context.add_cookies(
        [{"name": it.name, "value": it.value, "url": ada.public_url} for it in operator._session.cookies]
    )
    try:
        yield
    finally:
        ada.page.goto("about:blank")
        context.add_cookies(own)


def preview_action(ada, path):
    ada.open(f"/operator/{path}/")
    ada.page.get_by_label("Reason").fill("Ticket 7")
    ada.page.get_by_role("button", name="Preview").click()


@pytest.fixture
def checker(ada):
    checker = PageChecker(ada)
    yield checker
    errors, ada.errors = ada.errors, []
    assert (checker.findings, errors) == ([], [])


def test_pages_of_a_cluster(ada, checker, cluster_id):
    cluster = f"/clusters/{cluster_id}"
    checker.crawl(cluster, f"{cluster}/upgrade", follows=lambda link: link.startswith(cluster))
    assert {"/clusters/*/view/monitors", "/clusters/*/credentials/*/revoke"} <= checker.checked


def test_pages_for_automation(ada, checker):
    page, device = ada.page, {"client_id": "flowplane-cli"}
    started = page.request.post(f"{ada.public_url}/oauth/device_authorization", form=device).json()
    page.goto(started["verification_uri_complete"])
    checker.check()
    page.get_by_role("button", name="Confirm login").click()
    expect(page.get_by_role("button", name="Revoke login")).to_be_visible()
    with serve() as receiver:
        ada.open("/webhooks")
        page.get_by_label("Name").fill("on-call")
        page.get_by_label("URL").fill(receiver.url)
        page.get_by_label("Invoice overdue").check()
        page.get_by_role("button", name="Create webhook").click()
        page.get_by_role("link", name="Done").click()
        page.get_by_role("button", name="Send a test").click()
        expect(page.locator("#live")).to_contain_text("Delivered", timeout=PHASE_TIMEOUT_MILLISECONDS)


def test_pages_of_an_organization_and_an_account(ada, checker, cluster_id):
    page = ada.page
    ada.open("/api-credentials")
    page.get_by_label("Name").fill("deployments")
    page.get_by_label("View clusters").check()
    page.get_by_role("button", name="Create credential").click()
    checker.check()
    ada.open("/members")
    page.get_by_label("E-mail address").fill(f"guest-{ada.email}")
    page.get_by_role("button", name="Send invitation").click()
    ada.open("/accounts/2fa/totp/activate/")
    checker.check()
    page.get_by_label("Password").fill(PASSWORD)
    page.get_by_role("button", name="Confirm").click()
    page.wait_for_url("**/totp/activate/")
    operation = page.request.get(f"{ada.public_url}/api/v1/operations").json()["items"][0]["id"]
    member = page.request.get(f"{ada.public_url}/api/v1/members").json()["items"][0]["id"]
    ada.open("/mailbox")
    invitation = page.locator(f"article:has-text('guest-{ada.email}') a").first.inner_text()
    # Nothing links to these pages for this user.
    unlinked = (
        invitation.removeprefix(ada.public_url),
        f"/operations/{operation}/force",
        f"/members/{member}/remove",
        f"/members/{member}/transfer",
        "/accounts/logout/",
    )
    # So far this page has been checked only with the new secret on it.
    checker.checked.remove("/api-credentials")
    checker.crawl("/clusters", *unlinked, follows=lambda link: not link.startswith(f"/clusters/{cluster_id}"))
    assert {"/audit", "/backups/*/restore", "/accounts/2fa/"} <= checker.checked


def test_pages_of_a_point_in_time(ada, checker, cluster_id):
    page = ada.page
    page.context.new_cdp_session(page).send("Emulation.setTimezoneOverride", {"timezoneId": "Asia/Tokyo"})
    ada.open("/clusters")  # This page reports the zone.
    ada.open(f"/clusters/{cluster_id}/backups")
    latest = page.locator("#archive-range a").last
    expect(latest).to_contain_text("UTC+9", timeout=PHASE_TIMEOUT_MILLISECONDS)
    checker.check()
    latest.click()
    expect(page.get_by_label("Date and time (Asia/Tokyo)")).to_be_visible()
    checker.check()
    page.get_by_role("link", name="Restore to this time").click()
    checker.check()


def test_pages_of_the_operator_site(ada, checker, operator, cluster_id):
    page = ada.page
    with as_operator(ada, operator):
        ada.open(f"/operator/provisioning/cluster/{cluster_id}/change/")
        page.get_by_role("button", name="Read figures and logs").click()
        expect(page.locator("#nodes")).to_contain_text("INFO log_read")
        checker.check()
        page.get_by_role("link", name="Restart").click()
        page.get_by_label("Reason").fill("Ticket 7")
        page.get_by_role("button", name="Preview").click()
        checker.check()
        tabs = [link.get_attribute("href") for link in page.locator(".tabs a").all()]
        forms = ("/operator/provisioning/region/local/change/", "/operator/billing/pricebook/add/")
        checker.crawl(*tabs, *forms, follows=lambda _: False)
        assert len(checker.checked) == 12
        preview_action(ada, "provisioning/region/local/actions/drain")
        checker.check()


def test_pages_of_operator_tokens_and_notices(ada, checker, operator, cluster_id):
    with as_operator(ada, operator):
        check_token_pages(ada, checker)
        check_notice_pages(ada, checker)


def test_pages_of_maintenance_and_fleet_upgrades(ada, checker, stack, operator, cluster_id):
    rows = f"from tests.provisioning.rows import *; row = Cluster.objects.get(pk='{cluster_id}')"
    stack.manage("system", "shell", "-c", f"{rows}; make_maintenance(row); make_fleet_upgrade(row, 'paused')")
    page = ada.page
    ada.open(f"/clusters/{cluster_id}/maintenance")
    page.get_by_role("button", name="Postpone").click()
    checker.check()
    with as_operator(ada, operator):
        checker.crawl("/operator/provisioning/fleetupgrade/start/", "/operator/upgrades/", follows=lambda _: False)
        page.get_by_role("link", name="Cancel upgrade").click()
        page.get_by_label("Reason").fill("Ticket 7")
        page.get_by_role("button", name="Preview").click()
        page.get_by_role("button", name="Cancel upgrade").click()
        checker.check()


def test_pages_of_a_recovery(ada, checker, stack, operator, cluster_id):
    main = ada.page.locator("main")
    with stack.without("worker", "clock", "watch"), stack.superuser() as database:
        try:
            database.execute("""
                INSERT INTO provisioning_region SELECT copy.* FROM provisioning_region own,
                    json_populate_record(own, '{"slug": "spare", "name": "Spare"}') copy WHERE own.slug = 'local';
                UPDATE provisioning_region SET silent_since = now() WHERE slug = 'local'""")
            with as_operator(ada, operator):
                preview_action(ada, "provisioning/region/local/actions/declare-lost")
                expect(main).to_contain_text("Recovered in “spare”")
                checker.check()
            database.execute("UPDATE provisioning_region SET lost_since = now() WHERE slug = 'local'")
            ada.open(f"/clusters/{cluster_id}/recover")
            expect(main).to_contain_text("may repeat")
            checker.check()
        finally:
            database.execute("""
                DELETE FROM provisioning_region WHERE slug = 'spare';
                UPDATE provisioning_region SET silent_since = NULL, lost_since = NULL""")


def test_pages_of_a_former_engine(ada, checker, stack, cluster_id):
    check_former_engine_pages(ada, checker, stack, cluster_id)


def test_overview_and_menus_during_an_operation(ada, checker, cluster_id):
    """The undo window keeps a deletion open."""
    page = ada.page
    ada.open(f"/clusters/{cluster_id}/delete")
    page.get_by_label("Type the cluster’s name").fill("orders")
    page.get_by_role("button", name="Delete cluster").click()
    expect(page.locator(".way .now")).to_contain_text("undo window", timeout=PHASE_TIMEOUT_MILLISECONDS)
    checker.check()
    for menu in ("#organization-menu", "#account-menu"):
        page.locator(menu).click()
        checker.check()


def test_pages_of_a_closure(ada, checker, operator):
    page = ada.page
    ada.open("/accounts/close")
    checker.check()
    ada.open("/organization/close")
    with page.expect_download() as download:
        page.get_by_role("button", name="Export organization").click()
    (organization,) = unzip(download.value.path().read_bytes())["organization"]
    checker.check()
    page.get_by_label("to confirm").fill(organization["name"])
    page.get_by_role("button", name="Close organization").click()
    expect(page.get_by_role("button", name="Undo closure")).to_be_visible()
    checker.check()
    page.get_by_role("link", name="the report").click()
    checker.check()
    with as_operator(ada, operator):
        ada.open("/operator/tenants/closure/")
        checker.check()
        page.locator("#result_list tbody a").first.click()
        checker.check()
    ada.open("/organization/close")
    page.get_by_role("button", name="Undo closure").click()
    expect(page.locator("main")).to_contain_text("The closure is undone.")
    with as_operator(ada, operator):
        preview_action(ada, f"tenants/organization/{organization['id']}/actions/close")
        expect(page.get_by_role("button", name="Close organization")).to_be_visible()
        checker.check()


def test_pages_of_second_factors(ada, stack):
    """The browser's errors do not count here: the bell may poll just after the sign-out."""
    checker = PageChecker(ada)
    check_second_factor_pages(ada, checker, stack)
    assert checker.findings == []
