"""Replays and test runs by REST, in a deployment's preview and with `flowctl`, on a real engine."""

import json
import re
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from html import unescape
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest
from django.core.files.uploadedfile import SimpleUploadedFile

from embedded.setup import CHECKOUT
from provisioning.models import Cluster
from tenants.models import AuditEvent
from tests.conftest import read_preview_id, set_role
from tests.console.workflows.served_cluster import cluster, view
from tests.factories import unique
from tests.replay_models import (
    AMOUNTS,
    BROKEN_CONDITION,
    encode_files,
    write_claims,
    write_first_version,
    write_risk,
)
from tests.views import view_engine

__all__ = ["cluster", "view", "view_engine"]

pytestmark = [pytest.mark.product, pytest.mark.engine]

DEPLOYING = ("clusters:read", "workflows:read", "workflows:write", "models:write")


@pytest.fixture(scope="module")
def keys(view_engine):
    """Run one claim of each amount to its end, and return their keys by amount."""
    assert view_engine.request("POST", "/view/v1/deployments", json={"files": write_first_version("claims")}).ok
    started = {}
    for amount in AMOUNTS:
        body = {"process_id": "claims", "business_key": f"<i>{amount}", "variables": {"amount": amount}}
        started[amount] = view_engine.request("POST", "/view/v1/instances", json=body).json()["instance_key"]
    view_engine.wait_for_view()
    return started


def preview(user, view, name, text):
    return user.post(f"{view}/deploy", {"files": [SimpleUploadedFile(name, text.encode())]})


def press(user, address, shown, **fields):
    """Send the hidden fields of the page that is shown, as a browser without scripts does."""
    for name, value in re.findall(r'type="hidden" name="(\w+)" value="([^"]*)"', shown.text):
        fields.setdefault(name, []).append(unescape(value))
    return user.post(address, fields)


def read_counts(shown):
    return dict(re.findall(r'<dt class="state \w*">(.*?)</dt><dd>(\d+)</dd>', shown.text))


def read_marks(shown):
    """Return the kind, the link and the badge of each element that leads to a finding."""
    pattern = r'data-element="(\w+)" class="marked is-(\w+)" href="#(finding-\d+)">.*?y="11">(.*?)</text>'
    return {element_id: tuple(rest) for element_id, *rest in re.findall(pattern, shown.text, re.DOTALL)}


def test_rest_needs_the_scopes_and_records_nothing(bearer, alice, view, keys):
    deployer = bearer(alice, *DEPLOYING)
    reader = bearer(alice, *DEPLOYING, "variables:read")
    repairer = bearer(alice, "clusters:read", "workflows:write", "variables:read")
    body = {"files": encode_files({"claims.bpmn": write_claims("claims", "amount > 400")})}
    set_role("flowplane_system")
    event_count = AuditEvent.objects.count()

    def post(client, path, **options):
        return client.post(f"/api/v1{view}/{path}", body, format="json", **options)

    assert [post(it, "replays").status_code for it in (deployer, repairer)] == [403, 403]
    assert [post(it, "test-runs").status_code for it in (deployer, repairer)] == [200, 403]
    assert post(reader, "replays", headers={"Idempotency-Key": "k"}).status_code == 400
    response = post(reader, "replays")
    assert response["Cache-Control"] == "no-store"
    (finding,) = response.json()["findings"]
    assert {it["instance_key"] for it in finding["samples"]} == {keys[500], keys[600], keys[700]}
    set_role("flowplane_system")
    assert AuditEvent.objects.count() == event_count


def test_a_test_run_keeps_every_digit_and_hides_cluster_variables_from_who_may_not_read_them(
    bearer, alice, view, view_engine
):
    assert view_engine.request("POST", "/view/v1/cluster-variables", json={"name": "most", "value": "5"}).ok
    model = write_claims("digits", "camunda.vars.env.most = 5", has_worker=True)
    body = {
        "files": encode_files({"claims.bpmn": model, "risk.dmn": write_risk("digits")}),
        "variables": '{"amount": 0.10000000000000000001}',
        "inputs": [{"kind": "complete", "element_id": "review", "variables": '{"paid": 0.30000000000000000003}'}],
    }

    def read_variables(*scopes):
        run = bearer(alice, *scopes).post(f"/api/v1{view}/test-runs", body, format="json").json()
        return {it["name"]: it["value"] for it in run["variables"]}

    without_review = {"amount": "0.10000000000000000001", "isRisky": "false"}
    assert read_variables(*DEPLOYING) == without_review
    assert read_variables(*DEPLOYING, "variables:read") == without_review | {"paid": "0.30000000000000000003"}


def test_the_preview_lists_and_marks_the_findings(browser, bob, view, keys):
    user = browser(bob)
    shown = preview(user, view, "claims.bpmn", write_claims("claims", BROKEN_CONDITION, has_worker=True))
    assert f'formaction="{view}/replay"' in shown.text
    assert read_counts(shown) == {}

    shown = press(user, f"{view}/replay", shown)

    assert "3 of 10 would take another path at &quot;High &lt;amount&gt;?&quot;" in shown.text
    assert read_counts(shown) == {"Same path": "3", "Another path": "3", "New incident": "1", "Cannot tell": "3"}
    assert read_marks(shown) == {
        "high": ("error", "finding-1", "New incident: 1, others: 3"),
        "review": ("unknown", "finding-3", "Cannot tell: 3"),
    }
    assert "\nNew incident: 1\nAnother path: 3</title>" in shown.text
    assert f'<a href="{view}/instances/{keys[100]}" target="_blank"><bdi>&lt;i&gt;100</bdi></a>' in shown.text
    assert not re.search("<(i|b|amount)>", shown.text.partition('id="replay-title"')[2])
    assert "no-store" in shown["Cache-Control"]


