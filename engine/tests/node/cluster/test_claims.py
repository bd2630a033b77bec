"""A quiet partition's last record is its leader's claim, so the other cells must learn that record's writer."""

import asyncio
from unittest.mock import AsyncMock

from flowplane_engine.node.cluster.replica import ClusterReplica
from flowplane_engine.node.partitions.capacity import Capacity
from flowplane_engine.storage.disk import DataDisk
from flowplane_engine.storage.folder import DataFolder
from flowplane_engine.storage.layout import Layout
from flowplane_engine.storage.log_writers import LogWriters
from flowplane_engine.support.clock import EngineClock


def test_the_writer_of_a_claim_is_known_after_a_restart(tmp_path):
    folder = DataFolder(tmp_path, Layout(2, replicas=3, cell=1, cell_size=1))
    folder.open()

    async def take_over():
        # The connection acknowledges every append.
        replica = ClusterReplica(1, AsyncMock(), folder, EngineClock(), Capacity(DataDisk(tmp_path), 0))
        replay = replica.paging.start_replay()
        replica.adopt(replay)
        assert await replica._claim(replay)
        return replica._writer.id

    writer = asyncio.run(take_over())

    assert LogWriters(folder, 1).find(1) == writer
