"""Leads a browser to the pages that a new user's links do not reach: second factors and a former engine."""

import time

from allauth.mfa.totp.internal.auth import format_hotp_value, hotp_value
from playwright.sync_api import expect

from embedded.screenshots import PASSWORD

FORMER_RELEASE = "8.5.8"
SECURITY_KEY = {"protocol": "ctap2", "transport": "usb", "hasUserVerification": True, "isUserVerified": True}


def check_second_factor_pages(ada, checker, stack):
    page = ada.page
    ada.open("/accounts/reauthenticate/")
    page.get_by_label("Password").fill(PASSWORD)
    page.get_by_role("button", name="Confirm").click()
    check_operators_reminder(ada, checker, stack)
    activate_app(ada, checker)
    add_security_key(ada, checker)
    checker.checked -= {"/accounts/2fa/"}
    checker.crawl("/accounts/2fa/", "/accounts/2fa/reauthenticate/", "/accounts/2fa/webauthn/reauthenticate/")
    pages = ("totp/deactivate", "recovery-codes/generate", "webauthn/keys/*/edit", "webauthn/keys/*/remove")
    assert {f"/accounts/2fa/{name}/" for name in pages} <= checker.checked

    page.evaluate("sessionStorage.setItem('keys', '[]')")
    ada.open("/accounts/logout/")
    page.locator("main").get_by_role("button", name="Sign out").click()
    page.get_by_label("Email").fill(ada.email)
    assert page.evaluate("sessionStorage.length") == 0, "keys that decode variables end with the session"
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
    """Show the cluster as one that an earlier Flowplane left. No worker runs meanwhile, so its engine is untouched."""
    with stack.without("watch", "clock", "worker"), stack.superuser() as database:

        def update(assignments, *values):
            database.execute(f"UPDATE provisioning_cluster SET {assignments} WHERE id = %s", [*values, cluster_id])  # noqa: S608

        (release,) = database.execute(
            "SELECT release_id FROM provisioning_cluster WHERE id = %s", [cluster_id]
        ).fetchone()
        database.execute(
            "INSERT INTO provisioning_release (version, upgrades_from, is_offered) VALUES (%s, '{}', false)",
            [FORMER_RELEASE],
        )
        try:
            update("release_id = %s, former_engine_seen_at = now(), former_engine_places = '{/data}'", FORMER_RELEASE)
            for is_running, button in ((True, "stop-former"), (True, "new-engine"), (False, "delete-former")):
                update("former_engine_runs = %s", is_running)
                ada.open(f"/clusters/{cluster_id}")
                checker.check()
                ada.page.locator(f"a#act-{button}").click()
                checker.check()
        finally:
            forget = "former_engine_runs = NULL, former_engine_seen_at = NULL, former_engine_places = '{}'"
            update(f"release_id = %s, {forget}", release)
            database.execute("DELETE FROM provisioning_release WHERE version = %s", [FORMER_RELEASE])
