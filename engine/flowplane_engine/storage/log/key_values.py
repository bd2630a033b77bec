"""A bucket of JetStream's key-value store, which keeps the last value of each key.

The stream's leader answers every read, so a reader gets all that was acknowledged. Each write is conditional on the
last revision, so a delayed one cannot replace a later value.

A server drops damaged records without a word, and a missing revision looks like a replaced one. So each write carries
the sum of the revisions of all keys that have a value, and each read checks that. A server may also drop the last
records, so each node remembers the last revision that it has seen.
"""

from __future__ import annotations

import logging
import re
from base64 import b64decode
from contextlib import suppress
from typing import TYPE_CHECKING, Final, NamedTuple

from flowplane_engine.storage.log.client import RequestFailed
from flowplane_engine.storage.log.heads import Head, create_stream, read_head, read_time
from flowplane_engine.storage.log.stream import PADDING_BYTES, PADDING_RECORDS
from flowplane_engine.support.clock import read_wall_ms
from flowplane_engine.support.times import DAY, SECOND

if TYPE_CHECKING:
    from pathlib import Path

    from flowplane_engine.storage.log.client import LogClient

logger = logging.getLogger(__name__)

_NO_MESSAGE: Final = 10037
# A deletion must outlast a chain of backups, which reads only what has changed.
_DELETION_MS: Final = 35 * DAY
_SUM: Final = "Revision-Sum"
_CHANGED_AT: Final = "Changed-At"
_PADDING: Final = "padding"
# The next leader is a random one.
_LEADERS_PER_FOLLOWER: Final = 4


class KeyValue(NamedTuple):
    """The last change of a key. The value of a deleted one is empty."""

    key: str
    value: bytes
    revision: int
    time: int


class Found(NamedTuple):
    """Entries in the order of their revisions. `has_loss`: no server has all values that were acknowledged."""

    head: Head
    entries: list[KeyValue]
    has_loss: bool = False


class _Index(NamedTuple):
    """The revision of each key that had a value at a bucket's revision `last`."""

    id: str
    last: int
    revisions: dict[str, int]
    has_loss: bool = False

    def add(self, entries: list[KeyValue]) -> _Index:
        revisions = self.revisions | {it.key: it.revision if it.value else 0 for it in entries}
        last = entries[-1].revision if entries else self.last
        return _Index(self.id, last, {key: it for key, it in revisions.items() if it})


