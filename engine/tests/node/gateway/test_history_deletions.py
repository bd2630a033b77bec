"""A view that fails leaves a resource alone, or says what is left to do."""

import asyncio
from http import HTTPStatus
from unittest.mock import AsyncMock

import pytest
from flowplane_engine.node.gateway.protocol import gateway
from flowplane_engine.node.rest.history_deletions import serve_history_deletions
from flowplane_engine.node.server.http import describe_refusal
from flowplane_engine.protocol.messages import Response
from flowplane_engine.protocol.refusals import Refused, RpcStatus


@pytest.mark.parametrize(("answers", "message"), [(0, "Down."), (1, "The resource is deleted. Repeat")])
def test_a_failure_before_and_after_the_deletion_can_be_retried(answers, message):
    responses = [Response(204, b"")] * answers + [Refused("Down.", HTTPStatus.SERVICE_UNAVAILABLE)]
    handlers = serve_history_deletions({"DeleteResource": (delete := AsyncMock())}, AsyncMock(side_effect=responses))

    with pytest.raises(Refused) as raised:
        asyncio.run(handlers["DeleteResource"](gateway.DeleteResourceRequest(deleteHistory=True)))

    assert raised.value.detail.startswith(message)
    assert describe_refusal(raised.value, "/").is_partly_done == bool(answers)
    assert (raised.value.rpc_status, delete.await_count) == (RpcStatus.UNAVAILABLE, answers)
