"""Reads the documents of an import, and tries them for a dry run."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.core.engine import Engine
from flowplane_engine.core.flow.command_limits import MAX_WRITTEN_BYTES
from flowplane_engine.core.imports.documents import Instance
from flowplane_engine.core.imports.java_variables import convert_variables
from flowplane_engine.core.imports.models import Definition, SourceFile
from flowplane_engine.core.imports.staging import Outcome, Tree, make_digest
from flowplane_engine.core.limits.memory_limits import MEGABYTE
from flowplane_engine.core.rejections import CommandRejected
from flowplane_engine.node.gateway.imports.variables import encode_variables
from flowplane_engine.protocol.refusals import Refused

if TYPE_CHECKING:
    from flowplane_engine.core.imports.documents import Activity
    from flowplane_engine.core.limits.memory_limits import Limits
    from flowplane_engine.core.tables.cluster_variables import ClusterVariables
    from flowplane_engine.node.routes.import_schemas import SourceResource

# Of calls and subprocesses together. Building a tree takes a few of Python's frames for each level.
MAX_DEPTH: Final = 100
_TRIAL: Final = "dry run"


class _Named(msgspec.Struct):
    id: str


def read_files(files: list[SourceResource]) -> list[SourceFile]:
    """Return a request's files for the core."""
    return [
        SourceFile(
            it.name,
            it.content_base64,
            msgspec.convert(it.definitions, list[Definition], from_attributes=True),
            it.form_version,
        )
        for it in files
    ]


def read_trees(documents: list[bytes]) -> tuple[list[Tree], list[Outcome]]:
    """Return the trees, and an outcome for each document that is not one. Raises `Refused` if it has no id."""
    trees = []
    refused = []
    for content in documents:
        try:
            former_id = msgspec.json.decode(content.decode(), type=_Named).id
        except (msgspec.DecodeError, UnicodeError, RecursionError) as error:
            raise Refused(f"A document is not valid: {error}.") from None
        try:
            trees.append(_read_tree(content))
        except (ValueError, msgspec.DecodeError, RecursionError) as error:
            refused.append(Outcome(former_id, refusal=f"A cluster cannot take it: {error}."))
    return trees, refused


def _read_tree(content: bytes) -> Tree:
    if len(content) > MAX_WRITTEN_BYTES:
        raise ValueError(f"it has more than {MAX_WRITTEN_BYTES // MEGABYTE} MB")
    document = msgspec.json.decode(content, type=Instance)
    if _measure_depth(document) > MAX_DEPTH:
        raise ValueError(f"its calls and subprocesses are nested more than {MAX_DEPTH} levels deep")
    convert_variables(document)
    # The members that the import ignores may change, such as whether a task is suspended.
    return Tree(document, make_digest(msgspec.json.encode(document, order="deterministic")))


def _measure_depth(document: Instance) -> int:
    def measure(activity: Activity) -> int:
        return max((1 + measure(child) for child in activity.child_activity_instances), default=0)

    return max(measure(document.activities), 1) + max(map(_measure_depth, document.called), default=0)


def _add_processes(engine: Engine, files: list[SourceFile]) -> None:
    try:
        for file in files:
            engine.imports.models.add_processes(file)
    except CommandRejected as rejection:
        raise Refused(rejection.message) from None


def try_trees(
    files: list[SourceFile],
    earlier_ids: set[str],
    trees: list[Tree],
    limits: Limits,
    now: int,
    zone: str,
    variables: ClusterVariables,
) -> list[Outcome]:
    """Stage trees in an engine of their own, in any thread. Raises `Refused`.

    `earlier_ids` has the definitions that earlier imports have brought. `variables` may declare Java classes.
    """
    engine = Engine()
    engine.set_time(now)
    engine.set_limits({"instance_megabytes": limits.instance_megabytes})
    engine.set_time_zone(zone)
    engine.state.cluster_variables = variables
    earlier = [file for file in files if any(it.id in earlier_ids for it in file.definitions)]
    _add_processes(engine, earlier)
    engine.imports.open_import(_TRIAL, b"", 1)
    _add_processes(engine, [file for file in files if file not in earlier])
    outcomes = []
    while trees:
        (outcome,) = engine.imports.trees.stage_trees(_TRIAL, [trees.pop()], encode_variables)
        outcomes.append(msgspec.structs.replace(outcome, is_changed=False))
        # The node's limits on memory do not see this engine.
        engine.imports.trees.change_trees(_TRIAL, "forget", [outcome.id])
        engine.take_events()
        engine.take_finished()
    return outcomes
