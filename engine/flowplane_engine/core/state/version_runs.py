"""Speeds up a replay: of consecutive deployments of a process, only the last version is compiled."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.core.records import events as e

if TYPE_CHECKING:
    from collections.abc import Sequence

    from flowplane_engine.core.state.state import State

_NEEDING_NO_PROCESS: Final = (e.RequestSent, e.RequestReceived, e.RequestsDelivered, e.ResourceDeployed)


class VersionRun:
    """Consecutive deployments. Until `finish`, the state has their versions, but earlier ones as the latest."""

    def __init__(self, state: State) -> None:
        self._state = state
        self._latest: dict[str, int] = {}

    def take(self, events: Sequence[e.Event]) -> bool:
        """Apply events that need no compiled process and return True. Otherwise only `finish`, and return False."""
        if not all(map(self._can_wait, events)):
            self.finish()
            return False
        for event in events:
            if isinstance(event, e.ProcessDeployed):
                self._state.add_process(event)
                self._latest[event.process_id] = event.key
            else:
                self._state.apply_all([event])
        return True

    def finish(self) -> None:
        """Compile the last version of each process."""
        keys = sorted(self._latest.values())
        self._latest = {}
        for key in keys:
            self._state.make_latest(self._state.processes[key])

    def _can_wait(self, event: e.Event) -> bool:
        if not isinstance(event, e.ProcessDeployed):
            return isinstance(event, _NEEDING_NO_PROCESS)
        # The state records since when a message starts a process.
        latest = self._state.latest.get(event.process_id)
        return latest is not None and latest.start_messages.keys() == event.start_messages.keys()
