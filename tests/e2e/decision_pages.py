"""Walks through the tabs on a desktop and a phone, from a problem to a decision's rules."""

from playwright.sync_api import expect

from tests.decision_models import DECISIONS, GOLD, PRICING


def check_tabs_and_decisions(ada, checker, cluster_id):
    page, shop = ada.page, ada.connect_shop(cluster_id, "pricing")
    shop.deploy(DECISIONS.format(id="price").encode(), suffix="dmn")
    shop.deploy(PRICING.format(id="price").encode())
    key = shop.start("price", total=150, **GOLD)
    ada.open(f"/clusters/{cluster_id}/view/instances/{key}")
    page.get_by_role("link", name="Show the decision’s rules").click()
    expect(page.locator("tr.matched")).to_have_count(2)
    expect(page.locator(".tab-count .waits")).to_be_visible(timeout=60_000)
    checker.check()
    variables = page.get_by_label("Variables")
    variables.fill(variables.input_value().replace("150", "300"))
    page.get_by_role("button", name="Try decision").click()
    expect(page.locator("#outcome")).to_have_text("Result: 274")
    checker.check()

    desktop, tabs = page.viewport_size, page.get_by_role("navigation", name="Pages of the cluster")
    page.set_viewport_size({"width": 390, "height": 844})
    expect(tabs.get_by_role("link")).to_contain_text(["Processes", "Problems", "Tasks", "Activity", "Settings"])
    assert tabs.evaluate("(it) => it.scrollWidth <= it.clientWidth")
    expect(page.locator("#organization-menu")).to_be_hidden()
    expect(page.locator(".stage-badge")).to_be_in_viewport()
    page.locator("nav.tab-pages summary", has_text="Decisions").click()
    page.get_by_role("link", name="Decision results").click()
    expect(page.locator("tr", has_text=key)).to_contain_text("Failed")
    page.set_viewport_size(desktop)
