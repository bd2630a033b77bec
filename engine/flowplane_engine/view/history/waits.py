"""Applies the events of jobs, timers, subscriptions, incidents and messages."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

from flowplane_engine.core.records import events as e
from flowplane_engine.core.records.causes import MessageReceipt
from flowplane_engine.view.history.aggregates import Change
from flowplane_engine.view.history.jobs import ATTEMPTS, JOIN_LISTENER
from flowplane_engine.view.history.kept_files import ENCODED_PREFIX, note_message, release_message
from flowplane_engine.view.history.message_ids import SOURCE_ID_LENGTH, digest_message
from flowplane_engine.view.history.row_buffer import WaitRow
from flowplane_engine.view.history.tables.database import key_range
from flowplane_engine.view.history.tables.failure_details import ADD_FAILURE_DETAILS
from flowplane_engine.view.history.tables.gaps import list_gaps
from flowplane_engine.view.history.tables.topics import RENEW_TOPIC, WAS_AWAITED, add_instances, hash_key

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Callable

    from flowplane_engine.view.history.elements import Elements

# Of names, correlation keys and messages, which clients choose.
_MAX_NAME_LENGTH: Final = 1000
_MAX_MESSAGE_LENGTH: Final = 4000
_NOTE_JOB: Final = "INSERT OR IGNORE INTO incident_jobs SELECT instance, ?, key FROM jobs WHERE key = ?"
# A client may fail a job that nobody has activated.
_ADD_ATTEMPT: Final = f"""
INSERT INTO attempts
SELECT instance, owner, listener_event, iif(began, attempts, NULL), began, ?2, iif(began, worker, NULL), ?3, retries, ?4
FROM (SELECT w.instance, w.owner, l.listener_event, iif(w.state = 'activated', since, NULL) AS began,
        coalesce(?5, w.retries) AS retries, {ATTEMPTS}
    FROM waits w CROSS JOIN elements e ON e.key = w.owner {JOIN_LISTENER} WHERE w.key = ?1)
