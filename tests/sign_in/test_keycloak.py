"""An owner connects a real Keycloak by both protocols, and a colleague signs in with it, in a real browser."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import time
from contextlib import contextmanager
from pathlib import Path

import pytest
import requests
from playwright.sync_api import expect

from engine.tests.servers.maven import CHEAP, provide_program
from tenants.services import groups
from tenants.services.federation import domains
from tests.e2e.page_checks import PageChecker
from tests.factories import make_person
from tests.sign_in.saml_provider import make_domain
from tests.sign_in.visitor import PASSWORD
from tests.sign_in.web_process import running_web
from tests.tenants.transactions import committed
from tools.scratch import free_port
from tools.screenshots import tour

pytestmark = pytest.mark.chaos
POM = Path(__file__).with_name("keycloak_files") / "pom.xml"
SHA256 = "77657f30b7e90d70f727712ce1c967f430fd6a5e9f458d32d8c6df0635345f47"


def build_realm(base):
    def mapper(protocol, kind, config):
        return {"name": kind, "protocol": protocol, "protocolMapper": kind, "config": config | {"full.path": "false"}}

    claim = {"claim.name": "groups", "id.token.claim": "true"}
    oidc = {"clientId": "flowplane", "secret": PASSWORD}
    oidc["protocolMappers"] = [mapper("openid-connect", "oidc-group-membership-mapper", claim)]
    saml = {"clientId": f"{base}/metadata/", "protocol": "saml"}
    saml["attributes"] = {"saml.client.signature": "false", "saml_name_id_format": "persistent"}
    # An imported client lacks the defaults that Keycloak's console gives one.
    saml["attributes"] |= dict.fromkeys(
        ("saml.server.signature", "saml.assertion.signature", "saml.authnstatement"), "true"
    )
    saml["protocolMappers"] = [
        mapper("saml", "saml-group-membership-mapper", {"attribute.name": "groups"}),
        mapper("saml", "saml-user-property-mapper", {"attribute.name": "email", "user.attribute": "email"}),
    ]
    user = {"enabled": True, "emailVerified": True, "firstName": "A", "lastName": "B", "groups": ["sellers"]}
    user["credentials"] = [{"type": "password", "value": PASSWORD}]
    return {
        "realm": "corp",
        "enabled": True,
        "groups": [{"name": "sellers"}],
        "users": [user | {"username": it, "email": f"{it}@corp.example"} for it in ("oidc", "saml")],
        "clients": [it | {"redirectUris": [f"{base}/callback/"]} for it in (oidc, saml)],
    }


@contextmanager
def running_keycloak(folder, realm):
    (archive,) = (provide_program("keycloak", POM, SHA256, transitive=False) / "lib").iterdir()
    subprocess.run(["tar", "-xf", archive, "-C", folder, "--strip-components=1"], check=True)
    (folder / "data/import").mkdir(parents=True)
    (folder / "data/import/corp.json").write_text(json.dumps(realm))
    port = free_port()
    options = ["--http-host=127.0.0.1", f"--http-port={port}", "--cache=local", "--import-realm"]
    # It would probe the system's bus.
    env = {"DBUS_SYSTEM_BUS_ADDRESS": f"unix:path={folder}/no-bus", "JAVA_OPTS": " ".join([*CHEAP, "-Xmx512m"])}
    command = [folder / "bin/kc.sh", "start-dev", *options]
    with subprocess.Popen(command, env=os.environ | env, stdout=subprocess.PIPE, process_group=0) as process:
        try:
            assert any(b"Listening on" in line for line in process.stdout)
            issuer = f"http://127.0.0.1:{port}/realms/corp"
            while not requests.get(issuer).ok:
                time.sleep(1)
            yield issuer
        finally:
            os.killpg(process.pid, signal.SIGKILL)


def test_both_protocols_bring_a_member_with_groups(database, tmp_path):
    owner, url = committed(lambda: make_person(password=PASSWORD)), f"http://localhost:{free_port()}"
    committed(lambda: [make_domain(owner.organization), domains.add_domain(actor=owner.actor, name="other.example")])
    sales = committed(lambda: groups.create_group(actor=owner.actor, name="Sales"))
    with (
        running_keycloak(tmp_path, build_realm(f"{url}/accounts/sso/{owner.organization.pk}")) as issuer,
        running_web(url, OUTBOUND_PRIVATE_NETWORKS="127.0.0.1/32"),
        tour.browser() as context,
    ):
        page = context.new_page()
        checker = PageChecker(tour.BrowserUser(page, url))

        def submit(button, **fields):
            for name, value in fields.items():
                page.locator(f"[name={name}]").fill(value)
            page.get_by_role("button", name=button, exact=True).click()

        def sign_in(button, **fields):
            page.goto("about:blank")
            context.clear_cookies()
            page.goto(f"{url}/accounts/login/?next=/groups/{sales.pk}")
            submit(button, **fields)

        for protocol, fields in {
            "oidc": {"issuer": issuer, "client_id": "flowplane", "client_secret": PASSWORD},
            "saml": {"metadata": requests.get(f"{issuer}/protocol/saml/descriptor").text},
        }.items():
            sign_in("Sign in", login=owner.user.email, password=PASSWORD)
            if protocol == "saml":
                page.goto(f"{url}/identity-provider/delete")
                submit("Delete provider")
            page.goto(f"{url}/identity-provider?protocol={protocol}")
            checker.check()
            page.get_by_label("Role at the first sign-in").select_option("developer")
            page.get_by_label("Limit new members").uncheck()
            page.get_by_label("Require this provider").check()
            submit("Save provider", name="Keycloak", group_mappings="sellers = Sales", **fields)
            expect(page.get_by_text("Provider saved")).to_be_visible()
            checker.check()
            sign_in("Use your organization’s sign-in", login=f"{protocol}@corp.example")
            page.get_by_role("link", name="Sign in with Keycloak").click()
            submit("Sign In", username=protocol, password=PASSWORD)
            expect(page.get_by_role("rowheader", name=f"{protocol}@corp.example")).to_be_visible(timeout=60_000)
        assert page.goto(f"{url}/accounts/email/").status == 403
        page.goto(f"{url}/accounts/sso/{owner.organization.pk}/login/")
        checker.check()
    assert checker.findings == []
