"""How long history and outside events are kept."""

from typing import Annotated, Final, TypeAlias

import msgspec

from flowplane_engine.protocol.messages import Section
from flowplane_engine.protocol.types import about
from flowplane_engine.support.times import DAY
from flowplane_engine.view.history.retention import COMPLETED_MS, EVENTS_MS, MESSAGES_MS, TROUBLED_MS
from flowplane_engine.view.settings.store import SettingsStore

_MAX_DAYS: Final = 3650
_Days: TypeAlias = Annotated[int, msgspec.Meta(ge=1, le=_MAX_DAYS)]


class Periods(msgspec.Struct, frozen=True):
    """The cluster's one entry."""

    completed_days: Annotated[_Days, about("How long instances are kept that completed without an incident.")] = (
        COMPLETED_MS // DAY
    )
    troubled_days: Annotated[_Days, about("How long instances are kept that were cancelled or had an incident.")] = (
        TROUBLED_MS // DAY
    )
    message_days: Annotated[_Days, about("How long messages are kept that were received or have expired.")] = (
        MESSAGES_MS // DAY
    )
    event_days: Annotated[_Days, about("How long outside events and the cases of monitors are kept.")] = (
        EVENTS_MS // DAY
    )
    id: Annotated[str, about(internal=True)] = "retention"


class Retention:
    """The stored periods."""

    def __init__(self, store: SettingsStore) -> None:
        self._store = store
        self.reload()

    def reload(self) -> None:
        """Read the setting again."""
        self.entries = self._store.open(Section.RETENTION, Periods)

    @property
    def periods(self) -> Periods:
        """Those in effect. While the setting cannot be read, the defaults might delete what it keeps."""
        for periods in self.entries.values():
            return periods
        if self.entries.is_complete():
            return Periods()
        return Periods(_MAX_DAYS, _MAX_DAYS, _MAX_DAYS, _MAX_DAYS)