class KeyValues:
    """Every method raises `RequestFailed`."""

    def __init__(self, bucket: str, replicas: int, data: Path) -> None:
        self._stream = f"KV_{bucket}"
        self._prefix = f"$KV.{bucket}."
        self._replicas = replicas
        self._index = _Index("", 0, {})
        self._failed_checks = 0
        self._seen_file, self._seen = data / f"{bucket}-revision", ("", 0)
        with suppress(OSError, ValueError):
            bucket_id, revision = self._seen_file.read_text().split()
            self._seen = bucket_id, int(revision)

    async def read_head(self, client: LogClient) -> Head:
        """Return how far the bucket goes."""
        return await read_head(client, self._stream)

    async def create(self, client: LogClient) -> Head:
        """Create the bucket. It must not exist."""
        settings = {"subjects": [f"{self._prefix}>"], "max_msgs_per_subject": 1, "allow_msg_ttl": True}
        return await create_stream(client, self._stream, self._replicas, **settings)

    async def read(self, client: LogClient, bucket_id: str = "", after: int = 0) -> Found:
        """Return the entries after a revision, or all for another id. A key that changes meanwhile comes twice."""
        known, (seen_id, seen) = self._index, self._seen
        head = await self.read_head(client)
        known, after = known if known.id == head.id else _Index(head.id, 0, {}), after if bucket_id == head.id else 0
        has_shrunk = seen_id == head.id and head.last < seen
        if (start := min(after, known.last)) == known.last == head.last and not has_shrunk:
            self._index = known
            return Found(head, [], known.has_loss)
        entries, expected_sum = await self._read_entries(client, start)
        index = _Index(head.id, start, {key: it for key, it in known.revisions.items() if it <= start}).add(entries)
        if index.last < head.last:
            # The last record may be a deletion that has expired.
            has_loss = read_wall_ms() - head.last_at < _DELETION_MS - DAY
        else:
            has_loss = expected_sum != sum(index.revisions.values())
        if has_loss := has_loss or has_shrunk or (known.has_loss and known.last == head.last):
            await self._prepare_retry(client, has_read_all=not start)
        else:
            self._failed_checks = 0
        self._remember(index._replace(last=max(index.last, head.last), has_loss=has_loss))
        return Found(head, [it for it in entries if it.revision > after and it.key != _PADDING], has_loss)

    async def put(self, client: LogClient, key: str, value: bytes, after: int, changed_at: int = 0) -> None:
        """Return once a majority has a value on disk, as the revision that follows `after`. An empty one deletes."""
        if not self._index.id or self._index.last != after:
            await self.read(client, self._index.id, after)
        if (known := self._index).last != after:
            raise RequestFailed("another revision")
        index = known.add([KeyValue(key, value, after + 1, 0)])
        headers = {"Nats-Expected-Last-Sequence": str(after), _SUM: str(sum(index.revisions.values()))}
        if changed_at:
            headers[_CHANGED_AT] = str(changed_at)
        if not value:
            age_ms = read_wall_ms() - changed_at if changed_at else 0
            headers |= {"KV-Operation": "DEL", "Nats-TTL": f"{max(_DELETION_MS - age_ms, DAY) // SECOND}s"}
        # A subject cannot hold every character.
        await client.request(self._prefix + key.encode().hex(), value, headers)
        self._remember(index)

    async def rewrite(self, client: LogClient, found: Found) -> None:
        """Move all entries to a new file, so that the servers delete the files with the replaced values."""
        padding = KeyValue(_PADDING, bytes(PADDING_BYTES), 0, 0)
        kept = [it for it in found.entries if it.value or read_wall_ms() - it.time < _DELETION_MS]
        entries = [*[padding] * PADDING_RECORDS, *kept, padding._replace(value=b"0")]
        for after, entry in enumerate(entries, found.head.last):
            await self.put(client, entry.key, entry.value, after, entry.time)

    def _remember(self, index: _Index) -> None:
        """The file needs no sync: an older revision only notices less."""
        self._index = index
        if self._seen != (index.id, index.last):
            self._seen = index.id, index.last
            with suppress(OSError):
                self._seen_file.write_text(f"{index.id} {index.last}")

    async def _prepare_retry(self, client: LogClient, *, has_read_all: bool) -> None:
        """Raise `RequestFailed`, unless another attempt would find no more."""
        self._index = _Index("", 0, {})
        self._failed_checks += 1
        logger.error("log_replica_damaged stream=%s", self._stream)
        if self._failed_checks <= _LEADERS_PER_FOLLOWER * (self._replicas - 1):
            await client.request(f"$JS.API.STREAM.LEADER.STEPDOWN.{self._stream}", b"")
        elif has_read_all:
            return
        raise RequestFailed("the leading log server lacks records")

    async def _read_entries(self, client: LogClient, after: int) -> tuple[list[KeyValue], int]:
        """Also return the sum that the last one carries."""
        entries: list[KeyValue] = []
        headers = ""
        while True:
            wanted = {"seq": after + 1, "next_by_subj": f"{self._prefix}>"}
            try:
                found = (await client.request(f"$JS.API.STREAM.MSG.GET.{self._stream}", wanted))["message"]
            except RequestFailed as error:
                if error.code == _NO_MESSAGE:
                    return entries, _read_number(headers, _SUM)
                raise
            key, after = bytes.fromhex(found["subject"].removeprefix(self._prefix)).decode(), found["seq"]
            headers = b64decode(found.get("hdrs", "")).decode()
            time = _read_number(headers, _CHANGED_AT) or read_time(found["time"])
            entries.append(KeyValue(key, b64decode(found.get("data", "")), after, time))


def _read_number(headers: str, name: str) -> int:
    found = re.search(f"{name}: ([0-9]+)", headers)
    return int(found[1]) if found else 0
