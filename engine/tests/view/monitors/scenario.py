"""Plays outside events and processes with a simulated clock, and asks their monitor."""

import json
from itertools import count

from flowplane_engine.protocol.events.cloudevents import MAX_BATCH_EVENTS
from flowplane_engine.protocol.messages import ViewSettings
from flowplane_engine.support.times import to_datetime
from flowplane_engine.view.app import View
from flowplane_engine.view.history.projection import Projection
from flowplane_engine.view.history.tables.database import clear_tables
from tests.view.events.sending import deliver, event
from tests.view.scenario import ViewScenario


class MonitorScenario(ViewScenario):
    """The monitor is called "orders"."""

    def __init__(self, folder, *files, cluster="cl_1"):
        super().__init__(*files, settings=ViewSettings(str(folder), cluster=cluster))
        self._ids = count()

    def change(self, method="POST", path="monitors", **body):
        response = self.request(path, method=method, body=body)
        assert response.status == 200, response.detail
        return json.loads(response.body)

    def define(self, **members):
        return self.change(**{"name": "Orders", "event_types": ["*"], **members})

    def event(self, key, event_type, ago=0, source="shop", **members):
        """Return an event that happened this many seconds ago."""
        time = to_datetime(self.now - int(ago * 1000)).isoformat()
        members |= {} if key is None else {"subject": str(key)}
        return event(next(self._ids), event_type, source, time=time, **members)

    def send(self, *events):
        for first in range(0, len(events), MAX_BATCH_EVENTS):
            response = deliver(self, events[first : first + MAX_BATCH_EVENTS])
            assert response.status == 200, response.detail

    def send_cases(self, keys, *types, ago, gap=10):
        """Send a case for each key, which began this many seconds ago."""
        self.send(*(self.event(key, it, ago - place * gap) for key in keys for place, it in enumerate(types)))

    def catch_up(self):
        self.view.follower.progress.now = self.view.follower.as_of = self.now
        trackers = self.view.monitors.open()
        while trackers.delete_some() | any(tracker.work() for tracker in trackers.read_all().values()):
            pass

    def show(self, question="graph", **parameters):
        self.catch_up()
        answer = self.ask(f"monitors/orders/{question}", **parameters)
        assert answer["progress"] == {"is_caught_up": True, "pending_count": 0}
        return answer

    def path(self, key):
        return [step["activity"]["id"] for step in self.show("steps", key=key)["items"]]

    def case_keys(self, **parameters):
        return sorted(case["key"] for case in self.show("cases", **parameters)["items"])

    def stalls(self):
        self.catch_up()
        return super().stalls()

    def restart(self):
        """Lose all that the view has in memory."""
        for (name,) in self.database.execute("SELECT name FROM sqlite_temp_master WHERE type = 'trigger'").fetchall():
            self.database.execute(f"DROP TRIGGER {name}")
        self.view.events.database.close()
        self.view = View(self.database, self.view.follower.progress, self.view.settings, None)

    def rebuild_from_snapshot(self):
        clear_tables(self.database)
        self.projection = Projection(self.database)
        self.continue_from_snapshot()
