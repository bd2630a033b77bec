"""Finds messages that nobody waits for, and tells them from duplicates and from those that only come early."""

from __future__ import annotations

from itertools import pairwise
from typing import TYPE_CHECKING, Any, Final

from flowplane_engine.protocol.losses import LossKind
from flowplane_engine.protocol.manual_actions import SAMPLE_MESSAGE
from flowplane_engine.support.times import DAY, HOUR, MINUTE, describe_duration
from flowplane_engine.view.history.losses import list_losses
from flowplane_engine.view.history.tables.topics import WAS_AWAITED
from flowplane_engine.view.stalls.baselines import MIN_WAIT_MS, find_limit
from flowplane_engine.view.stalls.near_misses import (
    are_sent_again,
    diagnose_messages,
    list_all_waiting_keys,
    pair_keys,
)
from flowplane_engine.view.stalls.shared_rows import SharedRows, share_query
from flowplane_engine.view.stalls.stall import Reason, Stall, count_of

if TYPE_CHECKING:
    from collections.abc import Iterator

_MIN_MESSAGES: Final = 3
_MAX_NAMES: Final = 200
# The newest messages of a name that are looked at, in each state.
_MAX_MESSAGES: Final = 500
# How long messages may lie unclaimed if none of their name has ever been received.
_NEVER_RECEIVED_MS: Final = 20 * MINUTE
_MAY_BE_DUPLICATES: Final = "They may also be duplicates of messages that the history has deleted for lack of space."
_NAMES: Final = f"""
SELECT DISTINCT name FROM (
    SELECT * FROM (SELECT name FROM messages WHERE state = 'unmatched' AND published_at > ?1 ORDER BY published_at DESC
        LIMIT 20000)
    UNION ALL SELECT * FROM (SELECT name FROM messages WHERE state = 'buffered' AND published_at < ?2 LIMIT 20000)
) LIMIT {_MAX_NAMES}"""
_NEWEST: Final = f"""
SELECT published_at, ended_at, correlation_key, {WAS_AWAITED}
FROM messages WHERE name = ? AND state = ? AND published_at < ? ORDER BY published_at DESC LIMIT {_MAX_MESSAGES}"""
_NAMES_IN_CELLS: Final = share_query("unmatched_names", _NAMES)
_NEWEST_IN_CELLS: Final = share_query("newest_messages", _NEWEST, quotes_data=True)


def find_unmatched_messages(shared: SharedRows, now: int) -> Iterator[Stall]:
    """Yield a stall for each name whose messages keep reaching no instance, in whichever cell."""
    names = dict.fromkeys(shared.read(_NAMES_IN_CELLS, times=(now - 7 * DAY, now - MIN_WAIT_MS)))
    for (name,) in list(names)[:_MAX_NAMES]:
        received = _read_newest(shared, name, "received", now + 1)
        delays = [ended_at - published_at for published_at, ended_at, *_ in received]
        if delays:
            patience = max(find_limit(delays), MIN_WAIT_MS)
        else:
            patience = _NEVER_RECEIVED_MS
        buffered = _read_newest(shared, name, "buffered", now - int(patience))
        unmatched = _read_newest(shared, name, "unmatched", now + 1)
        lost = sorted([*unmatched, *(row for row in buffered if not row[3])], reverse=True, key=lambda row: row[0])
        if len(lost) < _MIN_MESSAGES or are_sent_again(
            [(it[0], it[2]) for it in lost], [(it[0], it[2]) for it in received]
        ):
            continue
        # The sample has no sender to correct, so its stall ends with its orders.
        if name == SAMPLE_MESSAGE and not pair_keys([it[2] for it in lost], list_all_waiting_keys(shared, name)):
            continue
        newest = lost[0][0]
        oldest = lost[-1][0]
        # It is over once the pause since the last one is unusual for them, or many have arrived since.
        pauses = [later[0] - earlier[0] for later, earlier in pairwise(lost)]
        if not unmatched or unmatched[0][0] != newest:
            waited = patience
        else:
            waited = unmatched[0][1] - newest
        if now - newest - waited > max(find_limit(pauses), HOUR) and any(row[0] > newest for row in received):
            continue
        summary, facts, advice = diagnose_messages(shared, name, [row[2] for row in lost])
        explanation = (
            f"{count_of(len(lost), 'message')} of this name reached no instance in {describe_duration(now - oldest)}. "
            f"The last had the correlation key “{lost[0][2][:100]}”. {facts}"
        )
        if any(loss.kind == LossKind.MESSAGES for loss in list_losses(shared.database, now)):
            explanation = f"{explanation.strip()} {_MAY_BE_DUPLICATES}"
        yield Stall(Reason.UNMATCHED_MESSAGE, summary, explanation.strip(), advice, len(lost), oldest, name)


def _read_newest(shared: SharedRows, name: str, state: str, before: int) -> list[Any]:
    rows = [row for row in shared.read(_NEWEST_IN_CELLS, name, state, times=(before,)) if row[0] < before]
    return sorted(rows, key=lambda row: row[0], reverse=True)[:_MAX_MESSAGES]
