"""Plays a process on the engine, and compares live state, replay and snapshot after every command."""

import json
from math import inf

from flowplane_engine.core.commands.modification import Activation, Modification
from flowplane_engine.core.engine import Engine
from flowplane_engine.core.flow.job_results import JobResult
from flowplane_engine.core.records.events import Step
from flowplane_engine.core.tables.instances import Incident, Job
from flowplane_engine.languages.bpmn.graph import Behavior
from flowplane_engine.languages.bpmn.reading.activities import NATIVE_USER_TASK_TYPE

NOON = 1_800_000_000_000


class Scenario:
    """An engine with a deployed file; `start` begins an instance."""

    def __init__(self, *files, now=NOON, checks_each_command=True):
        self.engine = Engine()
        self.engine.state.now = now
        self.checks_each_command = checks_each_command
        self.log = []
        self.results = {}
        for file in files:
            self.do(self.engine.deploy, [("model.bpmn", file)])

    # Commands ---------------------------------------------------------------------------------------------------------

    def do(self, command, *arguments, **options):
        """Run a command as the node does, then check that only events changed the state."""
        try:
            return command(*arguments, **options)
        finally:
            self.log += self.engine.take_events()
            for finished in self.engine.take_finished():
                self.results[finished.key] = json.loads(finished.variables) if finished.is_completed else None
            if self.checks_each_command:
                self.check()

    def restore_from_snapshot(self):
        """Continue with an engine that another node has restored from a snapshot."""
        engine = Engine.restore(self.engine.snapshot())
        engine.state.now = self.engine.state.now
        self.engine = engine

    def start(self, variables=None, process_id="process", **options):
        """Start an instance and return its key."""
        document = json.dumps(variables or {}).encode()
        return self.do(self.engine.create_instance, process_id, document, **options).key

    def wait(self, seconds):
        """Advance the clock in one jump and process the due items."""
        self.engine.state.now += int(seconds * 1000)
        while (self.engine.next_due() or inf) <= self.engine.state.now:
            self.do(self.engine.process_due)

    def publish(self, name, key="", variables=None, ttl=0, message_id=""):
        document = json.dumps(variables or {}).encode()
        return self.do(self.engine.publish_message, name, key, document, ttl * 1000, message_id)

    def signal(self, name, variables=None):
        return self.do(self.engine.broadcast_signal, name, json.dumps(variables or {}).encode())

    def set(self, key, **variables):
        self.do(self.engine.set_variables, key, json.dumps(variables).encode())

    def activate(self, key, element_id, variables=()):
        """Put a token at an element, as an operator does."""
        self.do(self.engine.modify_instance, key, Modification([Activation(element_id, variables)]))

    def take(self, job_type, limit=1):
        """Activate jobs as a worker does."""
        return self.do(self.engine.activate_jobs, job_type, limit, 60_000)

    def complete(self, job_type, variables=None, **result):
        """Complete one job and return the variables that its worker received."""
        (job,) = self.take(job_type)
        received = self.job_variables(job)
        self.do(self.engine.complete_job, job.key, json.dumps(variables or {}).encode(), JobResult(**result))
        return received

    def work(self, *job_types):
        """Complete jobs, of which each must be the only one that waits for a worker."""
        for job_type in job_types:
            assert [it for it in self.jobs() if it != NATIVE_USER_TASK_TYPE] == [job_type]
            self.complete(job_type)

    def job_variables(self, job):
        """Return the variables that a job's worker receives."""
        return json.loads(self.engine.job_variables(job))

    # Queries ---------------------------------------------------------------------------------------------------------

    def jobs(self):
        """The types of all jobs that wait for a worker, sorted."""
        return sorted(kind for kind, jobs in self.engine.state.ready_jobs.items() for _ in jobs)

    def all_jobs(self):
        return [wait for wait in self.engine.state.waits.values() if isinstance(wait, Job)]

    def incidents(self):
        return [wait for wait in self.engine.state.waits.values() if isinstance(wait, Incident)]

    def problems(self):
        """Return the messages of all incidents."""
        return [incident.message for incident in self.incidents()]

    def resolve(self):
        """Resolve the only incident."""
        (incident,) = self.incidents()
        self.do(self.engine.resolve_incident, incident.key)

    def active(self):
        """The ids of all active elements but processes, sorted."""
        instances = self.engine.state.instances.values()
        return sorted(instance.element.id for instance in instances if instance.element.scope is not None)

    def variables(self, key):
        return json.loads(self.engine.state.instances[key].variables)

    def root(self, instance):
        """Return the top-level process instance of any element instance."""
        while instance.parent is not None:
            instance = instance.parent
        return instance

    def check(self):
        """Check that replaying the log and loading a snapshot both reproduce the live state."""
        replayed = Engine()
        replayed.apply_all(self.log)
        replayed.state.now = self.engine.state.now
        snapshot = self.engine.snapshot()
        assert replayed.snapshot() == snapshot
        restored = Engine.restore(snapshot)
        assert restored.snapshot() == snapshot
        assert indexes(replayed.state) == indexes(restored.state) == indexes(self.engine.state)
        self.check_reasons()

    def check_reasons(self):
        for instance in self.engine.state.instances.values():
            assert self._has_reason(instance), f"{instance} waits for nothing"

    def _has_reason(self, instance):
        """Return whether an instance is active for a reason; in a join that is a missing token."""
        is_definition = instance.key in self.engine.state.processes
        # Compensation runs in reverse order, so an instance waits for its later siblings.
        is_runnable = not instance.is_compensating or instance.next_sibling is None
        # A step of the parent starts it, as with a start event, and that step may be blocked.
        step = Step.CONTINUE if instance.is_compensating else Step.BEGIN
        if instance.parent and any(getattr(wait, "step", None) is step for wait in instance.parent.waits):
            is_runnable = False
        if instance.listening and not instance.listening.event:
            # It has interrupted something whose listeners still run.
            return any(it.is_cancelled for it in instance.parent.children)
        if instance.parent and instance.parent.listening and not instance.parent.is_cancelled:
            is_runnable = False
        if instance.element.behavior is Behavior.AD_HOC and instance.loop and not instance.loop.has_ended:
            # It waits for a client to activate an element.
            return True
        return is_definition or instance.children or instance.waits or instance.arrived_flows or not is_runnable


def indexes(state):
    """Return the indexes of a state in comparable form."""
    return {
        "ready": {kind: sorted(jobs) for kind, jobs in state.ready_jobs.items()},
        "user tasks": sorted(state.user_tasks),
        "messages": {name: sorted(entries) for name, entries in state.message_subscriptions.items()},
        "signals": {name: sorted(entries) for name, entries in state.signal_subscriptions.items()},
        "conditions": {
            key: sorted(map(sorted, entries.values())) for key, entries in state.condition_subscriptions.items()
        },
        "kept": {name: sorted(entries) for name, entries in state.messages.by_topic.items()},
        "ids": {name: message.key for name, message in state.messages.by_id.items()},
        "starts": {name: sorted(starts) for name, starts in state.message_starts.items() if starts},
        "sizes": {key: instance.tree_size for key, instance in state.instances.items()},
        "held": (state.paused, state.stopped, state.suspended),
        "unreceived": (state.messages.unreceived_bytes, dict(state.messages.unreceived_by_name)),
        "locked": (state.locked_keys, state.locked_ids),
        "kept by id": {name: sorted(entries) for name, entries in state.messages.by_business_id.items()},
    }
