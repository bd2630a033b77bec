"""Job commands from workers."""

from __future__ import annotations

from itertools import islice
from typing import TYPE_CHECKING

from flowplane_engine.core.commands import camunda7_jobs
from flowplane_engine.core.commands.erased_trees import stop_erased
from flowplane_engine.core.flow.command_limits import check_room
from flowplane_engine.core.records.causes import MAX_CAUSE_LENGTH, ThrownError
from flowplane_engine.core.records.events import (
    IncidentReason,
    JobActivated,
    JobDeadlineUpdated,
    JobFailed,
    JobReleased,
    JobRetriesUpdated,
    Step,
    WaitEnded,
)
from flowplane_engine.core.records.listening import Listening
from flowplane_engine.core.rejections import CommandRejected, RejectionCode
from flowplane_engine.core.tables.instances import Job, check_not_suspended
from flowplane_engine.core.tasks.forms import record_form
from flowplane_engine.core.tasks.listeners import complete_listener
from flowplane_engine.core.tasks.task_listeners import begin_change, check_unchanging, complete_task_listener
from flowplane_engine.core.variables.types import visible_types
from flowplane_engine.core.waits.decided import has_missed_deadline
from flowplane_engine.languages.bpmn.generated_forms import type_submission
from flowplane_engine.languages.bpmn.graph import EventType
from flowplane_engine.languages.bpmn.job_kinds import JobKind, ListenerEvent
from flowplane_engine.languages.variable_json import NO_VARIABLES, merge

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from flowplane_engine.core.execution.ad_hoc import AdHocSubprocesses
    from flowplane_engine.core.flow.job_limits import JobLimits
    from flowplane_engine.core.flow.job_results import JobResult, PendingChange
    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.waits.catching import EventCatcher

# Characters of a worker's name that the log keeps, with each of its jobs.
MAX_WORKER_NAME_LENGTH = 256
# A job that has missed its deadline outlasts this only if a person moves that deadline, or the outage is longer.
_MISSED_BACK_OFF_MS = 86_400_000


