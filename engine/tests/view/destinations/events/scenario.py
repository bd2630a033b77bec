"""Plays processes with exports of events, and says from the log alone which events they must give."""

import asyncio
import json
from collections import defaultdict

from cloudevents.core.formats.json import JSONFormat
from flowplane_engine.core.records import events as e
from flowplane_engine.protocol.messages import ViewSettings
from flowplane_engine.storage.records import StoredBatch
from flowplane_engine.view.exports.exports import Exports
from flowplane_engine.view.history.projection import Projection
from flowplane_engine.view.history.tables.database import clear_tables
from msgspec.structs import replace
from tests.languages.bpmn.build import end, process, service_task, start
from tests.view.scenario import ViewScenario

ONE_TASK = process(start(), service_task("pay"), end())


class EventsScenario(ViewScenario):
    """An export works only within `export`."""

    def __init__(self, folder, *files):
        settings = ViewSettings(str(folder), networks=("127.0.0.1/32",), cluster="orders")
        self.batches = []
        super().__init__(*(files or [ONE_TASK]), settings=settings)

    def do(self, command, *arguments, **options):
        before = len(self.log)
        try:
            return super().do(command, *arguments, **options)
        finally:
            self.batches.append(StoredBatch(self.now, self.log[before:]))

    def try_to_create(self, destination, scopes=None, **members):
        return self.request("exports", scopes, "POST", {"kind": "events", "destination": destination, **members})

    def create(self, destination, **members):
        response = self.try_to_create(destination, **members)
        assert response.status == 200, response.detail
        return json.loads(response.body)

    def describe(self, export):
        return next(it for it in self.ask("exports")["items"] if it["id"] == export["id"])

    def export(self, export):
        """Work until nothing is left, and return the export's description. Raises `RemoteFailed`."""
        exporter = self.view.exports.exporters[export["id"]]

        async def work():
            try:
                while await exporter.work() or exporter.describe()["pending_count"]:
                    pass
            finally:
                await exporter.destination.close()

        self.describe(export)
        asyncio.run(work())
        return self.describe(export)

    def restart(self, **settings):
        view = self.view
        view.settings = replace(view.settings, **settings)
        view.exports = Exports(self.database, view.follower, view.settings, view.store)

    def rebuild(self, *, from_snapshot=False, **settings):
        """The journal is there while the view reads, as after a rebuild that takes some time."""
        clear_tables(self.database)
        self.restart(**settings)
        self.projection = Projection(self.database)
        if from_snapshot:
            self.continue_from_snapshot()
        else:
            self.projection.store_batches(self.batches, self.position)

    def finish(self, **variables):
        key = self.start(variables)
        self.complete("pay")
        self.wait(1)
        return key

    def list_hidden(self):
        """Return the keys of the flows of ad hoc subprocesses, which have no events of their own."""
        query = "SELECT key FROM elements JOIN steps ON id = step WHERE role = 'hidden'"
        return {key for (key,) in self.database.execute(query)}

    def list_logged(self):
        """Return the ids of each instance's events in the log's order, but for variables."""
        hidden = self.list_hidden()
        instances, active, incidents, logged = {}, set(), {}, defaultdict(list)

        def add(key, change):
            if key not in hidden:
                logged[str(instances[key])].append(f"{key}-{change}")

        for event in self.log:
            match event:
                case e.InstanceStarted(key=key) | e.ElementEntered(key=key):
                    instances[key] = key if isinstance(event, e.InstanceStarted) else instances[event.parent_key]
                    active.add(key)
                    add(key, "started")
                case e.IncidentRaised(key=key, owner_key=owner) if owner in instances:
                    instances[key], incidents[key] = instances[owner], owner
                    add(key, "raised")
                case e.WaitEnded(key=key) if incidents.pop(key, None):
                    add(key, "resolved")
                case e.ElementLeft(key=key):
                    for incident in [it for it, owner in incidents.items() if owner == key]:
                        del incidents[incident]
                        add(incident, "resolved")
                    if key in active:
                        active.remove(key)
                        add(key, "terminated" if event.how is e.Exit.TERMINATED else "completed")
        return logged


def parse(event):
    """Return an event's JSON after the CloudEvents SDK has accepted it."""
    parsed = JSONFormat().read(None, json.dumps(event))
    assert (parsed.get_id(), parsed.get_data(), parsed.get_time().tzname()) == (event["id"], event["data"], "UTC")
    return event


def drop_repeats(events):
    first = {}
    for event in events:
        first.setdefault((event["source"], event["id"]), event)
    return list(first.values())


def group_ids(events):
    grouped = defaultdict(list)
    for event in events:
        grouped[event["subject"]].append(event["id"])
    return grouped
