"""The shop as a whole: one connection, its ledger, its workers and its warehouse."""

import asyncio
import time
from collections.abc import AsyncIterator, Awaitable
from contextlib import asynccontextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from pyzeebe import ZeebeClient, ZeebeWorker
from pyzeebe.errors import ProcessInvalidError

from examples.order_fulfilment.connection import connect
from examples.order_fulfilment.failures import DeploymentRefused
from examples.order_fulfilment.ledger import Ledger, LedgerEntry
from examples.order_fulfilment.orders import COMMAND_TIMEOUT_SECONDS, run_warehouse
from examples.order_fulfilment.retries import call_with_retries
from examples.order_fulfilment.workers import JOB_TIMEOUT_MS, build_worker

HERE = Path(__file__).parent
PROCESS_FILES = (HERE / "order_fulfilment.bpmn", HERE / "customer_notification.bpmn")

FOLLOW_INTERVAL_SECONDS = 0.2
# By then, an active job has either been reported or has timed out in the engine.
SHUTDOWN_SECONDS = JOB_TIMEOUT_MS / 1000


@dataclass(frozen=True)
class Shop:
    """Everything one command needs."""

    client: ZeebeClient
    ledger: Ledger
    worker: ZeebeWorker


@asynccontextmanager
async def open_shop(folder: Path) -> AsyncIterator[Shop]:
    """Open the ledger and connect, waiting up to COMMAND_TIMEOUT_SECONDS for the engine to respond.

    Raises SettingsInvalid, or ZeebeError if the engine is unreachable or rejects the token.
    """
    with Ledger(folder) as ledger:
        async with connect() as channel:
            # pyzeebe never resets its count of connection errors, so any limit would eventually close the channel.
            client = ZeebeClient(channel, max_connection_retries=-1)
            await call_with_retries(client.topology, give_up_at=time.time() + COMMAND_TIMEOUT_SECONDS)
            yield Shop(client, ledger, build_worker(channel, ledger))


async def deploy(client: ZeebeClient) -> dict[str, int]:
    """Deploy the process files; return the version of each process. Unchanged files keep their version.

    Raises DeploymentRefused.
    """
    send = partial(client.deploy_resource, *PROCESS_FILES)
    try:
        response = await call_with_retries(send, give_up_at=time.time() + COMMAND_TIMEOUT_SECONDS)
    except ProcessInvalidError as error:
        # pyzeebe's error is empty. The engine's message is in the underlying gRPC error.
        details = getattr(error.__cause__, "details", lambda: None)()
        raise DeploymentRefused(details or "the engine gave no reason") from error
    return {item.bpmn_process_id: item.version for item in response.deployments if hasattr(item, "bpmn_process_id")}


async def run_with_workers[T](shop: Shop, command: Awaitable[T]) -> T:
    """Run the workers and the warehouse until `command` finishes, and return its result.

    Active jobs are always finished and reported, even on cancellation. Raises the command's exception, or an exception
    group if the workers or the warehouse fail.
    """
    async with asyncio.TaskGroup() as group:
        work = group.create_task(shop.worker.work())
        warehouse = group.create_task(run_warehouse(shop.client, shop.ledger))
        try:
            return await command
        finally:
            warehouse.cancel()
            await _finish(shop.worker, work)


async def _finish(worker: ZeebeWorker, work: asyncio.Task[None]) -> None:
    if work.done():
        return
    try:
        await asyncio.wait_for(worker.stop(), SHUTDOWN_SECONDS)
    except TimeoutError:
        work.cancel()


async def follow(ledger: Ledger, number: int) -> AsyncIterator[LedgerEntry]:
    """Yield each fact after `number` as any process records it, forever."""
    while True:
        for entry in ledger.after(number):
            number = entry.number
            yield entry
        await asyncio.sleep(FOLLOW_INTERVAL_SECONDS)
