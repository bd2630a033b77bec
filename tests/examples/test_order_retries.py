"""Retrying temporary engine errors."""

import asyncio
from collections.abc import Awaitable, Callable
from itertools import islice

import grpc
import pytest
from pyzeebe import ZeebeClient
from pyzeebe.errors import ZeebeError

from examples.order_fulfilment.orders import ORDER_SHIPPED, publish
from examples.order_fulfilment.retries import MAX_DELAY_SECONDS, call_with_retries, delays, is_retryable
from tests.examples.gateway import BusyGateway, serving


def make_error(code: grpc.StatusCode, details: str = "not now") -> ZeebeError:
    return ZeebeError(grpc.aio.AioRpcError(code, grpc.aio.Metadata(), grpc.aio.Metadata(), details, None))


def make_call(*results: ZeebeError | str) -> Callable[[], Awaitable[str]]:
    remaining = list(results)

    async def call() -> str:
        result = remaining.pop(0)
        if isinstance(result, ZeebeError):
            raise result
        return result

    return call


class Clock:
    """A fake clock that only advances in `sleep`."""

    def __init__(self) -> None:
        self.now = 0.0

    def __call__(self) -> float:
        return self.now

    async def sleep(self, seconds: float) -> None:
        self.now += seconds


def run_with_retries(call: Callable[[], Awaitable[str]], clock: Clock, give_up_at: float) -> str:
    return asyncio.run(call_with_retries(call, give_up_at=give_up_at, clock=clock, sleep=clock.sleep))


def test_delays_grow_to_a_limit_with_jitter() -> None:
    waits = list(islice(delays(), 12))

    assert all(wait <= MAX_DELAY_SECONDS for wait in waits)
    assert waits[0] <= 0.1
    assert all(wait >= MAX_DELAY_SECONDS / 2 for wait in waits[7:])
    assert len(set(waits)) == len(waits)


def test_temporary_errors_are_retried_until_success() -> None:
    busy = make_error(grpc.StatusCode.RESOURCE_EXHAUSTED)
    unavailable = make_error(grpc.StatusCode.UNAVAILABLE)

    assert run_with_retries(make_call(busy, unavailable, busy, "done"), Clock(), give_up_at=60) == "done"


def test_retries_stop_at_the_deadline() -> None:
    clock = Clock()
    busy = make_error(grpc.StatusCode.RESOURCE_EXHAUSTED)

    with pytest.raises(ZeebeError):
        run_with_retries(make_call(*[busy] * 1000), clock, give_up_at=20)

    assert 20 - MAX_DELAY_SECONDS <= clock.now <= 20


@pytest.mark.parametrize(
    ("code", "details"),
    [
        (grpc.StatusCode.UNAUTHENTICATED, "not your cluster"),
        (grpc.StatusCode.INVALID_ARGUMENT, "no such field"),
        (grpc.StatusCode.UNAVAILABLE, "Getting metadata from plugin failed with error: (invalid_client) "),
        (grpc.StatusCode.UNAVAILABLE, "SSL routines: CERTIFICATE_VERIFY_FAILED"),
    ],
)
def test_permanent_errors_are_not_retried(code: grpc.StatusCode, details: str) -> None:
    error = make_error(code, details)
    clock = Clock()

    assert not is_retryable(error)
    with pytest.raises(ZeebeError):
        run_with_retries(make_call(error, "never reached"), clock, give_up_at=60)
    assert clock.now == 0


def test_an_event_that_the_engine_already_has_counts_as_published() -> None:
    gateway = BusyGateway("none", {})
    gateway.refusals["PublishMessage"] = [grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.ALREADY_EXISTS]

    async def scenario() -> None:
        async with serving(gateway) as channel:
            await publish(ZeebeClient(channel, max_connection_retries=-1), ORDER_SHIPPED, "o-1", {})

    asyncio.run(scenario())

    assert gateway.calls["PublishMessage"] == 2


def test_event_id_makes_publishing_idempotent() -> None:
    gateway = BusyGateway("none", {})
    gateway.refusals["PublishMessage"] = [grpc.StatusCode.RESOURCE_EXHAUSTED]

    async def scenario() -> None:
        async with serving(gateway) as channel:
            await publish(ZeebeClient(channel, max_connection_retries=-1), ORDER_SHIPPED, "o-1", {"news": "shipped"})

    asyncio.run(scenario())

    (message,) = gateway.accepted
    assert (message.name, message.correlationKey, message.messageId) == ("order-shipped", "o-1", "order-shipped/o-1")
