"""Drive the console in a real browser as a new user, for the browser test and the documentation's screenshots.

`python -m tools.screenshots.tour` retakes the screenshots on a temporary installation. With `--url` it uses a running
demo instead, which keeps the new user and cluster.
"""

from __future__ import annotations

import argparse
import contextlib
import os
import shutil
import sys
import tempfile
import time
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal
from uuid import uuid4

from playwright.sync_api import expect, sync_playwright

from embedded.errors import SetupError
from embedded.http_client import wait_for
from embedded.machine import Machine, prepare_machine, running
from embedded.setup import CHECKOUT
from tools.scratch import free_ports, temporary_home
from tools.screenshots.other_roles import become_operator, open_sample_task
from tools.screenshots.sample_monitors import DEFINITIONS, send_sample_events
from tools.screenshots.sample_month import fill_month
from tools.screenshots.sample_orders import CARRIER_ERROR, SampleShop

if TYPE_CHECKING:
    from collections.abc import Iterator

    from playwright.sync_api import BrowserContext, ConsoleMessage, Page

IMAGES_DIR = CHECKOUT / "docs" / "images"
DESKTOP = (1440, 900)
PHONE = (390, 844)

PHASE_TIMEOUT_MILLISECONDS = 600_000.0

# Pages load slowly while an engine is starting. Playwright's default of 5 s assumes an idle machine.
PAGE_TIMEOUT_MILLISECONDS = 60_000.0

PASSWORD = "a quiet harbour 7"

# Load only the requested pages: no updates, first-run page or telemetry.
_SWITCHES = [
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
]


@contextlib.contextmanager
def browser(scheme: Literal["light", "dark"] = "light", *, locale: str | None = None) -> Iterator[BrowserContext]:
    """Open the machine's Chromium with an empty profile and no window.

    Raises:
        SetupError: it is not installed.
    """
    program = shutil.which("chromium-headless-shell")
    if program is None:
        raise SetupError("Chromium is missing. As root: apt-get install chromium-headless-shell")
    # Chromium's sandbox refuses to work for root.
    switches = [*_SWITCHES, *(["--no-sandbox"] if os.geteuid() == 0 else [])]
    with tempfile.TemporaryDirectory(prefix="flowplane-browser-") as profile, sync_playwright() as playwright:
        context = playwright.chromium.launch_persistent_context(
            profile,
            executable_path=program,
            headless=True,
            timeout=120_000,
            args=switches,
            color_scheme=scheme,
            locale=locale,
            viewport={"width": DESKTOP[0], "height": DESKTOP[1]},
        )
        context.set_default_timeout(PAGE_TIMEOUT_MILLISECONDS)
        expect.set_options(timeout=PAGE_TIMEOUT_MILLISECONDS)
        with contextlib.closing(context):
            yield context