def test_a_changed_decision_is_marked_in_the_process_that_calls_it(browser, bob, view, keys):
    user = browser(bob)
    shown = press(user, f"{view}/replay", preview(user, view, "risk.dmn", write_risk("claims", 800)))
    assert "Not among these files, stays at version 1" in shown.text
    assert read_marks(shown) == {"high": ("rerouted", "finding-1", "Another path: 1")}


def test_the_files_can_be_deployed_after_a_replay_and_after_its_refusal(browser, bob, view, view_engine):
    user, process_id = browser(bob), unique("claims")
    assert view_engine.request("POST", "/view/v1/deployments", json={"files": write_first_version(process_id)}).ok
    model = write_claims(process_id, "amount > 400")
    too_large = SimpleUploadedFile("claims.bpmn", model.encode().ljust(2 * 2**20 + 1))
    refused = user.post(f"{view}/replay", {"kept": [too_large]})
    assert "A replay takes at most 2 MB of files." in refused.text
    assert read_preview_id(refused.text)

    shown = press(user, f"{view}/replay", preview(user, view, "claims.bpmn", model), note="Lower the bar")

    assert "No ended instance in the history has used" in shown.text
    assert ">Lower the bar</textarea>" in shown.text
    done = press(user, f"{view}/deploy", shown, preview_id=read_preview_id(shown.text))
    assert [(it["id"], it["version"]) for it in done.context["items"]] == [(process_id, 2)]
    assert user.get(f"{view}/replay").url == f"{view}/deploy"


def test_a_replay_is_offered_only_where_it_can_tell_something(browser, bob, cluster, view, keys):
    user, changed = browser(bob), write_claims("claims", "amount > 400")

    def is_offered(text):
        return "Replay instances" in preview(user, view, "claims.bpmn", text).text

    assert is_offered(changed)
    assert not any(map(is_offered, [write_claims("claims"), write_claims("new"), write_claims("claims", "amount >")]))
    set_role("flowplane_system")
    Cluster.objects.filter(pk=cluster.pk).update(release="1.9.0")
    assert not is_offered(changed)


def run_flowctl(client, folder, *arguments):
    """Run the program. Its requests go through a test's client, because only this thread sees the test's rows."""

    class Relay(BaseHTTPRequestHandler):
        def do_POST(self):
            body = self.rfile.read(int(self.headers["Content-Length"]))
            response = client.post(self.path, body, content_type="application/json")
            self.send_response_only(response.status_code)
            self.send_header("Content-Type", response["Content-Type"])
            self.end_headers()
            self.wfile.write(response.content)

    with HTTPServer(("127.0.0.1", 0), Relay) as server, ThreadPoolExecutor() as pool:
        server.timeout = 0.05
        env = {
            "PYTHONPATH": str(CHECKOUT / "client"),
            "FLOWPLANE_URL": f"http://127.0.0.1:{server.server_port}",
            "FLOWPLANE_TOKEN": "relayed",
            "FLOWPLANE_CONTEXTS_FILE": str(folder / "contexts.json"),
        }
        argv = [sys.executable, "-m", "flowplane_client", *arguments]
        running = pool.submit(subprocess.run, argv, env=env, input="", capture_output=True, text=True, timeout=120)
        while not running.done():
            server.handle_request()
        return running.result()


def test_flowctl_fails_on_a_new_incident_and_on_a_refused_replay(bearer, alice, cluster, view, keys, tmp_path):
    reader, file = bearer(alice, *DEPLOYING, "variables:read"), tmp_path / "claims.bpmn"

    def deploy(*options, client=reader):
        return run_flowctl(client, tmp_path, "deploy", str(cluster.pk), str(file), "--dry-run", *options)

    file.write_text(write_claims("claims", "amount > 400", has_worker=True))
    rerouted = deploy("--fail-on-new-incidents")
    assert (rerouted.returncode, rerouted.stderr) == (0, "Warning: For 3 of 10, a new incident cannot be ruled out.\n")
    assert "Same path: 4. Another path: 3. New incident: 0. Cannot tell: 3." in rerouted.stdout
    assert f"Instances: {keys[700]} (<i>700), {keys[600]} (<i>600), {keys[500]} (<i>500)" in rerouted.stdout
    refused = deploy("--fail-on-new-incidents", client=bearer(alice, *DEPLOYING))
    assert (refused.returncode, "variables:read" in refused.stderr) == (4, True)

    file.write_text(write_claims("claims", BROKEN_CONDITION))
    assert deploy("--replay").returncode == 0
    broken = deploy("--fail-on-new-incidents", "--json")
    assert (broken.returncode, json.loads(broken.stderr)["code"]) == (11, "new_incidents")
    assert json.loads(broken.stdout)["replay"]["new_incident_count"] == 1
