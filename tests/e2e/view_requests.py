"""Sends canaries through every path below a cluster's `view/`, in requests that succeed and in some that fail."""

import socket
from base64 import b64encode
from urllib.parse import quote

import pytest
import requests

from embedded.errors import SetupError
from embedded.http_client import wait_for
from tests.closing.steps import unzip
from tests.e2e import monitor_requests
from tests.e2e.connector_call import call_with_secret, chat_with_secret
from tests.e2e.model_requests import deploy_and_delete, play_models
from tests.e2e.run_requests import run_by_hand
from tests.e2e.stack import POLL_SECONDS
from tools.scratch import free_port

# Pages of the console, relative to /clusters/{id}/view/. They can use the same names as the questions.
CONSOLE_PAGES = (
    *monitor_requests.CONSOLE_PAGES,
    "overview",
    "summary",
    "capacity",
    "load",
    "instances.csv?process={process_id}&variable=order.customer%3D{variable}",
    "attention?process={process_id}",
    "alerts?webhook={request_text}",
    "alerts/history?cursor={request_text}",
    "counts/problems",
    "exports",
    "exports/new",
    "drafts",
    "editor?new=bpmn",
    "limits",
    "limits/change",
    "settings",
    "settings/change",
    "job-limit?type={job_type}",
    "cluster-variables",
    "time-zone",
    "cluster-variables/edit",
    "start",
    "start?like={instance_key}",
    "rerun?process={process_id}&variable=order.customer%3D{variable}",
    "instances/{instance_key}/variables.json",
    "instances/{instance_key}/variables.json?name=order",
    "publish?name={message_name}&key={correlation_key}",
    "broadcast?name={request_text}",
    "sample",
    "sample/remove",
    "documents?name={REST_traffic}",
    "documents/delete",
    "deploy",
    "deployments?name={process_id}",
    "forms",
    "retention",
    "retention/change",
    "erasures/new?instance={instance_key}",
    "instances?business_key={request_text}",
    "instances?column=order.customer&started_after=2020-01-01T10:00",
    "instances?variable={variable}",
    "instances/{instance_key}?at=2",
    "instances/{instance_key}?element={request_text}",
    "business-key/{process_id}",
    "performance/{process_id}?version=1&compare=1",
    "process-problems/{process_id}",
    "process-versions/{process_id}",
    "instances?add={request_text}:{variable}",
    "instances?add=process:{process_id}+order.customer%3D{variable}",
    "tasks?add={request_text}",
    "problems/{request_text}?beside=attention%3Fprocess%3D{process_id}",
    "instances/{instance_key}?beside=processes/{process_id}%3Fvariable%3D{variable}",
    "counts/problems?process={process_id}",
    "performance-csv/{process_id}?table=steps",
    "performance-settings/{process_id}",
    "matches?q={variable}",
    "pause-process?name={process_id}",
    "pause-process?name={process_id}&name={request_text}",
    "release-timers?process={process_id}&element={request_text}",
    "release-backlogs?process={process_id}&element={request_text}",
    "cancel-instances?name={process_id}",
    "delete-messages?name={message_name}",
    "sources",
    "sources/new?kind=messages",
    "sender-keys",
    "sender-keys/new",
    "connectors",
    "secrets/new?name={request_text}",
    "exports/new?to=kafka",
    "exports/new?to=webhook",
    "exports/new?to=traces",
    "find?q={instance_key}",
    "find?q={process_id}",
    "matches?q={instance_key}",
    "matches?q={process_id}",
    "decoder?instance={instance_key}",
    "processes",
    "processes/{process_id}?variable=order.customer%3D{variable}",
    "instances?process={process_id}&variable=%3D{request_text}",
    "instances/{instance_key}",
    "jobs?type={job_type}&worker={worker_name}",
    "timers?process={process_id}",
    "subscriptions?correlation_key={correlation_key}",
    "messages?name={message_name}",
    "repairs",
    "repairs/new/cancel?process={process_id}",
    "repairs/new/retry_now?job_type={job_type}",
    "repairs/new/move_timer?process={process_id}&timer={request_text}",
    "repairs/new/suspend?instance={instance_key}",
    "repairs/new/cancel?variable=order.customer%3D{variable}&key={instance_key}",
    "attention?message={request_text}",
    "instances/{instance_key}?search={request_text}",
    "repairs/new/set_variables?instance={instance_key}&name=order&scope_key={instance_key}",
)
QUESTIONS = (
    *monitor_requests.QUESTIONS,
    "overview",
    "stalls",
    "capacity",
    "load",
    "instances.csv?process={process_id}&variable=order.customer%3D{variable}",
    "retention",
    "erasures",
    "documents?name={REST_traffic}",
    "instances?business_id={request_text}",
    "limits",
    "settings",
    "processes",
    "processes/{process_id}",
    "instances?process={process_id}&variable=order.customer%3D{variable}",
    "instances/{instance_key}",
    "instances/{instance_key}/timeline",
    "instances/{instance_key}/conversations",
    "instances/{instance_key}/step",
    "instances/{instance_key}/first-variables",
    "variable-names?process={process_id}&like={request_text}",
    "value-matches?value={variable}",
    "key-samples?processes={process_id}&variable_key=order.customer",
    "processes/{process_id}/business-key",
    "processes/{process_id}/performance",
    "processes/{process_id}/performance.csv?table=slowest",
    "processes/{process_id}/performance-settings",
    "instances/{instance_key}/variables",
    "instances/{instance_key}/current-variables",
    "instances/{instance_key}/variables?search={request_text}",
    "incidents?process={process_id}&instance={instance_key}",
    "jobs?type={job_type}&worker={worker_name}",
    "instances?message={request_text}",
    "job-types",
    "job-limits",
    "process-tools",
    "cluster-variables",
    "time-zone",
    "resources?name={process_id}",
    "instances/{instance_key}/waits",
    "awaited-events?name={message_name}",
    "sample",
    "timers?process={process_id}",
    "subscriptions?correlation_key={correlation_key}",
    "messages?name={message_name}",
    "repairs",
    "exports",
    "sources",
    "alerts",
    "webhooks",
    "drafts",
    "deliveries",
    "connectors",
    "secrets",
    "sender-keys",
)
REFUSED = {
    "alerts/1": 404,
    **monitor_requests.REFUSED,
    "processes/{request_text}": 404,
    "erasures/{request_text}": 404,
    "resources/{request_text}": 400,
    "instances/{request_text}": 400,
    "instances/{instance_key}/{request_text}": 404,
    "instances?{request_text}=1": 400,
    "instances?variable=%3D{request_text}": 400,
    "instances?variable=order%3D{variable},{request_text}": 400,
    "instances?started_after={request_text}": 400,
}


