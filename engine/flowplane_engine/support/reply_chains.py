"""Runs a second step after a reply without a task, such as a command that depends on the answer to another.

A step returns the final result, or something to wait for. Only a coroutine that it returns gets a task.
"""

from __future__ import annotations

import asyncio
from functools import partial
from inspect import isawaitable
from typing import TYPE_CHECKING, Any

from flowplane_engine.support.replies import Reply, to_reply

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable


def follow[First](first: Awaitable[First], step: Callable[[First], object]) -> Reply[Any]:
    """Return the reply of a step that gets the first result. An error skips the step."""
    return follow_outcome(first, lambda read: step(read()))


def follow_outcome[First](first: Awaitable[First], step: Callable[[Callable[[], First]], object]) -> Reply[Any]:
    """Like `follow`, but the step's argument returns the first result, or raises the error."""
    outcome = asyncio.get_running_loop().create_future()
    _wait_for(first, step, outcome)
    return Reply(outcome)


def _wait_for(pending: Awaitable[Any], step: Callable[[Any], object], outcome: asyncio.Future[Any]) -> None:
    reply = to_reply(pending)
    future = reply.start()
    # A caller that leaves cancels the outcome, which must end the wait as it would without a second step.
    outcome.add_done_callback(lambda _: future.cancel())
    future.add_done_callback(partial(_take_step, reply, step, outcome))


def _take_step(
    reply: Reply[Any], step: Callable[[Any], object], outcome: asyncio.Future[Any], future: asyncio.Future[Any]
) -> None:
    try:
        # A reply is always finished, because its own steps count it. Nothing new begins for a caller that has left.
        result = reply.finish(future) if outcome.cancelled() else step(partial(reply.finish, future))
    except asyncio.CancelledError:
        outcome.cancel()
    except Exception as error:  # noqa: BLE001 - the outcome raises it
        if not outcome.cancelled():
            outcome.set_exception(error)
    else:
        if outcome.cancelled():
            return
        if isawaitable(result):
            _wait_for(result, _read, outcome)
        else:
            outcome.set_result(result)


def _read(read: Callable[[], object]) -> object:
    return read()
