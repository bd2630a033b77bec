"""Plays files that are not deployed."""

from __future__ import annotations

import time
from typing import TYPE_CHECKING, Final, Protocol, TypeAlias, cast

import msgspec

from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import Router, Since, Spread
from flowplane_engine.view.history.tables.readers import find_file
from flowplane_engine.view.playing import schemas
from flowplane_engine.view.playing.jobs import CellReplay, ReplayJob, RunJob
from flowplane_engine.view.playing.player import GRACE_SECONDS
from flowplane_engine.view.playing.report import summarize
from flowplane_engine.view.queries.request import FeatureRequest, ReadSide

if TYPE_CHECKING:
    from flowplane_engine.view.playing.player import Player

# This much of a request's time is left for the way back, which may lead through another cell.
_RETURN_SECONDS: Final = 2.0


class _View(ReadSide, Protocol):
    player: Player


_Request: TypeAlias = FeatureRequest[_View]
# Nothing changes, so there is nothing to audit. But only those who may read drafts and deploy may use the CPU for this.
route = Router[_Request](
    Since("1.10.0", "cannot try a model before it is deployed"),
    audit_name=None,
    credential_needs=Scope.WRITE_MODELS,
    max_body_bytes=2 * schemas.MAX_PLAYED_BYTES,
)


@route("POST", "test-runs", spread=Spread.FIRST_CELL)
async def run_model(request: _Request, body: schemas.NewTestRun) -> schemas.TestRun:
    """Run one instance of a model that is not deployed, in virtual time.

    Nothing is stored, billed or called, so each request has all inputs since the start. Without `variables:read`,
    expressions see no cluster variables.
    """
    now = request.view.follower.progress.now
    job = RunJob(request.body, now, request.may(Scope.READ_VARIABLES), _find_deadline(request))
    return cast("schemas.TestRun", msgspec.json.decode(await request.view.player.play(job)))


async def _replay_own_cell(request: _Request, body: schemas.NewReplay) -> dict[str, object]:
    now = request.view.follower.progress.now
    job = ReplayJob(request.body, now, find_file(request.view.database), _find_deadline(request))
    return cast("dict[str, object]", msgspec.json.decode(await request.view.player.play(job)))


def _merge(request: _Request, parts: list[CellReplay]) -> schemas.Replay:
    return summarize(parts, request.read_body(schemas.NewReplay).limit)


@route("POST", "replays", needs=Scope.READ_VARIABLES, part=_replay_own_cell, part_type=CellReplay, merge=_merge)
async def replay_instances(request: _Request, body: schemas.NewReplay) -> schemas.Replay:
    """Predict what recently ended instances would have done with the files of a deployment.

    These are the instances that have used a process or decision which the files change. Nothing is stored, billed or
    called.
    """
    return summarize([msgspec.convert(await _replay_own_cell(request, body), CellReplay)], body.limit)


def _find_deadline(request: _Request) -> float:
    assert request.call is not None
    return (request.call.deadline or time.monotonic() + 60) - _RETURN_SECONDS - GRACE_SECONDS
