"""Drives a real engine with a simulated clock, and records its log."""

from __future__ import annotations

import heapq
import sys
from collections.abc import Callable
from functools import partial
from itertools import count
from random import Random

from flowplane_engine.core.engine import Engine
from flowplane_engine.core.limits.memory_limits import MemoryLimits
from flowplane_engine.core.records import events as e
from flowplane_engine.core.tables.instances import ElementInstance, Job, MessageSubscription
from flowplane_engine.storage.records import StoredBatch

from tools.bench.engine_inside.stall_cases.case import Case, Reason, WorkerSpan
from tools.bench.engine_inside.stall_cases.faults import Fault


class Simulation:
    """Runs scheduled actions in the order of their times. The events of one action are one batch."""

    def __init__(self, rng: Random, start: int, end: int) -> None:
        self.rng = rng
        self.start = self.time = start
        self.end = end
        self.engine = Engine()
        self._memory_limits = MemoryLimits()
        self.engine.take_over(self._memory_limits)
        self.spans: list[WorkerSpan] = []
        self.faults: list[Fault] = []
        # By the id of the element.
        self.job_listeners: dict[str, Callable[[Job], None]] = {}
        self.subscription_listeners: dict[str, Callable[[MessageSubscription], None]] = {}
        self._pause = range(0)
        self._agenda: list[tuple[int, int, Callable[[], object]]] = []
        self._order = count()

    def at(self, time: int, action: Callable[[], object]) -> None:
        """Schedule an action, unless the case ends before it."""
        if time <= self.end:
            heapq.heappush(self._agenda, (max(time, self.time), next(self._order), action))

    def after(self, delay_ms: int, action: Callable[[], object]) -> None:
        """Schedule an action, counted from the simulated time."""
        self.at(self.time + delay_ms, action)

    def pause_timers(self, since: int, until: int) -> None:
        """Let no timer fire in a period."""
        self._pause = range(since, until)
        self.at(until, self._process_due)

    def run(self, family: str) -> Case:
        """Run to the end and return the case."""
        batches = []
        while self._agenda:
            self.time, _, action = heapq.heappop(self._agenda)
            self.engine.set_time(self.time)
            action()
            if events := self.engine.take_events():
                batches.append(StoredBatch(self.time, events))
                for event in events:
                    self._react(event)
        self.engine.set_time(self.end)
        stuck: set[int] = set()
        for fault in self.faults:
            tokens = fault.find_held_tokens(self.engine.state)
            assert tokens or fault.stall.reason is Reason.UNMATCHED_MESSAGE, f"The fault of {family} holds no token."
            stuck.update(key for token in tokens for key in _list_process_instances(token))
        spans = sorted(self.spans, key=lambda span: span.since)
        return Case(family, batches, spans, self.end, frozenset(fault.stall for fault in self.faults), frozenset(stuck))

    def _react(self, event: e.Event) -> None:
        match event:
            case e.JobCreated(key=key) | e.JobReleased(key=key) | e.MessageSubscribed(key=key):
                wait = self.engine.state.waits.get(key)
                if isinstance(wait, Job):
                    self.job_listeners[wait.owner.element.id](wait)
                elif isinstance(wait, MessageSubscription) and wait.element.id in self.subscription_listeners:
                    self.subscription_listeners[wait.element.id](wait)
            case (
                e.JobActivated(key=key, deadline=due)
                | e.JobFailed(key=key, retry_at=due)
                | e.TimerStarted(key=key, due=due)
                | e.MessagePublished(key=key, expires_at=due)
            ) if due:
                # `next_due` cannot drive the clock: it stays in the past while timers are paused.
                self.at(due + self.rng.randint(0, 80), partial(self._process_item, key))

    def _process_item(self, key: int) -> None:
        if key in self.engine.state.waits or key in self.engine.state.messages:
            self._process_due()

    def _process_due(self) -> None:
        is_paused = self.time in self._pause
        self._memory_limits.max_growth = sys.maxsize if is_paused else None
        self.engine.process_due()
        if not is_paused and (due := self.engine.next_due()) is not None and due <= self.time:
            self.after(1, self._process_due)


def _list_process_instances(token: ElementInstance) -> list[int]:
    instance = token.process_instance
    return [instance.key, *(_list_process_instances(instance.parent) if instance.parent else ())]
