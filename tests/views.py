"""A real engine with a view, which a test connects to one of its clusters."""

import json
import secrets
import socket
import sqlite3
import subprocess
import time
import uuid
from base64 import b64encode
from contextlib import closing, contextmanager
from datetime import UTC, datetime, timedelta

import pytest
import requests
from django.conf import settings

from embedded.home import locate
from embedded.http_client import wait_for
from embedded.installing.engine import provide_engine
from provisioning.backends.engine import tls
from provisioning.models import Cluster
from tenants import tokens
from tests.decision_models import DECISIONS, GOLD
from tests.factories import make_audience
from tests.provisioning.backends.tokens import Issuer
from tests.task_forms import write_model
from tools.scratch import free_port

HOST = "engine.flowplane.localhost"
# An instance has a job, and waits for a message and a timer beside it.
MODEL = """<?xml version="1.0" encoding="UTF-8"?>
<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" xmlns:zeebe="http://camunda.org/schema/zeebe/1.0">
  <message id="paid" name="paid"><extensionElements><zeebe:subscription correlationKey="=order"/></extensionElements>
  </message>
  <process id="{process_id}" isExecutable="true">
    <startEvent id="start"/>
    <sequenceFlow id="flow" sourceRef="start" targetRef="work"/>
    <serviceTask id="work"><extensionElements><zeebe:taskDefinition type="{process_id}"/></extensionElements>
    </serviceTask>
    <boundaryEvent id="payment" attachedToRef="work"><messageEventDefinition messageRef="paid"/></boundaryEvent>
    <boundaryEvent id="late" attachedToRef="work">
      <timerEventDefinition><timeDuration>P1D</timeDuration></timerEventDefinition>
    </boundaryEvent>
    <sequenceFlow id="next" sourceRef="work" targetRef="check"/>
    <serviceTask id="check"><extensionElements><zeebe:taskDefinition type="check"/></extensionElements></serviceTask>
  </process>
  <!-- {revision} -->
</definitions>"""
TASK_MODEL = """<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL"
    xmlns:zeebe="http://camunda.org/schema/zeebe/1.0">
  <process id="{process_id}" isExecutable="true">
    <startEvent id="start"/><sequenceFlow id="flow" sourceRef="start" targetRef="approve"/>
    <userTask id="approve" name="{name}"><extensionElements>{kind}
      <zeebe:assignmentDefinition assignee="=assignee" candidateGroups="=groups" candidateUsers="=users"/>
    </extensionElements></userTask>
  </process>
</definitions>"""
AGENT_MODEL = """<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL"
    xmlns:zeebe="http://camunda.org/schema/zeebe/1.0">
  <message id="ask" name="ask"/>
  <process id="chat" isExecutable="true">
    <startEvent id="asked"><extensionElements>
      <zeebe:properties><zeebe:property name="io.camunda.tool:name" value="chat"/></zeebe:properties>
    </extensionElements><messageEventDefinition messageRef="ask"/></startEvent>
    <sequenceFlow id="question" sourceRef="asked" targetRef="agent"/>
    <startEvent id="start"/><sequenceFlow id="flow" sourceRef="start" targetRef="agent"/>
    <adHocSubProcess id="agent"><extensionElements><zeebe:taskDefinition type="chat"/>
      <zeebe:ioMapping><zeebe:input source="=conversation" target="agentContext"/></zeebe:ioMapping>
    </extensionElements><task id="tool"/></adHocSubProcess>
  </process>
</definitions>"""
# What a monitor of the events order.placed, order.paid and order.shipped is compared with.
ORDER_MODEL = b"""<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL">
  <process id="orders" name="Paid orders">
    <startEvent id="start"/><sequenceFlow id="a" sourceRef="start" targetRef="placed"/>
    <task id="placed" name="order.placed"/><sequenceFlow id="b" sourceRef="placed" targetRef="paid"/>
    <task id="paid" name="order.paid"/><sequenceFlow id="c" sourceRef="paid" targetRef="shipped"/>
    <task id="shipped" name="order.shipped"/><sequenceFlow id="d" sourceRef="shipped" targetRef="end"/>
    <endEvent id="end"/>
  </process>
</definitions>"""
DRAFT_BODY = {"name": "Order", "file_type": "form", "content_base64": "e30="}
ORDER_MODEL_BODY = {"file_name": "orders.bpmn", "content_base64": b64encode(ORDER_MODEL).decode()}


