"""Serves a worker's poll or stream."""

from __future__ import annotations

from contextlib import aclosing
from typing import TYPE_CHECKING, Any

from flowplane_engine.node.gateway.limited_callers import refuse_job_types
from flowplane_engine.node.gateway.statuses import NODE_ERRORS, to_rpc_error

if TYPE_CHECKING:
    from collections.abc import AsyncGenerator, Awaitable, Callable, Collection, Iterable
    from contextlib import AbstractContextManager


async def serve_worker[Jobs](
    take: Callable[[Any], AsyncGenerator[Jobs]],
    request: Any,
    note_worker: Callable[[Iterable[str], str], AbstractContextManager[None]],
    yield_to_view: Callable[[Any, Collection[str]], Awaitable[None]] | None,
) -> AsyncGenerator[Jobs]:
    """Yield the responses that `take` gives for a request. Raises `Refused`."""
    try:
        with note_worker([request.type], request.worker):
            # The wait comes before the activation, so that it takes nothing from a job's timeout.
            if yield_to_view is not None:
                await yield_to_view(request, (request.type,))
            async with aclosing(take(request)) as responses:
                async for response in responses:
                    yield response
    except NODE_ERRORS as error:
        raise to_rpc_error(error) from None


async def serve_limited_worker[Jobs](
    responses: AsyncGenerator[Jobs], find_job_types: Callable[[], Awaitable[Collection[str]]], job_type: str
) -> AsyncGenerator[Jobs]:
    """Yield responses only while the worker's list has the job type. Closing them releases what was not sent."""
    async with aclosing(responses):
        await _require_listed(find_job_types, job_type)
        async for response in responses:
            await _require_listed(find_job_types, job_type)
            yield response


async def _require_listed(find_job_types: Callable[[], Awaitable[Collection[str]]], job_type: str) -> None:
    if job_type not in await find_job_types():
        raise refuse_job_types([job_type])
