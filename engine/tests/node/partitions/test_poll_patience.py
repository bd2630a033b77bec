"""A poll gives up on a silent node, but a slow node's jobs still reach their workers."""

import asyncio

import pytest
from flowplane_engine.node.errors import Unavailable
from flowplane_engine.node.partitions import poll_patience


class SilentNode:
    """Answers once `is_back` is set."""

    def __init__(self):
        self.patience = poll_patience.PollPatience()
        self.is_back = asyncio.Event()
        self.released = asyncio.Queue()
        self.calls = 0

    async def _answer(self):
        self.calls += 1
        await self.is_back.wait()
        return "jobs"

    async def poll(self):
        try:
            return await self.patience.ask(1, self._answer, self.released.put_nowait)
        except Unavailable:
            return None


@pytest.fixture
def node(monkeypatch):
    monkeypatch.setattr(poll_patience, "PATIENCE_SECONDS", 0.01)
    return SilentNode()


def test_a_silent_node_is_asked_only_once(node):
    async def poll_twice():
        return [await node.poll(), await node.poll()]

    assert asyncio.run(poll_twice()) == [None, None]
    assert node.calls == 1


def test_a_late_answer_is_released_and_the_node_then_gets_more_time(node):
    async def answer_late_twice():
        await node.poll()
        await asyncio.sleep(0.3)
        node.is_back.set()
        released = await node.released.get()
        node.is_back.clear()
        asyncio.get_running_loop().call_later(0.05, node.is_back.set)
        return released, await node.poll()

    assert asyncio.run(answer_late_twice()) == ("jobs", "jobs")
