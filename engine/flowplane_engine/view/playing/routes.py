"""Plays files that are not deployed."""

from __future__ import annotations

from http import HTTPStatus
from typing import TYPE_CHECKING, Final, Protocol, TypeAlias, cast

import msgspec

from flowplane_engine.protocol.refusals import Refused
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
# The player's code takes about 40 MB.
_MIN_BYTES: Final = 64 * 1024 * 1024
_MAX_BYTES: Final = 128 * 1024 * 1024
_NO_MEMORY: Final = (
    "Running instances need the cluster's memory, so it has too little left to play models. "
    "Try again when instances have ended, or give the cluster a larger size."
)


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
    job = RunJob(*_describe_job(request), request.may(Scope.READ_VARIABLES))
    return cast("schemas.TestRun", msgspec.json.decode(await request.view.player.play(job)))


async def _replay_own_cell(request: _Request, body: schemas.NewReplay) -> dict[str, object]:
    job = ReplayJob(*_describe_job(request), find_file(request.view.database))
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


def _describe_job(request: _Request) -> tuple[bytes, int, float, int]:
    """Return what each job begins with. Raises `Refused`."""
    assert request.call is not None
    progress = request.view.follower.progress
    # The player shares the node's container. It must fail by itself before the kernel kills all of that.
    max_bytes = _MAX_BYTES if progress.spare_memory_bytes is None else min(progress.spare_memory_bytes, _MAX_BYTES)
    if max_bytes < _MIN_BYTES:
        raise Refused(_NO_MEMORY, HTTPStatus.CONFLICT, "INVALID_STATE")
    return request.body, progress.now, request.call.deadline - _RETURN_SECONDS - GRACE_SECONDS, max_bytes
