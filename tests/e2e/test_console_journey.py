"""A new user's path through the console, in a real browser."""

from __future__ import annotations

import re

import pytest
from playwright.sync_api import expect

from embedded.screenshots import DESKTOP, PHONE, BrowserUser, browser
from tests.e2e.stack import Stack

pytestmark = [pytest.mark.browser, pytest.mark.stack, pytest.mark.engine]


def assert_fits(newcomer: BrowserUser) -> None:
    """Assert that the page fits both a phone and a desktop screen."""
    for size in (PHONE, DESKTOP):
        assert newcomer.overflow(size) <= 0, f"{newcomer.page.url} is wider than {size[0]} pixels"


@pytest.mark.timeout(900)
def test_from_sign_up_to_the_environment_file(stack: Stack) -> None:
    with browser() as context:
        ada = BrowserUser(context.pages[0], stack.public_url)
        ada.sign_up()
        assert_fits(ada)
        ada.read_mail()
        assert_fits(ada)
        ada.confirm()
        assert_fits(ada)
        ada.create_organization("Harbour Coffee")
        assert_fits(ada)
        ada.preview_cluster("orders")
        assert_fits(ada)
        cluster_id = ada.create_cluster()
        assert_fits(ada)
        # The operation's page keeps its steps. The cluster's page shows them only while it is in progress.
        ada.open("/operations")
        ada.page.locator("a[href^='/operations/']").first.click()
        expect(ada.page.locator("#live")).to_contain_text("Start the engine")
        assert_fits(ada)
        ada.open(f"/clusters/{cluster_id}")
        ada.wait_for_phase("healthy")
        expect(ada.page.locator("#endpoint-grpc")).to_be_visible()
        assert_fits(ada)
        assert_selection_survives_refresh(ada)
        env_file = ada.create_credential("order workers")
        assert_fits(ada)
        assert re.search(r"^export ZEEBE_ADDRESS='\S+:\d+'$", env_file, re.MULTILINE)
        assert f"export ZEEBE_TOKEN_AUDIENCE='{cluster_id}'" in env_file
        assert re.search(r"^export ZEEBE_CLIENT_SECRET='fps_\w+'$", env_file, re.MULTILINE)
        visit_other_pages(ada, cluster_id)
        assert ada.errors == []
        assert_error_clears_on_typing(ada)


def assert_selection_survives_refresh(newcomer: BrowserUser) -> None:
    page, endpoint = newcomer.page, newcomer.page.locator("#endpoint-grpc")
    page.evaluate("getSelection().selectAllChildren(document.getElementById('endpoint-grpc'))")
    page.evaluate("htmx.ajax('GET', `${location.pathname}/live`, {target: '#live', swap: 'outerHTML'})")
    assert page.evaluate("getSelection().toString()").strip() == endpoint.inner_text()
    expect(page.get_by_role("button", name="Copy the endpoint")).to_be_visible()


def assert_error_clears_on_typing(newcomer: BrowserUser) -> None:
    newcomer.open("/clusters/new")
    page, errors = newcomer.page, newcomer.page.locator(".invalid-feedback, .is-invalid")
    page.get_by_role("button", name="Create cluster").click()
    expect(errors).to_have_count(2)
    page.wait_for_load_state()
    page.get_by_label("Name").fill("payments")
    expect(errors).to_have_count(0)


def visit_other_pages(newcomer: BrowserUser, cluster_id: str) -> None:
    """Assert that every other page a new user can reach renders and fits the screen."""
    cluster = f"/clusters/{cluster_id}"
    for path in (
        "/clusters",
        f"{cluster}/connect",
        f"{cluster}/settings",
        f"{cluster}/suspend",
        f"{cluster}/revoke-access",
        f"{cluster}/resize",
        f"{cluster}/upgrade",
        f"{cluster}/backups",
        f"{cluster}/delete",
        f"{cluster}/credentials",
        "/backups",
        "/operations",
        "/members",
        "/api-credentials",
        "/audit",
        "/organization",
        "/organizations/new",
        "/accounts/password/change/",
        "/accounts/email/",
        "/accounts/sessions/",
        "/accounts/2fa/",
    ):
        newcomer.open(path)
        expect(newcomer.page.get_by_role("heading", level=1)).to_be_visible()
        assert_fits(newcomer)
