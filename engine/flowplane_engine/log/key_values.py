"""A bucket of JetStream's key-value store, which keeps the last value of each key.

The stream's leader answers every read, so a reader gets all that was acknowledged. Each write is conditional on the
last revision, so a delayed one cannot replace a later value.
"""

from __future__ import annotations

from base64 import b64decode
from typing import TYPE_CHECKING, Final, NamedTuple

from flowplane_engine.log.client import RequestFailed
from flowplane_engine.log.heads import Head, create_stream, read_head, read_time

if TYPE_CHECKING:
    from flowplane_engine.log.client import LogClient

_NO_MESSAGE: Final = 10037
# A deletion must outlast a chain of backups, which reads only what has changed.
_DELETION: Final = {"KV-Operation": "DEL", "Nats-TTL": f"{35 * 24}h"}


class Entry(NamedTuple):
    """The last change of a key. The value of a deleted one is empty."""

    key: str
    value: bytes
    revision: int
    time: int


class KeyValues:
    """Every method raises `RequestFailed`."""

    def __init__(self, client: LogClient, bucket: str) -> None:
        self._client = client
        self._stream = f"KV_{bucket}"
        self._prefix = f"$KV.{bucket}."

    async def read_head(self) -> Head:
        """Return how far the bucket goes."""
        return await read_head(self._client, self._stream)

    async def create(self, replicas: int) -> Head:
        """Create the bucket. It must not exist."""
        settings = {"subjects": [f"{self._prefix}>"], "max_msgs_per_subject": 1, "allow_msg_ttl": True}
        return await create_stream(self._client, self._stream, replicas, **settings)

    async def read(self, after: int = 0) -> list[Entry]:
        """Return the entries after a revision. A key that changes meanwhile comes twice."""
        entries: list[Entry] = []
        while True:
            wanted = {"seq": after + 1, "next_by_subj": f"{self._prefix}>"}
            try:
                found = (await self._client.request(f"$JS.API.STREAM.MSG.GET.{self._stream}", wanted))["message"]
            except RequestFailed as error:
                if error.code == _NO_MESSAGE:
                    return entries
                raise
            key, after = bytes.fromhex(found["subject"].removeprefix(self._prefix)).decode(), found["seq"]
            entries.append(Entry(key, b64decode(found.get("data", "")), after, read_time(found["time"])))

    async def put(self, key: str, value: bytes, after: int) -> None:
        """Return once a majority has a value on disk, as the revision that follows `after`. An empty one deletes."""
        headers = {"Nats-Expected-Last-Sequence": str(after), **({} if value else _DELETION)}
        # A subject cannot hold every character.
        await self._client.request(self._prefix + key.encode().hex(), value, headers)
