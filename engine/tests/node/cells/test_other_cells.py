"""What a node concludes from the reports of other cells."""

import asyncio
import socket

import pytest
from flowplane_engine.node.cells.other_cells import LOST_LINK_TOPIC, OtherCells
from flowplane_engine.node.cells.reports import Member, NodeReport
from flowplane_engine.storage.layout import FORMAT, Layout


@pytest.mark.parametrize("is_ready", [True, False])
def test_a_cell_without_a_leader_is_reached_only_while_a_node_could_take_over(is_ready):
    cells = OtherCells(Layout(partitions=2, replicas=3, cell_size=1))

    cells.reports[3] = NodeReport(cell=2, member=Member(3, "localhost", 26500), is_ready=is_ready, max_format=FORMAT)

    assert cells.reaches(2) is is_ready


def make_node(cell, node_id):
    cells = OtherCells(Layout(partitions=2, replicas=3, cell_size=1, cell=cell, node_id=node_id))
    report = NodeReport(cell=cell, member=Member(cells.own_id, "localhost", 26500), is_ready=True, max_format=FORMAT)
    cells.describe = lambda: report
    return cells


async def link(*ends):
    for cells, end in zip(ends, socket.socketpair(), strict=True):
        cells.attach(*await asyncio.open_connection(sock=end))


def test_a_cell_is_told_when_the_link_with_one_of_its_nodes_ends():
    async def play():
        observer, dying, survivor = make_node(1, 0), make_node(2, 0), make_node(2, 1)
        is_told = asyncio.Event()

        async def hear(_):
            is_told.set()
            return b""

        survivor.serve(LOST_LINK_TOPIC, hear)
        await link(observer, dying)
        await link(observer, survivor)
        while len(observer.reports) < 2:
            await asyncio.sleep(0.01)
        assert not is_told.is_set()

        await dying.close(0)

        await asyncio.wait_for(is_told.wait(), 60)
        await observer.close(0)
        await survivor.close(0)
        await asyncio.sleep(0)

    asyncio.run(play())