def write_certificate(folder, host=HOST):
    """Write a certificate of the installation's authority, and return the paths of its chain and its key."""
    authority = tls.load_authority(settings.CA_CERT_FILE, settings.CA_KEY_FILE)
    pair = tls.ensure_key_pair(tls.KeyPair(b"", b""), authority, [host])
    (folder / "chain.pem").write_bytes(pair.chain)
    (folder / "key.pem").write_bytes(pair.key)
    return folder / "chain.pem", folder / "key.pem"


class ViewEngine:
    """The engine, as its own clients use it."""

    def __init__(self, folder):
        self.port, self.audience_id = free_port(), uuid.uuid4()
        self.management_port = free_port()
        self._folder, self._issuer = folder, Issuer()
        # The view accepts the name, and then refuses to connect to its address.
        self.webhook_url = f"https://localhost:{self.port}/hidden"
        self.destination = {"url": self.webhook_url, "api_key": "hidden-key", "index_prefix": "orders"}
        self.kafka = {"bootstrap_servers": f"localhost:{self.port}", "username": "ann", "password": "hidden-word"}

    @contextmanager
    def running(self, release_folder=None, further_options=()):
        chain, key = write_certificate(self._folder)
        self._publish([])
        options = {
            "data": self._folder / "data",
            "listen": f"127.0.0.1:{self.port}",
            "management": f"127.0.0.1:{self.management_port}",
            "tls-certificate": chain,
            "tls-key": key,
            "token-keys": self._folder / "keys.json",
            "audience": f"{self.audience_id}/1",
            "alert-delay": 1,
            **dict(further_options),
        }
        program = (release_folder or provide_engine(locate().cache)) / "flowplane-engine"
        with subprocess.Popen([program, *(f"--{name}={value}" for name, value in options.items())]) as process:
            try:
                wait_for(self._has_view, seconds=120, what="The engine's view")
                yield self
            finally:
                process.terminate()

    def serve(self, cluster):
        """Make this the cluster's engine."""
        tokens.ensure_signing_key()
        self._publish(tokens.public_jwks()["keys"])
        audience = make_audience(cluster.organization, id=self.audience_id)
        Cluster.objects.filter(pk=cluster.pk).update(audience=audience, endpoint_grpc=f"{HOST}:{self.port}")
        cluster.refresh_from_db()

    def issue_token(self):
        return self._issuer.token(f"{self.audience_id}/1")

    def request(self, method, path, token="", headers=None, **options):
        headers = {"Authorization": f"Bearer {token or self.issue_token()}", **(headers or {})}
        with requests.Session() as session:
            session.trust_env = False
            address = f"https://127.0.0.1:{self.port}{path}"
            return session.request(
                method, address, headers=headers, verify=str(settings.CA_CERT_FILE), timeout=60, **options
            )

    def command(self, path, body=None, **options):
        """Run a command, and wait until the view shows it."""
        response = self.request("POST", f"/v2/{path}", json=body, **options)
        assert response.ok, response.text
        self.wait_for_view()
        return response.json() if response.content else None

    @contextmanager
    def missing_history(self, seconds):
        """Store the last seconds as a gap, which a real one takes megabytes of log to cause."""
        now = int(time.time() * 1000)
        with closing(sqlite3.connect(self._folder / "data/view/view.db", isolation_level=None)) as database:
            database.execute("INSERT INTO gaps VALUES ('history', ?, ?)", (now - seconds * 1000, now))
            try:
                yield
            finally:
                database.execute("DELETE FROM gaps")

    def deploy(self, process_id):
        """Deploy a new version, and return its key."""
        model = MODEL.format(process_id=process_id, revision=uuid.uuid4())
        (deployed,) = self.command("deployments", files={"resources": ("model.bpmn", model)})["deployments"]
        return deployed["processDefinition"]["processDefinitionKey"]

    def start(self, process_id, **variables):
        """Start an instance, and return its key."""
        body = {"processDefinitionId": process_id, "variables": {"order": "o-1", **variables}}
        return self.command("process-instances", body)["processInstanceKey"]

    def fail_job(self, process_id, message="out of boxes"):
        """Raise an incident in the oldest instance whose job is ready."""
        body = {"type": process_id, "worker": "packer", "timeout": 60_000, "maxJobsToActivate": 1}
        (job,) = self.command("jobs/activation", body)["jobs"]
        self.command(f"jobs/{job['jobKey']}/failure", {"retries": 0, "errorMessage": message})

    def add_task(self, name="Approve", *, is_native=True, **variables):
        """Open a task for the variables `assignee`, `groups` and `users`, and return its key."""
        model = TASK_MODEL.format(process_id="approvals", name=name, kind="<zeebe:userTask/>" * is_native)
        self.command("deployments", files={"resources": ("approvals.bpmn", model)})
        self.start("approvals", **variables)
        return self.find_newest_task()

    def add_task_with_form(self, **variables):
        self.command("deployments", files={"resources": ("checks.bpmn", write_model("checks"))})
        self.start("checks", **variables)
        return self.find_newest_task()

    def find_newest_task(self):
        return self.request("GET", "/view/v1/tasks?sort=newest&limit=1").json()["items"][0]["key"]

    def find_wait(self, instance_key, kind):
        waits = self.request("GET", f"/view/v1/instances/{instance_key}/waits").json()["items"]
        return {"wait_key": next(it["key"] for it in waits if it["kind"] == kind)}

    def add_change(self):
        """Deploy two versions, and return the second one's id in the change log."""
        self.deploy("changed")
        self.deploy("changed")
        return self.request("GET", "/view/v1/changes?limit=1").json()["items"][0]["id"]

    def add_setting_change(self):
        """Limit a new job type, and return that change's id in the change log."""
        limit = {"type": secrets.token_hex(8), "concurrent_jobs": 9}
        assert self.request("POST", "/view/v1/job-limits", json=limit).ok
        return self.request("GET", "/view/v1/changes?limit=1").json()["items"][0]["id"]

    def add_draft(self) -> dict[str, str]:
        """Store a draft, and return its id as routes name it."""
        draft_id = secrets.token_hex(8)
        assert self.request("PUT", f"/view/v1/drafts/{draft_id}", json=DRAFT_BODY).ok
        return {"draft_id": draft_id}

    def add_webhook(self):
        """Make a new webhook the only one, send it a test, and return the ids of both."""
        for webhook in self.request("GET", "/view/v1/webhooks").json()["items"]:
            self.request("DELETE", f"/view/v1/webhooks/{webhook['id']}")
        webhook_id = self.request("POST", "/view/v1/webhooks", json={"url": self.webhook_url}).json()["id"]
        delivery = self.request("POST", f"/view/v1/webhooks/{webhook_id}/test").json()
        return {"webhook_id": webhook_id, "delivery_id": str(delivery["id"])}

    def add_erasure(self, *, waits=False):
        """Erase a business key that nothing has, and perhaps wait until the log is clean."""
        erasure_id = self.request("POST", "/view/v1/erasures", json={"business_key": "nobody"}).json()["id"]
        path = f"/view/v1/erasures/{erasure_id}"
        if waits:
            # The view rests for a multiple of its last rewrite's time, and itself estimates five minutes.
            wait_for(lambda: self.request("GET", path).json()["state"] == "clean" or None, seconds=300, what="The log")
        return {"erasure_id": erasure_id}

    def add_decision(self, decision_id="price"):
        """Deploy a decision, and evaluate it as a client."""
        self.command("deployments", files={"resources": ("price.dmn", DECISIONS.format(id=decision_id))})
        body = {"decisionDefinitionId": decision_id, "variables": GOLD | {"total": 300}}
        result = self.command("decision-definitions/evaluation", body)
        return {"decision_key": result["decisionDefinitionKey"], "result_key": result["decisionEvaluationKey"]}

    def add_conversation(self):
        """Deploy a process that is a tool. Start an instance whose agent has a conversation, and return its key."""
        self.command("deployments", files={"resources": ("chat.bpmn", AGENT_MODEL)})
        return self.start("chat", conversation={"format": "flowplane-1", "messages": [{"role": "user", "text": "Hi"}]})

    def add_export(self, kind="search"):
        body = {"kind": kind, "destination": self.destination if kind == "search" else {"url": self.webhook_url}}
        return {"export_id": self.request("POST", "/view/v1/exports", json=body).json()["id"]}

    def delete_exports(self):
        for export in self.request("GET", "/view/v1/exports").json()["items"]:
            self.request("DELETE", f"/view/v1/exports/{export['id']}")

    def send_events(self, subject, *steps, **attributes):
        """Send an event for each step such as "shop:order.placed", a minute apart and up to now."""
        now = datetime.now(UTC)
        events = [
            {"specversion": "1.0", "id": uuid.uuid4().hex, "source": source, "type": kind, "subject": subject}
            | {"time": (now - timedelta(minutes=len(steps) - number)).isoformat(), **attributes}
            for number, (source, kind) in enumerate((step.split(":") for step in steps), 1)
        ]
        headers = {"Content-Type": "application/cloudevents-batch+json"}
        response = self.request("POST", "/view/v1/events", json=events, headers=headers)
        assert response.ok, response.text

    def add_monitor(self, **definition):
        """Make a new monitor with a model the only one, and return its id once it has read the history."""
        self.delete_monitors()
        body = {"name": "Orders", "event_types": ["order.*"], **definition}
        monitor_id = self.request("POST", "/view/v1/monitors", json=body).json()["id"]
        path = f"/view/v1/monitors/{monitor_id}"
        self.request("PUT", f"{path}/model", json=ORDER_MODEL_BODY)
        wait_for(lambda: self.request("GET", path).json()["progress"]["is_caught_up"] or None, seconds=60, what=path)
        return {"monitor_id": monitor_id}

    def delete_monitors(self):
        for monitor in self.request("GET", "/view/v1/monitors").json()["items"]:
            self.request("DELETE", f"/view/v1/monitors/{monitor['id']}")

    def add_source(self):
        body = {"kind": "messages", "kafka": self.kafka, "topics": ["orders"]}
        return {"source_id": self.request("POST", "/view/v1/sources", json=body).json()["id"]}

    def add_sender_key(self):
        body = {"name": secrets.token_hex(4)}
        return {"sender_key_id": self.request("POST", "/view/v1/sender-keys", json=body).json()["id"]}

    def delete_sources(self):
        for source in self.request("GET", "/view/v1/sources").json()["items"]:
            self.request("DELETE", f"/view/v1/sources/{source['id']}")

    def read_stored(self, section, setting_id):
        """Return a setting with its secrets."""
        files = (self._folder / "data").glob(f"{section}*.json")
        return next(it for file in files for it in json.loads(file.read_text()) if it["id"] == setting_id)

    def wait_for_view(self):
        wait_for(self._has_view, seconds=60, what="The engine's view")

    def _has_view(self):
        with socket.socket() as probe:
            if probe.connect_ex(("127.0.0.1", self.port)):
                return None
        return self.request("GET", "/view/v1/alerts").json().get("view", {}).get("age_ms") == 0 or None

    def _publish(self, keys):
        draft = self._folder / "draft.json"
        draft.write_text(json.dumps({"keys": [*self._issuer.jwks()["keys"], *keys]}))
        draft.replace(self._folder / "keys.json")


@pytest.fixture(scope="module")
def view_engine(tmp_path_factory):
    """One engine for the tests of a file."""
    with ViewEngine(tmp_path_factory.mktemp("engine")).running() as engine:
        yield engine


def make_webhook_model(process_id, settings):
    settings = {"type": "io.camunda:webhook:1", **settings}
    properties = "".join(f'<zeebe:property name="inbound.{name}" value="{it}"/>' for name, it in settings.items())
    start = f'"start"><extensionElements><zeebe:properties>{properties}</zeebe:properties></extensionElements>'
    return MODEL.format(process_id=process_id, revision=1).replace('"start"/>', f"{start}</startEvent>")