@dataclass
class BrowserUser:
    """A new user of the console. Collects the browser's errors and warnings."""

    page: Page
    public_url: str
    email: str = field(default_factory=lambda: f"ada-{uuid4().hex[:6]}@example.com")
    errors: list[str] = field(default_factory=list)
    arrived_at: float = field(default_factory=time.monotonic)

    def __post_init__(self) -> None:
        self.page.on("console", self._record_error)
        self.page.on("pageerror", lambda error: self.errors.append(f"{self.page.url}: {error}"))
        self.page.on("request", self._record_external_request)

    def open(self, path: str) -> None:
        """Go to a page of the console."""
        self.page.goto(f"{self.public_url}{path}")

    def sign_up(self) -> None:
        """Submit the sign-up form."""
        self.open("/accounts/signup/")
        self.page.get_by_label("Email").fill(self.email)
        self.page.get_by_label("Password").fill(PASSWORD)
        self._press("Sign up")

    def read_mail(self) -> None:
        """Wait for the mail in the demo's mailbox."""
        self.page.get_by_role("link", name="Open the demo mailbox").click()
        link = self.page.locator(f"article:has-text('{self.email}') a[href*='/confirm-email/']")
        for _ in range(60):
            if link.count():
                return
            self.page.wait_for_timeout(500)
            self.page.get_by_role("link", name="Refresh").first.click()
        expect(link).to_be_visible()

    def confirm(self) -> None:
        """Open the confirmation link and confirm the address, which also signs in."""
        self.page.locator(f"article:has-text('{self.email}') a[href*='/confirm-email/']").first.click()
        self._press("Only confirm my address")

    def start_with_sample(self, name: str) -> None:
        """Open the confirmation link, and press the button that leads to the sample's diagram."""
        self.page.locator(f"article:has-text('{self.email}') a[href*='/confirm-email/']").first.click()
        self.page.get_by_label("Organization name").fill(name)
        self._press("Create cluster and run the sample")
        expect(self.page.locator("#sample-guide")).to_be_visible(timeout=PHASE_TIMEOUT_MILLISECONDS)

    def create_organization(self, name: str) -> None:
        """Create the first organization."""
        self.page.get_by_label("Organization name").fill(name)
        self._press("Only create the organization")

    def preview_cluster(self, name: str) -> None:
        """Fill in the new cluster form and wait for its preview."""
        self.page.get_by_role("link", name="Create your first cluster").click()
        self.page.get_by_label("Name").fill(name)
        expect(self.page.locator("#preview")).to_contain_text("Start the engine")

    def create_cluster(self) -> str:
        """Create the previewed cluster without the sample, which opens its overview, and return its id."""
        for box in self.page.get_by_label("Start with the sample shop").all():
            box.uncheck()
        # The button applies only a preview that has arrived.
        expect(self.page.locator("#cluster-form.htmx-request")).to_have_count(0)
        self._press("Create cluster")
        expect(self.page.locator("#live[data-phase]")).to_be_visible()
        return self.page.url.rpartition("/")[2]

    def wait_for_phase(self, phase: str) -> None:
        """Wait until the cluster page shows the phase, without reloading it."""
        expect(self.page.locator(f"#live[data-phase='{phase}']")).to_be_visible(timeout=PHASE_TIMEOUT_MILLISECONDS)

    def create_credential(self, name: str) -> str:
        """Create a credential from the cluster page and return its environment file."""
        self.page.locator("nav.tabs").get_by_role("link", name="Settings", exact=True).click()
        pages = self.page.locator("nav.tab-pages")
        pages.get_by_text("Connect and credentials").click()
        pages.get_by_role("link", name="Credentials", exact=True).click()
        self.page.get_by_label("Name").fill(name)
        self._press("Create credential")
        return self.page.locator("#env-file").inner_text()

    def connect_shop(self, cluster_id: str, name: str = "shop") -> SampleShop:
        """Create a credential through the REST API, and connect the sample shop with it."""
        return SampleShop(self._post(f"/clusters/{cluster_id}/credentials", {"name": name})["env"])

    def watch_shop(self, cluster_id: str, shop: SampleShop) -> None:
        """Create the sample monitors of a filled shop, and open their page once it shows a stuck case."""
        send_sample_events(shop)
        for definition in DEFINITIONS:
            self._post(f"/clusters/{cluster_id}/view/monitors", definition)

        def check() -> bool | None:
            self.open(f"/clusters/{cluster_id}/view/monitors")
            is_reading = self.page.get_by_text("Still reading").count()
            return True if self.page.locator(".activity.held").count() and not is_reading else None

        wait_for(check, seconds=120, what="A stuck case", min_pause=2)

    def overflow(self, size: tuple[int, int]) -> int:
        """Resize the viewport and return the page's horizontal overflow in pixels."""
        self.page.set_viewport_size({"width": size[0], "height": size[1]})
        pixels: int = self.page.evaluate("document.documentElement.scrollWidth - document.documentElement.clientWidth")
        return pixels

    def _post(self, path: str, body: dict[str, Any]) -> Any:
        token = next(cookie["value"] for cookie in self.page.context.cookies() if cookie["name"] == "csrftoken")
        return self.page.request.post(
            f"{self.public_url}/api/v1{path}", data=body, headers={"X-CSRFToken": token}
        ).json()

    def _press(self, name: str) -> None:
        self.page.get_by_role("button", name=name, exact=True).click()

    def _record_error(self, message: ConsoleMessage) -> None:
        # htmx logs this when a click leaves the page during a poll. A failed request also logs its cause.
        is_cancelled = message.text.startswith("htmx: htmx:error: Failed to fetch")
        if message.type in ("error", "warning") and not is_cancelled:
            self.errors.append(f"{self.page.url}: {message.text}")

    def _record_external_request(self, request: Any) -> None:
        if not request.url.startswith((self.public_url, "data:", "blob:")):
            self.errors.append(f"{self.page.url}: requests {request.url}")


