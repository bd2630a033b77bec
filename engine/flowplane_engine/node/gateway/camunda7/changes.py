"""Modifies and migrates running instances."""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.node.gateway.calls.camunda7 import NO_CONTENT, run_camunda7
from flowplane_engine.node.gateway.camunda7.commands import Migrate, Modify
from flowplane_engine.node.gateway.carried import carried
from flowplane_engine.node.gateway.own_protocol import Found

if TYPE_CHECKING:
    from flowplane_engine.node.gateway.calls.camunda7 import Camunda7Call
    from flowplane_engine.node.partitions.partition import Partition


@carried(Modify, by=run_camunda7)
def modify(partition: Partition, call: Camunda7Call, command: Modify) -> Found:
    """Follow a client's instructions."""
    partition.begin(partition.engine.follow_instructions, call.key, command.instructions)
    return NO_CONTENT


@carried(Migrate, by=run_camunda7)
def migrate(partition: Partition, call: Camunda7Call, command: Migrate) -> Found:
    """Migrate one instance, or only check that it can."""
    partition.begin(partition.engine.migrate_by_plan, call.key, command.plan, call.variables, is_finishing=True)
    return NO_CONTENT
