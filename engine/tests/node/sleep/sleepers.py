"""A real node with tokens, for which five minutes pass in a second."""

import json
from contextlib import contextmanager

import psutil
from tests.node.gateway.tokens import AUDIENCE, Issuer
from tests.node.process import NodeProcess
from tests.view.client import ViewClient


class SleepyNode(NodeProcess):
    def __init__(self, folder, *options, **more):
        folder.mkdir(exist_ok=True)
        self.issuer = Issuer(folder / "keys.json")
        tokens = "--token-keys", str(self.issuer.path), "--audience", AUDIENCE
        super().__init__(folder / "data", *tokens, *options, **more)

    @contextmanager
    def client(self, **claims):
        """Lend a client that repeats nothing."""
        with ViewClient(self.port) as client:
            client.http.headers["authorization"] = f"Bearer {self.issuer.token(**claims)}"
            yield client

    def watch(self, path):
        """Read as Flowplane does for a scrape."""
        with self.client(aud=[f"{AUDIENCE}/view"], scope="workflows:read passive") as client:
            return client.request("GET", path).raise_for_status().json()

    def allow_dozing(self, seconds=1):
        assert self.request(f"/doze?after={seconds}", "POST")[0] == 200

    def list_children(self):
        return psutil.Process(self.process.pid).children()

    def find_view(self):
        return next((child for child in self.list_children() if "flowplane_engine.view" in child.cmdline()), None)

    def wait_for_doze(self):
        self.wait_until(lambda: self.status()["sleep"] in ("dozing", "ready") and not self.list_children())

    def ask_to_sleep(self):
        """Return the time at which it will wake, or None if it refuses."""
        return json.loads(self.request("/sleep", "POST")[1]).get("wake_at")

    def is_waiter(self):
        return any(part.endswith("waiter.py") for part in psutil.Process(self.process.pid).cmdline())

    def put_to_sleep(self):
        self.wait_until(self.ask_to_sleep)
        self.wait_until(self.is_waiter)
