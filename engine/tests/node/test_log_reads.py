"""Reading the log from a server that is too slow for one whole read."""

import asyncio
from contextlib import suppress

import pytest
from flowplane_engine.storage.log.client import LogClient
from flowplane_engine.storage.log.server import USER, PrivateLogServer

pytestmark = pytest.mark.faults

RECORDS = [bytes([number]) * 10_000 for number in range(20)]


async def read_through_a_relay_that_stalls(address, password):
    relays = []

    async def copy(reader, writer, limit):
        with suppress(OSError):
            while limit and (data := await reader.read(min(limit, 4096))):
                limit -= len(data)
                writer.write(data)

    async def relay(reader, writer):
        relays.append(asyncio.current_task())
        server_reader, server_writer = await asyncio.open_connection(*address.removeprefix("nats://").split(":"))
        await asyncio.gather(copy(reader, server_writer, 10**9), copy(server_reader, writer, 55_000))
        writer.close()
        server_writer.close()

    async with await asyncio.start_server(relay, "127.0.0.1") as server:
        async with LogClient(60) as client:
            await client.connect(f"nats://127.0.0.1:{server.sockets[0].getsockname()[1]}", USER, password)
            records = await client.read("log", 1, len(RECORDS), 10**6)
        await asyncio.wait(relays)
    return records


def test_a_read_that_times_out_keeps_what_has_arrived(tmp_path):
    async def run():
        server = PrivateLogServer(tmp_path)
        server.start()
        try:
            address = await server.find_address()
            async with LogClient(60) as client:
                await client.connect(address, USER, server.password)
                await client.request("$JS.API.STREAM.CREATE.log", {"name": "log", "allow_direct": True})
                for record in RECORDS:
                    await client.request("log", record)
            return await read_through_a_relay_that_stalls(address, server.password)
        finally:
            await server.stop()

    assert asyncio.run(run()) == RECORDS[:5]
