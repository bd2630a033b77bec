"""Requests between the nodes of one cell, through a real log server."""

import asyncio

import pytest
from flowplane_engine.node.cluster.calls import PeerCalls
from flowplane_engine.node.cluster.connection import ClusterConnection
from flowplane_engine.storage.log.client import LogClient
from flowplane_engine.storage.log.server import USER, PrivateLogServer
from flowplane_engine.support.idling import Idling
from flowplane_engine.support.replies import Reply


async def exchange(folder):
    server = PrivateLogServer(folder)
    server.start()
    try:
        async with LogClient(60) as client:
            await client.connect(await server.find_address(), USER, server.password)
            # A cluster's own connection needs certificates, which say nothing about these requests.
            connection = ClusterConnection((), None, Idling())
            connection._client = client
            await ask_peer(PeerCalls(connection, "asking"), PeerCalls(connection, "answering"))
    finally:
        await server.stop()


async def ask_peer(asking, answering):
    written = asyncio.get_running_loop().create_future()
    has_arrived = asyncio.Event()

    def hold(content):
        has_arrived.set()
        return Reply(written, content)

    async with asking.serving({}), answering.serving({"hold": hold, "echo": lambda it: Reply(None, it)}):
        assert await asking.request("answering", "echo", b"hello", 60) == b"hello"
        request = asyncio.create_task(asking.request("answering", "hold", b"", 60))
        tasks_before = asyncio.all_tasks()
        await has_arrived.wait()
        assert asyncio.all_tasks() == tasks_before

        request.cancel()

        with pytest.raises(asyncio.CancelledError):
            await written


def test_an_answer_takes_no_task_and_ends_when_its_caller_leaves(tmp_path):
    asyncio.run(exchange(tmp_path))
