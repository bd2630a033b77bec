"""`make bench NAME=first-work`: from sign-up to a completed instance with a decision and a user task, in a browser."""

from __future__ import annotations

import sys
import time

from playwright.sync_api import expect

from embedded.installing.engine import SOURCE
from embedded.processes import run_as_command
from tools.screenshots.tour import BrowserUser, browser, temporary_installation

GOAL_SECONDS = 180
# Each file is a name, a text, and a length to which that is padded.
DROP_FILES = """(files) => {
  const dataTransfer = new DataTransfer();
  for (const [name, text, size] of files) dataTransfer.items.add(new File([text.padEnd(size)], name));
  document.body.dispatchEvent(new DragEvent("drop", { dataTransfer, bubbles: true, cancelable: true }));
}"""


def main() -> int:
    """Time one newcomer on an empty installation."""
    with temporary_installation() as machine, browser() as context:
        ada = BrowserUser(context.pages[0], machine.ports.public_url)
        ada.sign_up()
        ada.read_mail()
        ada.confirm()
        ada.create_organization("Lantern Books")
        ada.preview_cluster("shop")
        ada.create_cluster()
        ada.wait_for_phase("healthy")
        finish_first_order(ada)
        print(describe_time(ada))
    return 0


def finish_first_order(ada: BrowserUser) -> None:
    """From a new cluster's overview, deploy three files and take an order to its end, by clicks alone."""
    page = ada.page

    def follow(name: str) -> None:
        page.locator("main").get_by_role("link", name=name).first.click()
        page.wait_for_load_state()

    def press(name: str) -> None:
        with page.expect_navigation():
            page.get_by_role("button", name=name, exact=True).click()

    follow("Deploy files")
    page.evaluate(DROP_FILES, _copy_sample())
    page.get_by_role("button", name="Deploy 3 files").wait_for()
    page.wait_for_load_state()
    press("Deploy 3 files")
    follow("Start")
    page.get_by_label("Business key").fill("B-1")
    page.get_by_label("Variables").fill("orderId = B-1\namount = 1200\ncustomer = Grace")
    press("Start instance")
    # Only the decision leads to this task.
    follow("Open task")
    page.frame_locator("main iframe").get_by_label("Approve this order").check()
    press("Complete task")
    for action in ("Publish message", "Complete job"):
        follow(action)
        press(action)
    expect(page.locator("#instance-state")).to_have_text("Completed")


def describe_time(ada: BrowserUser) -> str:
    """Compare the time since a user's arrival with the goal. A script neither reads nor types slowly."""
    seconds = time.monotonic() - ada.arrived_at
    verdict = "met" if seconds <= GOAL_SECONDS else f"missed by {seconds / GOAL_SECONDS - 1:.0%}"
    return f"From sign-up to a completed instance, a script takes {seconds:.0f} s. Goal {GOAL_SECONDS} s: {verdict}."


def _copy_sample() -> list[list[str]]:
    """Under other ids, the sample's files are the user's own."""
    files = sorted((SOURCE / "flowplane_engine/view/actions/manual/sample").glob("sample-*"))
    return [[it.name, it.read_text().replace("flowplane-sample", "book").replace("Sample", "Book")] for it in files]


if __name__ == "__main__":
    sys.exit(run_as_command(main))
