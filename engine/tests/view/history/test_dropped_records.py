"""One of three log servers has dropped a damaged setting and a damaged event, and leads both streams."""

import asyncio
from contextlib import suppress
from functools import partial
from types import SimpleNamespace

import pytest
from flowplane_engine.node.cluster.identity import ClusterIdentity
from flowplane_engine.node.option_values import Address
from flowplane_engine.storage.layout import Layout
from flowplane_engine.storage.log.client import LogClient, RequestFailed
from flowplane_engine.storage.log.holes import read_consecutive
from flowplane_engine.storage.log.key_values import KeyValues
from flowplane_engine.storage.log.server import USER
from flowplane_engine.storage.log.stream import describe_stream
from flowplane_engine.storage.versions import Origin
from tests.node.cluster.nodes import SECRET, Cluster
from tests.view.client import ViewClient
from tests.view.events.sending import event, send
from tests.view.settings import OPTIONS, change, drop_record

pytestmark = [pytest.mark.chaos, pytest.mark.timeout(200)]


async def repeat(attempt):
    while True:
        with suppress(RequestFailed):
            if result := await attempt():
                return result
        await asyncio.sleep(0.5)


async def lead_at_first(client, stream):
    if (await describe_stream(client, stream))["cluster"].get("leader") == "log-0":
        return True
    await client.request(f"$JS.API.STREAM.LEADER.STEPDOWN.{stream}", {"placement": {"preferred": "log-0"}})
    return False


async def check_readers(address, folder):
    identity = ClusterIdentity(
        SimpleNamespace(secret=SECRET, log_routes=[Address("127.0.0.1", 0)] * 3), Layout(1, 3), Origin()
    )
    bucket = KeyValues("settings", 3, folder)
    async with LogClient() as client:
        await client.connect(f"tls://{address}", USER, identity.password, identity.tls)
        await repeat(partial(lead_at_first, client, "KV_settings"))
        with pytest.raises(RequestFailed, match="lacks records"):
            await bucket.read(client)
        assert "files/monitors" in [it.key for it in (await repeat(partial(bucket.read, client))).entries]

        await repeat(partial(lead_at_first, client, "events"))
        read = partial(client.read_numbered, "events", 2, 10, 10**6)
        assert 3 in {(await read())[0][0] for _ in range(50)}
        assert {(await read_consecutive(read, 2))[0][0] for _ in range(20)} == {2}


def test_readers_get_them_from_another_server(tmp_path):
    with (
        Cluster(tmp_path, *OPTIONS, partitions=1) as cluster,
        ViewClient(cluster.nodes[1].port, retries=True) as client,
    ):
        change(client, "POST", "monitors", name="Orders", event_types=["*"])
        change(client, "PATCH", "retention", event_days=5)
        for name in ("first", "damaged", "last"):
            send(client, event(name))
        cluster.wait_for_views()
        cluster.nodes[0].stop()
        drop_record(cluster.nodes[0].folder, "KV_settings", b"files/monitors".hex().encode())
        drop_record(cluster.nodes[0].folder, "events", b"damaged")
        cluster.start(0)
        cluster.wait_for_views()
        asyncio.run(check_readers(cluster.layout[3].split(",")[0], tmp_path))
