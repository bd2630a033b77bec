"""Deletes the revoked lists of job types, such as that of a deleted credential. A restore can bring one back."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING, Final

from flowplane_engine.core.partitioning import FIRST_PARTITION
from flowplane_engine.node.gateway.calls.job_type_lists import MinRevisions, drop_lists
from flowplane_engine.protocol.refusals import Refused

if TYPE_CHECKING:
    from flowplane_engine.node.gateway.access.revocations import Revocations
    from flowplane_engine.node.gateway.commands import Commands
    from flowplane_engine.node.partitions.node import Node

_CHECK_SECONDS: Final = 1.0


async def drop_revoked_lists(node: Node, commands: Commands, revocations: Revocations) -> None:
    """Run until cancelled. Only the first partition's leader has any work."""
    while first := node.replicas.get(FIRST_PARTITION):
        if revocations.min_list_revisions and first.partition.accepts_commands:
            revoked = {
                client_id: min_revision
                for client_id, listed in first.state.controls.job_type_lists.items()
                if listed.revision < (min_revision := revocations.min_list_revisions.get(client_id, 0))
            }
            if revoked:
                # Until the next attempt, a revoked list only takes up space.
                with suppress(Refused):
                    await commands.run(drop_lists, MinRevisions(revoked))
        await node.idling.pause(_CHECK_SECONDS)
