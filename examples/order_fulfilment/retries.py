"""Retries for temporary engine errors.

An engine rejects commands under load (backpressure) and is unreachable while it restarts. pyzeebe keeps polling in both
cases, but sends a job's result only once. If that call fails, the job is stuck until its timeout.

This example therefore retries every command. That is safe because all of them are idempotent: jobs have keys, messages
have ids, and an unchanged deployment creates nothing.
"""

import asyncio
import logging
import random
import time
from collections.abc import Awaitable, Callable, Iterator
from functools import partial

import grpc
from pyzeebe import Job, JobController, ZeebeWorker
from pyzeebe.errors import JobAlreadyDeactivatedError, JobNotFoundError, ZeebeError
from pyzeebe.types import Variables

FIRST_DELAY_SECONDS = 0.1
MAX_DELAY_SECONDS = 5.0

RETRYABLE_CODES = frozenset(
    {
        grpc.StatusCode.RESOURCE_EXHAUSTED,  # backpressure: the engine did not log the command
        grpc.StatusCode.UNAVAILABLE,  # the engine is down, or the partition has no leader yet
        grpc.StatusCode.DEADLINE_EXCEEDED,
        grpc.StatusCode.ABORTED,  # the leader changed during the call
        grpc.StatusCode.INTERNAL,  # gRPC's code for a connection that breaks during a call
    }
)

# These mark an UNAVAILABLE as permanent: the token endpoint rejected the request, or a certificate is not trusted. gRPC
# reports every failure to fetch a token as UNAVAILABLE.
PERMANENT_ERROR_MARKERS = (
    "(invalid_",
    "(unauthorized_client)",
    "(access_denied)",
    "(insecure_transport)",
    "CERTIFICATE_VERIFY_FAILED",
)

logger = logging.getLogger(__name__)


def delays() -> Iterator[float]:
    """Yield retry delays in seconds, forever: capped exponential backoff with jitter.

    The jitter keeps workers that failed together from retrying together.
    """
    ceiling = FIRST_DELAY_SECONDS
    while True:
        yield random.uniform(ceiling / 2, ceiling)
        ceiling = min(ceiling * 2, MAX_DELAY_SECONDS)


def is_retryable(error: ZeebeError) -> bool:
    """Return whether the error is temporary."""
    details = error.grpc_error.details() or ""
    return error.grpc_error.code() in RETRYABLE_CODES and not any(
        marker in details for marker in PERMANENT_ERROR_MARKERS
    )


async def call_with_retries[T](
    call: Callable[[], Awaitable[T]],
    *,
    give_up_at: float,
    clock: Callable[[], float] = time.time,
    sleep: Callable[[float], Awaitable[None]] = asyncio.sleep,
) -> T:
    """Retry the call until it succeeds or `clock` reaches `give_up_at`.

    Raises the last ZeebeError if it is permanent or the deadline is reached. Other exceptions propagate.
    """
    waits = delays()
    while True:
        try:
            return await call()
        except ZeebeError as error:
            wait = next(waits)
            if not is_retryable(error) or clock() + wait > give_up_at:
                raise
            logger.info("The engine returned %s; retrying in %.1f s.", error.grpc_error.code().name, wait)
        await sleep(wait)


class RetryingController(JobController):
    """Retries reporting a job's result until the engine accepts it or the job times out."""

    async def set_success_status(self, variables: Variables | None = None) -> None:
        await self._report(partial(super().set_success_status, variables))

    async def set_failure_status(
        self, message: str, retry_back_off_ms: int = 0, variables: Variables | None = None
    ) -> None:
        await self._report(partial(super().set_failure_status, message, retry_back_off_ms, variables))

    async def set_error_status(self, message: str, error_code: str = "", variables: Variables | None = None) -> None:
        await self._report(partial(super().set_error_status, message, error_code, variables))

    async def _report(self, send: Callable[[], Awaitable[None]]) -> None:
        deadline_at = self._job.deadline / 1000  # the engine sends Unix time in milliseconds
        try:
            await call_with_retries(send, give_up_at=deadline_at)
        except JobNotFoundError, JobAlreadyDeactivatedError:
            # Either an earlier attempt succeeded and its response was lost, or the job went to another worker.
            logger.info("Job %s was already closed.", self._job.key)
        except ZeebeError as error:
            # Safe to give up: the engine redelivers the job after its deadline, and the worker is idempotent.
            logger.warning("Could not report job %s to the engine: %s", self._job.key, error.grpc_error.code().name)


def enable_retries(worker: ZeebeWorker) -> None:
    """Give every task of the worker a `RetryingController`. Call this after adding the last task."""
    for task in worker.tasks:
        handle = task.job_handler

        async def handle_with_retries(
            job: Job, _: JobController, handle: Callable[..., Awaitable[Job]] = handle
        ) -> Job:
            return await handle(job, RetryingController(job, worker.zeebe_adapter))

        task.job_handler = handle_with_retries
