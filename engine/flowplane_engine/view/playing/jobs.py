"""What the view and the player's process tell each other."""

from __future__ import annotations

import struct
from typing import Final, TypeAlias

import msgspec

from flowplane_engine.protocol.versions import ReadVersions
from flowplane_engine.view.playing.schemas import FileProblem, Verdict

# The process writes this once it has loaded its code.
READY: Final = b"!"
# Each message follows its length.
LENGTH: Final = struct.Struct("<I")


class _Job(msgspec.Struct, tag=True):
    """A request's valid `body`, with its budgets. The `deadline` is on the machine's monotonic clock."""

    body: bytes
    now: int
    deadline: float
    max_bytes: int


class RunJob(_Job):
    """A `NewTestRun`."""

    may_read_variables: bool


class ReplayJob(_Job):
    """A `NewReplay` of one cell's instances."""

    history_file: str


class ReadDraft(msgspec.Struct, tag="ReadDraft"):
    """Asks for the `DraftContent` that has a model. The answer is None if no draft has it."""

    kind: str
    id: str


class DraftContent(msgspec.Struct):
    """A draft's file."""

    id: str
    file_name: str
    content: bytes


class Finished(msgspec.Struct, tag="Finished"):
    """A job's result as JSON, the sentence that refuses its request, or where in the code it has failed."""

    result: bytes = b""
    refusal: str = ""
    defect: str = ""


class Prediction(msgspec.Struct, omit_defaults=True):
    """The verdict on one recorded instance. The fields are as in `ReplayFinding`."""

    verdict: Verdict
    process_id: str = ""
    element_id: str = ""
    element_name: str = ""
    next_element_id: str = ""
    message: str = ""


class Replayed(msgspec.Struct):
    """A top-level instance with its verdict."""

    key: int
    ended_at: int
    business_key: str | None
    prediction: Prediction


class CellReplay(msgspec.Struct):
    """One cell's part of a replay."""

    errors: list[FileProblem] = []
    instances: list[Replayed] = []
    is_cut_short: bool = False


Job: TypeAlias = RunJob | ReplayJob
Question: TypeAlias = ReadVersions | ReadDraft


def pack(message: object) -> bytes:
    """Return a message with its length."""
    content = msgspec.msgpack.encode(message)
    return LENGTH.pack(len(content)) + content
