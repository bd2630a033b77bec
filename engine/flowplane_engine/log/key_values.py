"""A bucket of JetStream's key-value store, which keeps the last value of each key.

The stream's leader answers every read, so a reader gets all that was acknowledged. Each write is conditional on the
last revision, so a delayed one cannot replace a later value.
"""

from __future__ import annotations

import secrets
from base64 import b64decode
from datetime import datetime
from typing import TYPE_CHECKING, Final, NamedTuple

from flowplane_engine.log.client import RequestFailed
from flowplane_engine.log.stream import STREAM_NOT_FOUND
from flowplane_engine.support.times import to_ms

if TYPE_CHECKING:
    from flowplane_engine.log.client import LogClient

_NO_MESSAGE: Final = 10037
# A deletion must outlast a chain of backups, which reads only what has changed.
_DELETION: Final = {"KV-Operation": "DEL", "Nats-TTL": f"{35 * 24}h"}


class Head(NamedTuple):
    """A bucket's random id, and the revision and time of its last change. The id is "" without a bucket."""

    id: str = ""
    revision: int = 0
    time: int = 0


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
        try:
            stream = await self._client.request(f"$JS.API.STREAM.INFO.{self._stream}", b"")
        except RequestFailed as error:
            if error.code == STREAM_NOT_FOUND:
                return Head()
            raise
        config, state = stream["config"], stream["state"]
        # Without a leader, any server may answer, from a replica that lags.
        if config["num_replicas"] > 1 and not stream.get("cluster", {}).get("leader"):
            raise RequestFailed("no leader")
        return Head(config["description"], state["last_seq"], _read_time(state["last_ts"]) if state["last_seq"] else 0)

    async def create(self, replicas: int) -> Head:
        """Create the bucket. It must not exist."""
        head = Head(secrets.token_hex(8))
        configuration = {
            "name": self._stream,
            "description": head.id,
            "subjects": [f"{self._prefix}>"],
            "storage": "file",
            "num_replicas": replicas,
            "max_msgs_per_subject": 1,
            "discard": "new",
            "deny_delete": True,
            "allow_msg_ttl": True,
        }
        await self._client.request(f"$JS.API.STREAM.CREATE.{self._stream}", configuration)
        return head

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
            entries.append(Entry(key, b64decode(found.get("data", "")), after, _read_time(found["time"])))

    async def put(self, key: str, value: bytes, after: int) -> None:
        """Return once a majority has a value on disk, as the revision that follows `after`. An empty one deletes."""
        headers = {"Nats-Expected-Last-Sequence": str(after), **({} if value else _DELETION)}
        # A subject cannot hold every character.
        await self._client.request(self._prefix + key.encode().hex(), value, headers)


def _read_time(text: str) -> int:
    return to_ms(datetime.fromisoformat(text))
