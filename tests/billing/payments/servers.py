"""Stripe on loopback. stripe-mock checks the shape of every request, and localstripe then answers it.

localstripe lacks the search for customers, a customer's payment intents, Stripe's order of cards and
idempotency keys. `additions.py` has the rest.
"""

import json
import socket
import subprocess
import sys
import threading
import time
from contextlib import ExitStack, contextmanager, suppress
from functools import lru_cache
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from queue import Queue
from urllib.parse import parse_qsl, urlencode

from billing.providers.stripe import API_VERSION
from engine.tests.go_tools import build_go_tool
from tests.billing.payments.additions import Additions
from tools.scratch import free_port

HOST = "127.0.0.1"
SECRET_KEY, WEBHOOK_SECRET = "sk_test_flowplane", "whsec_flowplane"
# localstripe's own command would listen on all interfaces, and keep its data in a shared file.
LOCALSTRIPE = """
import sys, aiohttp.web, localstripe.server as server
type(server.store).dump_to_disk = lambda store: None
aiohttp.web.run_app(server.app, host=sys.argv[1], port=int(sys.argv[2]))
"""
UNKNOWN_TO_LOCALSTRIPE = ("description", "off_session", "expand[0]")


def call(port, method, path, fields=()):
    """Return the status and the JSON of a server's answer."""
    form = urlencode(fields)
    headers = {"Authorization": f"Bearer {SECRET_KEY}", "Content-Type": "application/x-www-form-urlencoded"}
    headers["Stripe-Version"] = API_VERSION
    connection = HTTPConnection(HOST, port, timeout=30)
    try:
        connection.request(method, *((f"{path}?{form}", None) if method == "GET" else (path, form)), headers)
        response = connection.getresponse()
        return response.status, json.loads(response.read() or "{}")
    finally:
        connection.close()


# stripe-mock has no state.
_check = lru_cache(call)


class LoopbackStripe(Additions, ThreadingHTTPServer):
    """Passes requests to both servers, adds what localstripe lacks, and receives its events."""

    def __init__(self):
        super().__init__((HOST, free_port()), _Handler)
        self.url, self.mock_port, self.local_port = f"http://{HOST}:{self.server_port}", free_port(), free_port()
        self.events, self._lock = Queue(), threading.Lock()
        self.requests, self.invalid_requests, self.idempotent_answers, self.forced_answers = [], [], {}, {}

    def reset(self):
        self.reset_additions()
        self.local("DELETE", "/_config/data")
        for memory in (self.requests, self.invalid_requests, self.idempotent_answers, self.forced_answers):
            memory.clear()

    def local(self, method, path, fields=()):
        status, answer = call(self.local_port, method, path, fields)
        assert status == 200, answer
        return answer

    def list(self, kind):
        """Return all objects of a kind, oldest first."""
        return self.local("GET", f"/v1/{kind}", {"limit": 100})["data"]

    def make_card(self, number):
        card = {"card[number]": number, "card[exp_month]": 4, "card[exp_year]": 2099, "card[cvc]": "123"}
        return self.local("POST", "/v1/payment_methods", {"type": "card", **card})["id"]

    def attach_card(self, customer_id, number):
        """Do what a person does on Stripe's page."""
        self.local("POST", f"/v1/payment_methods/{self.make_card(number)}/attach", {"customer": customer_id})

    def answer(self, method, path, fields, idempotency_key):
        with self._lock:
            self.requests.append((method, path, fields))
            status, sample = _check(self.mock_port, method, path, tuple(fields.items()))
            if status != 200:
                self.invalid_requests.append((method, path, sample))
            if own := self.forced_answers.get((method, path)) or self.answer_addition(method, path, fields, sample):
                return own
            known = {name: value for name, value in fields.items() if name not in UNKNOWN_TO_LOCALSTRIPE}
            if method == "GET":
                status, answer = self._read(path, known)
                for row in answer.get("data", [answer]):
                    self.complete(row, "expand[0]" in fields)
                return status, answer
            if method == "DELETE":
                return call(self.local_port, method, path)
            key = self.account, idempotency_key
            if key not in self.idempotent_answers:
                self.idempotent_answers[key] = call(self.local_port, method, path, known)
                self.owners[self.idempotent_answers[key][1].get("id")] = self.account
            return self.idempotent_answers[key]

    def _read(self, path, fields):
        if path == "/v1/customers/search":
            query = "metadata['flowplane_organization']:'{flowplane_organization}'"
            found = [row for row in self.list("customers") if query.format(**row["metadata"]) == fields["query"]]
            found = [row for row in found if self.is_visible(row["id"])]
            return 200, {"object": "search_result", "data": found, "has_more": False}
        if path == "/v1/payment_intents":
            found = [row for row in self.list("payment_intents") if row["customer"] == fields["customer"]]
            return 200, {"object": "list", "data": found[::-1], "has_more": False}
        status, answer = call(self.local_port, "GET", path, fields)
        if path == "/v1/payment_methods" and status == 200:
            answer["data"].reverse()  # Stripe lists the newest first
        return status, answer


class _Handler(BaseHTTPRequestHandler):
    def handle_request(self):
        path, _, query = self.path.partition("?")
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        status, answer = 200, {}
        if path == "/events":
            self.server.events.put((body, self.headers["Stripe-Signature"]))
        elif path.startswith("/v1/"):
            fields = dict(parse_qsl(query or body.decode()))
            status, answer = self.server.answer(self.command, path, fields, self.headers["Idempotency-Key"])
        self.send_response(status)
        self.end_headers()
        self.wfile.write(json.dumps(answer).encode())

    do_GET = do_POST = do_DELETE = handle_request  # noqa: N815 - the names that the base class looks for

    def log_message(self, *_arguments):
        """Log nothing."""


@contextmanager
def run_stripe():
    """Yield a running `LoopbackStripe`."""
    mock = build_go_tool(Path(__file__).with_name("stripe-mock"))
    with LoopbackStripe() as server, ExitStack() as stack:
        # Without an address for HTTPS, stripe-mock would open that port on all interfaces.
        addresses = ["-http-addr", f"{HOST}:{server.mock_port}", "-https-addr", f"{HOST}:{free_port()}"]
        for command in (
            [mock, "-strict-version-check", *addresses],
            [sys.executable, "-c", LOCALSTRIPE, HOST, str(server.local_port)],
        ):
            process = stack.enter_context(subprocess.Popen(command, stdout=subprocess.DEVNULL))
            stack.callback(process.kill)
        _wait_for_port(server.mock_port)
        _wait_for_port(server.local_port)
        server.local("POST", "/_config/webhooks/flowplane", {"url": f"{server.url}/events", "secret": WEBHOOK_SECRET})
        threading.Thread(target=server.serve_forever, daemon=True).start()
        stack.callback(server.shutdown)
        yield server


def _wait_for_port(port):
    for _ in range(1200):
        with suppress(ConnectionRefusedError), socket.create_connection((HOST, port)):
            return
        time.sleep(0.05)
    raise TimeoutError(f"Nothing listens on port {port}.")
