"""Plays processes with an export, and reads what the search server has."""

import asyncio
from collections import Counter

from flowplane_engine.core.partitioning import PARTITION_SHIFT
from flowplane_engine.protocol.messages import ViewSettings
from flowplane_engine.view.exports.exports import Exports
from flowplane_engine.view.history.projection import Projection
from flowplane_engine.view.history.tables.database import clear_tables
from msgspec.structs import replace
from tests.languages.bpmn.build import end, process, service_task, start
from tests.view.receiver import NETWORK
from tests.view.scenario import ViewScenario


class Indices:
    def __init__(self, opensearch, prefix):
        self.opensearch, self.prefix = opensearch, prefix

    def request(self, method, path, body=None):
        return self.opensearch.request(method, path, json=body).raise_for_status().json()

    def names(self):
        return sorted(self.request("GET", f"/{self.prefix}.*/_settings"))

    def find(self, text="*"):
        """Search as a person does in a dashboard."""
        self.request("POST", f"/{self.prefix}.*/_refresh")
        query = {"query": {"query_string": {"query": text}}, "size": 10_000, "sort": "key"}
        return [hit["_source"] for hit in self.request("POST", f"/{self.prefix}.*/_search", query)["hits"]["hits"]]

    def count(self):
        return Counter(document["record"] for document in self.find())

    def states(self):
        return {int(it["key"]): it["state"] for it in self.find("record:instance")}


class ExportScenario(ViewScenario):
    """The export works only within `export`."""

    def __init__(self, folder, partition=1):
        settings = ViewSettings(str(folder), networks=(NETWORK,), cluster=str(folder))
        super().__init__(process(start(), service_task("pay"), end()), settings=settings)
        if partition > 1:
            self.engine.state.last_key = partition << PARTITION_SHIFT

    def create_export(self, destination, scopes=None, **members):
        body = {"kind": "search", "destination": destination, "includes_variables": True, **members}
        return self.request("exports", scopes, "POST", body)

    def describe(self):
        (export,) = self.ask("exports")["items"]
        return export

    def export(self):
        """Work until nothing is left, and return the export's description. Raises `RemoteFailed`."""
        (exporter,) = self.view.exports.exporters.values()

        async def work():
            while await exporter.work() or exporter.describe()["pending_count"]:
                pass

        self.describe()
        asyncio.run(work())
        return self.describe()

    def restart(self, **settings):
        """Start the exports again, which also makes them clean up."""
        view = self.view
        view.settings = replace(view.settings, **settings)
        view.exports = Exports(self.database, view.follower, view.settings, view.store)

    def rebuild_from_snapshot(self, **settings):
        clear_tables(self.database)
        self.projection = Projection(self.database)
        self.continue_from_snapshot()
        self.restart(**settings)

    def finish(self, **variables):
        """Run a whole instance, while no other one has a job that is ready."""
        key = self.start(variables)
        self.complete("pay")
        self.wait(1)
        return key

    def start_with_json(self, text):
        return self.do(self.engine.create_instance, "process", text.encode()).key
