"""Imitates a Kafka with many brokers, which one machine cannot run, at a distance that loopback does not have.

As hosted services do, it requires TLS and SASL. Partition N has the leader N modulo the number of brokers.
"""

import asyncio
import io
import ssl
import threading
from collections import Counter, defaultdict

from aiokafka.protocol import admin, fetch, metadata, offset, produce, transaction
from aiokafka.record.memory_records import MemoryRecords
from tests.node.server.certificates import issue

TOPIC = "payments"
HOST = "127.0.0.1"
_REQUESTS = {
    it.API_KEY: it
    for it in (
        produce.ProduceRequest_v3,
        fetch.FetchRequest_v4,
        offset.OffsetRequest_v2,
        metadata.MetadataRequest_v1,
        admin.SaslHandShakeRequest_v1,
        admin.ApiVersionRequest_v0,
        transaction.InitProducerIdRequest_v0,
        admin.DescribeConfigsRequest_v1,
        admin.SaslAuthenticateRequest_v0,
    )
}
_NOT_ENOUGH_REPLICAS_AFTER_APPEND = 20
_TOPIC_AUTHORIZATION_FAILED = 29


class DistantKafka:
    """Serves within a `with` block. Each partition ends at offset 5, and compaction has left none of its records.

    Attributes:
        cleanup_policy: None for a user with only a consumer's usual rights, Read and Describe.
        may_search: until it is set, a search by time waits, as for a remote store.
        unconfirmed: the partitions that store their next batch, and then report a failure.
        values: what each partition was sent, without the batches that it has recognized as repeated.
        most_at_once: for each kind of request, how many have been under way at the same time.
    """

    def __init__(self, folder, brokers, round_trip_seconds, partitions=None):
        certificate, key = issue()
        (folder / "distant.pem").write_bytes(key + certificate)
        self._tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self._tls.load_cert_chain(folder / "distant.pem")
        self._certificate = certificate.decode()
        self._brokers = brokers
        self._partitions = partitions or brokers
        self._round_trip_seconds = round_trip_seconds
        self._under_way = Counter()
        self._batches = set()
        self.cleanup_policy = "delete"
        self.may_search = threading.Event()
        self.may_search.set()
        self.unconfirmed = set()
        self.values = defaultdict(list)
        self.counts = Counter()
        self.most_at_once = Counter()
        self.search_count = 0

    @property
    def settings(self):
        credentials = {"username": "shop", "password": "unchecked", "ca_certificate": self._certificate}
        return {"bootstrap_servers": f"{HOST}:{self._ports[0]}", **credentials}

    def __enter__(self):
        has_started = threading.Event()
        self._thread = threading.Thread(target=asyncio.run, args=[self._run(has_started)], daemon=True)
        self._thread.start()
        has_started.wait()
        return self

    def __exit__(self, *_):
        self._loop.call_soon_threadsafe(self._has_ended.set)
        self._thread.join()

    async def _run(self, has_started):
        self._loop = asyncio.get_running_loop()
        self._has_ended = asyncio.Event()
        servers = [await asyncio.start_server(self._serve, HOST) for _ in range(self._brokers)]
        self._ports = [it.sockets[0].getsockname()[1] for it in servers]
        has_started.set()
        await self._has_ended.wait()
        for server in servers:
            server.close()

    async def _serve(self, reader, writer):
        writer.transport.pause_reading()
        try:
            # TCP and TLS 1.3 take one round trip each.
            await asyncio.sleep(2 * self._round_trip_seconds)
            await writer.start_tls(self._tls)
            while True:
                frame = await reader.readexactly(int.from_bytes(await reader.readexactly(4)))
                kind = _REQUESTS[int.from_bytes(frame[:2])]
                request = kind.decode(io.BytesIO(frame[10 + int.from_bytes(frame[8:10]) :]))
                response = frame[4:8] + (await self._respond(request)).encode()
                writer.write(len(response).to_bytes(4) + response)
        except OSError, EOFError, asyncio.CancelledError:
            writer.transport.abort()

    async def _respond(self, request):
        name = type(request).__name__.partition("Request")[0]
        self.counts[name] += 1
        self._under_way[name] += 1
        self.most_at_once[name] = max(self.most_at_once[name], self._under_way[name])
        await asyncio.sleep(self._round_trip_seconds)
        self._under_way[name] -= 1
        return request.RESPONSE_TYPE(*await self._answer(name, request))

    async def _answer(self, name, request):
        match name:
            case "Metadata":
                brokers = [(number, HOST, port, None) for number, port in enumerate(self._ports)]
                partitions = [(0, it, it % self._brokers, [], []) for it in range(self._partitions)]
                return brokers, 0, [(0, TOPIC, False, partitions)]
            case "Offset":
                return 0, [(TOPIC, [(it, 0, -1, await self._find(time)) for it, time in request.topics[0][1]])]
            case "Fetch":
                await asyncio.sleep(request.max_wait_time / 1000)
                return 0, [(TOPIC, [(it, 0, 5, 5, [], b"") for it, *_ in request.topics[0][1]])]
            case "Produce":
                return [(TOPIC, [(it, self._store(it, content), 0, -1) for it, content in request.topics[0][1]])], 0
            case "DescribeConfigs" if self.cleanup_policy:
                return 0, [(0, None, 2, TOPIC, [("cleanup.policy", self.cleanup_policy, False, 1, False, [])])]
        return {
            "ApiVersion": (0, [(key, it.API_VERSION, it.API_VERSION) for key, it in _REQUESTS.items()]),
            "SaslHandShake": (0, ["PLAIN"]),
            "SaslAuthenticate": (0, None, b""),
            "InitProducerId": (0, 0, self.counts[name], 0),
            "DescribeConfigs": (0, [(_TOPIC_AUTHORIZATION_FAILED, "Topic authorization failed.", 2, TOPIC, [])]),
        }[name]

    async def _find(self, time):
        if time < 0:
            return {-2: 0, -1: 5}[time]
        self.search_count += 1
        while not self.may_search.is_set():
            await asyncio.sleep(0.01)
        return -1

    def _store(self, partition, content):
        batch = MemoryRecords(content).next_batch()
        if (numbers := (partition, batch.producer_id, batch.base_sequence)) not in self._batches:
            self._batches.add(numbers)
            self.values[partition] += [record.value for record in batch]
        if partition in self.unconfirmed:
            self.unconfirmed.remove(partition)
            return _NOT_ENOUGH_REPLICAS_AFTER_APPEND
        return 0
