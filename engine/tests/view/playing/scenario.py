"""Plays files beside a scenario's engine and history, without the player's process."""

import json
import time
from base64 import b64encode
from functools import partial

import msgspec
from flowplane_engine.previews.versions import collect_versions
from flowplane_engine.protocol.versions import Versions
from flowplane_engine.view.playing import schemas
from flowplane_engine.view.playing.jobs import ReplayJob, RunJob
from flowplane_engine.view.playing.replays import replay
from flowplane_engine.view.playing.report import summarize
from flowplane_engine.view.playing.runs import run
from tests.view.scenario import ViewScenario


def describe_files(*files):
    """A file that is JSON gets a form's name."""
    return [
        {"name": f"{number}.{'form' if file.startswith(b'{') else 'xml'}", "content_base64": b64encode(file).decode()}
        for number, file in enumerate(files)
    ]


def read_versions(engine, request):
    return msgspec.msgpack.decode(msgspec.msgpack.encode(collect_versions(engine.state, request)), type=Versions)


class PlayScenario(ViewScenario):
    def run(self, *files, may_read_variables=True, seconds=600, **body):
        content = json.dumps({"files": describe_files(*files), **body}).encode()
        job = RunJob(content, self.now, time.monotonic() + seconds, 0, may_read_variables)
        request = msgspec.json.decode(content, type=schemas.NewTestRun)
        result = msgspec.to_builtins(run(request, job, partial(read_versions, self.engine), lambda _: None))
        assert result == msgspec.to_builtins(msgspec.convert(result, schemas.TestRun))
        return result

    def replay_cell(self, *files, seconds=600, **body):
        request = msgspec.convert({"files": describe_files(*files), **body}, schemas.NewReplay)
        job = ReplayJob(b"", self.now, time.monotonic() + seconds, 0, "")
        return replay(request, job, partial(read_versions, self.engine), self.database)

    def predict(self, *files, **body):
        """Return each instance's prediction by its key."""
        return {it.key: it.prediction for it in self.replay_cell(*files, **body).instances}

    def replay(self, *files, **body):
        return summarize([self.replay_cell(*files, **body)], body.get("limit", schemas.MAX_REPLAYED))
