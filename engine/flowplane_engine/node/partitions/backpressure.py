"""Tells whether workers should wait for the view, and which must not.

Design: docs/design/view.md#scans-and-pacing
"""

from __future__ import annotations

import time
from typing import TYPE_CHECKING, Final, NamedTuple

from flowplane_engine.languages.bpmn.graph import EventType

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterable

    from flowplane_engine.core.state.state import State
    from flowplane_engine.languages.bpmn.graph import Process
    from flowplane_engine.languages.feel import Expression

# However long the lag lasts, a worker or a response waits no longer than this.
MAX_YIELD_SECONDS: Final = 3.0
_TIMED: Final = (EventType.TIMER, EventType.MESSAGE, EventType.SIGNAL, EventType.CONDITIONAL)
_CHECK_SECONDS: Final = 0.1
# Compiling thousands of versions at once would stall the node.
_READING_SECONDS: Final = 0.01
# Stands for a job type or a process id that an expression computes.
_ANY: Final = None


class _Version(NamedTuple):
    """`process_ids` has its own id, and those that it calls."""

    is_timed: bool
    process_ids: set[str | None]
    job_types: set[str | None]


class Backpressure:
    """A late job can change a path wherever time matters. So only the jobs of models without such events wait.

    Attributes:
        is_on: tells whether the view lags so much that slower starts are not enough.
    """

    def __init__(self, list_states: Callable[[], Iterable[State]]) -> None:
        self.is_on: Callable[[], bool] = lambda: False
        self._list_states = list_states
        self._next_check_at = 0.0
        self._versions: dict[int, _Version] = {}
        self._exempt: set[str | None] = set()

    def holds_jobs(self, *job_types: str) -> bool:
        """Return whether a worker of these types should get no jobs now."""
        if not self.is_on():
            return False
        if time.monotonic() >= self._next_check_at:
            self._follow_deployments()
            self._next_check_at = time.monotonic() + _CHECK_SECONDS
        return not job_types or self._exempt.isdisjoint((_ANY, *job_types))

    def _follow_deployments(self) -> None:
        deployed = {key: state.processes for state in self._list_states() for key in state.processes}
        if deployed.keys() == self._versions.keys():
            return
        self._versions = {key: version for key, version in self._versions.items() if key in deployed}
        self._exempt = {_ANY}
        deadline = time.thread_time() + _READING_SECONDS
        for key in deployed.keys() - self._versions.keys():
            if time.thread_time() > deadline:
                return
            self._versions[key] = _describe(deployed[key][key])
        self._exempt = _list_exempt(self._versions.values())


def _describe(process: Process) -> _Version:
    elements = [process.root, *filter(None, process.elements)]
    jobs = [it.job for it in elements] + [it.ad_hoc.worker for it in elements if it.ad_hoc]
    jobs += [job for it in elements for listeners in it.listeners.values() for job in listeners]
    return _Version(
        is_timed=any(it.event and it.event.type in _TIMED for it in elements),
        process_ids={process.id, *(_read_name(it.call.process_id) for it in elements if it.call)},
        job_types={_read_name(job.type) for job in jobs if job},
    )


def _read_name(expression: Expression) -> str | None:
    return expression.text if expression.is_constant else _ANY


def _list_exempt(versions: Collection[_Version]) -> set[str | None]:
    """Return the job types of the timed versions, and of all that calls connect with them in either direction."""
    found = [it for it in versions if it.is_timed]
    if found and any(_ANY in it.process_ids for it in versions):
        return {_ANY}
    count = 0
    while len(found) > count:
        count = len(found)
        process_ids = {process_id for it in found for process_id in it.process_ids}
        found = [it for it in versions if not process_ids.isdisjoint(it.process_ids)]
    return {job_type for it in found for job_type in it.job_types}
