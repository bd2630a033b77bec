"""Leads a browser to the pages that a new user's links do not reach: second factors and a former engine."""

import time
from contextlib import contextmanager

from allauth.mfa.totp.internal.auth import format_hotp_value, hotp_value
from playwright.sync_api import expect

from tests.engine_releases import CURRENT_RELEASE
from tools.screenshots.tour import PASSWORD

FORMER_RELEASE = "8.5.8"
TO_FORMER_ENGINE = """
    WITH added AS (
        INSERT INTO provisioning_release (version, upgrades_from, is_offered) VALUES (%(former)s, '{}', false))
    UPDATE provisioning_cluster SET release_id = %(former)s, former_engine_runs = %(is_running)s,
        former_engine_seen_at = now(), former_engine_places = '{/data}',
        lease_epoch = lease_epoch + 1, lease_expires_at = now() + interval '1 hour'
    WHERE id = %(id)s"""
TO_OWN_ENGINE = """
    WITH removed AS (DELETE FROM provisioning_release WHERE version = %(former)s)
    UPDATE provisioning_cluster SET release_id = %(current)s, former_engine_runs = NULL,
        former_engine_seen_at = NULL, former_engine_places = '{}', lease_expires_at = NULL
    WHERE id = %(id)s"""
SECURITY_KEY = {"protocol": "ctap2", "transport": "usb", "hasUserVerification": True, "isUserVerified": True}


def check_second_factor_pages(ada, checker, stack):
    page = ada.page
    ada.open("/accounts/reauthenticate/")
    page.get_by_label("Password").fill(PASSWORD)
    page.get_by_role("button", name="Confirm").click()
    check_operators_reminder(ada, checker, stack)
    activate_app(ada, checker)
    add_security_key(ada, checker)
    for path in (
        "",
        "reauthenticate/",
        "webauthn/reauthenticate/",
        "totp/deactivate/",
        "recovery-codes/generate/",
        "webauthn/",
    ):
        ada.open(f"/accounts/2fa/{path}")
        expect(page).to_have_url(f"{ada.public_url}/accounts/2fa/{path}")
        checker.check()
    for name in ("Rename", "Remove"):
        ada.open("/accounts/2fa/webauthn/")
        page.get_by_role("link", name=name).click()
        checker.check()

    page.evaluate("sessionStorage.setItem('keys', '[]')")
    ada.open("/accounts/logout/")
    page.locator("main").get_by_role("button", name="Sign out").click()
    page.get_by_label("Email").fill(ada.email)
    page.wait_for_load_state()
    assert page.evaluate("sessionStorage.getItem('keys')") is None, "keys that decode variables end with the session"
    page.get_by_label("Password").fill(PASSWORD)
    page.get_by_role("button", name="Sign in", exact=True).click()
    page.wait_for_url("**/2fa/authenticate/")
    checker.check()


def check_operators_reminder(ada, checker, stack):
    with stack.superuser() as database:
        database.execute("UPDATE tenants_user SET is_staff = true WHERE email = %s", [ada.email])
        ada.open("/accounts/2fa/required/")
        database.execute("UPDATE tenants_user SET is_staff = false WHERE email = %s", [ada.email])
    expect(ada.page.get_by_role("heading", level=1)).to_have_text("Set up a second factor")
    checker.check()


def activate_app(ada, checker):
    page = ada.page
    ada.open("/accounts/2fa/totp/activate/")
    for _ in range(3):  # a code may expire on its way
        secret = page.locator("#authenticator_secret").input_value()
        page.locator("[name=code]").fill(format_hotp_value(hotp_value(secret, int(time.time()) // 30)))
        with page.expect_navigation():
            page.get_by_role("button", name="Activate").click()
        if "recovery-codes" in page.url:
            break
    expect(page.get_by_role("heading", level=1)).to_have_text("Recovery codes")
    checker.check()


def add_security_key(ada, checker):
    page = ada.page
    devtools = page.context.new_cdp_session(page)
    devtools.send("WebAuthn.enable")
    devtools.send("WebAuthn.addVirtualAuthenticator", {"options": SECURITY_KEY})
    ada.open("/accounts/2fa/webauthn/add/")
    checker.check()
    with page.expect_navigation():
        page.get_by_role("button", name="Add", exact=True).click()


def check_former_engine_pages(ada, checker, stack, cluster_id):
    for is_running, buttons in ((True, ("stop-former", "new-engine")), (False, ("delete-former",))):
        with on_former_engine(stack, cluster_id, is_running):
            ada.open(f"/clusters/{cluster_id}")
            checker.check()
            for path in [ada.page.locator(f"a#act-{button}:visible").get_attribute("href") for button in buttons]:
                ada.open(path)
                checker.check()


@contextmanager
def on_former_engine(stack, cluster_id, is_running):
    """Make the row that of a cluster which an earlier Flowplane left. A lease keeps the workers from its engine."""
    values = {"id": cluster_id, "former": FORMER_RELEASE, "current": CURRENT_RELEASE, "is_running": is_running}
    with stack.superuser() as database:
        database.execute(TO_FORMER_ENGINE, values)
        try:
            yield
        finally:
            database.execute(TO_OWN_ENGINE, values)
