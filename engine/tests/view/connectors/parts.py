"""Models with connectors, and a server on loopback for them to call."""

import json
import threading
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from tests.languages.bpmn.build import end, process, service_task, start, tag
from tests.node.rest.client import result_of
from tests.view.client import ViewClient

from tests.waiting import wait_until

REST = "io.camunda:http-json:1"
OPTIONS = "--view", "yes", "--webhook-networks", "127.0.0.1/32"
SECRET = "s3cret/value+=&1"


def rest_task(url, inputs=None, retries=1, **headers):
    return service_task("call", REST, retries, inputs={"url": url, **(inputs or {})}, headers=headers)


def webhook(context, inbound=None, **others):
    settings = {"type": "io.camunda:webhook:1", "context": context, **(inbound or {})}
    properties = {f"inbound.{name}": value for name, value in settings.items()} | others
    return tag("zeebe:properties", "".join(tag("zeebe:property", name=it, value=properties[it]) for it in properties))


class ConnectorClient(ViewClient):
    def store_secret(self, name, value):
        result_of(self.request("PUT", f"secrets/{name}", json={"value": value}))

    def switch(self, is_enabled):
        result_of(self.request("PATCH", "connectors", json={"is_enabled": is_enabled}))

    def hook(self, context, method="POST", **options):
        return self.http.request(method, self.http.base_url.copy_with(path=f"/inbound/{context}"), **options)

    def list_warnings(self, file):
        response = result_of(self.http.post("deployments", files={"resources": ("model.bpmn", file)}))
        return [it["message"] for it in response.get("warnings", ())]

    def finish(self, *parts, **variables):
        """Run a process to its end, and return its variables."""
        self.deploy(process(start(), *parts, end()))
        creation = {"processDefinitionId": "process", "awaitCompletion": True, "requestTimeout": 90_000}
        return self.post("process-instances", **creation, variables=variables)["variables"]

    def fail(self, *parts, **variables):
        """Run a process until its incident, and return the message."""
        self.deploy(process(start(), *parts, end()))
        key = self.start(**variables)
        return wait_until(lambda: self.ask("incidents", instance=key)["items"])[0]["message"]


class _Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        body = self.rfile.read(int(self.headers["content-length"])).decode("latin-1")
        request = {"method": self.command, "path": self.path, "headers": dict(self.headers), "body": body}
        self.server.requests.append(request)
        if self.path.startswith("/slow"):
            self.server.may_respond.wait()
        planned = self.server.planned.get(self.path)
        status, headers, content = planned.pop(0) if planned else (200, {}, request)
        with suppress(OSError):
            self.send_response(status)
            for header in headers.items():
                self.send_header(*header)
            self.end_headers()
            self.wfile.write(content if isinstance(content, bytes) else json.dumps(content).encode())

    def do_POST(self):
        self.do_GET()

    def do_PUT(self):
        self.do_GET()

    def do_PATCH(self):
        self.do_GET()

    def log_message(self, *_):
        """Keep the tests' output clean."""


class EchoServer(ThreadingHTTPServer):
    """Gives a path's `planned` responses, and then repeats the request. Paths below /slow wait for `may_respond`."""

    request_queue_size = 100

    def __init__(self, address="127.0.0.1"):
        super().__init__((address, 0), _Handler)
        self.url = f"http://{address}:{self.server_port}"
        self.requests, self.planned, self.may_respond = [], {}, threading.Event()

    def __enter__(self):
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()
        return self

    def __exit__(self, *_):
        self.may_respond.set()
        self.shutdown()
        self.server_close()

    @property
    def paths(self):
        return [it["path"] for it in self.requests]


def echo(inbound=None, **others):
    """Return a model that responds with the variables of its instance."""
    others = {"synchronousResponse": "true", "resultExpression": "=request"} | others
    inbound = {"responseExpression": "={body: correlation.variables}"} | (inbound or {})
    return process(start(extensions=webhook("echo", inbound, **others)), end())
