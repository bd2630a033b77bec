"""What the cluster list and the overview load after their page."""

from playwright.sync_api import expect


def read_figures(user, cluster_id, checker):
    page = user.page
    user.open("/clusters")
    expect(page.locator(f"#load-{cluster_id}")).to_contain_text("Memory", timeout=120_000)
    expect(page.locator(f"#cost-{cluster_id}")).to_contain_text("so far this month")
    checker.check()
    page.locator(f"#cluster-{cluster_id}").click()
    page.get_by_role("link", name="24 hours").click()
    expect(page.locator("#view-figures")).to_contain_text("Started per 20 minutes", timeout=60_000)
    expect(page.get_by_role("meter")).to_have_count(2, timeout=60_000)
    checker.check()
