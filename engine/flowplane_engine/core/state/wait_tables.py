"""The part of a partition's state that holds what instances wait for: jobs, timers, subscriptions and incidents."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from flowplane_engine.core.records import events as e
from flowplane_engine.core.records.requests import Controls
from flowplane_engine.core.state.due_times import DueTimes
from flowplane_engine.core.tables.instances import (
    ConditionSubscription,
    ElementInstance,
    Incident,
    Job,
    MessageSubscription,
    PostponedStep,
    SignalSubscription,
    Timer,
    Wait,
    element_of,
)
from flowplane_engine.core.tables.job_queue import JobQueue
from flowplane_engine.core.tables.message_buffer import MessageBuffer
from flowplane_engine.core.tables.topics import Subscriptions, discard
from flowplane_engine.core.variables.scopes import ancestors_of
from flowplane_engine.languages.bpmn.reading.activities import NATIVE_USER_TASK_TYPE

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from flowplane_engine.core.paging.pages import Pages
    from flowplane_engine.languages.bpmn.graph import Condition


class WaitTables:
    """Waits and their indexes. `State` inherits them, so that each step reaches them without a further lookup."""

    def __init__(self, last_key: int, pages: Pages) -> None:
        self.pages = pages
        self.last_key = last_key
        self.controls = Controls()
        self.instances: dict[int, ElementInstance] = {}
        self.waits: dict[int, Wait] = {}
        self.messages = MessageBuffer()
        self.last_rank = 0
        self.ready_jobs: dict[str, JobQueue] = {}
        self.user_tasks: dict[int, Job] = {}
        self.message_subscriptions: Subscriptions[MessageSubscription] = Subscriptions(is_by_key=True)
        self.signal_subscriptions: dict[str, dict[int, SignalSubscription]] = {}
        # Conditions are listed under each scope whose variables they see, so that a write need not search for them.
        self.condition_subscriptions: dict[int, dict[Condition, dict[int, ConditionSubscription]]] = {}
        self.due = DueTimes(self.waits, self.messages, pages)
        # The ids of the paused processes, and the keys of the instance trees that an incident stops.
        self.paused: frozenset[str] = frozenset()
        self.stopped: set[int] = set()

    def _find_wait_appliers(self) -> dict[type[e.Event], Callable[[Any], None]]:
        return {
            e.JobCreated: self._create_job,
            e.JobActivated: self._activate_job,
            e.JobReleased: self._release_job,
            e.JobFailed: self._fail_job,
            e.JobRetriesUpdated: self._update_retries,
            e.JobDeadlineUpdated: self._update_deadline,
            e.JobHeadersChanged: self._change_headers,
            e.TimerStarted: self._start_timer,
            e.TimerRepeated: self._repeat_timer,
            e.MessageSubscribed: self._subscribe_to_message,
            e.SignalSubscribed: self._subscribe_to_signal,
            e.ConditionSubscribed: self._subscribe_to_condition,
            e.ConditionScheduled: self._schedule_condition,
            e.IncidentRaised: self._raise_incident,
            e.StepPostponed: self._postpone_step,
            e.WaitEnded: self._end_wait,
            e.JobDenied: self._end_wait,
            e.JobCancelled: self._end_wait,
        }

    def add_wait(self, wait: Wait) -> None:
        """Attach the newest wait to its owner."""
        self.last_key = wait.key
        self.waits[wait.key] = wait
        owner = wait.owner
        owner.waits += (wait,)
        (owner.top or owner).tree_size += wait.size
        if type(wait) is Incident and wait.stops_tree:
            self.stopped.add(wait.wait_key)
            self._update_holds(wait.owner.walk())

    def _end_wait(self, event: e.WaitEnded | e.JobCancelled | e.JobDenied) -> None:
        wait = self.waits.pop(event.key)
        waits = wait.owner.waits
        if len(waits) == 1:
            wait.owner.waits = ()
        else:
            wait.owner.waits = tuple(other for other in waits if other is not wait)
        self._remove_from_index(wait)

    def _remove_from_index(self, wait: Wait) -> None:
        wait.owner.root.tree_size -= wait.size
        # Most waits are jobs, and matching a class is slow.
        if type(wait) is Job:
            if not wait.is_active:
                self._hide_job(wait)
            self.user_tasks.pop(wait.key, None)
            return
        match wait:
            case Incident(stops_tree=True):
                self.stopped.discard(wait.wait_key)
                self._update_holds(wait.owner.walk())
            case MessageSubscription():
                self.message_subscriptions.remove((wait.name, wait.correlation_key), wait.key)
            case SignalSubscription():
                discard(self.signal_subscriptions, wait.name, wait.key)
            case ConditionSubscription():
                for scope in ancestors_of(wait.owner):
                    by_condition = self.condition_subscriptions[scope.key]
                    discard(by_condition, wait.condition, wait.key)
                    if not by_condition:
                        del self.condition_subscriptions[scope.key]

    def _create_job(self, event: e.JobCreated) -> None:
        owner = self.instances[event.owner_key]
        job = Job(event.key, owner, event.type, event.retries, event.headers, event.kind, event.listener_event)
        self.add_wait(job)
        self._offer_job(job)
        if job.type == NATIVE_USER_TASK_TYPE:
            self.user_tasks[job.key] = job

    def _activate_job(self, event: e.JobActivated) -> None:
        job = self._job(event.key)
        self._hide_job(job)
        job.is_active = True
        self.due.schedule(job, event.deadline)

    def _release_job(self, event: e.JobReleased) -> None:
        job = self._job(event.key)
        job.is_active = False
        job.is_blocked = False
        job.due = 0
        self._offer_job(job)

    def _fail_job(self, event: e.JobFailed) -> None:
        job = self._job(event.key)
        self._hide_job(job)
        job.is_active = False
        job.is_blocked = event.retries < 1
        job.retries = event.retries
        self.due.schedule(job, event.retry_at)
        if not event.retry_at and not job.is_blocked:
            self._offer_job(job)

    def _update_retries(self, event: e.JobRetriesUpdated) -> None:
        self._job(event.key).retries = event.retries

    def _update_deadline(self, event: e.JobDeadlineUpdated) -> None:
        self.due.schedule(self._job(event.key), event.deadline)

    def _change_headers(self, event: e.JobHeadersChanged) -> None:
        job = self._job(event.key)
        job.owner.root.tree_size += len(event.headers) - len(job.own_headers)
        job.own_headers = event.headers

    def _job(self, key: int) -> Job:
        job = self.waits[key]
        assert isinstance(job, Job)
        return job

    def _offer_job(self, job: Job) -> None:
        # A snapshot has no ranks, and its jobs get their keys instead.
        if job.key > self.last_rank:
            self.last_rank = job.key
        else:
            self.last_rank += 1
        job.rank = self.last_rank
        if not ((self.paused or self.stopped) and self.is_held(job.owner)):
            self._find_queue(job.type)[job.key] = job

    def _offer_again(self, job: Job) -> None:
        if not self.is_held(job.owner):
            self._find_queue(job.type).insert(job)

    def _find_queue(self, job_type: str) -> JobQueue:
        if (queue := self.ready_jobs.get(job_type)) is None:
            queue = self.ready_jobs[job_type] = JobQueue()
        return queue

    def _hide_job(self, job: Job) -> None:
        queue = self.ready_jobs.get(job.type)
        if queue and queue.pop(job.key, None) and not queue and not queue.paged:
            del self.ready_jobs[job.type]

    def set_paged_jobs(self, job_type: str, count: int) -> None:
        """Note how many ready jobs of a type are on disk."""
        queue = self._find_queue(job_type)
        queue.paged = count
        if not count and not queue:
            del self.ready_jobs[job_type]

    def _start_timer(self, event: e.TimerStarted) -> None:
        owner = self.instances[event.owner_key]
        timer = Timer(event.key, owner, element_of(owner, event.element), event.interval, event.repetitions)
        self.add_wait(timer)
        self.due.schedule(timer, event.due)

    def _repeat_timer(self, event: e.TimerRepeated) -> None:
        timer = self.waits[event.key]
        assert isinstance(timer, Timer)
        timer.repetitions = event.repetitions
        self.due.schedule(timer, event.due)

    def _subscribe_to_message(self, event: e.MessageSubscribed) -> None:
        owner = self.instances[event.owner_key]
        element = element_of(owner, event.element)
        subscription = MessageSubscription(event.key, owner, element, event.name, event.correlation_key)
        self.add_wait(subscription)
        self.message_subscriptions.add(subscription)

    def _subscribe_to_signal(self, event: e.SignalSubscribed) -> None:
        owner = self.instances[event.owner_key]
        subscription = SignalSubscription(event.key, owner, element_of(owner, event.element), event.name)
        self.add_wait(subscription)
        self.signal_subscriptions.setdefault(event.name, {})[event.key] = subscription

    def _subscribe_to_condition(self, event: e.ConditionSubscribed) -> None:
        owner = self.instances[event.owner_key]
        subscription = ConditionSubscription(event.key, owner, element_of(owner, event.element))
        self.add_wait(subscription)
        self._index_condition(subscription)

    def _index_condition(self, wait: ConditionSubscription) -> None:
        for scope in ancestors_of(wait.owner):
            self.condition_subscriptions.setdefault(scope.key, {}).setdefault(wait.condition, {})[wait.key] = wait

    def _schedule_condition(self, event: e.ConditionScheduled) -> None:
        self.due.schedule(self.waits[event.key], event.due)

    def _broadcast_signal(self, event: e.SignalBroadcast) -> None:
        self.last_key = event.key

    def _raise_incident(self, event: e.IncidentRaised) -> None:
        owner = self.instances[event.owner_key]
        self.add_wait(Incident(event.key, owner, event.reason, event.message, event.step, event.wait_key))

    def _postpone_step(self, event: e.StepPostponed) -> None:
        step = PostponedStep(event.key, self.instances[event.owner_key], event.step)
        self.add_wait(step)
        self.due.schedule(step, event.due)

    def restore_wait(self, wait: Wait, rank: int | None = None) -> None:
        """Add a wait from a snapshot or a page."""
        last_key = self.last_key
        self.add_wait(wait)
        self.last_key = last_key
        self.due.schedule(wait, wait.due)
        match wait:
            case Job():
                wait.rank = rank or wait.key
                if wait.is_ready:
                    self._offer_again(wait)
                if wait.type == NATIVE_USER_TASK_TYPE:
                    self.user_tasks[wait.key] = wait
            case MessageSubscription():
                self.message_subscriptions.insert(wait)
            case SignalSubscription():
                self.signal_subscriptions.setdefault(wait.name, {})[wait.key] = wait
            case ConditionSubscription():
                self._index_condition(wait)

    # Paused processes and stopped trees -------------------------------------------------------------------------------

    def is_held(self, instance: ElementInstance) -> bool:
        """Return whether an instance's jobs, timers and postponed steps must wait.

        A job's result or an event still moves a held instance to its next wait. Otherwise a later result or event would
        overwrite the variables of the first.
        """
        root = instance.top or instance
        paused = self.paused
        return root.key in self.stopped or root.element.id in paused or instance.element.process.id in paused

    def _change_controls(self, event: e.ControlsChanged) -> None:
        ids = self.paused.symmetric_difference(event.controls.paused)
        self.controls = event.controls
        self.paused = frozenset(event.controls.paused)
        self.pages.count_jobs()
        self._update_holds(
            instance
            for instance in self.instances.values()
            if instance.element.process.id in ids or instance.root.element.id in ids
        )

    def _update_holds(self, instances: Iterable[ElementInstance]) -> None:
        for instance in instances:
            is_held = self.is_held(instance)
            for wait in instance.waits:
                if isinstance(wait, Job) and wait.is_ready:
                    if is_held:
                        self._hide_job(wait)
                    else:
                        self._offer_again(wait)
                elif not is_held:
                    self.due.schedule(wait, wait.due)
