"""Opens an alert for a stall that lasts, and closes it when the stall stays away."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

import msgspec

from flowplane_engine.support.times import DAY, MINUTE, to_datetime
from flowplane_engine.view.history.tables.database import count_rebuilds
from flowplane_engine.view.stalls.finder import MAX_STALLS
from flowplane_engine.view.stalls.shared_rows import SharedRows, share_query
from flowplane_engine.view.stalls.stall import Reason, Stall

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Callable, Sequence

    from flowplane_engine.view.stalls.schemas import Alert

_MAX_OPEN: Final = 2 * MAX_STALLS
# These are known even if the view has no instances, such as on a full disk.
WITHOUT_INSTANCES: Final = (Reason.NODE_DOWN, Reason.SHORTAGE, Reason.LAGGING_VIEW)
_MAX_CLOSED: Final = 1000
_KEPT_MS: Final = 30 * DAY
_MAX_TEXT_LENGTH: Final = 1000
# As far back as the search for unmatched messages goes.
_MESSAGES_MS: Final = 7 * DAY
# For at most this long after one cell's rebuild, another may find a stall by the past that the first has lost.
_SHARED_ROWS_MS: Final = 5 * MINUTE

# The log lacks these, so a rebuild keeps them. The last four columns are from when the stall was last seen:
# `build` changes with each rebuild, and `token` is the one that has waited longest.
_TABLES: Final = """
CREATE TABLE IF NOT EXISTS alerts (id INTEGER PRIMARY KEY, stall_id TEXT, opened_at INT, closed_at INT, stall BLOB,
    seen_at INT, build INT, token INT);
