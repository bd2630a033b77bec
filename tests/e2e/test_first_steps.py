"""The first ten minutes in a real browser: from sign-up to a completed process, and from an invitation to its team."""

from __future__ import annotations

import os
import subprocess

import pytest
from playwright.sync_api import expect

from console.samples import CAMUNDA7_SAMPLES
from embedded.http_client import wait_for
from embedded.setup import VENV
from tests.e2e.page_checks import PageChecker
from tools.screenshots.tour import PASSWORD, BrowserUser, browser

pytestmark = [pytest.mark.browser, pytest.mark.engine]


def test_one_button_leads_to_the_samples_diagram_and_three_answers_to_a_size(stack) -> None:
    with browser() as context:
        page = context.pages[0]
        ada = BrowserUser(page, stack.public_url)
        checker = PageChecker(ada)
        ada.sign_up()
        ada.read_mail()
        ada.start_with_sample("Lantern Books")
        cluster_id = page.url.split("/")[4]
        owner = stack.customer_with(context.cookies())
        expect(page.locator("#process-counts")).to_contain_text("6 open")
        checker.check()

        ada.open("/clusters/new")
        page.get_by_role("radio", name="3 replicas").check()
        expect(page.locator("#size-summary")).to_have_text("3 replicas, 640 MiB, 3 nodes")
        page.locator("#memory_mib-4096").press("Space")
        expect(page.locator("#chosen-size")).to_contain_text("resilient-6-4g")
        expect(page.locator("#memory_mib-4096")).to_be_focused()
        expect(page.get_by_role("radio", name="12 nodes")).to_be_disabled()
        checker.check()
        assert ada.errors == []
        assert checker.findings == []
    owner.delete_cluster(cluster_id)


@pytest.mark.timeout(900)
def test_from_sign_up_to_the_first_connection_and_a_colleague(stack, tmp_path) -> None:
    with browser() as context:
        page = context.pages[0]
        ada = BrowserUser(page, stack.public_url)
        checker = PageChecker(ada)
        ada.sign_up()
        ada.read_mail()
        ada.confirm()
        ada.create_organization("Harbour Coffee")
        owner = stack.customer_with(context.cookies())
        ada.preview_cluster("tills")
        cluster_id = ada.create_cluster()
        ada.wait_for_phase("healthy")
        expect(page.locator("main .button.main")).to_contain_text(["Run the sample"])
        page.locator("#to-connect").click()
        page.get_by_role("button", name="Create first credential").click()
        expect(page.locator("#first-env-file")).to_be_visible()
        expect(page.locator("#first-connection")).to_contain_text("No connection yet")
        checker.check()
        assert_each_tab_shows_its_sample(page)

        for name in ("cluster.env", "greet.bpmn", "greet.py"):
            with page.expect_download() as started:
                page.get_by_role("link", name=f"Download {name}").click()
            started.value.save_as(tmp_path / started.value.suggested_filename)
        script = page.locator("#commands-python").inner_text().splitlines()[-2:]
        environment = {"PATH": f"{VENV}/bin:{os.defpath}", "HOME": tmp_path}
        output = subprocess.check_output(["sh", "-ec", "\n".join(script)], cwd=tmp_path, env=environment, timeout=180)
        assert output == b"Hello, Ada!\n"
        expect(page.locator("#first-connection")).to_contain_text("We have seen your first connection")
        expect(page.locator("#first-env-file")).to_be_visible()
        checker.check()
        page.reload()
        expect(page.locator("main")).to_contain_text("Its secret was shown only once")
        expect(page.locator("#first-env-file")).to_have_count(0)
        credentials = page.request.get(f"{stack.public_url}/api/v1/clusters/{cluster_id}/credentials").json()
        assert len(credentials["items"]) == 1

        follow_invitation(ada, f"guest-{ada.email}")
        expect(page.locator("#organization-menu")).to_contain_text("Harbour Coffee")
        expect(page.locator(f"#cluster-{cluster_id}")).to_be_visible()
        assert ada.errors == []
        assert checker.findings == []
    owner.delete_cluster(cluster_id)


def assert_each_tab_shows_its_sample(page) -> None:
    files = {"Java": "Greet.java", "Node.js": "greet.mjs", "Go": "greet.go", "curl": "greet.sh", "Python": "greet.py"}
    for title, name in ({it.title: it.sources[0].name for it in CAMUNDA7_SAMPLES} | files).items():
        page.get_by_role("radio", name=title, exact=True).check()
        expect(page.locator(".languages > div:visible")).to_contain_text(name)


def follow_invitation(host: BrowserUser, email: str) -> None:
    """Invite an address, then open its mail as somebody who has no account."""
    page = host.page
    host.open("/members")
    page.get_by_label("E-mail address").fill(email)
    page.get_by_role("button", name="Send invitation").click()
    expect(page.locator("main")).to_contain_text(email)
    page.goto("about:blank")  # a page whose bell finds no session would reload itself
    page.context.clear_cookies()
    link = page.locator(f"article:has-text('{email}') a[href*='/invitations/']")
    wait_for(lambda: host.open("/mailbox") or link.count() or None, seconds=60, what="The invitation")
    link.click()
    page.get_by_role("link", name="Sign up with this address").click()
    page.get_by_label("Password").fill(PASSWORD)
    page.get_by_role("button", name="Sign up", exact=True).click()
    page.get_by_role("button", name="Accept invitation").click()
