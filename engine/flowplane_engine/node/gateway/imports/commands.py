"""The commands in an `ImportCall`, and their results."""

from __future__ import annotations

from typing import TypeAlias

import msgspec

from flowplane_engine.core.imports.models import SourceDeployment, StartTimer
from flowplane_engine.core.imports.staging import Tree, TreeAction
from flowplane_engine.core.records.import_rows import ImportStatus, TreeEntry, TreeState


class Command(msgspec.Struct, tag=True):
    """Its class's name travels with it, so that name never changes."""


class ReadStatus(Command):
    """Asks for the `ImportStatus`, which may be null."""


class ReadProgress(Command):
    """Asks for a `Progress`."""


class Progress(msgspec.Struct):
    """One partition's part of an import. `version_keys` has its versions that are still deployed, the oldest first."""

    status: ImportStatus | None
    counts: dict[TreeState, int]
    source: bytes
    deployment_ids: list[str]
    version_keys: list[int]


class ListTrees(Command):
    """Asks for the next entries in the order of their ids, as `Entries`."""

    state: TreeState | None
    after: str
    limit: int


Entries: TypeAlias = list[tuple[str, TreeEntry]]


class Open(Command):
    """Begins an import."""

    source: bytes
    partitions: int


class Deploy(Command):
    """Imports a deployment, and returns a list of `FileOutcome`."""

    deployment: SourceDeployment
    is_dry_run: bool


class Stage(Command):
    """Stages trees, and returns a list of `Outcome`."""

    trees: list[Tree]


class ChangeTrees(Command):
    """Decides where trees run, and returns a list of `Outcome`."""

    action: TreeAction
    ids: list[str]


class Settle(Command):
    """Releases or discards staged trees for a few seconds."""


class Commit(Command):
    """Decides for the cluster."""

    timers: list[StartTimer]


class Abort(Command):
    """Decides for the source."""


class Finish(Command):
    """Ends the time for withdrawals."""


class Close(Command):
    """Forgets the import."""