WHERE began OR ?3 != 'released'"""
_GIVE_BACK: Final = "UPDATE elements SET taken_at = 0 WHERE key = (SELECT owner FROM waits WHERE key = ?)"
_FORGET_FUTURE: Final = (
    "UPDATE elements SET waiting_since = ?1 WHERE ended_at IS NULL AND waiting_since > ?1",
    "UPDATE waits SET since = ?1 WHERE since > ?1",
    "UPDATE workers SET seen_at = ?1 WHERE seen_at > ?1",
    "DELETE FROM presence WHERE since > ?1",
    "UPDATE presence SET until = ?1 WHERE until > ?1",
    "DELETE FROM pace WHERE slot > ?1",
    "DELETE FROM activity WHERE minute > ?1",
    "UPDATE gaps SET since = min(since, ?1), until = ?1 WHERE until > ?1",
)


class Waits:
    """Writes the tables `waits`, `attempts`, `incidents`, `messages` and `topics`."""

    def __init__(self, database: sqlite3.Connection, elements: Elements, partition: int) -> None:
        self._database = database
        self._execute = database.execute
        self._elements = elements
        self._buffer = elements.buffer
        self._jobs = elements.jobs
        self._keys = key_range(partition)

    @property
    def appliers(self) -> dict[type[e.Event], Callable[[Any], None]]:
        """The functions that apply events."""
        return {
            e.JobCreated: self._create_job,
            e.JobActivated: self._activate_job,
            e.JobReleased: self._release_job,
            e.JobFailed: self._fail_job,
            e.JobRetriesUpdated: self._update_retries,
            e.JobDeadlineUpdated: lambda event: self._set_due(event.key, event.deadline),
            e.TimerStarted: lambda event: self._subscribe("timer", event, event.interval, due=event.due),
            e.TimerRepeated: self._repeat_timer,
            e.TimerHeld: self._hold_timer,
            e.HoldReleased: self._free_timer,
            e.HoldEnded: self._free_timer,
            e.RemoteBacklogNoted: lambda event: self._set_state(event.key, "held" if event.is_stalled else None),
            e.RemoteBacklogEnded: lambda event: self._set_state(event.key, None),
            e.MessageSubscribed: self._subscribe_to_message,
            e.SignalSubscribed: lambda event: self._subscribe("signal", event, event.name),
            e.ConditionSubscribed: lambda event: self._subscribe("condition", event, ""),
            e.IncidentRaised: self._raise_incident,
            e.WaitEnded: self._end_wait,
            e.JobCancelled: lambda event: self._end_job(event.key, state="CANCELED"),
            e.JobDenied: lambda event: self._end_job(event.key, state="COMPLETED", denied_reason=_cut(event.reason)),
            e.RemoteSubscribed: self._note_remote_subscription,
            e.MessagePublished: self._publish_message,
            e.MessageCorrelated: self._correlate_message,
            e.MessageReturned: self._return_message,
            e.MessageExpired: self._expire_message,
            e.ClockSetBack: self._shift_times,
        }

    # Jobs -------------------------------------------------------------------------------------------------------------

    def _create_job(self, event: e.JobCreated) -> None:
        instance, step = self._elements.locate(event.owner_key)
        name = _cut(event.type)
        now = self._elements.now
        self._buffer.add_wait(
            WaitRow(event.key, "job", event.owner_key, instance, step, name, now, "ready", event.retries)
        )
        if self._elements.is_restoring:
            model = None
        else:
            model = self._elements.definitions.find_step(step)
        self._jobs.add(event, instance, model, now)

    def _activate_job(self, event: e.JobActivated) -> None:
        self._set_job_state(event.key, "activated", event.deadline)
        if self._elements.is_restoring:
            return
        self._jobs.workers[event.key] = event.worker
        if (job := self._buffer.waits.get(event.key)) is not None:
            owner = job.owner
            job_type = job.name
        elif event.key in self._buffer.ending_waits:
            owner, job_type = self._buffer.ending_waits[event.key]
        else:
            owner, job_type = self._execute("SELECT owner, name FROM waits WHERE key = ?", (event.key,)).fetchone()
        if self._jobs.is_listener(event.key):
            self._execute(
                "UPDATE jobs SET worker = ?, attempts = attempts + 1 WHERE key = ?", (event.worker, event.key)
            )
        elif (element := self._buffer.elements.get(owner)) is not None:
            element.worker = event.worker
            element.attempts = element.attempts + 1
            element.taken_at = self._elements.now
        else:
            query = "UPDATE elements SET worker = ?, attempts = attempts + 1, taken_at = ? WHERE key = ?"
            self._execute(query, (event.worker, self._elements.now, owner))
        self._elements.aggregates.add_worker(job_type, event.worker, self._elements.now)

    def _release_job(self, event: e.JobReleased) -> None:
        self._add_attempt(event.key, "released")
        self._set_job_state(event.key, "ready", 0)

    def _add_attempt(self, key: int, outcome: str, message: str = "", retries: int | None = None) -> None:
        if not self._elements.is_restoring:
            self._execute(_ADD_ATTEMPT, (key, self._elements.now, outcome, _cut(message) or None, retries))
            if not self._jobs.is_listener(key):
                self._execute(_GIVE_BACK, (key,))

    def _fail_job(self, event: e.JobFailed) -> None:
        self._add_attempt(event.key, "error" if event.cause else "failed", event.message, event.retries)
        is_own = not self._jobs.is_listener(event.key)
        if event.details is not None and is_own:
            self._execute(ADD_FAILURE_DETAILS, (event.key, self._elements.now, event.details))
        if event.retries < 1:
            state = "blocked"
        elif event.retry_at:
            state = "retrying"
        else:
            state = "ready"
        self._set_job_state(event.key, state, event.retry_at)
        self._update_retries(event)
        if not self._elements.is_restoring:
            if is_own:
                self._elements.traces.add_failure(event, self._elements.now)
            self._jobs.fail(event, event.message[:_MAX_MESSAGE_LENGTH], self._elements.now)
        else:
            self._jobs.change(event.key, self._elements.now, state="FAILED")
        if event.message and is_own:
            query = "UPDATE elements SET failure = ? WHERE key = (SELECT owner FROM waits WHERE key = ?)"
            self._execute(query, (event.message[:_MAX_MESSAGE_LENGTH], event.key))

    def _end_job(self, key: int, **columns: str) -> None:
        self._jobs.change(key, self._elements.now, ended_at=self._elements.now, **columns)
        self._execute("DELETE FROM waits WHERE key = ?", (key,))

    def _set_job_state(self, key: int, state: str, due: int) -> None:
        if key in self._buffer.ending_waits:
            return
        if (job := self._buffer.waits.get(key)) is not None:
            job.since = job.since if job.state == state else self._elements.now
            job.state = state
            job.due = due or None
            return
        self._execute(
            "UPDATE waits SET since = CASE state WHEN ?1 THEN since ELSE ?2 END, state = ?1, due = ?3 WHERE key = ?4",
            (state, self._elements.now, due or None, key),
        )

    def _update_retries(self, event: e.JobRetriesUpdated | e.JobFailed) -> None:
        self._execute("UPDATE waits SET retries = ? WHERE key = ?", (event.retries, event.key))
        now = self._elements.now
        is_update = type(event) is e.JobRetriesUpdated and not self._elements.is_restoring
        if is_update:
            changes = {"state": "RETRIES_UPDATED", "changed_at": now}
        else:
            changes = {}
        self._jobs.change(event.key, now, retries=event.retries, **changes)

    # Timers and subscriptions -----------------------------------------------------------------------------------------

    def _subscribe(
        self,
        kind: str,
        event: e.TimerStarted | e.MessageSubscribed | e.SignalSubscribed | e.ConditionSubscribed,
        name: str,
        *,
        correlation_key: str | None = None,
        due: int | None = None,
    ) -> None:
        instance, owner_step = self._elements.locate(event.owner_key)
        step = self._elements.definitions.find_step(owner_step).first_step + event.element
        row = WaitRow(event.key, kind, event.owner_key, instance, step, _cut(name), self._elements.now)
        row.due = due
        row.correlation_key = correlation_key
        self._buffer.add_wait(row)

    def _subscribe_to_message(self, event: e.MessageSubscribed) -> None:
        self._subscribe("message", event, event.name, correlation_key=_cut(event.correlation_key))
        self._elements.subscriptions.add(self._buffer.waits[event.key])
        instance, _ = self._elements.locate(event.owner_key)
        assert instance is not None
        self._add_topic(event.name, event.correlation_key, (instance, self._elements.find_root(instance)))
        self._elements.add_correlation_key(instance, event.correlation_key)

    def _set_due(self, key: int, due: int) -> None:
        self._execute("UPDATE waits SET due = ? WHERE key = ?", (due or None, key))

    def _repeat_timer(self, event: e.TimerRepeated) -> None:
        self._set_due(event.key, event.due)
        if event.interval:
            self._execute("UPDATE waits SET name = ? WHERE key = ?", (_cut(event.interval), event.key))

    def _hold_timer(self, event: e.TimerHeld) -> None:
        # A timer that gives late work its time is no problem, and shows when that time ends.
        self._set_state(event.key, None if event.until else "held")
        if event.until:
            self._set_due(event.key, event.until)

    def _free_timer(self, event: e.HoldReleased | e.HoldEnded) -> None:
        if (row := self._buffer.waits.get(event.key)) is None:
            self._execute("UPDATE waits SET state = NULL WHERE key = ? AND kind = 'timer'", (event.key,))
        elif row.kind == "timer":
            row.state = None

    def _set_state(self, key: int, state: str | None) -> None:
        if (row := self._buffer.waits.get(key)) is not None:
            row.state = state
        else:
            self._execute("UPDATE waits SET state = ? WHERE key = ?", (state, key))

    def _shift_times(self, event: e.ClockSetBack) -> None:
        values = event.milliseconds, *self._keys
        self._execute("UPDATE waits SET due = max(due - ?, 1) WHERE key BETWEEN ? AND ? AND due IS NOT NULL", values)
        self._execute(
            "UPDATE messages SET expires_at = expires_at - ? WHERE key BETWEEN ? AND ? AND state = 'buffered'", values
        )
        # These times were wrong, and nothing would be overdue until they have come.
        for statement in _FORGET_FUTURE:
            self._execute(statement, (self._elements.now,))
        self._elements.gaps = list_gaps(self._database, "history")

    # Incidents --------------------------------------------------------------------------------------------------------

    def _raise_incident(self, event: e.IncidentRaised) -> None:
        elements = self._elements
        reason = event.reason.name.lower()
        instance, step = elements.locate(event.owner_key)
        self._execute(
            "INSERT OR IGNORE INTO incidents VALUES (?, ?, ?, ?, ?, ?, NULL, ?)",
            (event.key, event.owner_key, instance, step, reason, elements.now, event.message[:_MAX_MESSAGE_LENGTH]),
        )
        # An incident in the output mappings outlasts the job.
        self._jobs.separate(event.owner_key, elements.now)
        self._execute(_NOTE_JOB, (event.key, event.wait_key))
        elements.order.note_start(event.key)
        self._execute("UPDATE elements SET waiting_since = NULL WHERE key = ?", (event.owner_key,))
        elements.aggregates.count(Change.RAISED, elements.definitions.find_step(step).process_id, elements.now)

    def _end_wait(self, event: e.WaitEnded) -> None:
        if (cause := event.cause) is None:
            self._jobs.ends[event.key] = self._elements.now
        elif isinstance(cause, MessageReceipt):
            self._elements.subscriptions.receive(cause, self._elements.now)
        else:
            self._jobs.end_by_error(event.key, cause, self._elements.now)
        if self._buffer.waits.pop(event.key, None) is not None or event.key in self._buffer.ending_waits:
            return
        if self._execute("DELETE FROM waits WHERE key = ?", (event.key,)).rowcount:
            return
        # Postponed steps are not stored.
        if incident := self._execute("SELECT owner, step FROM incidents WHERE key = ?", (event.key,)).fetchone():
            elements = self._elements
            (owner, step) = incident
            self._execute("UPDATE incidents SET ended_at = ? WHERE key = ?", (elements.now, event.key))
            self._execute(
                "UPDATE elements SET waiting_since = ?1 WHERE key = ?2 "
                "AND NOT EXISTS (SELECT 1 FROM incidents WHERE owner = ?2 AND ended_at IS NULL)",
                (elements.now, owner),
            )
            elements.aggregates.count(Change.RESOLVED, elements.definitions.find_step(step).process_id, elements.now)

    # Messages ---------------------------------------------------------------------------------------------------------

    def _add_topic(self, name: str, correlation_key: str, instances: tuple[int, ...]) -> None:
        key_hash = hash_key(_cut(correlation_key))
        self._execute("DELETE FROM topics WHERE name = ? AND correlation_key = ?", (_cut(name), key_hash))
        row = _cut(name), add_instances(key_hash, instances), self._elements.now
        self._execute("INSERT OR REPLACE INTO topics VALUES (?, ?, ?)", row)

    def _note_remote_subscription(self, event: e.RemoteSubscribed) -> None:
        request = event.subscription
        if request.instances:
            self._add_topic(request.name, request.correlation_key, request.instances)
        else:
            self._execute(RENEW_TOPIC, (_cut(request.name), _cut(request.correlation_key), self._elements.now))

    def _publish_message(self, event: e.MessagePublished) -> None:
        if ENCODED_PREFIX in event.variables:
            note_message(self._execute, event)
        self._execute(
            "INSERT OR IGNORE INTO messages VALUES (?, ?, ?, 'buffered', ?, ?, NULL)",
            (event.key, _cut(event.name), _cut(event.correlation_key), self._elements.now, event.expires_at),
        )
        if event.business_id:
            self._execute("REPLACE INTO message_business_ids VALUES (?, ?)", (event.key, event.business_id))
        if len(event.message_id) == SOURCE_ID_LENGTH:
            digest = digest_message(event.name, event.correlation_key, event.message_id)
            self._execute("REPLACE INTO message_ids VALUES (?, ?)", (event.key, digest))

    def _correlate_message(self, event: e.MessageCorrelated) -> None:
        values = self._elements.now, event.key
        self._execute("UPDATE messages SET state = 'received', ended_at = ? WHERE key = ? AND ended_at IS NULL", values)
        if topic := self._execute("SELECT name, correlation_key FROM messages WHERE key = ?", (event.key,)).fetchone():
            self._execute(RENEW_TOPIC, (*topic, self._elements.now))

    def _return_message(self, event: e.MessageReturned) -> None:
        self._execute("UPDATE messages SET state = 'buffered', ended_at = NULL WHERE key = ?", (event.key,))

    def _expire_message(self, event: e.MessageExpired) -> None:
        release_message(self._execute, event.key, self._elements.now)
        if event.is_deleted:
            self._execute("DELETE FROM messages WHERE key = ? AND state = 'buffered'", (event.key,))
        # If an instance has waited for it once, it is a duplicate or came after a timeout.
        self._execute(
            f"""UPDATE messages SET ended_at = ?, state = CASE WHEN {WAS_AWAITED} THEN 'late' ELSE 'unmatched' END
            WHERE key = ? AND state = 'buffered'""",
            (self._elements.now, event.key),
        )


def _cut(name: str) -> str:
    return name[:_MAX_NAME_LENGTH]