class Jobs:
    """The lifecycle of a job, from activation to completion."""

    def __init__(self, tokens: Tokens, catcher: EventCatcher, ad_hoc: AdHocSubprocesses, limits: JobLimits) -> None:
        self._limits = limits
        self._ad_hoc = ad_hoc
        self._tokens = tokens
        self._state = tokens.state
        self._catcher = catcher
        self._turns = catcher.turns

    def activate(self, type_: str, limit: int, timeout_ms: int, worker: str, keys: Sequence[int] = ()) -> list[Job]:
        """Activate up to `limit` jobs for a worker, by priority and then oldest first, within their type's limit."""
        if (queue := self._state.ready_jobs.get(type_)) is None:
            return []
        is_limited = type_ in self._state.limited_jobs
        if is_limited:
            limit = min(limit, self._state.count_available(type_, self._state.now))
            if not limit:
                if next(self._list_ready(type_, keys), None) is not None:
                    self._limits.note_refusal(type_)
                return []
        if keys:
            jobs = list(islice(self._list_ready(type_, keys), limit))
        elif queue.paged:
            jobs = queue.list_first(self._state.pages.load_jobs(type_, limit))
        else:
            jobs = queue.list_first(limit)
        if self._state.erased_roots:
            jobs = stop_erased(self._tokens, jobs)
        for job in jobs:
            self._tokens.emit(JobActivated(job.key, self._state.now + timeout_ms, worker[:MAX_WORKER_NAME_LENGTH]))
        if is_limited and jobs:
            self._limits.note_activation(type_, len(jobs))
        return jobs

    def _list_ready(self, type_: str, keys: Sequence[int]) -> Iterator[Job]:
        for key in keys:
            job = self._state.find_wait(key)
            if isinstance(job, Job) and key in self._state.ready_jobs.get(type_, ()):
                yield job

    def complete(
        self, key: int, variables: bytes, result: JobResult, action: str, local_variables: bytes = NO_VARIABLES
    ) -> PendingChange | None:
        """Complete a job with its result. A user task may have to wait for its listeners."""
        job = self._find_workable(key)
        if local_variables == NO_VARIABLES:
            check_room(self._tokens, job.owner, variables)
        elif job.kind:
            raise CommandRejected(RejectionCode.INVALID_ARGUMENT, f"Job {key} is no task, and has no local variables.")
        else:
            check_room(self._tokens, job.owner, merge(local_variables, variables))
        settings = job.owner.element.camunda7
        if settings and settings.error_definitions and self.throw_defined_error(key, variables, local_variables):
            return None
        if not self._turns.admit_command(job.owner) and self._hold_result(job, variables, local_variables):
            return None
        if settings and key in self._state.user_tasks:
            camunda7_jobs.complete_user_task(self._tokens, job, settings, variables)
        elif not job.kind:
            if key in self._state.user_tasks:
                record_form(self._tokens, job)
            listeners = job.owner.element.listeners
            if listeners and ListenerEvent.COMPLETING in listeners and key in self._state.user_tasks:
                listening = Listening(ListenerEvent.COMPLETING, action=action or "complete", variables=variables)
                change = begin_change(self._tokens, job, listening)
                self._turns.follow_late_work(job.owner)
                return change
            self._tokens.emit(WaitEnded(key))
            self._tokens.complete(job.owner, variables)
            if local_variables != NO_VARIABLES:
                # These come last, or they would catch the other variables of the same names.
                self._tokens.write(job.owner.key, local_variables, job.owner.key)
        elif job.kind is JobKind.EXECUTION_LISTENER:
            complete_listener(self._tokens, job, variables)
        elif result.problem:
            raise CommandRejected(RejectionCode.INVALID_ARGUMENT, result.problem)
        elif job.kind is JobKind.TASK_LISTENER:
            complete_task_listener(self._tokens, job, variables, result)
        else:
            self._ad_hoc.complete_job(job, variables, result)
        if job.owner.rare_fields:
            self._turns.follow_late_work(job.owner)
        return None

    def _check_turn(self, job: Job) -> None:
        """Raise `CommandRejected` unless an outcome that cannot be stored has its turn now."""
        if not self._turns.admit_command(job.owner):
            self._check_deadlines(job)
            raise self._turns.refuse(job.owner)

    def _check_deadlines(self, job: Job) -> None:
        """Raise `CommandRejected` if an overdue timer ends a job."""
        if not has_missed_deadline(self._turns.inboxes.open(job.owner.root), job.owner):
            return
        reason = f"Job {job.key} has missed a deadline, which ends it."
        if job.key not in self._state.user_tasks and (job.is_active or job.worker) and job.retries > 0:
            # Workers would otherwise repeat it throughout the outage.
            self._tokens.emit(JobFailed(job.key, job.retries, self._state.now + _MISSED_BACK_OFF_MS, reason))
        raise CommandRejected(RejectionCode.NOT_FOUND, reason)

    def _hold_result(self, job: Job, variables: bytes, local_variables: bytes) -> bool:
        """Store a result until its turn, unless only the steps after it must wait. Raises `CommandRejected`."""
        self._check_deadlines(job)
        if job.listener_event and variables == NO_VARIABLES:
            return False
        element = job.owner.element
        is_task = job.key in self._state.user_tasks
        has_listeners = is_task and ListenerEvent.COMPLETING in element.listeners
        if is_task and (settings := element.camunda7):
            has_listeners = bool(settings.listeners.get("complete"))
            zone = self._state.controls.time_zone
            variables = type_submission(settings.fields, variables, visible_types(job.owner), zone)
        is_plain = not (job.kind or has_listeners) and local_variables == NO_VARIABLES
        if not (is_plain and self._turns.steps.has_room(job.owner.root, variables)):
            raise self._turns.refuse(job.owner)
        if is_task:
            record_form(self._tokens, job)
        self._tokens.emit(WaitEnded(job.key))
        self._turns.hold_result(job.owner, variables)
        return True

    def fail(
        self,
        key: int,
        retries: int,
        retry_back_off_ms: int,
        message: str,
        variables: bytes,
        *,
        is_manual: bool,
        details: str | None = None,
    ) -> None:
        """Schedule a retry of a job, or raise an incident if no retries are left."""
        job = self._find_workable(key)
        if not is_manual:
            self._check_active(job)
            if self.throw_defined_error(key, variables, NO_VARIABLES, (message, "")):
                return
        check_room(self._tokens, job.owner, variables)
        if job.owner.element.camunda7 is not None:
            self.check_failure(job, variables)
            self._tokens.distribute(job.owner, variables, job.owner.key)
        elif variables != NO_VARIABLES:
            self._tokens.write(job.owner.key, variables, job.owner.key)
        retries = max(retries, 0)
        if retries and retry_back_off_ms > 0:
            retry_at = self._state.now + retry_back_off_ms
        else:
            retry_at = 0
        self._tokens.emit(JobFailed(key, retries, retry_at, message, details=details))
        if not retries:
            reason = message or "The worker has failed, and no retries are left."
            self._tokens.raise_incident(job.owner, IncidentReason.NO_RETRIES, reason, Step.BEGIN, key)

    def check_failure(self, job: Job, variables: bytes) -> None:
        """Raise `CommandRejected` if a failure's variables, which other tokens see too, would overtake an input."""
        if variables != NO_VARIABLES:
            self._check_turn(job)

    def throw_defined_error(
        self, key: int, variables: bytes, local_variables: bytes, failure: tuple[str, str] | None = None
    ) -> bool:
        """Throw the error that a Camunda 7 model defines for a worker's report, and return whether there is one."""
        job = self._find_workable(key)
        error = camunda7_jobs.find_defined_error(self._tokens, job, variables, local_variables, failure)
        if error is not None:
            self.throw_error(key, *error, variables, local_variables)
        return error is not None

    def throw_error(
        self, key: int, code: str, message: str, variables: bytes, local_variables: bytes = NO_VARIABLES
    ) -> None:
        """Let a boundary event or event subprocess catch a worker's error; without one it is an incident."""
        job = self._find_workable(key)
        if job.listener_event:
            reason = f"Job {key} belongs to a listener, which cannot throw an error. Fail the job instead."
            raise CommandRejected(RejectionCode.INVALID_STATE, reason)
        self._check_turn(job)
        check_room(self._tokens, job.owner, variables)
        self._turns.follow_late_work(job.owner)
        cause = ThrownError(code[:MAX_CAUSE_LENGTH], message[:MAX_CAUSE_LENGTH])
        catcher = self._catcher.find_catcher(job.owner, EventType.ERROR, code)
        if job.owner.element.camunda7 or (catcher and catcher[1].camunda7):
            camunda7_jobs.throw_error(
                self._tokens,
                self._catcher,
                job,
                catcher,
                cause=cause,
                message=message,
                variables=variables,
                local_variables=local_variables,
            )
            return
        if catcher:
            # A user task is cancelled along with its element.
            if key not in self._state.user_tasks:
                self._tokens.emit(WaitEnded(key, cause))
            self._catcher.trigger(*catcher, variables)
            return
        if message:
            reason = f"Nothing catches the error {code!r}: {message}"
        else:
            reason = f"Nothing catches the error {code!r}."
        # The error's variables are dropped. As local variables, they would absorb the results of the next attempt.
        self._tokens.emit(JobFailed(key, 0, 0, reason, cause))
        self._tokens.raise_incident(job.owner, IncidentReason.UNCAUGHT_ERROR, reason, Step.BEGIN, key)

    def release(self, key: int) -> None:
        """Release an activated job that was not delivered to its worker. Ignore any other job."""
        job = self._state.find_wait(key)
        if isinstance(job, Job) and job.is_active:
            self._tokens.emit(JobReleased(key))

    def end_backoffs(self, keys: Sequence[int]) -> None:
        """Let the jobs run now that still wait after a failure. Raises `CommandRejected` if none does."""
        jobs = map(self._state.find_wait, dict.fromkeys(keys))
        waiting = [job for job in jobs if isinstance(job, Job) and job.due and not job.is_active]
        if not waiting:
            raise CommandRejected(RejectionCode.NOT_FOUND, "It no longer has a job that waits for its next attempt.")
        for job in waiting:
            self._tokens.emit(JobReleased(job.key))

    def update_timeout(self, key: int, timeout_ms: int) -> None:
        """Set a new deadline, counted from now."""
        job = self._find(key)
        self._check_active(job)
        self._tokens.emit(JobDeadlineUpdated(key, self._state.now + timeout_ms))

    def update_retries(self, key: int, retries: int) -> None:
        """Set a job's remaining retries. A failed job resumes once its incident is resolved."""
        if retries < 1:
            raise CommandRejected(RejectionCode.INVALID_ARGUMENT, f"Retries must be above 0, not {retries}.")
        self._find(key)
        self._tokens.emit(JobRetriesUpdated(key, retries))

    def _find(self, key: int) -> Job:
        job = self._state.find_wait(key)
        if not isinstance(job, Job):
            raise CommandRejected(
                RejectionCode.NOT_FOUND, f"No job has the key {key}: it may be completed, or its instance has ended."
            )
        return job

    def _find_workable(self, key: int) -> Job:
        """Return a job that a worker may report on."""
        job = self._find(key)
        if self._state.suspended:
            check_not_suspended(job.owner)
        if job.owner.rare_fields and not job.kind:
            check_unchanging(job)
        if job.is_blocked:
            raise CommandRejected(
                RejectionCode.INVALID_STATE, f"Job {key} has an open incident, which must be resolved first."
            )
        return job

    @staticmethod
    def _check_active(job: Job) -> None:
        if not job.is_active:
            raise CommandRejected(RejectionCode.INVALID_STATE, f"Job {job.key} is not activated: no worker has it.")
