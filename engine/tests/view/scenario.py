"""Plays processes on the engine with a simulated clock, and asks a view of its events."""

import json
from urllib.parse import urlencode

from flowplane_engine.node.records import StoredBatch
from flowplane_engine.view.alerts.alerts import Alerts
from flowplane_engine.view.api.request import View
from flowplane_engine.view.api.service import answer
from flowplane_engine.view.follower import Follower
from flowplane_engine.view.protocol import AlertSettings, LogRange, Progress, Question
from flowplane_engine.view.repairs.runner import RepairRunner
from flowplane_engine.view.stalls.finder import StallFinder
from flowplane_engine.view.store.database import open_database
from flowplane_engine.view.store.projection import Projection
from flowplane_engine.view.store.tallies import store_presence
from tests.core.scenario import NOON, Scenario


class ViewScenario(Scenario):
    """Each command is one record. The view misses those during which `is_following` is false."""

    def __init__(self, *files, now=NOON):
        self.database = open_database(":memory:")
        self.projection = Projection(self.database)
        self.is_following = True
        self.position = 0
        follower = Follower(self.database, Progress(now, True, {1: LogRange(1, 0, "")}, None, 2**40))
        repairs = RepairRunner(self.database, follower, None)
        stalls = StallFinder(self.database)
        alerts = Alerts(self.database, follower, stalls, AlertSettings("no/webhooks.json", 60, ()))
        self.view = View(self.database, follower, stalls, repairs, alerts)
        super().__init__(*files, now=now, checks_each_command=False)

    @property
    def now(self):
        return self.engine.state.now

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

    def request(self, path, scopes=None, method="GET", **parameters):
        self.view.follower.progress.now = self.view.follower.as_of = self.now
        return answer(self.view, Question(method, f"{path}?{urlencode(parameters, doseq=True)}", b"", scopes))

    def ask(self, path, **parameters):
        response = self.request(path, **parameters)
        assert response.status == 200, response.detail
        return json.loads(response.body)

    def keys(self, path="instances", **parameters):
        return [int(item["key"]) for item in self.ask(path, **parameters)["items"]]

    def stalls(self):
        return [(it["reason"], it["element_id"] or it["subject"], it["count"]) for it in self.ask("stalls")["items"]]
