"""The player's process. It reads jobs from its standard input, and writes its questions and results."""

from __future__ import annotations

import os
import resource
import sqlite3
import sys
from contextlib import closing
from pathlib import Path
from typing import Any, Final

import msgspec

from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.requests import Request
from flowplane_engine.protocol.versions import ReadVersions, Versions
from flowplane_engine.support.redaction import describe_failure
from flowplane_engine.view.playing.jobs import LENGTH, READY, DraftContent, Finished, Job, ReadDraft, RunJob, pack
from flowplane_engine.view.playing.replays import replay
from flowplane_engine.view.playing.runs import run
from flowplane_engine.view.playing.schemas import NewReplay, NewTestRun

# A person waits for the answer, so a much lower priority would use up its time on a busy node.
_NICENESS: Final = 2


def main() -> None:
    """Play jobs until the view ends this process. Beyond its memory, the process dies."""
    os.nice(_NICENESS)
    # A core file would hold the tenant's data.
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    _, hard_limit = resource.getrlimit(resource.RLIMIT_DATA)
    sys.stdout.buffer.write(READY)
    sys.stdout.buffer.flush()
    while True:
        job = _receive(Job)
        resource.setrlimit(resource.RLIMIT_DATA, (job.max_bytes, hard_limit))
        try:
            _send(Finished(msgspec.json.encode(_do(job))))
        except Refused as refusal:
            _send(Finished(refusal=refusal.detail))
        except MemoryError:
            raise
        except Exception as error:  # noqa: BLE001 - the view logs where it was raised, but not its message
            _send(Finished(defect=describe_failure(error)))


def _do(job: Job) -> object:
    request = Request("", {}, job.body, None)
    if isinstance(job, RunJob):
        return run(request.read_body(NewTestRun), job, _read_versions, _read_draft)
    address = f"{Path(job.history_file).as_uri()}?mode=ro"
    with closing(sqlite3.connect(address, isolation_level=None, uri=True)) as history:
        return replay(request.read_body(NewReplay), job, _read_versions, history)


def _read_versions(question: ReadVersions) -> Versions:
    _send(question)
    versions: Versions = _receive(Versions)
    return versions


def _read_draft(question: ReadDraft) -> DraftContent | None:
    _send(question)
    draft: DraftContent | None = _receive(DraftContent | None)
    return draft


def _send(message: object) -> None:
    sys.stdout.buffer.write(pack(message))
    sys.stdout.buffer.flush()


def _receive(kind: Any) -> Any:
    (length,) = LENGTH.unpack(sys.stdin.buffer.read(LENGTH.size))
    return msgspec.msgpack.decode(sys.stdin.buffer.read(length), type=kind)


if __name__ == "__main__":
    main()
