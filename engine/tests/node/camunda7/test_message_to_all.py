"""A message with `all` is a command for each receiver, and gets as far as it can."""

import asyncio
from types import SimpleNamespace

import pytest
from flowplane_engine.node.camunda7.request import Camunda7Request
from flowplane_engine.node.camunda7.service import find_route
from flowplane_engine.protocol.refusals import Refused, RpcStatus
from flowplane_engine.support.tasks import BackgroundTasks


def send(reached, at_second_receiver, instances=(10, 20, 30), later=()):
    async def read_view(_route, _name, query):
        waiting = [(key, query["processInstanceId"]) for key in later]
        if query["processInstanceId"] is None:
            waiting = enumerate(instances, 1)
        return {"subscriptions": [{"id": key, "instance": instance} for key, instance in waiting], "processes": []}

    async def main():
        async def run(key, *_):
            if key == 2 and at_second_receiver(handling) == "moved on":
                return b""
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
    assert ("perhaps one more" in refusal.detail) == (status is RpcStatus.UNAVAILABLE)


@pytest.mark.parametrize(
    ("instances", "later", "expected"),
    [((10, 20, 30), [4], [1, 4, 3]), ((10, 20, 30), [], [1, 3]), ((10, 10, 30), [4], [1, 3])],
    ids=["waits_again", "waits_no_more", "moved_by_this_message"],
)
def test_a_receiver_that_has_moved_on_gets_it_once_if_it_waits_again(instances, later, expected):
    reached = []
    send(reached, lambda _: "moved on", instances, later).result()
    assert reached == expected
