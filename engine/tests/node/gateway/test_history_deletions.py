"""A view that fails leaves a resource alone, or says what is left to do."""

import asyncio
from http import HTTPStatus
from unittest.mock import AsyncMock

import pytest
from flowplane_engine.node.gateway.calls.deletions import delete_resource
from flowplane_engine.node.gateway.commands import Commands
from flowplane_engine.node.gateway.grpc_messages.deployments import ResourceDeletion
from flowplane_engine.node.rest.history_deletions import serve_history_deletions
from flowplane_engine.node.server.http import describe_refusal
from flowplane_engine.protocol.messages import Response
from flowplane_engine.protocol.refusals import Refused, RpcStatus
from flowplane_engine.support.replies import Reply


@pytest.mark.parametrize(("answers", "message"), [(0, "Down."), (1, "The resource is deleted. Repeat")])
def test_a_failure_before_and_after_the_deletion_can_be_retried(answers, message):
    responses = [Response(204, b"")] * answers + [Refused("Down.", HTTPStatus.SERVICE_UNAVAILABLE)]
    delete = AsyncMock()
    commands = Commands(lambda _, request: Reply(delete(request)), jobs=None)
    commands = serve_history_deletions(commands, AsyncMock(side_effect=responses))

    async def delete_with_history():
        await commands.run(delete_resource, ResourceDeletion(0, deletes_history=True))

    with pytest.raises(Refused) as raised:
        asyncio.run(delete_with_history())

    assert raised.value.detail.startswith(message)
    assert describe_refusal(raised.value, "/").is_partly_done == bool(answers)
    assert (raised.value.rpc_status, delete.await_count) == (RpcStatus.UNAVAILABLE, answers)
