"""The calls with which people bring a cluster back under control. They need nothing of the view."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.core.rejections import CommandRejected, RejectionCode
from flowplane_engine.core.room import Limits
from flowplane_engine.gateway.own_protocol import Done, NewLimits, Removed
from flowplane_engine.log.stream import PADDING_BYTES, PADDING_RECORDS

if TYPE_CHECKING:
    from flowplane_engine.gateway.own_protocol import PartitionPurge, ProcessPause, Removal
    from flowplane_engine.node.partition import Partition

MAX_SAMPLES: Final = 5
_MAX_SAMPLE_LENGTH: Final = 200


class ControlCalls:
    """Removals go in portions, so that other commands run between them."""

    def __init__(self, partition: Partition) -> None:
        self._partition = partition

    async def pause_process(self, request: ProcessPause) -> Done:
        """Pause or resume a process."""
        partition = self._partition
        await partition.submit(
            partition.engine.pause_process,
            request.process_id,
            partition.find_common_format(),
            is_paused=request.is_paused,
        )
        return Done()

    async def set_limits(self, request: NewLimits) -> NewLimits:
        """Change some limits, and return what is set for each."""
        partition = self._partition
        engine = partition.engine
        await partition.submit(engine.set_limits, request.limits, partition.find_common_format())
        return NewLimits({name: getattr(engine.state.controls, name) for name in Limits._fields})

    async def cancel_instances(self, request: Removal) -> Removed:
        """Cancel the top-level instances of a process that run now."""
        partition = self._partition
        partition.check_leading()
        state = partition.engine.state
        if request.name not in state.latest:
            raise CommandRejected(RejectionCode.NOT_FOUND, f"No process with the id {request.name!r} is deployed.")
        roots = (it for it in state.instances.values() if it.top is None and it.element.id == request.name)
        last_key = request.last_key or state.last_key
        keys = [it.key for it in roots if it.key <= last_key and it.key not in state.processes]
        removed = Removed(len(keys) if request.is_dry_run else 0, list(map(str, keys[:MAX_SAMPLES])), last_key)
        # The newest go first and at once, before a process that starts itself has a successor.
        while keys and not request.is_dry_run:
            removed.count += await partition.submit(partition.engine.cancel_instances, keys)
        await partition.wait_for_disk()
        return removed

    async def purge(self, request: PartitionPurge) -> Done:
        """Delete erased messages, or move the log past erased data."""
        partition, keys = self._partition, list(request.messages)
        while keys:
            await partition.submit(partition.engine.delete_messages, keys)
        if not request.messages:
            for size in [*[PADDING_BYTES] * (PADDING_RECORDS if request.pads else 0), 0]:
                await partition.submit(partition.engine.purge_log, bytes(size), partition.find_common_format())
        return Done()

    async def delete_messages(self, request: Removal) -> Removed:
        """Delete the messages that are kept now."""
        partition = self._partition
        partition.check_leading()
        messages, last_key = partition.engine.state.messages, request.last_key or partition.engine.state.last_key
        keys = [
            it.key
            for it in messages.values()
            if it.name == request.name and it.key <= last_key and request.correlation_key in (None, it.correlation_key)
        ]
        samples = [messages[key].correlation_key[:_MAX_SAMPLE_LENGTH] for key in keys[:MAX_SAMPLES]]
        removed = Removed(len(keys) if request.is_dry_run else 0, samples, last_key)
        while keys and not request.is_dry_run:
            removed.count += await partition.submit(partition.engine.delete_messages, keys)
        await partition.wait_for_disk()
        return removed
