"""The part of the view that holds each process's settings, keeps the sums current, and watches the target times."""

from __future__ import annotations

from itertools import islice
from typing import TYPE_CHECKING

import msgspec

from flowplane_engine.protocol.messages import Section
from flowplane_engine.support.times import describe_duration
from flowplane_engine.view.history.follower import MIN_SPARE_BYTES
from flowplane_engine.view.history.sums.summing import sum_next
from flowplane_engine.view.history.tables.readers import in_this_thread
from flowplane_engine.view.performance.splits import add_instances, finish_rebuild, follow_choices, split_earlier
from flowplane_engine.view.stalls.stall import CountWords, Reason, Stall, Tokens, find_place

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Iterator

    from flowplane_engine.view.history.follower import Follower
    from flowplane_engine.view.settings.store import SettingsStore

DEFAULT_WARNING_PERCENT = 80
# The view answers nobody meanwhile. Only an upgrade leaves a longer queue.
_TRANSACTIONS_BEFORE_REBUILD = 20
_STARTED_BETWEEN = "process_id = ? AND state = 'active' AND started_at >= ? AND started_at < ?"
_INSTANCES = "(SELECT key, key AS instance, process_id, state, started_at FROM instances)"
_COUNT_WORDS = CountWords("1 running instance has", "{:,} running instances have")
_ADVICE = "Look at the process’s performance to see at which step its instances wait."


class ProcessSettings(msgspec.Struct, frozen=True):
    """A process's id, with its target time and the variable of its split."""

    id: str
    target_ms: int | None = None
    warning_percent: int = DEFAULT_WARNING_PERCENT
    split_variable: str = ""

    @property
    def warning_ms(self) -> int:
        """An instance that has run for longer than this is at risk."""
        return (self.target_ms or 0) * self.warning_percent // 100


class PerformanceTracker:
    """Every view has one, so a standby has the sums when it takes over."""

    def __init__(self, database: sqlite3.Connection, follower: Follower, store: SettingsStore) -> None:
        self._database = database
        self._follower = follower
        self._store = store
        follower.before_rebuild.append(self._sum_latest)
        self.reload()

    def reload(self) -> None:
        """Read the settings again."""
        self.entries = self._store.open(Section.PERFORMANCE, ProcessSettings)

    def catch_up(self) -> Iterator[None]:
        """Add what the sums lack, unless the disk is full. Yields between transactions."""
        database = self._database
        while self._follower.progress.spare_bytes >= MIN_SPARE_BYTES:
            if not (
                follow_choices(database, self._list_variables())
                or sum_next(database, add_instances)
                or finish_rebuild(database)
                or split_earlier(database)
            ):
                return
            yield

    def _sum_latest(self) -> None:
        list(islice(self.catch_up(), _TRANSACTIONS_BEFORE_REBUILD))

    def _list_variables(self) -> dict[str, str]:
        variables = {it.id: it.split_variable for it in self.entries.values()}
        if not self.entries.is_complete():
            # A setting that cannot be read must not cost its sums.
            variables = dict(self._database.execute("SELECT process_id, variable FROM splits")) | variables
        return {process_id: variable for process_id, variable in variables.items() if variable}

    def find_stalls(self, now: int) -> Iterator[Stall]:
        """Yield the instances at risk apart from the late ones, so that one late instance cannot mute the warning."""
        database = in_this_thread(self._database)
        for settings in list(self.entries.values()):
            if (target_ms := settings.target_ms) is None:
                continue
            target = describe_duration(target_ms)
            early = f"{settings.warning_percent} % of the target time of {target}"
            for subject, summary, limit, age, earliest in (
                ("late", "The target time is missed", f"the target time of {target}", target_ms, 0),
                ("at_risk", "The target time is at risk", early, settings.warning_ms, now - target_ms),
            ):
                held = Tokens(_INSTANCES, "key", "started_at", _STARTED_BETWEEN, (settings.id, earliest, now - age))
                count, first = held.summarize(database)
                if count:
                    explanation = f"{_COUNT_WORDS.write(count)} used more than {limit}."
                    place = find_place(database, settings.id, settings.id)
                    yield Stall(
                        Reason.TARGET_TIME,
                        summary,
                        explanation,
                        _ADVICE,
                        count,
                        first + age,
                        subject,
                        place,
                        held,
                        threshold_ms=age,
                        count_words=_COUNT_WORDS,
                    )
