"""A message with `all` is a command for each receiver, and gets as far as it can."""

import asyncio
from types import SimpleNamespace

import pytest
from flowplane_engine.node.camunda7.request import Camunda7Request
from flowplane_engine.node.camunda7.service import find_route
from flowplane_engine.protocol.refusals import Refused, RpcStatus
from flowplane_engine.support.tasks import BackgroundTasks


def send(reached, at_second_receiver):
    async def read_view(*_):
        return {"subscriptions": [1, 2, 3], "processes": []}

    async def main():
        async def run(key, *_):
            if key == 2:
                at_second_receiver(handling)
            await asyncio.sleep(0)
            reached.append(key)
            return b"{}"

        cluster = SimpleNamespace(read_view=read_view, run=run, background=BackgroundTasks())
        request = Camunda7Request(cluster, None, (), {}, None, b'{"messageName": "paid", "all": true}')
        handling = asyncio.create_task(find_route("POST", "/message").route.handler(request))
        while others := asyncio.all_tasks() - {asyncio.current_task()}:
            await asyncio.wait(others)
        return handling

    return asyncio.run(main())


def test_a_client_that_leaves_does_not_stop_it():
    reached = []
    assert send(reached, asyncio.Task.cancel).cancelled()
    assert reached == [1, 2, 3]


@pytest.mark.parametrize(
    ("status", "expected"), [(RpcStatus.FAILED_PRECONDITION, [1, 3]), (RpcStatus.UNAVAILABLE, [1])]
)
def test_only_a_failure_of_the_cluster_stops_it(status, expected):
    def refuse(_):
        raise Refused("No room.", status)

    reached = []
    refusal = send(reached, refuse).exception()
    assert (reached, refusal.status) == (expected, 500)
    assert f"only {len(expected)} of 3" in refusal.detail
