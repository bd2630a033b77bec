"""Runs the connectors in the test's own process, against a server on loopback."""

import asyncio
import json
import time
import zlib

import msgspec
from flowplane_engine.protocol.connectors import Models
from flowplane_engine.protocol.messages import InboundRequest, Response, ViewSettings
from flowplane_engine.support.form_data import read_parts
from flowplane_engine.view.connectors.catalogue import ConnectorCatalogue
from flowplane_engine.view.connectors.jobs import TakenJob
from flowplane_engine.view.connectors.rest_client import RestClient
from flowplane_engine.view.connectors.rest_job import RestJob
from flowplane_engine.view.node_client.client import NodeClient
from tests.languages.bpmn.build import process, start
from tests.view.connectors.parts import REST, webhook
from tests.view.scenario import ViewScenario


class ConnectorScenario(ViewScenario):
    """`commands` has what the webhooks have asked of the engine, and `files` has the stored documents."""

    def __init__(self, folder):
        super().__init__(settings=ViewSettings(str(folder), networks=("127.0.0.1/32",)))
        self.commands = []
        self.files = []
        self.connectors = self.view.connectors
        self.connectors.node = NodeClient(self._answer)
        self.ask("connectors", method="PATCH", body={"is_enabled": True, "runs_agents": True})

    def store_secret(self, name, value, **options):
        self.ask(f"secrets/{name}", method="PUT", body={"value": value, **options})

    def deploy(self, *path):
        async def read_models(_):
            return Models((0, 0), [1], [], [(1, "process", zlib.compress(model))])

        model = process(*path)
        self.do(self.engine.deploy, [("model.bpmn", model)])
        self.connectors.catalogue = ConnectorCatalogue(self.database, read_models, self.view.cells)
        asyncio.run(self.connectors.catalogue.refresh())

    def run(self, task, **variables):
        """Start an instance with this task, and return what the REST connector reports about its job."""
        self.deploy(start(), task)
        key = self.start(variables)
        (job,) = self.take(REST)
        headers = json.loads(job.headers)
        inputs = msgspec.Raw(json.dumps(self.job_variables(job)).encode())
        taken = TakenJob(
            str(job.key), REST, str(key), "1", "process", "call", str(job.owner.key), headers, job.retries, inputs
        )
        element = self.connectors.catalogue.versions[1].calls[REST, "call"]
        work = RestJob(taken, element, self.connectors)
        return asyncio.run(work.run(RestClient(self.connectors.networks), NodeClient(self._answer)))

    def finish(self, task, **variables):
        """Return the variables with which the task is completed."""
        report = self.run(task, **variables)
        assert report.action == "completion", report.body
        return report.body["variables"]

    def listen(self, inbound=None, event=None, **others):
        """Deploy a start event with the webhook /inbound/orders."""
        self.deploy(start(event=event, extensions=webhook("orders", inbound, **others)))

    def hook(self, body=b"", headers=None, method="POST", target="orders"):
        content = body if isinstance(body, bytes) else json.dumps(body).encode()
        headers = {"host": "shop.example", "content-type": "application/json", **(headers or {})}
        request = InboundRequest(method, f"/inbound/{target}", headers, content, time.monotonic() + 600)
        return asyncio.run(self.connectors.inbound.respond(request))

    def upload(self, content):
        body = b'--x\r\nContent-Disposition: form-data; name="f"; filename="a.txt"\r\n\r\n%s\r\n--x--\r\n' % content
        return self.hook(body, {"content-type": "multipart/form-data; boundary=x"})

    async def _answer(self, command):
        if command.method == "GET":
            return Response(200, self.files[-1]) if self.files else Response(404, b'{"detail": "It is unknown."}')
        if command.path == "/v2/documents":
            (_, content), (_, metadata) = read_parts(command.content_type, command.body, "", ValueError, 2)
            self.files.append(bytes(content))
            reference = {"camunda.document.type": "camunda", "documentId": "d", "metadata": json.loads(bytes(metadata))}
            return Response(201, json.dumps(reference).encode())
        body = json.loads(command.body)
        if body.get("messageId") and body["messageId"] in [it.get("messageId") for it in self.commands]:
            return Response(409, b'{"title": "ALREADY_EXISTS"}')
        self.commands.append(body)
        name = "processInstanceKey" if command.path == "/v2/process-instances" else "messageKey"
        return Response(200, json.dumps({name: "7", "tenantId": "<default>"}).encode())
