"""A server with scripted answers, for faults that the real one cannot time. tests/e2e/test_flowctl.py has the rest."""

import json
import os
import threading
import time
from http.server import BaseHTTPRequestHandler, HTTPServer
from types import SimpleNamespace

import pytest

from flowplane_client import Client, FixedToken


class Handler(BaseHTTPRequestHandler):
    def answer(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        self.server.seen.append(SimpleNamespace(path=self.path, headers=self.headers, body=body))
        if (answer := self.server.answers.pop(0)) == "lost":
            return
        status, content, headers = (*answer, {})[:3]
        self.send_response_only(status)
        for name, value in {"Content-Type": "application/json", **headers}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(json.dumps(content).encode())

    do_GET = do_POST = do_DELETE = answer  # noqa: N815


@pytest.fixture(autouse=True)
def contexts_file(monkeypatch, tmp_path):
    for name in [name for name in os.environ if name.startswith(("FLOWPLANE_", "ACTIONS_"))]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("FLOWPLANE_CONTEXTS_FILE", str(path := tmp_path / "flowctl" / "contexts.json"))
    return path


@pytest.fixture
def pauses(monkeypatch):
    monkeypatch.setattr(time, "sleep", (seconds := []).append)
    return seconds


@pytest.fixture
def server():
    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        server.url, server.seen, server.answers = f"http://127.0.0.1:{server.server_port}", [], []
        threading.Thread(target=server.serve_forever, args=[0.01]).start()
        yield server
        server.shutdown()
    assert server.answers == []


@pytest.fixture
def api(server, pauses):
    with Client(server.url, FixedToken("token")) as client:
        yield client
