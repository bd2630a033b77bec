"""Takes the user of the screenshots to the pages of an approver and of an operator."""

from __future__ import annotations

import re
import time
from base64 import b32decode
from typing import TYPE_CHECKING

from cryptography.hazmat.primitives.hashes import SHA1
from cryptography.hazmat.primitives.twofactor.totp import TOTP
from playwright.sync_api import Page, expect

from embedded.http_client import wait_for
from embedded.setup import CHECKOUT

if TYPE_CHECKING:
    from embedded.machine import Machine
    from tools.screenshots.sample_orders import SampleShop

_APPROVAL = CHECKOUT / "examples" / "approval"


def open_sample_task(page: Page, shop: SampleShop, cluster_url: str) -> None:
    """Start the approval example, and open its task."""
    for suffix in ("form", "bpmn"):
        shop.deploy((_APPROVAL / f"approval.{suffix}").read_bytes(), suffix=suffix)
    shop.start("approval", amount=1250)
    link = page.get_by_role("link", name="Approve the expense")

    def is_listed() -> bool | None:
        page.goto(f"{cluster_url}/view/tasks?list=all")
        return link.count() > 0 or None

    wait_for(is_listed, seconds=60, what="The task")
    link.first.click()
    expect(page.frame_locator("iframe").get_by_label("I approve this expense")).to_be_visible()


def become_operator(page: Page, machine: Machine, email: str, password: str) -> None:
    """Give the user the second factor that the operator site requires, and an operator's rights."""
    page.goto(f"{machine.ports.public_url}/accounts/reauthenticate/?next=/accounts/2fa/totp/activate/")
    page.get_by_label("Password").fill(password)
    page.get_by_label("Password").press("Enter")
    page.wait_for_url(f"{machine.ports.public_url}/accounts/2fa/totp/activate/")

    def activate() -> bool | None:  # a code may expire on its way
        secret = re.findall(r'value="([A-Z2-7]{32})"', page.content())[0]
        code = TOTP(b32decode(secret), 6, SHA1(), 30).generate(time.time())
        page.locator("input[name=code]").fill(code.decode())
        with page.expect_navigation():
            page.locator("input[name=code]").press("Enter")
        return "Incorrect code" not in page.content() or None

    wait_for(activate, seconds=120, what="The authenticator app's activation")
    promotion = f"from tenants.models import User; User.objects.filter(email={email!r}).update(is_staff=True)"
    machine.manage("owner", "shell", "-c", promotion)
