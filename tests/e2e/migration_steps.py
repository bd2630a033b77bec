"""Migrates an instance in a real browser: maps a step on the two diagrams, and renews its job."""

from playwright.sync_api import expect

from tests.views import MODEL
from tools.bench.first_work import DROP_FILES


def map_renew_and_migrate(ada, cluster_id, checker):
    page = ada.page
    model = MODEL.format(process_id="returns", revision=1).replace("=order", "=1")
    _deploy(ada, cluster_id, model)
    page.get_by_role("link", name="Start", exact=True).click()
    with page.expect_navigation():
        page.get_by_role("button", name="Start instance").click()
    instance_url = page.url
    _deploy(ada, cluster_id, model.replace('"work"', '"inspect"').replace('type="returns"', 'type="inspection"'))
    page.get_by_role("link", name="Migrate instances").click()
    expect(page.locator("#outcome")).to_contain_text("'work' has no counterpart")
    expect(page.get_by_role("button", name="Migrate 1 instance")).to_be_disabled()

    _map(page, "check", "inspect")
    with page.expect_navigation():
        page.get_by_role("button", name="Remove the mapping of check").click()
    _map(page, "work", "inspect")
    expect(page.locator("#mappings tbody tr")).to_have_count(1)
    expect(page.locator("#outcome")).to_contain_text("keeps the job type 'returns'")
    checker.check()

    page.get_by_label("Renew this step").check()
    page.get_by_role("button", name="Migrate 1 instance").click()
    page.get_by_text("Done", exact=True).first.wait_for()
    page.goto(instance_url)
    expect(page.locator("#instance-origin")).to_contain_text("version 2")
    expect(page.locator("main")).to_contain_text("inspection")


def _deploy(ada, cluster_id, model):
    ada.open(f"/clusters/{cluster_id}/view/deploy")
    with ada.page.expect_navigation():
        ada.page.evaluate(DROP_FILES, [["returns.bpmn", model, 0]])
    ada.page.get_by_role("button", name="Deploy 1 file").click()


def _map(page, source, target):
    page.wait_for_load_state()
    page.locator(f"#source [data-element={source}]").click()
    with page.expect_navigation():
        page.locator(f"#target [data-element={target}]").click()
