"""Asks the engine what a batch operation's migration would do to its instances."""

from __future__ import annotations

import asyncio
import time
from collections import Counter
from itertools import groupby, islice
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.core.partitioning import partition_of_key
from flowplane_engine.languages.bpmn.graph import ResourceKind
from flowplane_engine.previews.changes import list_changes
from flowplane_engine.protocol.migrations import CheckedInstance, add_instance, begin_preview
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.view.history.tables.rows import to_json
from flowplane_engine.view.node_client import commands

if TYPE_CHECKING:
    from collections.abc import Iterator

    from flowplane_engine.previews.schemas import ElementChange
    from flowplane_engine.protocol.migrations import MigrationPreview
    from flowplane_engine.view.actions.repairs.actions import Migrate
    from flowplane_engine.view.actions.repairs.schemas import BatchMigrationPreview
    from flowplane_engine.view.queries.request import ViewRequest

# Flowplane waits 12 s for a response.
_MAX_SECONDS: Final = 4.0
_AT_ONCE: Final = 200
_MAX_CHANGES: Final = 200
_MIGRATING: Final = """
SELECT i.key, i.definition FROM json_each(?) j CROSS JOIN instances i ON i.key = j.value
WHERE i.state = 'active' AND i.definition != ?"""
_MODELS: Final = """
SELECT old.process_id, old.xml, new.xml FROM definitions old, definitions new
WHERE old.key = ? AND new.key = ? AND old.process_id = new.process_id"""


def find_sources(request: ViewRequest, action: Migrate, instances: list[int]) -> dict[int, int]:
    """Return the version of each instance that runs on another one than the target. A migration skips the others."""
    return dict(request.database.execute(_MIGRATING, (to_json(instances), action.definition_key)))


async def preview_migration(
    request: ViewRequest, action: Migrate, definitions: dict[int, int]
) -> BatchMigrationPreview:
    """Check the instances from `find_sources`, which may be those of any cell."""
    sources = Counter(definitions.values()).most_common()
    if sources:
        changes = await _compare(request, sources[0][0], action.definition_key)
    else:
        changes = []
    return {
        **await _check_instances(request, action, sorted(definitions)),
        "sources": [{"definition_key": str(key), "count": count} for key, count in sources],
        "changes": changes[:_MAX_CHANGES],
        "has_more_changes": len(changes) > _MAX_CHANGES,
    }


async def _compare(request: ViewRequest, source_key: int, target_key: int) -> list[ElementChange]:
    models = request.database.execute(_MODELS, (source_key, target_key)).fetchone()
    if models is None:
        return []
    return await asyncio.to_thread(lambda: list(islice(list_changes(ResourceKind.PROCESS, *models), _MAX_CHANGES + 1)))


async def _check_instances(request: ViewRequest, action: Migrate, keys: list[int]) -> MigrationPreview:
    preview = begin_preview()
    deadline = time.monotonic() + _MAX_SECONDS
    for portion in _split(keys):
        if time.monotonic() > deadline:
            preview["is_complete"] = False
            break
        command = commands.check_migration(portion, action.definition_key, action.elements, action.renew)
        try:
            response = await request.view.node.fetch(command)
        except Refused:
            # The partition has no leader, or its leader runs an earlier release.
            preview["is_complete"] = False
            continue
        for checked in msgspec.json.decode(response, type=dict[str, list[CheckedInstance]])["items"]:
            add_instance(preview, checked)
    return preview


def _split(keys: list[int]) -> Iterator[list[int]]:
    """Yield sorted keys in portions, each of one partition."""
    for _, of_partition in groupby(keys, partition_of_key):
        remaining = iter(of_partition)
        while portion := list(islice(remaining, _AT_ONCE)):
            yield portion
