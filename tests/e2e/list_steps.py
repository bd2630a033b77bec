"""Saves a view of a list, and changes an instance without leaving that list."""

from playwright.sync_api import expect

from tests.views import MODEL


def add_chips(page, text):
    with page.expect_navigation():
        page.get_by_label("Search or filter").fill(text)
        page.keyboard.press("Enter")


def stay_in_a_saved_view(ada, checker):
    page = ada.page
    key = ada.deploy(MODEL.format(process_id="parcels", revision=1))
    ada.call("instances", definition_key=key, variables={"order": "o-1"})
    ada.user.open(f"{ada.view}/instances?process=parcels")
    page.get_by_text("Views", exact=True).click()
    page.get_by_label("Name of the view").fill("Open parcels")
    page.get_by_role("button", name="Save view").click()
    expect(link := page.get_by_role("link", name="Open parcels")).to_be_visible()
    ada.user.open(f"{ada.view}/instances")
    page.get_by_text("Views", exact=True).click()
    link.click()
    page.wait_for_url("**/instances?process=parcels")

    page.locator("[form=selection]").check()
    page.get_by_role("button", name="Cancel instances").click()
    expect(dialog := page.get_by_role("dialog", name="1 instance")).to_be_visible()
    checker.check()
    dialog.get_by_role("button", name="Cancel 1 instance").click()
    expect(dialog).to_contain_text("Done")
    dialog.get_by_role("button", name="Close").click()
    expect(page.get_by_text("No instance matches this filter.")).to_be_visible()
    assert page.url.endswith("/instances?process=parcels")


def name_new_process(ada, name):
    """Return the file of a new process with this name."""
    page = ada.page
    ada.user.open(f"{ada.view}/editor?new=bpmn")
    expect(page.locator("#editor-save")).to_be_enabled()
    page.get_by_label("Name of the draft").fill(name)
    page.locator("#editor-save").click()
    expect(page.locator("#draft-state")).to_have_text("Draft saved")
    with page.expect_download() as download:
        page.locator("#editor-download").click()
    return download.value.path().read_text()
