"""pyzeebe's client and worker against a node as it is shipped."""

import asyncio
from contextlib import asynccontextmanager, suppress

import pytest
from pyzeebe import Job, ZeebeClient, ZeebeWorker, create_oauth2_client_credentials_channel
from pyzeebe.errors import (
    InvalidJSONError,
    MessageAlreadyExistsError,
    ProcessDefinitionHasNoStartEventError,
    ProcessDefinitionNotFoundError,
    ProcessInstanceNotFoundError,
    ProcessInvalidError,
    ProcessTimeoutError,
)
from tests.languages.bpmn.build import boundary, catch, end, error, message, process, service_task, signal, start

TIMEOUT_MS = 20_000


@pytest.fixture
def run(access, monkeypatch, tmp_path):
    """Run a test's coroutine with a channel that finds the node by the environment alone."""
    for name, value in access.items():
        monkeypatch.setenv(name, value)

    def run(test):
        async def connected():
            channel = create_oauth2_client_credentials_channel()
            try:
                await test(channel, Models(ZeebeClient(channel), tmp_path))
            finally:
                await channel.close()

        asyncio.run(connected())

    return run


class Models:
    """Deploys what a test builds, as files."""

    def __init__(self, client, folder):
        self._client, self._folder = client, folder

    async def deploy(self, *path, process_id):
        file = self._folder / f"{process_id}.bpmn"
        file.write_bytes(process(*path, process_id=process_id))
        return await self._client.deploy_resource(file)


@asynccontextmanager
async def working(worker):
    """Let a worker work until the block ends."""
    work = asyncio.create_task(worker.work())
    try:
        yield
    finally:
        await worker.stop()
        work.cancel()
        with suppress(asyncio.CancelledError):
            await work


@pytest.mark.parametrize("stream_enabled", [False, True], ids=["polls", "stream"])
def test_a_worker_serves_an_instance_to_its_result(run, stream_enabled):
    name = f"py-served-{stream_enabled}"

    async def test(channel, models):
        await models.deploy(start(), service_task("add", name, headers={"unit": "EUR"}), end(), process_id=name)
        worker = ZeebeWorker(channel, stream_enabled=stream_enabled)

        @worker.task(name)
        async def add(price: int, job: Job) -> dict:
            return {"total": price + 1, "unit": job.custom_headers["unit"]}

        async with working(worker):
            results = await asyncio.gather(
                *(
                    ZeebeClient(channel).run_process_with_result(name, {"price": price}, timeout=TIMEOUT_MS)
                    for price in range(20)
                )
            )

        assert [result.variables for result in results] == [
            {"price": price, "total": price + 1, "unit": "EUR"} for price in range(20)
        ]

    run(test)


def test_a_worker_that_fails_gets_its_job_again_and_an_error_is_handled(run):
    async def test(channel, models):
        await models.deploy(
            start(),
            service_task("py-pay", retries="3"),
            end(),
            [boundary("declined", "py-pay", error("declined")), service_task("py-remind"), end("unpaid")],
            process_id="py-failing",
        )
        worker = ZeebeWorker(channel)
        retries = []

        async def report(_, job, controller):
            if job.retries == 3:
                await controller.set_failure_status("The bank is closed.", retry_back_off_ms=1)
            else:
                await controller.set_error_status("The card is declined.", error_code="declined")

        @worker.task("py-pay", exception_handler=report)
        async def pay(job: Job) -> dict:
            retries.append(job.retries)
            raise ConnectionError

        @worker.task("py-remind")
        async def remind() -> dict:
            return {"reminded": True}

        async with working(worker):
            result = await ZeebeClient(channel).run_process_with_result("py-failing", timeout=TIMEOUT_MS)

        assert result.variables == {"reminded": True}
        assert retries == [3, 2]

    run(test)


def test_messages_and_signals_advance_an_instance(run):
    async def test(channel, models):
        client = ZeebeClient(channel)
        await models.deploy(
            start(),
            catch("paid", message("py-paid", "=order")),
            catch("closing", signal("py-closing")),
            end(),
            process_id="py-events",
        )
        waiting = asyncio.create_task(client.run_process_with_result("py-events", {"order": "1"}, timeout=TIMEOUT_MS))

        await client.publish_message("py-paid", "1", {"amount": 3}, time_to_live_in_milliseconds=60_000)
        # No call reports whether the instance is waiting for the signal yet.
        while not waiting.done():
            await client.broadcast_signal("py-closing", {"at": 5})
            await asyncio.wait([waiting], timeout=0.05)

        assert waiting.result().variables == {"order": "1", "amount": 3, "at": 5}

    run(test)


def test_errors_map_to_the_clients_exceptions(run, tmp_path):
    async def test(channel, models):
        client = ZeebeClient(channel)
        await models.deploy(start(), service_task("py-never"), end(), process_id="py-errors")
        await models.deploy(start("by-message", message("py-order")), end(), process_id="py-by-message")
        instance = await client.run_process("py-errors")
        await client.cancel_process_instance(instance.process_instance_key)
        broken = tmp_path / "broken.bpmn"
        broken.write_text("<definitions>")
        await client.publish_message("py-once", "1", message_id="1", time_to_live_in_milliseconds=60_000)

        with pytest.raises(ProcessInstanceNotFoundError):
            await client.cancel_process_instance(instance.process_instance_key)
        with pytest.raises(ProcessDefinitionNotFoundError):
            await client.run_process("py-nowhere")
        with pytest.raises(ProcessDefinitionHasNoStartEventError):
            await client.run_process("py-by-message")
        with pytest.raises(InvalidJSONError):
            await client.run_process("py-errors", {"nan": float("nan")})
        with pytest.raises(ProcessTimeoutError):
            await client.run_process_with_result("py-errors", timeout=50)
        with pytest.raises(ProcessInvalidError):
            await client.deploy_resource(broken)
        with pytest.raises(MessageAlreadyExistsError):
            await client.publish_message("py-once", "1", message_id="1", time_to_live_in_milliseconds=60_000)

    run(test)


def test_the_client_finds_the_node_healthy(run):
    async def test(channel, _):
        client = ZeebeClient(channel)

        assert (await client.topology()).partitions_count == 1
        assert (await client.healthcheck()).status == 1

    run(test)
