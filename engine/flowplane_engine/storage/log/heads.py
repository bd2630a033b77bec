"""Creates and describes the streams beside the partitions' logs. Each has a random id, and exists once it is used."""

from __future__ import annotations

import secrets
from datetime import datetime
from typing import TYPE_CHECKING, Any, NamedTuple

from flowplane_engine.storage.log.client import RequestFailed
from flowplane_engine.storage.log.stream import describe_stream
from flowplane_engine.support.times import to_ms

if TYPE_CHECKING:
    from flowplane_engine.storage.log.client import LogClient


class Head(NamedTuple):
    """A stream's id, the position and time of its last and first message, and its bytes. The id is "" without one."""

    id: str = ""
    last: int = 0
    last_at: int = 0
    first: int = 1
    first_at: int = 0
    size: int = 0


async def ask_leader(client: LogClient, name: str) -> dict[str, Any] | None:
    """Return a stream's description by its leader, or None if there is no stream. Raises `RequestFailed`."""
    stream = await describe_stream(client, name)
    # Without a leader, any server may answer, from a replica that lags.
    if stream and stream["config"]["num_replicas"] > 1 and not stream.get("cluster", {}).get("leader"):
        raise RequestFailed("no leader")
    return stream


async def read_head(client: LogClient, name: str) -> Head:
    """Return how far a stream goes, which covers all that was acknowledged. Raises `RequestFailed`."""
    if (stream := await ask_leader(client, name)) is None:
        return Head()
    config, state = stream["config"], stream["state"]
    first_at, last_at = (read_time(state[it]) if state["messages"] else 0 for it in ("first_ts", "last_ts"))
    return Head(config["description"], state["last_seq"], last_at, max(state["first_seq"], 1), first_at, state["bytes"])


async def create_stream(client: LogClient, name: str, replicas: int, **settings: Any) -> Head:
    """Create a stream that does not exist. Raises `RequestFailed`."""
    head = Head(secrets.token_hex(8))
    common = {"name": name, "description": head.id, "storage": "file", "discard": "new", "deny_delete": True}
    await client.request(f"$JS.API.STREAM.CREATE.{name}", {**common, "num_replicas": replicas, **settings})
    return head


def read_time(text: str) -> int:
    """Return a time of the log server in ms."""
    return to_ms(datetime.fromisoformat(text))
