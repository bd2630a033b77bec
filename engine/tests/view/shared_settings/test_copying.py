"""What a view copies from the first cell's view, both in this process."""

import asyncio
import json
import time

import pytest
from flowplane_engine.protocol.cells import CellMap
from flowplane_engine.protocol.messages import ClientRequest, LogRange, Progress, Response, ViewSettings
from flowplane_engine.storage.records import StoredBatch
from flowplane_engine.view.app import View
from flowplane_engine.view.dispatch import respond_later
from flowplane_engine.view.feeds.journal import COPIED
from flowplane_engine.view.history.projection import Projection
from flowplane_engine.view.history.tables.database import connect
from flowplane_engine.view.shared_changes import change_in_all_cells
from tests.core.scenario import NOON, Scenario
from tests.languages.bpmn.build import catch, message, process, start
from tests.view.connectors.parts import webhook
from tests.view.receiver import NETWORK
from tests.view.scenario import open_empty_database

SEARCH = {"url": "https://127.0.0.1:9", "index_prefix": "orders", "api_key": "a2V5"}


class TwoViews:
    """The views of two cells without instances. A view that is not in `running` does not answer."""

    def __init__(self, folder):
        self.running = {cell: self._open(folder / str(cell), cell) for cell in (1, 2)}
        self.first, self.second = self.running.values()

    def _open(self, folder, cell):
        folder.mkdir()
        open_empty_database().backup(database := connect(":memory:"))
        # The second cell's clock is ahead.
        progress = Progress(NOON + cell, True, {cell: LogRange(1, 0, "")}, None, 2**40, cells=CellMap(cell, (1, 2), 1))
        settings = ViewSettings(str(folder), networks=(NETWORK,), cluster=str(folder), cells=2)
        view = View(database, progress, settings, None, send_to_cell=self._send)
        view.follower.as_of = progress.now
        return view

    async def _send(self, asked):
        if asked.request.cell not in self.running:
            return Response(503, detail="The cell is down.")
        return await respond_later(self.running[asked.request.cell], asked.request)

    def request(self, method, path, **body):
        call = ClientRequest(method, path, json.dumps(body).encode(), None, time.monotonic() + 100, if_match=())
        response = asyncio.run(respond_later(self.first, call))
        assert response.status == 200, response.detail
        return json.loads(response.body)

    def deliver(self):
        return asyncio.run(self.first.sharing.deliver(100))


@pytest.fixture
def views(tmp_path):
    return TwoViews(tmp_path)


def test_a_cell_deletes_by_its_retention_only_if_the_first_cell_confirms_it(views):
    confirm = views.second.sharing.confirm_retention
    views.request("PATCH", "retention", completed_days=99)
    assert not asyncio.run(confirm())
    assert views.deliver() == []
    assert asyncio.run(confirm())
    del views.running[1]
    assert not asyncio.run(confirm())


def test_a_damaged_retention_does_not_shorten_that_of_another_cell(views, tmp_path):
    views.request("PATCH", "retention", completed_days=99)
    views.deliver()
    (tmp_path / "1/retention.json").write_text("[{")
    views.first.reload()
    assert views.deliver() == []
    assert views.second.retention.periods.completed_days == 99


def test_an_export_waits_for_a_cell_that_lacks_its_last_change(views):
    path = "exports/" + views.request("POST", "exports", kind="search", destination=SEARCH)["id"]
    assert views.request("GET", path)["state"] == "waiting"
    views.deliver()
    views.request("PATCH", path, is_paused=True)
    assert views.request("GET", path)["state"] == "waiting"
    views.deliver()
    assert views.request("GET", path)["state"] == "paused"
    assert views.second.exports.cluster == views.first.settings.cluster


@pytest.mark.parametrize(("method", "end"), [("PATCH", ""), ("POST", "/rotate-secret"), ("DELETE", "")])
def test_the_change_of_an_alert_channel_succeeds_only_when_its_copy_has_changed(views, method, end):
    def change():
        body = b'{"is_paused": true}' if method == "PATCH" else b""
        channel = views.request("POST", "webhooks", url="https://ops.example.com", name=str(len(views.running)))
        views.deliver()
        call = ClientRequest(method, f"webhooks/{channel['id']}{end}", body, None, time.monotonic() + 100, if_match=())
        return asyncio.run(change_in_all_cells(views.first, call, respond_later)).status

    assert change() == 200
    assert dict(views.second.alerts.webhooks) == dict(views.first.alerts.webhooks)
    del views.running[2]
    assert change() == 503


def test_another_cell_keeps_its_position_unless_the_destination_changes(views):
    export_id = views.request("POST", "exports", kind="search", destination=SEARCH)["id"]
    views.deliver()
    exports = views.second.exports
    views.second.database.execute("UPDATE export_positions SET source = ?", (COPIED,))
    exports.reload()
    exporter = exports.exporters[export_id]
    views.deliver()
    assert (exports.exporters[export_id], exporter.describe()["state"]) == (exporter, "current")

    views.request("PATCH", f"exports/{export_id}", destination={"index_prefix": "others"})
    views.deliver()
    assert exports.exporters[export_id].describe()["state"] == "copying"


def test_an_erasure_is_only_as_far_as_in_its_slowest_cell(views):
    erasure_id = views.request("POST", "erasures", business_key="ann")["id"]
    path = f"erasures/{erasure_id}"
    views.first.erasures.is_active = views.second.erasures.is_active = True
    asyncio.run(views.first.erasures.apply())
    assert "Cell 2 has not confirmed" in views.request("GET", path)["notes"][0]
    views.deliver()
    assert views.second.erasures.entries[erasure_id].created_at == views.second.follower.as_of
    assert views.request("GET", path)["state"] == "erasing"
    asyncio.run(views.second.erasures.apply())
    assert views.request("GET", path)["state"] == "erased"


def test_the_first_cell_learns_the_webhooks_of_a_version_that_only_another_cell_has(views):
    """That happens if an instance starts while its version is being deleted."""
    hook = webhook("paid", correlationKeyExpression="=request.body.order")
    scenario = Scenario(process(start(), catch("wait", message("paid", "=order"), extensions=hook)))
    scenario.start({"order": "o-1"})
    Projection(views.second.database).store_batches([StoredBatch(NOON, scenario.log)], 1)
    catalogue = views.first.connectors.catalogue

    asyncio.run(catalogue.refresh_other_cells())
    assert [it.element_id for it in catalogue.select(catalogue.hooks["paid"])] == ["wait"]
