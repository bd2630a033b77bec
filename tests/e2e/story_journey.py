"""Finds an order by its number, and goes through its steps with the slider."""

import re

from playwright.sync_api import expect

from tests.e2e.encrypted_variables import KEY, SECRET, encrypt_as_documented, use_key
from tests.views import MODEL


def follow_story(ada, cluster_id, checker, folder):
    page, shop = ada.page, ada.connect_shop(cluster_id)
    output = '<zeebe:ioMapping><zeebe:output source="=&quot;removed&quot;" target="holder"/></zeebe:ioMapping>'
    shop.deploy(
        MODEL.format(process_id="story", revision=1).replace('type="story"/>', f'type="story"/>{output}').encode()
    )
    shop.start("story", order="S-4711", holder=encrypt_as_documented(folder), amount=5)
    shop.work("story", "packer", 1, failure="Out of boxes\n  at pack (packer.py:7)")
    ada.open(f"/clusters/{cluster_id}/view/performance/story")
    page.get_by_role("link", name="Set a target time").click()
    page.locator("#id_target_ms").fill("2 days")
    checker.check()
    page.get_by_role("button", name="Save settings").click()
    expect(page.locator(".headline")).to_contain_text("Within 2 d")
    checker.check()
    ada.open(f"/clusters/{cluster_id}/view/processes/story?column=amount,holder")
    checker.check()
    page.get_by_role("link", name="Choose business key").click()
    page.get_by_label("Variable").fill("order")
    page.get_by_role("button", name="Preview").click()
    expect(page.locator("#key-samples")).to_contain_text("S-4711")
    checker.check()
    page.get_by_role("button", name="Save business key").click()
    page.get_by_role("link", name="S-4711").click()
    expect(page.locator("h1")).to_have_text("S-4711")
    page.get_by_role("button", name="Retry", exact=True).click()
    shop.work("story", "packer", 1)
    expect(page.locator("#slider")).to_have_attribute("max", "4", timeout=60_000)

    page.get_by_text("Decode encrypted values").click()
    use_key(page, KEY.hex())
    for _ in range(2):
        page.get_by_role("slider").press("ArrowLeft")
    expect(page.locator("#slider-label")).to_have_text("As of step 2 of 3: work")
    expect(page.locator("[data-element=check]")).to_have_class(re.compile("later"))
    for text in (SECRET, "removed", "1. Failed", "2. Completed", "Retried by"):
        expect(page.locator("#step")).to_contain_text(text)
    expect(page.locator("#variables")).to_contain_text(SECRET)
    expect(page).to_have_url(re.compile(r"\?at=2&beside="))
    checker.check()
    page.locator("#variables summary").click()
    page.get_by_role("slider").press("End")
    expect(page.locator("#variables")).to_contain_text("removed")
    expect(page.locator("#step")).to_be_empty()