CREATE UNIQUE INDEX IF NOT EXISTS open_alerts ON alerts (stall_id) WHERE closed_at IS NULL;
"""
# The id is the time unless that is taken, so it keeps rising even if the file is lost.
_OPEN: Final = """
INSERT INTO alerts (id, stall_id, opened_at) VALUES (max(?2, (SELECT coalesce(max(id), 0) + 1 FROM alerts)), ?1, ?2)"""
_NOTE: Final = """
UPDATE alerts SET stall = ?, seen_at = ?, build = coalesce(iif(?, build, NULL), ?), token = ? WHERE id = ?"""
_FORGET: Final = """
DELETE FROM alerts WHERE closed_at < ?
    OR id IN (SELECT id FROM alerts WHERE closed_at IS NOT NULL ORDER BY closed_at DESC LIMIT -1 OFFSET ?)"""
_RECEIVED_SINCE: Final = share_query(
    "received_since", "SELECT 1 FROM messages WHERE name = ? AND state = 'received' AND published_at > ? LIMIT 1"
)
_OPEN_TOKEN: Final = share_query("open_token", "SELECT 1 FROM elements WHERE key = ? AND ended_at IS NULL")


class Evaluator:
    """Keeps the alerts. How long a stall has been there or away counts only while this process is watching.

    Attributes:
        lacks_cells: another cell has not told all its stalls, so none is known to be away.
        other_rebuilds: how often the histories of the other cells have been rebuilt.
    """

    def __init__(
        self,
        database: sqlite3.Connection,
        delay_seconds: float,
        list_unevaluated: Callable[[], list[str]] = list,
        shared: SharedRows | None = None,
    ) -> None:
        """An alert opens after the delay, and closes after twice as long. Workers get that long to reconnect."""
        database.executescript(_TABLES)
        self.lacks_cells = False
        self.other_rebuilds = 0
        self._database = database
        self._shared = shared or SharedRows(database)
        self._delay = delay_seconds
        self._list_unevaluated = list_unevaluated
        self._watched_since: float | None = None
        self._found_since: dict[str, float] = {}
        self._gone_since: dict[str, float] = {}
        self._is_sure = False
        self._rebuilds = self._count_rebuilds()
        self._stale_until = 0

    @property
    def attention(self) -> int | None:
        """The id of the newest open alert, 0 if all is well, or None if it is too early to say so."""
        (newest,) = self._database.execute(
            "SELECT max(id) FROM alerts INDEXED BY open_alerts WHERE closed_at IS NULL"
        ).fetchone()
        return newest or (0 if self._is_sure and not self.lacks_cells else None)

    @property
    def is_deciding(self) -> bool:
        """Whether an alert opens or closes soon, if its stall stays as it is."""
        return bool(self._found_since or self._gone_since)

    def list_open(self) -> dict[str, int]:
        """Return the ids of the open alerts by those of their stalls, the oldest first."""
        return dict(self._database.execute("SELECT stall_id, id FROM alerts WHERE closed_at IS NULL ORDER BY id"))

    def describe(self, alert: int) -> Alert:
        """Return an alert as JSON, with its stall as it was last seen."""
        query = "SELECT opened_at, closed_at, stall FROM alerts WHERE id = ?"
        opened_at, closed_at, stall = self._database.execute(query, (alert,)).fetchone()
        return {
            "id": alert,
            "state": "open" if closed_at is None else "closed",
            "opened_at": to_datetime(opened_at),
            "closed_at": None if closed_at is None else to_datetime(closed_at),
            "stall": _read_stall(stall, opened_at),
        }

    def evaluate(self, stalls: Sequence[Stall], now: int, seconds: float, *, is_complete: bool) -> list[int]:
        """Return the alerts that this opens or closes.

        Args:
            stalls: what is stuck now.
            now: the engine's time.
            seconds: the time of a clock that never jumps.
            is_complete: the view could look at all instances. Otherwise `stalls` has at most what lags.
        """
        found = self.observe(stalls, now, seconds, is_complete=is_complete)
        alerts = self.list_open()
        closed = [alerts[key] for key, since in self._gone_since.items() if seconds - since >= 2 * self._delay]
        self._database.executemany("UPDATE alerts SET closed_at = ? WHERE id = ?", [(now, alert) for alert in closed])
        # The delay would use up the time that the warning of a target leaves.
        lasting = [
            key
            for key, since in self._found_since.items()
            if seconds - since >= self._delay or found[key].reason is Reason.TARGET_TIME
        ]
        opened = lasting[: _MAX_OPEN - len(alerts)]
        self._database.executemany(_OPEN, [(key, now) for key in opened])
        alerts = self.list_open()
        for key in found.keys() & alerts.keys():
            self._note(alerts[key], found[key], now)
        # After the loss of its file, the view must find its stalls again before it says that all is well.
        self._is_sure |= self._is_settled(seconds) and (not self._found_since or bool(opened))
        return [*closed, *(alerts[key] for key in opened)]

    def observe(self, stalls: Sequence[Stall], now: int, seconds: float, *, is_complete: bool) -> dict[str, Stall]:
        """Note which stalls are there or away, and return those that count, by their ids. It changes no alert."""
        if self._shared.has_other_cells and self._rebuilds != self._count_rebuilds():
            self._rebuilds = self._count_rebuilds()
            self._stale_until = now + _SHARED_ROWS_MS
        if not is_complete or self._watched_since is None:
            self._watched_since = seconds if is_complete else None
        is_settled = self._is_settled(seconds)
        found = {stall.id: stall for stall in stalls if is_settled or stall.reason in WITHOUT_INSTANCES}
        alerts = self.list_open()
        # A full list may have left out any stall.
        if is_settled and len(stalls) < MAX_STALLS and not self.lacks_cells:
            gone = [key for key in alerts if key not in found]
        else:
            gone = []
        self._found_since = {key: self._found_since.get(key, seconds) for key in found if key not in alerts}
        self._gone_since = {
            key: self._gone_since.get(key, seconds) for key in gone if not self._is_forgotten(alerts[key], now)
        }
        return found

    def delete_old(self, now: int) -> None:
        """Delete the oldest of the closed alerts."""
        self._database.execute(_FORGET, (now - _KEPT_MS, _MAX_CLOSED))

    def _is_settled(self, seconds: float) -> bool:
        return self._watched_since is not None and seconds - self._watched_since >= 2 * self._delay

    def _note(self, alert: int, stall: Stall, now: int) -> None:
        token = stall.find_oldest_token(self._database)
        described = {
            name: value[:_MAX_TEXT_LENGTH] if isinstance(value, str) else value
            for name, value in stall.describe().items()
        }
        # An alert keeps every caller that it has had, so that their webhooks also hear of its end.
        if callers := {*stall.caller_process_ids, *self.describe(alert)["stall"].get("caller_process_ids", ())}:
            described["caller_process_ids"] = sorted(callers)
        values = msgspec.json.encode(described), now, now < self._stale_until, self._count_rebuilds(), token, alert
        self._database.execute(_NOTE, values)

    def _is_forgotten(self, alert: int, now: int) -> bool:
        """Return whether a stall may be missing only because its monitor lags, or a rebuild has lost its past."""
        database = self._database
        query = "SELECT stall, seen_at, build, token FROM alerts WHERE id = ?"
        content, seen_at, build, token = database.execute(query, (alert,)).fetchone()
        stall = _read_stall(content, now)
        if stall["reason"] == Reason.WAITING_CASE:
            return stall["subject"] in self._list_unevaluated()
        if build == self._count_rebuilds():
            return False
        if stall["reason"] == Reason.UNMATCHED_MESSAGE:
            return now - seen_at < _MESSAGES_MS and not self._shared.read(_RECEIVED_SINCE, stall["subject"], seen_at)
        if token is None:
            return False
        return bool(self._shared.read(_OPEN_TOKEN, token)) or self._shared.is_pending(_OPEN_TOKEN, token)

    def _count_rebuilds(self) -> int:
        return count_rebuilds(self._database) + self.other_rebuilds


def _read_stall(content: bytes | None, since: int) -> Any:
    try:
        return msgspec.json.decode(content or b"", type=dict[str, Any])
    except msgspec.MsgspecError, UnicodeError:
        texts = "This alert cannot be read", "Its stored description is damaged.", "Look at the open problems."
        return Stall(Reason.UNREADABLE_DATA, *texts, 0, since).describe()
