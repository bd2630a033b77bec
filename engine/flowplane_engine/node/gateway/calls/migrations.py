"""The calls about migrations that the gRPC protocol lacks: renewing what an instance would keep, and dry runs."""

from __future__ import annotations

import asyncio
from contextlib import ExitStack
from typing import TYPE_CHECKING

from flowplane_engine.node.gateway.declaration import command, waiting_command
from flowplane_engine.node.gateway.own_protocol import CheckedInstances, Done, InstanceMigration, MigrationDryRun
from flowplane_engine.node.gateway.routing import (
    ByKey,
)
from flowplane_engine.previews.instances import check_instance
from flowplane_engine.protocol.migrations import CheckedInstance

if TYPE_CHECKING:
    from flowplane_engine.core.engine import Engine
    from flowplane_engine.node.partitions.partition import Partition


@command("ApplyMigration", InstanceMigration, Done, home=ByKey())
def apply_migration(partition: Partition, request: InstanceMigration) -> Done:
    """Migrate an instance."""
    partition.begin(
        partition.engine.migrate_instance,
        request.key,
        request.target_key,
        request.element_ids,
        request.renewed,
        is_finishing=True,
    )
    return Done()


@waiting_command("CheckMigration", MigrationDryRun, CheckedInstances, home=ByKey())
async def check_migration(partition: Partition, request: MigrationDryRun) -> CheckedInstances:
    """Try a migration on those of the instances that still run."""
    items = []
    async with partition.reading():
        for key in (request.key, *request.further_keys):
            partition.check_leading()
            if checked := _check(partition.engine, key, request):
                items.append(checked)
            # Commands must not wait for a preview.
            await asyncio.sleep(0)
    return CheckedInstances(items)


def _check(engine: Engine, key: int, request: MigrationDryRun) -> CheckedInstance | None:
    state = engine.state
    if request.target_key not in state.processes or request.target_key not in state.catalogue.deployed:
        return CheckedInstance(key, f"No process with the key {request.target_key} is deployed.")
    target = state.processes[request.target_key]
    with ExitStack() as stack:
        instance = state.instances.get(key)
        if page := state.pages.find_page(key):
            # An instance on disk is only copied, so that a preview does not fill the memory.
            copies = stack.enter_context(state.pages.copying_tree(page))
            instance = next((copy for copy in copies if copy.key == key), None)
        if instance is None:
            return None
        return check_instance(engine, instance, target, request.element_ids, request.renewed)
