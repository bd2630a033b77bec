"""Runs the sample shop in a real browser, corrects one of its payments, and removes it."""

from playwright.sync_api import expect


def run_and_remove_sample(ada, cluster_id, checker):
    page, view = ada.page, f"/clusters/{cluster_id}/view"
    ada.open(f"{view}/sample")
    page.get_by_role("button", name="Run the sample").click()
    expect(page.locator("#next-step")).to_have_text("Open order A-1007")
    ada.open(f"/clusters/{cluster_id}")
    expect(page.locator("#view-main")).to_contain_text("The carrier does not answer")
    ada.open(f"{view}/attention")
    page.locator("li", has_text="flowplane-sample-paid").get_by_role("link", name="Publish").click()
    page.get_by_role("link", name="A-1004").click()
    checker.check()
    page.get_by_role("button", name="Publish message").click()
    expect(page.locator("#waiting-steps")).to_contain_text("Ship the parcel")
    checker.check()
    ada.open(f"{view}/sample/remove")
    page.get_by_role("button", name="Remove sample").click()
    expect(page.locator("main")).to_contain_text("The sample shop was removed")
