"""An operator's tokens and service notices, and the status page, in a browser."""

import re

from playwright.sync_api import expect

from embedded.http_client import wait_for


def check_token_pages(operator, checker):
    page = operator.page
    operator.open("/operator/tenants/operatortoken/add/")
    checker.check()
    page.get_by_label("Name").fill("script")
    page.locator("input.default").dblclick(delay=30)
    expect(page.locator("input[name=name]")).to_have_count(0)
    checker.check()
    operator.open("/operator/tenants/operatortoken/")
    checker.check()
    page.get_by_role("link", name="script").click()
    checker.check()


def check_notice_pages(operator, checker):
    def is_shown(path, text):
        return text in page.request.get(f"{operator.public_url}{path}").text() or None

    def is_web_operational():
        components = page.request.get(f"{operator.public_url}/status.json").json()["components"]
        return {"console", "tokens"} <= {it["id"] for it in components if it["state"] == "operational"} or None

    page = operator.page
    operator.open("/operator/provisioning/announcement/add/")
    page.get_by_label("Kind").select_option("disruption")
    page.get_by_label("Text").fill("Backups are slow.")
    page.locator("[name=regions][value=local]").check()
    page.get_by_role("button", name="Save", exact=True).click()
    checker.check()
    notice = page.url
    page.get_by_role("link", name="Publish").click()
    page.get_by_role("button", name="Preview").click()
    checker.check()
    page.get_by_role("button", name="Publish notice").click()
    wait_for(lambda: is_shown(f"/mailbox?to={operator.email}", "Backups are slow."), seconds=60, what="The mail")
    wait_for(lambda: is_shown("/status", "Backups are slow."), seconds=60, what="The public notice")
    wait_for(is_web_operational, seconds=120, what="A measurement")
    operator.open("/status")
    checker.check()
    expect(page.locator(".component .health").first).to_have_text("Operational")
    # A static copy that is no longer written.
    old = re.sub(r'data-expires="\d+"', 'data-expires="1"', page.content())
    page.route("**/status?old", lambda route: route.fulfill(body=old, content_type="text/html"))
    operator.open("/status?old")
    expect(page.locator(".component .health").first).to_have_text("Unknown")
    page.goto(notice)
    page.get_by_role("link", name="Post update").click()
    page.get_by_label("Text").fill("They are fast again.")
    page.get_by_label("End the notice now").check()
    page.get_by_role("button", name="Preview").click()
    page.get_by_role("button", name="Post update").click()
    checker.check()
    page.unroute("**/status?old")