@dataclass(frozen=True)
class ScreenshotWriter:
    """Saves screenshots to a folder."""

    folder: Path

    def capture(self, page: Page, name: str, size: tuple[int, int]) -> None:
        """Save a screenshot at this viewport size."""
        page.set_viewport_size({"width": size[0], "height": size[1]})
        page.wait_for_timeout(300)
        expect(page.locator(".htmx-request")).to_have_count(0)
        page.screenshot(path=self.folder / f"{name}.png", animations="disabled")


def take_screenshots(public_url: str, folder: Path, machine: Machine | None = None) -> None:
    """Take the documentation's screenshots at this URL. The usage and the operator site need the machine."""
    folder.mkdir(parents=True, exist_ok=True)
    writer = ScreenshotWriter(folder)
    with browser() as context:
        ada = BrowserUser(context.pages[0], public_url, email="ada@example.com")
        ada.sign_up()
        ada.read_mail()
        ada.confirm()
        ada.create_organization("Harbour Coffee")
        ada.preview_cluster("orders")
        ada.page.locator("#size > summary").click()
        writer.capture(ada.page, "new-cluster", DESKTOP)
        cluster_id = ada.create_cluster()
        ada.wait_for_phase("healthy")
        shop = ada.connect_shop(cluster_id)
        shop.fill()
        ada.page.reload()
        expect(ada.page.locator("#view-main")).to_contain_text(CARRIER_ERROR)
        # The medians follow the other figures by some seconds.
        expect(ada.page.locator("a[id^='performance-']")).to_have_count(2)
        writer.capture(ada.page, "cluster", DESKTOP)
        ada.page.get_by_role("link", name="Order fulfilment", exact=True).click()
        writer.capture(ada.page, "process", DESKTOP)
        ada.page.get_by_role("link", name="Performance", exact=True).click()
        expect(ada.page.locator("#median")).to_be_visible()
        writer.capture(ada.page, "performance", (DESKTOP[0], 1400))
        ada.page.go_back()
        ada.page.locator("tr", has_text=CARRIER_ERROR).get_by_role("link").first.click()
        writer.capture(ada.page, "instance", (DESKTOP[0], 1000))
        if machine is not None:
            fill_month(machine, cluster_id)
            ada.open("/usage")
            expect(ada.page.locator("#net")).to_be_visible()
            writer.capture(ada.page, "usage", DESKTOP)
        ada.open(f"/clusters/{cluster_id}/view/attention")
        writer.capture(ada.page, "problems", DESKTOP)
        ada.watch_shop(cluster_id, shop)
        writer.capture(ada.page, "monitors", (DESKTOP[0], 1200))
        open_sample_task(ada.page, shop, f"{public_url}/clusters/{cluster_id}")
        writer.capture(ada.page, "task", (DESKTOP[0], 800))
        if machine is not None:
            become_operator(ada.page, machine, ada.email, PASSWORD)
            ada.open(f"/operator/provisioning/cluster/{cluster_id}/change/")
            writer.capture(ada.page, "operator", DESKTOP)
    if ada.errors:
        raise SetupError("The browser reported errors: " + "; ".join(ada.errors))


@contextlib.contextmanager
def temporary_installation() -> Iterator[Machine]:
    """Run an empty temporary installation."""
    with temporary_home() as home:
        machine = prepare_machine(home, free_ports())
        with running(machine, lambda title: contextlib.nullcontext(print(title))):
            yield machine


def main() -> int:
    """Take the screenshots. On failure, print the reason and return 1."""
    parser = argparse.ArgumentParser(prog="python -m tools.screenshots.tour", description=__doc__)
    parser.add_argument("--url", help="a running demo's URL, such as http://localhost:8080")
    parser.add_argument("--into", type=Path, default=IMAGES_DIR, help="the folder for the screenshots")
    options = parser.parse_args()
    source = contextlib.nullcontext() if options.url else temporary_installation()
    try:
        with source as machine:
            take_screenshots(machine.ports.public_url if machine else options.url, options.into, machine)
    except SetupError as error:
        print(error, file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
