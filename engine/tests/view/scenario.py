"""Plays processes on the engine with a simulated clock, and asks a view of its events."""

import asyncio
import json
from functools import cache
from types import NoneType, UnionType
from unittest.mock import patch
from urllib.parse import urlencode

import msgspec
from flowplane_engine.protocol.earlier_releases import set_precondition
from flowplane_engine.protocol.losses import LossCause
from flowplane_engine.protocol.messages import ClientRequest, LogRange, Progress, ViewSettings
from flowplane_engine.storage.records import StoredBatch
from flowplane_engine.view.app import View
from flowplane_engine.view.dispatch import respond, respond_later, sends_commands
from flowplane_engine.view.history.aggregates import store_presence
from flowplane_engine.view.history.losses import LossCounter, list_losses
from flowplane_engine.view.history.projection import Projection
from flowplane_engine.view.history.tables.database import connect, open_database
from flowplane_engine.view.outbound import probes
from flowplane_engine.view.probing import add_probe
from flowplane_engine.view.routes import VIEW_TABLE
from tests.core.scenario import NOON, Scenario

NO_FOLDER = ViewSettings("no/folder")


def check_type(route, content):
    """Hold every test's response to the contract, because no type checker sees what a query selects."""
    del content["view"]
    kind = route.types["return"]
    if isinstance(kind, UnionType):
        kind = kind.__args__["samples" in content]
    assert content == ({} if kind is NoneType else msgspec.to_builtins(msgspec.convert(content, kind)))


@cache
def open_empty_database():
    """Return a database to copy from, because creating the tables takes longer than most tests."""
    return open_database(":memory:")


class ViewScenario(Scenario):
    """Each command is one record. The view misses those during which `is_following` is false."""

    def __init__(self, *files, now=NOON, settings=NO_FOLDER):
        self.database = connect(":memory:")
        open_empty_database().backup(self.database)
        self.projection = Projection(self.database)
        self.is_following = True
        self.position = self.lag_ms = 0
        self.view = View(self.database, Progress(now, True, {1: LogRange(1, 0, "")}, None, 2**40), settings, None)
        super().__init__(*files, now=now, checks_each_command=False)

    @property
    def now(self):
        return self.engine.state.now

    @property
    def losses(self):
        return LossCounter(self.database, LossCause.SIZE_LIMIT, self.now)

    def count_losses(self):
        return {(it.kind, it.cause): it.count for it in list_losses(self.database, self.now)}

    def do(self, command, *arguments, **options):
        before = len(self.log)
        try:
            return super().do(command, *arguments, **options)
        finally:
            self.position += 1
            if self.is_following:
                self.projection.store_batches([StoredBatch(self.now, self.log[before:])], self.position)

    def continue_from_snapshot(self):
        list(self.projection.restore(memoryview(self.engine.snapshot()), self.position))
        self.is_following = True

    def see_worker(self, job_type, name="worker", seconds=0):
        """Note that a worker has been connected for this long."""
        store_presence(self.database, job_type, name, self.now - seconds * 1000, self.now)

    def request(self, path, scopes=None, method="GET", body=None, if_match=None, **parameters):
        self.view.follower.progress.now, self.view.follower.as_of = self.now + self.lag_ms, self.now
        target, content = f"{path}?{urlencode(parameters, doseq=True)}", json.dumps(body).encode() if body else b""
        call = ClientRequest(method, target, content, scopes)
        set_precondition(call, if_match)
        response = self.answer(call)
        if response.status == 200 and scopes is None:
            check_type(VIEW_TABLE.find(method, path.strip("/")).route, json.loads(response.body))
        return response

    def save(self, path, method="POST", seconds=60, **body):
        """Unlike `request`, this probes the setting's server, as the view's process does."""
        response, call = self.request(path, None, method, body), ClientRequest(method, path, b"", None)
        assert response.status == 200, response.detail
        with patch.object(probes, "PROBE_SECONDS", 60):
            saved = json.loads(asyncio.run(add_probe(self.view, call, response, seconds)).body)
        check_type(VIEW_TABLE.find(method, path.strip("/")).route, saved)
        return saved

    def ask(self, path, **parameters):
        response = self.request(path, **parameters)
        assert response.status == 200, response.detail
        return json.loads(response.body)

    def call(self, route, name="", query="", **body):
        """Make a request below /v2, as a node passes it on."""
        call = ClientRequest("GET", f"v2/{name}?{query}", json.dumps(body).encode(), None, rest_route=route)
        return self.answer(call)

    def answer(self, call):
        return asyncio.run(respond_later(self.view, call)) if sends_commands(call) else respond(self.view, call)

    def read(self, route, name="", query="", **body):
        response = self.call(route, name, query, **body)
        assert response.status == 200, response.detail
        return json.loads(response.body)

    def find(self, resource, **conditions):
        return self.read(f"POST /{resource}/search", filter=conditions)["items"]

    def keys(self, path="instances", **parameters):
        return [int(item["key"]) for item in self.ask(path, **parameters)["items"]]

    def stalls(self):
        return [(it["reason"], it["element_id"] or it["subject"], it["count"]) for it in self.ask("stalls")["items"]]


def run_for_a_while(scenario, count=30):
    for _ in range(count):
        scenario.start()
        scenario.wait(2)
        scenario.complete("pay")
        scenario.wait(58)
    scenario.see_worker("pay", seconds=count * 60)
