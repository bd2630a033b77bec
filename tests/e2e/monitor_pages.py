"""The pages of monitors in a real browser, from the request that the empty page offers to a stuck case."""

import os
import subprocess

from playwright.sync_api import expect

from tests.views import ORDER_MODEL


def walk_monitors(ada, checker, shop, cluster_id, folder):
    page, view = ada.page, f"/clusters/{cluster_id}/view"
    ada.open(f"/clusters/{cluster_id}")
    (folder / "cluster.env").write_text(ada.create_credential("events"))
    ada.open(f"{view}/monitors")
    checker.check()
    request, bare = page.locator("#event-request").inner_text(), {"PATH": os.environ["PATH"], "HOME": str(folder)}
    subprocess.run(["sh", "-ec", request], cwd=folder, env=bare, check=True, timeout=120)
    page.get_by_role("link", name="Create monitor").click()
    page.get_by_label("Name").fill("First")
    page.get_by_label("shop.order.placed").check()
    checker.check()
    page.get_by_role("button", name="Create monitor").click()
    expect(page.get_by_role("heading", level=1)).to_have_text("First")

    ada.watch_shop(cluster_id, shop)
    expect(page.locator("#monitor-first")).to_contain_text("shop.order.placed")
    checker.check()
    page.get_by_role("link", name="Orders, choreographed", exact=True).click()
    page.get_by_text("Show the graph as tables").click()
    assert page.evaluate(TEXTS_OUTSIDE_THEIR_BOXES) == []
    checker.check()
    page.locator(".activity.held").first.press("Enter")
    checker.check()
    page.locator("tbody a").first.click()
    expect(page.get_by_text("This case is stuck")).to_be_visible()
    checker.check()
    ada.open(f"{view}/monitors/orders-choreographed/comparison")
    page.get_by_label("BPMN file").set_input_files({"name": "a.bpmn", "mimeType": "text/xml", "buffer": ORDER_MODEL})
    page.get_by_role("button", name="Upload model").click()
    expect(page.get_by_role("heading", name="Deviations")).to_be_visible()
    checker.check()
    for path in ("events", "monitors/orders-choreographed/variants"):
        ada.open(f"{view}/{path}")
        checker.check()


TEXTS_OUTSIDE_THEIR_BOXES = """[...document.querySelectorAll("figure .activity text")].filter((text) => {
  const { x, width } = text.getBBox();
  return x + width > text.parentNode.querySelector("rect").getBBox().width;
}).map((text) => text.textContent)"""
