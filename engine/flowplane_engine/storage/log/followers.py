"""Judges the log servers that follow a log, from what its leading server says about them."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

if TYPE_CHECKING:
    from collections.abc import Sequence

_MAX_LAG_RECORDS: Final = 10_000
_MAX_SILENCE_SECONDS: Final = 10.0


class FollowerWatch:
    """Finds the followers that are silent or far behind."""

    def __init__(self) -> None:
        self._unseen_since: dict[str, float] = {}

    def find_missing(self, followers: Sequence[dict[str, Any]], now: float) -> set[str]:
        """Return their names, given the `replicas` of a stream's description and the monotonic time."""
        # A new leader reports no silence at all for a server that it has never heard, such as its hung predecessor,
        # and calls it offline only after three minutes. It reports the same for one that answers at this very moment.
        self._unseen_since = {
            it["name"]: self._unseen_since.get(it["name"], now) for it in followers if not it.get("active")
        }
        return {it["name"] for it in followers if self._is_missing(it, now)}

    def _is_missing(self, follower: dict[str, Any], now: float) -> bool:
        if follower.get("offline") or follower.get("lag", 0) > _MAX_LAG_RECORDS:
            return True
        if nanoseconds := follower.get("active"):
            return bool(nanoseconds / 10**9 > _MAX_SILENCE_SECONDS)
        return now - self._unseen_since[follower["name"]] > _MAX_SILENCE_SECONDS
