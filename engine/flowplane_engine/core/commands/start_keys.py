"""The decisions about idempotency keys that depend on the releases of the other nodes."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.core.records.events import KeyHomesChanged, StartKeysExpired
from flowplane_engine.core.rejections import CommandRejected, RejectionCode
from flowplane_engine.core.state.formats import OUTAGES_FORMAT, require_format
from flowplane_engine.core.tables.start_keys import RECORD

if TYPE_CHECKING:
    from flowplane_engine.core.flow.tokens import Tokens

# Releases before 1.9.0 keep all keys in memory, and give them this much of it.
_MEMORY_SHARE: Final = 10
_BYTES_WITHOUT_LIMIT: Final = 128 * 1024 * 1024


def admit_key(tokens: Tokens) -> None:
    """Raise `CommandRejected` if a node of an earlier release would have no memory for another key."""
    state = tokens.state
    if state.format >= OUTAGES_FORMAT:
        return
    node_bytes = tokens.budgets.memory_limits.memory_bytes // _MEMORY_SHARE or _BYTES_WITHOUT_LIMIT
    limit = node_bytes // state.message_partitions // RECORD.size
    if state.start_keys.count(state.now) >= limit and not _raise_format(tokens):
        raise CommandRejected(
            RejectionCode.NO_ROOM,
            f"Until all nodes run release 1.9.0, the cluster has room for {limit * state.message_partitions:,} "
            "idempotency keys. Nothing was started. Try again after the upgrade, or start without a key.",
        )


def expire_keys(tokens: Tokens) -> None:
    """Let keys expire although no instance starts here."""
    state = tokens.state
    if state.start_keys.has_expired(state.now) and _raise_format(tokens):
        tokens.emit(StartKeysExpired(state.now))


def spread_keys(tokens: Tokens, settled: int) -> None:
    """Leave new keys to the partitions that were added, and note how far all partitions have drained (`KeyHomes`)."""
    state = tokens.state
    homes = state.start_keys.homes
    if (state.partitions > homes.count or settled > homes.settled) and _raise_format(tokens):
        tokens.emit(KeyHomesChanged(state.now, state.partitions, max(settled, homes.settled)))
    expire_keys(tokens)


def _raise_format(tokens: Tokens) -> bool:
    """Return False, and change nothing, while a node runs an earlier release."""
    if not tokens.can_use_format(OUTAGES_FORMAT):
        return False
    require_format(tokens, OUTAGES_FORMAT, OUTAGES_FORMAT)
    return True
