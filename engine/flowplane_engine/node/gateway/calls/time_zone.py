"""The calls that read and change the time zone of Camunda 7's models."""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.core.commands.time_zone import preview_zone
from flowplane_engine.node.gateway.authors import find_author
from flowplane_engine.node.gateway.declaration import command
from flowplane_engine.node.gateway.own_protocol import Done, NewTimeZone, TimeZoneOutcome
from flowplane_engine.node.gateway.routing import AllPartitions, FirstPartition

if TYPE_CHECKING:
    from flowplane_engine.node.partitions.partition import Partition


@command("ReadTimeZone", Done, NewTimeZone, home=FirstPartition())
def read_time_zone(partition: Partition, _: Done) -> NewTimeZone:
    """Return the zone."""
    return NewTimeZone(partition.engine.state.controls.time_zone)


@command("PreviewTimeZone", NewTimeZone, TimeZoneOutcome, home=FirstPartition())
def preview_time_zone(partition: Partition, request: NewTimeZone) -> TimeZoneOutcome:
    """Say what a change would do."""
    max_format = partition.host.find_common_format()
    return TimeZoneOutcome(preview_zone(partition.engine.state, request.zone, max_format, partition.read_ms()))


@command("SetTimeZone", NewTimeZone, TimeZoneOutcome, home=AllPartitions())
def set_time_zone(partition: Partition, request: NewTimeZone) -> TimeZoneOutcome:
    """Change the zone."""
    preview = partition.begin(
        partition.engine.set_time_zone,
        request.zone,
        partition.host.find_common_format(),
        preview_id=request.preview_id,
        author=find_author(),
        is_finishing=True,
    )
    return TimeZoneOutcome(preview)
