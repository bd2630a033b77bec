"""The part of a partition's state that holds what instances wait for: jobs, timers, subscriptions and incidents."""

from __future__ import annotations

from sys import intern
from typing import TYPE_CHECKING, Any

from flowplane_engine.core.records import events as e
from flowplane_engine.core.records.requests import NO_JOBS, Controls, JobAmount, PartitionRequest, SetClusterVariables
from flowplane_engine.core.state.due_times import DueTimes
from flowplane_engine.core.state.formats import FLOW_CONTROL_FORMAT
from flowplane_engine.core.tables.cluster_variables import ClusterVariables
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
from flowplane_engine.core.tables.job_queue import JobQueue, rank_priority, read_priority
from flowplane_engine.core.tables.job_shares import JobShare, JobShares
from flowplane_engine.core.tables.message_buffer import MessageBuffer
from flowplane_engine.core.tables.topics import Subscriptions, discard
from flowplane_engine.core.variables.scopes import ancestors_of
from flowplane_engine.languages.bpmn.reading.activities import NATIVE_USER_TASK_TYPE

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator

    from flowplane_engine.core.paging.pages import Pages
    from flowplane_engine.languages.bpmn.graph import Condition


class WaitTables:
    """Waits and their indexes. `State` inherits them, so that each step reaches them without a further lookup."""

    def __init__(self, last_key: int, pages: Pages) -> None:
        self.pages = pages
        self.last_key = last_key
        # The lowest data format that can hold this state, apart from the layout.
        self.format = 1
        self.controls = Controls()
        self.instances: dict[int, ElementInstance] = {}
        self.waits: dict[int, Wait] = {}
        self.messages = MessageBuffer()
        self.last_rank = 0
        self.ready_jobs: dict[str, JobQueue] = {}
        self.cluster_variables = ClusterVariables()
        self.job_shares = JobShares()
        # For each job type with a limit: the keys of the activated jobs in memory.
        self.limited_jobs: dict[str, set[int]] = {}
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
            e.ShareReceived: self._receive_share,
            e.ShareReported: self.job_shares.note_report,
            e.ShareUsed: self.job_shares.note_use,
            e.ShareRecorded: self.job_shares.record,
            e.ClusterVariablesSet: self._set_cluster_variables,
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
            elif self.limited_jobs:
                self._uncount_job(wait)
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
        job = Job(
            event.key, owner, event.type, event.retries, event.headers, event.kind, event.listener_event, event.priority
        )
        self.add_wait(job)
        self._offer_job(job)
        if job.type == NATIVE_USER_TASK_TYPE:
            self.user_tasks[job.key] = job

    def _activate_job(self, event: e.JobActivated) -> None:
        job = self._job(event.key)
        self._hide_job(job)
        job.is_active = True
        if job.type in self.limited_jobs:
            self.limited_jobs[job.type].add(job.key)
        job.worker = intern(event.worker)
        self.due.schedule(job, event.deadline)

    def _release_job(self, event: e.JobReleased) -> None:
        job = self._job(event.key)
        self._uncount_job(job)
        job.is_active = False
        job.is_blocked = False
        job.due = 0
        if event.is_unlocked:
            job.worker = ""
        self._offer_job(job)

    def _fail_job(self, event: e.JobFailed) -> None:
        job = self._job(event.key)
        self._hide_job(job)
        self._uncount_job(job)
        job.is_active = False
        job.is_blocked = event.retries < 1
        job.retries = event.retries
        before = job.size
        if event.details is None:
            job.failure = ("", "")
        else:
            job.failure = (event.message, event.details)
        job.owner.root.tree_size += job.size - before
        self.due.schedule(job, event.retry_at)
        if not event.retry_at and not job.is_blocked:
            self._offer_job(job)

    def _update_retries(self, event: e.JobRetriesUpdated) -> None:
        job = self._job(event.key)
        job.retries = event.retries
        job.failure = job.failure or ("", "")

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
        if job.priority:
            job.rank = rank_priority(job.priority)
            self._offer_again(job)
            return
        # A snapshot has no ranks, and its jobs get their keys instead.
        if job.key > self.last_rank:
            self.last_rank = job.key
        else:
            self.last_rank += 1
        job.rank = self.last_rank
        if not ((self.paused or self.stopped) and self.is_held(job.owner)):
            queue = self._find_queue(job.type)
            if queue.heap is None:
                queue[job.key] = job
            else:
                queue.insert(job)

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
        queue.paged_rank = None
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
                if wait.priority:
                    wait.rank = rank_priority(wait.priority)
                if wait.is_active and wait.type in self.limited_jobs:
                    self.limited_jobs[wait.type].add(wait.key)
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

    # Priorities, job limits and cluster variables ---------------------------------------------------------------------

    def list_settings(self) -> Iterator[PartitionRequest]:
        """Yield what people have set for the whole cluster, for a partition that lacks it."""
        yield self.controls
        if self.format >= FLOW_CONTROL_FORMAT:
            yield from self.list_variables_and_limits()

    def list_variables_and_limits(self) -> list[PartitionRequest]:
        """Return the requests that give another partition the cluster variables and job limits of this one."""
        variables = SetClusterVariables(self.cluster_variables.rows, is_complete=True)
        return [variables, *self.job_shares.list_empty_grants()]

    def find_top_priority(self, job_type: str) -> int:
        """Return the highest priority among a type's ready jobs, or 0 without any."""
        queue = self.ready_jobs.get(job_type)
        if queue is None or (queue.heap is None and not queue.paged):
            return 0
        priorities = [job.priority for job in queue.list_first(1)]
        if queue.paged:
            if queue.paged_rank is None:
                queue.paged_rank = self.pages.find_first_rank(job_type)
            priorities.append(read_priority(queue.paged_rank))
        return max(priorities)

    def measure_share(self, job_type: str, now: int) -> JobAmount:
        """Return how much of a job type's limit this partition uses. A kind without a limit counts as 0."""
        share = self.job_shares.own[job_type]
        concurrent = 0
        per_second = 0
        if share.grant.limit.concurrent:
            concurrent = self._count_active(job_type)
        if share.grant.limit.per_second:
            per_second = share.count_starts(now)
        return JobAmount(concurrent, per_second)

    def count_available(self, job_type: str, now: int) -> int:
        """Count the ready jobs that can be activated now, within their type's limit."""
        queue = self.ready_jobs.get(job_type)
        if queue is None:
            return 0
        count = queue.total
        if share := self.job_shares.own.get(job_type):
            if share.grant.limit.concurrent:
                count = min(count, share.grant.allowed.concurrent - self._count_active(job_type))
            if share.grant.limit.per_second:
                count = min(count, share.count_free_starts(now))
        return max(count, 0)

    def _count_active(self, job_type: str) -> int:
        return len(self.limited_jobs[job_type]) + self.pages.count("active jobs").get((job_type,), 0)

    def _uncount_job(self, job: Job) -> None:
        if job.type in self.limited_jobs:
            self.limited_jobs[job.type].discard(job.key)

    def _receive_share(self, event: e.ShareReceived) -> None:
        job_type = event.grant.job_type
        shares = self.job_shares
        if event.grant.limit == NO_JOBS:
            shares.own.pop(job_type, None)
            shares.ledger.pop(job_type, None)
            self.limited_jobs.pop(job_type, None)
        elif job_type in shares.own:
            shares.own[job_type].grant = event.grant
        else:
            shares.own[job_type] = JobShare(event.grant)
            jobs = (wait for wait in self.waits.values() if type(wait) is Job and wait.type == job_type)
            self.limited_jobs[job_type] = {job.key for job in jobs if job.is_active}

    def restore_shares(self, shares: JobShares) -> None:
        """Take the job limits of a snapshot, before its jobs."""
        self.job_shares.own = shares.own
        self.job_shares.ledger = shares.ledger
        self.limited_jobs = {job_type: set() for job_type in shares.own}

    def _set_cluster_variables(self, event: e.ClusterVariablesSet) -> None:
        self.cluster_variables = self.cluster_variables.apply(event.change)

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
