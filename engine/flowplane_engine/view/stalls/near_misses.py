"""Compares what was sent or asked for with what instances wait for."""

from __future__ import annotations

import re
import unicodedata
from difflib import get_close_matches
from typing import TYPE_CHECKING, Final

from flowplane_engine.view.stalls.shared_rows import SharedRows, share_query
from flowplane_engine.view.stalls.stall import count_of

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Iterable, Sequence

_MAX_LENGTH: Final = 100
_SHOWN: Final = 3
_COMPARED_KEYS: Final = 20
_WAITING: Final = "FROM waits WHERE kind = 'message' AND name = ? AND correlation_key != ''"
_KEYS: Final = f"SELECT correlation_key {_WAITING} LIMIT 2000"
_KEYS_IN_CELLS: Final = share_query("awaited_keys", _KEYS, quotes_data=True)
_COUNT: Final = share_query("subscription_count", f"SELECT count(*) {_WAITING}")
_NAMES: Final = share_query("awaited_names", "SELECT DISTINCT name FROM waits WHERE kind = ? LIMIT 500")


def find_similar_name(name: str, others: Iterable[str]) -> str | None:
    """Return another name that differs in case, punctuation or a few letters."""
    by_form = {_simplify(other): other for other in others if other != name}
    return next((by_form[form] for form in get_close_matches(_simplify(name), by_form, 1, 0.8)), None)


def list_waiting_keys(database: sqlite3.Connection, name: str) -> list[str]:
    """Return the first correlation keys with which instances wait for a message."""
    return [key for (key,) in database.execute(_KEYS, (name,))]


def list_all_waiting_keys(shared: SharedRows, name: str) -> list[str]:
    """Like `list_waiting_keys`, for all cells. A mistyped key leads to another cell than the instance is in."""
    return [key for (key,) in shared.read(_KEYS_IN_CELLS, name)]


def are_sent_again(lost: Iterable[tuple[int, str]], received: Iterable[tuple[int, str]]) -> bool:
    """Return whether each lost message, as a time and a key, was followed by a received one with a corrected key."""
    latest = {_simplify(key): (time, key) for time, key in sorted(received)}
    return all((it := latest.get(_simplify(key))) and it[0] > time and it[1] != key for time, key in lost)


def diagnose_messages(shared: SharedRows, name: str, keys: Sequence[str]) -> tuple[str, str, str]:
    """Return the summary, the facts and the advice for messages that reached no instance, the newest key first."""
    if waiting := list_all_waiting_keys(shared, name):
        return _compare_keys(shared, name, list(dict.fromkeys(keys))[:_COMPARED_KEYS], waiting)
    summary = f"Nobody waits for “{name}”"
    if similar := find_similar_name(name, (it for (it,) in shared.read(_NAMES, "message"))):
        facts = f"A process waits for the similar name {quote(similar)}."
        return f"{summary}, but for {quote(similar)}", facts, "Use the same name in the sender and in the model."
    if (name,) in shared.read(_NAMES, "signal"):
        return summary, "A process waits for a signal of this name.", "Broadcast a signal instead, or change the model."
    return summary, "", "Compare the name with the model's. If the messages come early, raise their time to live."


def _compare_keys(shared: SharedRows, name: str, sent: list[str], waiting: list[str]) -> tuple[str, str, str]:
    query = f"SELECT correlation_key {_WAITING} AND correlation_key IN ({', '.join('?' * len(sent))}) LIMIT 1"
    pairs = [(key, own) for key, own in pair_keys(sent, waiting) if key != own]
    same = shared.database.execute(query, (name, *sent)).fetchone() or [key for key in waiting if key in sent]
    if same and not pairs:
        facts = f"An instance now waits with the key {quote(same[0])}, but that message had expired before."
        return f"“{name}” comes too early", facts, "Publish these messages again, and raise their time to live."
    summary = f"“{name}” comes with keys that no instance waits for"
    if pairs:
        listed = "; ".join(f"{quote(key)} was sent, and {quote(own)} is awaited" for key, own in pairs[:_SHOWN])
        advice = "Keys have to be exactly equal, also in case. Correct the sender, and publish these messages again."
        return summary, f"Some keys nearly match: {listed}.", advice
    count = sum(in_cell for (in_cell,) in shared.read(_COUNT, name))
    facts = f"The message name has {count_of(count, 'subscription')}, with keys such as {quote(waiting[0])}."
    return summary, facts, "Check that the sender and the model use the same id as the key, and check the time to live."


def pair_keys(sent: list[str], waiting: list[str]) -> list[tuple[str, str]]:
    """Pair sent keys with awaited ones. Another digit means another order, so only spelling and prefix may differ."""
    for reduce in (_simplify, lambda key: re.sub(r"^\D+", "", _simplify(key))):
        by_form = {reduce(key): key for key in waiting}
        if pairs := [(key, by_form[form]) for key in sent if (form := reduce(key)) and form in by_form]:
            return pairs
    return []


def _simplify(text: str) -> str:
    return re.sub(r"\.0+$|(?<!\d)0+(?=\d)|[\W_]", "", unicodedata.normalize("NFKD", text[:_MAX_LENGTH]).casefold())


def quote(text: str) -> str:
    """Return a name or a key as an explanation shows it."""
    return f"“{text[:_MAX_LENGTH]}”"