class ViewRequests:
    """One customer's requests to the view of a cluster whose only instance of the marked process has an incident."""

    def __init__(self, customer, cluster_id, canaries):
        self._customer, self._view = customer, f"/clusters/{cluster_id}/view"
        self._names = {name.replace(" ", "_"): quote(text) for name, text in canaries.items()}
        incidents = f"{self._view}/incidents?process={canaries['process id']}"
        (incident,) = wait_for(
            lambda: customer.request("GET", incidents).json().get("items") or None, seconds=60, what="The incident"
        )
        self.instance_key = self._names["instance_key"] = incident["instance_key"]

    def ask(self):
        """Ask every question and open every page, also without signing in. Return the text of the answers."""
        texts = [self.expect(200, "GET", path).text for path in QUESTIONS]
        texts += [self._customer.page(self._address(path)) for path in CONSOLE_PAGES]
        assert self._names["variable"] in str(unzip(self.expect(200, "GET", "download").content))
        assert self._names["process_id"] in self.expect(200, "GET", "metrics").text
        for alert in self.expect(200, "GET", "alerts").json()["items"]:
            self.expect(200, "GET", f"alerts/{alert['id']}")
        for path, status in REFUSED.items():
            self.expect(status, "GET", path)
        root = self._customer.public_url
        for path in (*QUESTIONS, *REFUSED, *CONSOLE_PAGES):
            for address in (f"{root}/api/v1{self._address(path)}", f"{root}{self._address(path)}"):
                for method in ("GET", "POST"):
                    requests.request(method, address, headers={"Referer": address}, timeout=60)
        finder = f"/find?q={self._names['process_id']}"
        requests.get(root + finder, timeout=60)
        requests.get(f"{root}/api/v1{finder}", timeout=60)
        assert any(it["matches"] for it in self._customer.request("GET", finder).json()["items"])
        return "".join([*texts, self._customer.page(finder)])

    def ask_as_support(self, operator):
        """Let an operator read without variables and then with them, until the customer revokes that."""
        grant, instance = "/organizations/current/support-access", self._address("instances/{instance_key}")
        entry = f"/operator/tenants/organization/{self._customer.api('GET', '/me')['organization_id']}/support-access/"
        assert operator.request("GET", instance).status_code == 404
        for with_variables in (False, True):
            self._customer.api("PUT", grant, {"hours": 1, "with_variables": with_variables})
            assert operator.submit(entry, reason="Ticket 7")
            shown = operator.page(instance) + operator.request("GET", f"{instance}/variables").text
            assert self._names["process_id"] in shown
            assert (self._names["variable"] in shown) is with_variables
        assert self._names["process_id"] in operator.page(self._address("processes/{process_id}"))
        repair = {"action": {"type": "cancel"}, "instances": [self.instance_key]}
        assert operator.request("POST", self._address("repairs"), repair).status_code == 403
        self._customer.request("DELETE", grant)
        assert operator.request("GET", instance).status_code == 403

    def repair(self, shop):
        """Run repairs that leave the incident open."""
        text, selected = self._names["request_text"], {"instances": [self.instance_key]}
        wanted = {"process": self._names["process_id"], "variable": [f"order.customer = {self._names['variable']}"]}
        change = {"action": {"type": "set_variables", "variables": {text: text}}, "filter": wanted}
        assert self.expect(200, "POST", "repairs?dry_run=true", change).json()["instance_count"] == 1
        assert self._run(change)["succeeded_count"] == 1
        computed = {"action": {"type": "set_variables", "expressions": {text: f'"{text}"'}}, **selected}
        assert text in self.expect(200, "POST", "repairs?dry_run=true", computed).text
        computed["action"]["expected_versions"] = {self.instance_key: text}
        self.expect(409, "POST", "repairs", computed)
        assert self._run({"action": {"type": "retry", "element": text}, **selected})["skipped_count"] == 1
        for action in ({"type": "retry_now", "job_type": text}, {"type": "move_timer", "element": text, "by_ms": 1}):
            assert self._run({"action": action, **selected})["skipped_count"] == 1
        for kind in ("suspend", "resume"):
            assert self._run({"action": {"type": kind}, "filter": wanted})["succeeded_count"] == 1
        move = {"type": "move", "source": self._failed_element(), "target": text}
        assert self._run({"action": move, **selected})["failed_count"] == 1
        migration = {"type": "migrate", "definition_key": 1, "elements": {text: text}, "renew": [text]}
        preview = self.expect(200, "POST", "repairs?dry_run=true", {"action": migration, **selected}).json()
        assert preview["migration"]["obstacles"]
        assert self._run({"action": migration, **selected})["failed_count"] == 1
        form = self._address("repairs/new/set_variables?instance={instance_key}")
        assert self._customer.submit(form, name=text, value=f'"{text}"')
        self.expect(400, "POST", "repairs", change, {"Idempotency-Key": "k"})
        self.expect(400, "POST", "repairs", {"action": {"type": text}, **selected})
        self.expect(409, "POST", "repairs", {"action": {"type": "cancel"}, "filter": {"process": text}})
        run_by_hand(self, shop, text)
        assert self.submit("business-key/{process_id}", variable="order.customer")
        assert self._names["variable"] in self._customer.page(self._address("instances"))
        for status, variable in ((400, f"{text}.."), (200, text), (200, "")):
            self.expect(status, "PUT", "processes/{process_id}/business-key", {"variable": variable})
        self._use_performance(text)
        self._use_drafts(text)
        self._use_controls(text)
        deploy_and_delete(self, lambda path: self._customer.page(self._address(path)), text, self._view.split("/")[2])
        play_models(self, self._customer, self._view, text)
        self._use_connectors(shop, text)
        self._erase(text)
        self.expect(200, "POST", "rebuild")

    def _erase(self, text):
        """Erase a business key that nothing has, because the other requests need the data."""
        self.expect(400, "PATCH", "retention", {"event_days": text})
        self.expect(200, "PATCH", "retention", {"event_days": 91})
        self._request_erasure(200, "erasures?dry_run=true", {"business_key": self._names["correlation_key"]})
        self._request_erasure(409, "erasures", {"instances": [self.instance_key]})
        report = self._request_erasure(202, "erasures", {"business_key": f"{text}-erased"}).json()
        self.expect(200, "GET", f"erasures/{report['id']}")
        assert wait_for(
            lambda: self._submit_erasure(f"{text}-erased"),
            seconds=60,
            what="The console's erasure",
            min_pause=POLL_SECONDS,
        )
        self.expect(404, "DELETE", "erasures/{request_text}")

        def are_clean():
            reports = self._customer.request("GET", self._address("erasures")).json().get("items", ())
            return {it["state"] for it in reports} == {"clean"} or None

        wait_for(are_clean, seconds=240, what="The end of the erasures", min_pause=POLL_SECONDS)

    def _request_erasure(self, status, path, body):
        """A view that lags refuses to erase, so repeat the request."""

        def send():
            response = self._customer.request("POST", self._address(path), body)
            return None if response.status_code == 503 else response

        response = wait_for(send, seconds=60, what="A current view", min_pause=POLL_SECONDS)
        assert response.status_code == status, (path, response.text)
        return response

    def _submit_erasure(self, business_key):
        """Return None if the form shows an error, as it does while the view lags."""
        try:
            return self._customer.confirm(self._address("erasures/new"), business_key=business_key)
        except SetupError as error:
            if "returned 422" not in str(error):
                raise
            return None

    def _use_performance(self, text):
        fields = {"target_ms": "2 days", "warning_percent": "80", "split_variable": "order.customer"}
        assert self.submit("performance-settings/{process_id}", **fields)
        assert "order.customer" in self._customer.page(self._address("performance/{process_id}"))
        self._customer.page(self._address("performance-csv/{process_id}?table=split"))
        for status, variable in ((400, f"{text}.."), (200, text), (200, "")):
            self.expect(status, "PUT", "processes/{process_id}/performance-settings", {"split_variable": variable})

    def _use_drafts(self, text):
        fields = {"name": text, "file_type": "bpmn"}
        self.expect(200, "PUT", "drafts/first", fields | {"content_base64": b64encode(text.encode()).decode()})
        for path, status in (("drafts/first/save", 412), ("drafts/second/save", 200)):
            assert self._customer.upload(self._address(path), (text, f"<{text}>".encode()), **fields) == status
        self.expect(200, "PATCH", "drafts/first", {"name": f"{text} 1"})
        assert self.submit("drafts/second/rename", name=f"{text} 2")
        assert text in self.expect(200, "GET", "drafts/second").text
        for path in ("drafts", "editor?draft=second"):
            assert text in self._customer.page(self._address(path))
        key = self.expect(200, "GET", "instances/{instance_key}").json()["definition_key"]
        self._customer.page(self._address(f"editor?resource={key}"))
        self.expect(404, "GET", "drafts/{request_text}")
        self.expect(204, "DELETE", "drafts/first")
        assert self.submit("drafts/second/delete")

    def _use_connectors(self, shop, text):
        secret = self._names["export_credentials"]
        self.expect(400, "PATCH", "connectors", {"is_enabled": text})
        assert self.submit("connectors/off")
        self.expect(200, "PATCH", "connectors", {"is_enabled": True})
        self.expect(400, "PUT", "secrets/{request_text}!", {"value": secret})
        self.expect(204, "PUT", "secrets/{request_text}", {"value": secret})
        assert self.submit("secrets/new", name=text, value=secret)
        assert text in self._customer.page(self._address("connectors"))
        # A running instance would change what the test counts.
        self._wait_for_completion(call_with_secret(shop, text, secret))
        assert self.submit("connectors/agents/off")
        assert self.submit("connectors/agents/on")
        self._wait_for_completion(key := chat_with_secret(shop, text, secret))
        assert f"You said {text} with Bearer ***" in self._customer.page(self._address(f"instances/{key}"))
        self.expect(200, "GET", f"instances/{key}/conversations")
        assert "Masked values" in self._customer.page(self._address("connectors"))
        self.expect(200, "GET", "secrets")
        self.expect(204, "PUT", "secrets/{request_text}", {"value": secret, "is_setting": True})
        assert self.submit("secrets/{request_text}/delete")
        self.expect(404, "DELETE", "secrets/{request_text}")

    def _wait_for_completion(self, key):
        address = self._address("instances?state=completed")

        def is_listed():
            return f'"{key}"' in self._customer.request("GET", address).text or None

        wait_for(is_listed, seconds=60, what="The instance's end")

    def _use_controls(self, text):
        self.expect(200, "POST", "processes/{process_id}/pause")
        assert self.submit("resume-process?name={process_id}")
        both = {"process_ids": [self._names["process_id"], text], "is_paused": False}
        assert self.expect(200, "POST", "process-pauses", both).json()["failures"][0]["id"] == text
        self.expect(200, "POST", "timers/release", {"process_id": self._names["process_id"], "element_id": text})
        self.expect(200, "POST", "backlogs/release", {"process_id": self._names["process_id"], "element_id": text})
        assert self.submit("release-timers?process={process_id}&element={request_text}")
        assert self.submit("release-backlogs?process={process_id}&element={request_text}")
        self.expect(200, "POST", "processes/{process_id}/cancellation?dry_run=true")
        self.expect(404, "POST", "processes/{request_text}/cancellation")
        self.expect(200, "POST", "messages/deletion", {"name": text, "correlation_key": text})
        counted = self.expect(200, "POST", "messages/deletion?dry_run=true", {"name": text}).json()
        assert self.submit("delete-messages?name={request_text}", preview_id=counted["preview_id"])
        assert self._names["REST_traffic"] in self.expect(200, "GET", "documents").text
        self.expect(200, "POST", "documents/deletion", {"ids": [text]})
        assert self.submit("documents/delete", id=text, confirmed="yes")
        self._request_erasure(200, "erasures?dry_run=true", {"documents": [text]})
        self.expect(400, "PATCH", "limits", {"chain_steps": text})
        self.expect(400, "PATCH", "settings", {"unique_business_ids": text})
        assert self.submit("settings/change", unique_business_ids="on")
        self.expect(200, "POST", "messages", {"name": text, "business_key": text})
        self.expect(200, "PATCH", "settings", {"unique_business_ids": False})
        self.expect(200, "POST", "job-limits", {"type": text, "concurrent_jobs": 1})
        assert self.submit("job-limit?type={request_text}", jobs_per_minute="2")
        assert self.submit("job-limit?type={request_text}", pause="yes")
        self.expect(200, "POST", "job-limits/deletion", {"type": text})
        self.expect(400, "POST", "time-zone", {"time_zone": text})
        self.expect(200, "POST", "time-zone?dry_run=true", {"time_zone": "Europe/Berlin"})
        self.expect(200, "POST", "time-zone", {"time_zone": "Europe/Berlin"})
        assert self._customer.confirm(self._address("time-zone"), time_zone="UTC")
        self.expect(200, "POST", "cluster-variables", {"name": text, "value": f'"{text}"'})
        assert self.submit("cluster-variables/edit?name={request_text}", value=f'["{text}"]', expected_version="any")
        assert text in self._customer.page(self._address("cluster-variables"))
        assert self.submit("cluster-variables/delete?name={request_text}")
        self.expect(404, "POST", "cluster-variables/deletion", {"name": text})
        self._limit_credential(text)
        self._use_change_log(text)

    def _limit_credential(self, text):
        credentials = f"{self._view.removesuffix('/view')}/credentials"
        created = self._customer.api("POST", credentials, {"name": "limited", "scopes": ["jobs:work"]})
        path = f"credentials/{created['id']}/job-types"
        self.expect(200, "PUT", path, {"job_types": [text, self._names["job_type"]]})
        self.expect(400, "PUT", path, {"job_types": [text], "scopes": [text[:40]]})
        self.expect(400, "PUT", path, {"job_types": [text]}, {"Idempotency-Key": "limit"})
        assert self.submit(path, job_types=text)
        with pytest.raises(SetupError, match="returned 422"):
            self.submit(path, job_types=text * 100)
        assert text in self._customer.page(self._address(path))
        assert self.expect(200, "GET", path).json()["job_types"] == [text]
        assert self._customer.request("DELETE", f"{credentials}/{created['id']}").ok

    def _use_change_log(self, text):
        deletion, _, creation = self.expect(200, "GET", "changes?kind=cluster_variable&name={request_text}").json()[
            "items"
        ][:3]
        first, last = f"changes/{creation['id']}", f"changes/{deletion['id']}"
        for path in ("changes?name={request_text}", last, f"{last}/undo", f"{last}/erase"):
            assert text in self._customer.page(self._address(path))
        assert text in self.expect(200, "GET", last).text
        self.expect(409, "POST", f"{last}/undo", {"preview_id": text})
        self.expect(200, "POST", f"{last}/undo")
        assert self.submit(f"{first}/undo")
        self.expect(200, "POST", f"{first}/erasure")
        assert self.submit(f"{last}/erase")

    def alert(self):
        """Create a webhook at an address that the view refuses to connect to, then test, replay and remove it."""
        text = self._names["request_text"]
        body = {
            "url": f"https://localhost:{free_port()}/{text}",
            "name": text,
            "processes": [self._names["process_id"]],
        }
        webhook = f"webhooks/{self.expect(201, 'POST', 'webhooks', body).json()['id']}"
        delivery = f"deliveries/{self.expect(200, 'POST', f'{webhook}/test').json()['id']}"
        wait_for(lambda: self.expect(200, "GET", delivery).json()["error"] or None, seconds=60, what="The delivery")
        self.expect(200, "POST", f"{delivery}/replay")
        assert text in self._customer.page(self._address("alerts"))
        self._change(webhook, body, f"alerts/{webhook}", name=text, url=body["url"])
        self._rotate(webhook, f"alerts/{webhook}")
        self.expect(204, "DELETE", webhook)
        pager = body | {"kind": "pagerduty", "routing_key": "k3" * 16, "headers": {"x-team": text}}
        self.expect(204, "DELETE", f"webhooks/{self.expect(201, 'POST', 'webhooks', pager).json()['id']}")

    def _change(self, path, body, page, **fields):
        self.expect(412, "PATCH", path, body, {"If-Match": f'"{self._names["request_text"]}"'})
        self.expect(200, "PATCH", path, body, {"If-Match": self.expect(200, "GET", path).headers["ETag"]})
        assert self.submit(f"{page}/edit", **fields)
        self.expect(200, "PATCH", path, {"is_paused": True})

    def _rotate(self, path, page):
        etag = self.expect(200, "POST", f"{path}/rotate-secret").headers["ETag"]
        self.submit(f"{page}/rotate")
        assert self.expect(200, "GET", path).headers["ETag"] != etag

    def export(self):
        """Set up exports to an address that the view refuses to connect to, wait for their errors, and remove them."""
        url, secret = f"https://localhost:{free_port()}/{self._names['export_URL']}", self._names["export_credentials"]
        form = {"url": url, "index_prefix": self._names["export_URL"]}
        body = {"kind": "search", "destination": form | {"username": secret, "password": secret}}
        self.expect(400, "POST", "exports", body | {"destination": form | {"api_key": secret, "password": secret}})
        self.expect(400, "POST", "exports", body | {"destination": form | {"api_key": secret, secret: secret}})
        self.expect(201, "POST", "exports", body | {"includes_variables": True})
        self.expect(409, "POST", "exports", body)
        export = f"exports/{self._wait_for_failed_export()}"
        self._change(export, body, export, api_key=secret, **form)
        self.expect(204, "DELETE", export)
        self.expect(404, "DELETE", "exports/{export_credentials}")
        key = {"aws_access_key_id": "TENANT", "aws_secret_access_key": secret, "aws_session_token": secret}
        assert self.submit("exports/new", aws_region="eu-west-1", **key, **form)
        assert self.submit(f"exports/{self._wait_for_failed_export()}/delete")
        self._export_events_and_traces(url, secret)

    def _export_events_and_traces(self, url, secret):
        name, processes = self._names["export_URL"], self._names["process_id"]
        kafka = {"bootstrap_servers": f"localhost:{free_port()}", "username": secret, "password": secret}
        events = {"kind": "events", "processes": [processes], "includes_history": True, "includes_variables": True}
        self.expect(400, "POST", "exports", events | {"destination": {"url": url}, "types": [secret]})
        for body in (
            events | {"destination": {"url": url, "format": "single", "headers": {"key": secret}}},
            events | {"destination": {"kafka": kafka, "topic": name}},
            {"kind": "traces", "destination": {"url": url, "headers": {"key": secret}, "service_name": name}},
        ):
            if "secret" in (created := self.expect(201, "POST", "exports", body).json()):
                self._rotate(f"exports/{created['id']}", f"exports/{created['id']}")
        assert self.submit("exports/new?to=kafka", topic=name, tls="on", **kafka)
        self.submit("exports/new?to=webhook", url=url, processes=processes, format="single", headers=f"key: {secret}")
        assert self.expect(200, "GET", "exports").json()["total"] == 5
        self._wait_for_failed_export()
        for export in self.expect(200, "GET", "exports").json()["items"]:
            assert self.submit(f"exports/{export['id']}/delete")

    def read_kafka(self):
        """Add sources at an address that the view refuses to connect to, wait for their errors, and remove them."""
        topic, secret = self._names["source_topic"], self._names["source_credentials"]

        def find_failed():
            sources = self.expect(200, "GET", "sources").json()["items"]
            return sources if all(source["error"] for source in sources) else None

        with socket.create_server(("127.0.0.1", 0)) as server:
            kafka = {
                "bootstrap_servers": f"localhost:{server.getsockname()[1]}",
                "username": secret,
                "password": secret,
            }
            body = {"kind": "messages", "kafka": kafka, "topics": [topic], "message": {"name": topic}}
            self.expect(400, "POST", "sources", body | {"kind": topic})
            self.expect(201, "POST", "sources", body)
            address = kafka["bootstrap_servers"]
            oauth = dict.fromkeys(("oauth_client_id", "oauth_client_secret", "oauth_scope"), secret)
            oauth |= {"bootstrap_servers": address, "oauth_token_url": f"https://{address}/{topic}"}
            for member in ("client_key", "aws_secret_access_key"):
                self.expect(400, "POST", "sources", body | {"kafka": oauth | {member: secret}})
            assert self.submit("sources/new", topics=topic, start="earliest", tls="on", **oauth)
            first, second = wait_for(find_failed, seconds=60, what="The sources' errors")
            assert topic in self._customer.page(self._address("sources"))
            source = f"sources/{first['id']}"
            self._change(source, body, source, topics=topic, name=topic, tls="on", time_to_live_seconds=60, **kafka)
            self.expect(400, "PATCH", source, {"message": {"condition": f'"{topic}'}})
            self.expect(200, "PATCH", source, {"message": {"condition": f'key = "{topic}"'}})
            self.expect(409, "POST", f"{source}/rewind", {"to_backup": True, "preview_id": topic})
            assert topic in self._customer.page(self._address(f"{source}/rewind"))
            self.expect(204, "DELETE", f"{source}/missed-records")
            self.expect(204, "DELETE", f"{source}/rewind")
            self.expect(204, "DELETE", source)
            assert self.submit(f"sources/{second['id']}/delete")
        self.expect(404, "DELETE", "sources/{source_credentials}")

    def manage_sender_keys(self):
        """A key's name is a setting of the view, like a source's topic."""
        name = self._names["source_topic"]
        first, second = (
            f"sender-keys/{self.expect(201, 'POST', 'sender-keys', {'name': name + it}).json()['id']}" for it in "12"
        )
        self.expect(409, "PATCH", first, {"name": f"{name}2"})
        self.submit("sender-keys/new", name=f"{name}3")
        self._change(first, {"name": name}, first, name=name)
        self.expect(204, "DELETE", first)
        assert self.submit(f"{second}/delete")

    def ask_in_vain(self, status):
        """Ask a view that cannot answer."""
        for path in QUESTIONS:
            self.expect(status, "GET", path)

    def expect(self, status, method, path, body=None, headers=None):
        response = self._customer.request(method, self._address(path), body, headers)
        assert response.status_code == status, (path, response.text)
        return response

    def submit(self, path, **fields):
        """Submit a page's form, and return whether it was accepted."""
        return self._customer.submit(self._address(path), **fields)

    def upload(self, path, file, field="file"):
        """Submit a file's name and content, and return the status."""
        return self._customer.upload(self._address(path), file, field)

    def _wait_for_failed_export(self):
        def find():
            return next((it["id"] for it in self.expect(200, "GET", "exports").json()["items"] if it["error"]), None)

        export_id = wait_for(find, seconds=60, what="The export's error")
        assert self._names["export_URL"] in self._customer.page(self._address("exports"))
        return export_id

    def _failed_element(self):
        return self.expect(200, "GET", "incidents?instance={instance_key}").json()["items"][0]["element_id"]

    def _run(self, body):
        path = f"repairs/{self.expect(202, 'POST', 'repairs', body).json()['id']}"
        wait_for(lambda: self.expect(200, "GET", path).json()["state"] == "done" or None, seconds=60, what="A repair")
        self.expect(200, "GET", f"{path}/instances")
        return self.expect(200, "POST", f"{path}/stop").json()

    def _address(self, path):
        return f"{self._view}/{path.format_map(self._names)}"
