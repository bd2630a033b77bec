"""Plays processes on several partitions, and gives their logs to the views of several cells and to that of one."""

import asyncio
import json
from urllib.parse import urlencode

from flowplane_engine.core.waits.retention import ROUND_MS
from flowplane_engine.protocol import messages
from flowplane_engine.protocol.cells import CellMap, refuse_without
from flowplane_engine.protocol.messages import ClientRequest, LogRange, Progress, Response, ViewSettings
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.spreading import CellChooser
from flowplane_engine.storage.records import RecordReader
from flowplane_engine.view.app import View
from flowplane_engine.view.dispatch import respond_later
from flowplane_engine.view.history.aggregates import store_presence
from flowplane_engine.view.history.projection import Projection
from flowplane_engine.view.history.tables.database import connect
from flowplane_engine.view.routes import VIEW_TABLE
from tests.core.partitions import Partitions
from tests.view.scenario import check_type, open_empty_database

CHOOSER = CellChooser()


class ViewsOfCells:
    """The views of a cluster with this many cells. The cells in `down` do not answer."""

    def __init__(self, engines, count, folder):
        self.engines, self.down, self.views, self.projections = engines, set(), {}, {}
        cells, size = tuple(range(1, count + 1)), len(engines.ids) // count
        for cell in cells:
            database = connect(":memory:")
            open_empty_database().backup(database)
            own = engines.ids[(cell - 1) * size : cell * size]
            self.projections |= {it: Projection(database, it, own[0]) for it in own}
            progress = Progress(engines.now, True, {it: LogRange(1, 0, "") for it in own}, None, 2**40)
            progress.cells = CellMap(cell, cells, size, cell - 1)
            (data := folder / f"cell-{cell}-of-{count}").mkdir()
            self.views[cell] = View(
                database,
                progress,
                ViewSettings(str(data)),
                engines.send_command,
                send_to_cell=lambda asked, cell=cell: self.send(asked.request, cell),
            )

    def follow(self):
        for partition, projection in self.projections.items():
            records = self.engines.records[partition]
            if batches := list(filter(None, map(RecordReader().read, records[projection.position :]))):
                projection.store_batches(batches, len(records))
        for view in self.views.values():
            view.follower.progress.now = view.follower.as_of = self.engines.now

    async def send(self, call, at=1):
        """Pass a request on, as a node of this cell does."""
        self.follow()
        try:
            cell = CHOOSER.choose(call, self.views[at].follower.progress.cells)
        except Refused as refusal:
            return Response.of_refusal(refusal)
        if cell in self.down:
            return Response.of_refusal(refuse_without(cell, is_change=False))
        return await respond_later(self.views[cell], messages.read_request(messages.encode(call)))

    def request(self, path, scopes=None, method="GET", body=None, at=1, cell=0, **parameters):
        target, content = f"{path}?{urlencode(parameters, doseq=True)}", json.dumps(body).encode() if body else b""
        response = asyncio.run(self.send(ClientRequest(method, target, content, scopes, if_match=(), cell=cell), at))
        if response.status == 200 and scopes is None:
            check_type(VIEW_TABLE.find(method, path).route, json.loads(response.body))
        return response

    def ask(self, path, **parameters):
        response = self.request(path, **parameters)
        assert response.status == 200, response.detail
        return json.loads(response.body)

    def call(self, route, name="", query="", at=1, **body):
        """Make a request below /v2 or /engine-rest."""
        call = ClientRequest("GET", f"v2/{name}?{query}", json.dumps(body).encode(), None, rest_route=route)
        return asyncio.run(self.send(call, at))

    def look(self):
        """Let each running view search for stalls, the first cell's last."""
        self.follow()
        for cell in sorted(self.views.keys() - self.down, reverse=True):
            asyncio.run(self.views[cell].alerts.look(self.engines.now / 1000, is_active=True))


def apply_erasures(views):
    views.follow()
    for view in views.views.values():
        view.erasures.is_active = True
        if not view.cells.is_first:
            asyncio.run(view.sharing.copy())
        asyncio.run(view.erasures.apply())


class CellScenario(Partitions):
    """`one` and `several` show the same history, with the same keys and times."""

    def __init__(self, folder, *files, cells=4):
        super().__init__(*files, partitions=cells)
        self.accepts_purges = False
        self.one, self.several = ViewsOfCells(self, 1, folder), ViewsOfCells(self, cells, folder)

    async def send_command(self, command):
        if self.accepts_purges:
            return Response(200, b"{}")
        raise AssertionError(f"This scenario has no node for {command.path}.")

    @property
    def all_views(self):
        return [*self.one.views.values(), *self.several.views.values()]

    def see_worker(self, job_type, name="worker"):
        for view in self.all_views:
            store_presence(view.database, job_type, name, self.now, self.now)

    def take(self, partition, job_type, seconds=60):
        (job,) = self.do(partition, "activate_jobs", job_type, 1, seconds * 1000, f"worker-{partition}")
        return job.key

    def complete(self, partition, job_type):
        self.do(partition, "complete_job", self.take(partition, job_type))

    def fail(self, partition, job_type, message):
        self.do(partition, "fail_job", self.take(partition, job_type), 0, 0, message)

    def drop_expired_messages(self):
        """Expired messages stay for two rounds of questions and answers between the partitions."""
        for _ in range(6):
            self.wait(ROUND_MS // 1000)
            self.settle()

    def pass_minutes(self, count):
        """Let the views search for stalls after each minute."""
        for _ in range(count):
            self.wait(60)
            self.one.look()
            self.several.look()

    def compare(self, path, at=2, **parameters):
        """Return the answer, which must not depend on the number of cells."""
        expected = self.one.ask(path, **parameters)
        assert self.several.ask(path, at=at, **parameters) == expected
        return expected
