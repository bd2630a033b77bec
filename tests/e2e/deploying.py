"""Drops models into the console in a real browser, and follows them to their download."""

import json

from playwright.sync_api import expect

from embedded.http_client import wait_for
from tests.replay_models import AMOUNTS, BROKEN_CONDITION, write_claims, write_first_version
from tests.views import MODEL
from tools.bench.first_work import DROP_FILES

_FORM = {"id": "parcel", "type": "default", "components": [{"type": "textfield", "key": "zip", "label": "Postcode"}]}


def drop_preview_and_download(ada, cluster_id, checker):
    page, view, model = ada.page, f"/clusters/{cluster_id}/view", MODEL.format(process_id="parcels", revision="ü")
    ada.open(f"{view}/deploy")
    page.evaluate(DROP_FILES, [["large.bpmn", model, 20_000_000]])
    expect(page.get_by_role("alert")).to_contain_text("at most 100 files and 4 MB")
    with page.expect_navigation():
        broken = model.replace('type="check"', "")
        page.evaluate(DROP_FILES, [["parcels.bpmn", broken, 0], ["parcel.form", json.dumps(_FORM), 0]])
    page.locator("[data-element=check].is-error").click()
    expect(page.locator(":target")).to_contain_text("job type")
    _choose(page, model.encode())
    page.get_by_role("button", name="Deploy 2 files").click()
    page.get_by_role("link", name="Deploy more files").click()

    # More than a text field may have.
    content = model.replace("P1D", "P2D").ljust(500_000).encode("utf-16")
    _choose(page, content)
    expect(page.locator("ins")).to_have_text("P2D")
    checker.check()
    page.get_by_role("button", name="Deploy 1 file").click()
    page.get_by_role("heading", name="Deployed").wait_for()
    ada.open(f"{view}/deployments?name=parcel")
    with page.expect_download() as download:
        page.get_by_role("link", name="Download").first.click()
    assert (download.value.suggested_filename, download.value.path().read_bytes()) == ("parcels.bpmn", content)
    checker.check()
    page.get_by_role("link", name="parcel", exact=True).click()
    page.frame_locator("iframe").get_by_label("Postcode").wait_for()


def replay_and_deploy(ada, customer, cluster_id, checker):
    page, view = ada.page, f"/clusters/{cluster_id}/view"
    customer.api("POST", f"{view}/deployments", {"files": write_first_version("claims")})
    for amount in AMOUNTS:
        start = {"process_id": "claims", "business_key": f"C-{amount}", "variables": {"amount": amount}}
        customer.api("POST", f"{view}/instances", start)

    def have_ended():
        return len(customer.api("GET", f"{view}/instances?process=claims&state=completed")["items"]) == len(AMOUNTS)

    wait_for(lambda: have_ended() or None, seconds=60, what="The claims")
    ada.open(f"{view}/deploy")
    _choose(page, write_claims("claims", BROKEN_CONDITION, has_worker=True).encode())
    with page.expect_navigation():
        page.get_by_role("button", name="Replay instances").click()
    expect(page.locator(".outcome")).to_contain_text("3 of 10 would take another path")
    checker.check()
    page.locator("[data-element=review].is-unknown").click()
    expect(page.locator(":target")).to_contain_text("C-1000")
    page.get_by_role("button", name="Deploy 1 file").click()
    page.get_by_role("heading", name="Deployed").wait_for()


def _choose(page, content):
    page.wait_for_load_state()
    with page.expect_navigation():
        page.get_by_label("Choose files").set_input_files(
            {"name": "parcels.bpmn", "mimeType": "text/xml", "buffer": content}
        )
