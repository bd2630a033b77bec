"""A provider of tokens and a proxy that checks them, as they stand before many a Camunda 7."""

import json
from collections import Counter
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread
from uuid import uuid4

import httpx


class _Handler(BaseHTTPRequestHandler):
    def answer(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if self.path == "/token":
            response = httpx.Response(200, content=json.dumps({"access_token": self.server.issue(), "expires_in": 300}))
        elif self.server.spend(self.headers.get("Authorization", "").removeprefix("Bearer ")):
            headers = {"Content-Type": "application/json", "X-Forwarded-User": "admin"}
            response = self.server.source.request(self.command, self.path, content=body, headers=headers)
        else:
            response = httpx.Response(401)
        self.send_response_only(response.status_code)
        self.send_header("Content-Length", str(len(response.content)))
        self.end_headers()
        self.wfile.write(response.content)

    do_GET = do_POST = do_PUT = do_DELETE = answer  # noqa: N815


class _Gateway(ThreadingHTTPServer):
    """A token lasts for a number of requests, so that no test waits for its end."""

    def __init__(self, source, lifetime):
        super().__init__(("127.0.0.1", 0), _Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.source = source
        self.tokens = Counter()
        self._lifetime = lifetime

    def issue(self):
        token = uuid4().hex
        self.tokens[token] = self._lifetime
        return token

    def spend(self, token):
        self.tokens[token] -= 1
        return self.tokens[token] >= 0


@contextmanager
def running_gateway(api, lifetime):
    origin = api.url.removesuffix("/engine-rest")
    with (
        httpx.Client(base_url=origin, trust_env=False, timeout=100, verify=False) as source,
        _Gateway(source, lifetime) as gateway,
    ):
        Thread(target=gateway.serve_forever, args=[0.01]).start()
        try:
            yield gateway
        finally:
            gateway.shutdown()
