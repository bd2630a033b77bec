"""Runs Flowplane's worker, watch and clock beside simulated regions, from one event to the next."""

from collections.abc import Callable
from contextlib import contextmanager
from dataclasses import dataclass, field
from itertools import count
from types import SimpleNamespace
from unittest import mock

from provisioning import reconciler, selectors, sql, workqueue
from provisioning.domain.self_tests import Check, Outcome
from provisioning.models import Cluster, Operation
from provisioning.reconciler import engine_access
from provisioning.services.cluster import schedules
from provisioning.services.moves import remains
from provisioning.services.self_tests import runs as self_tests
from provisioning.services.self_tests import temporary_cluster
from tenants.actor import Actor
from tests.periodic_jobs import run_jobs
from tests.provisioning.simulation.clock import DatabaseClock
from tests.provisioning.simulation.engines import MINUTE, Engine

# Every event takes this long, so that no two rows have the same time.
TICK_SECONDS = 0.01
HOUR = 3600.0
# These run after every event. As query sets, they would take longer than Flowplane's own work.
MAX_EVENTS_WITHOUT_PAUSE = 200
_DUE_TIMES = """
SELECT cluster.id, name, due_at, delivery_due_at, backup_due_at FROM provisioning_cluster AS cluster
JOIN tenants_audience AS audience ON audience.id = cluster.audience_id WHERE deleted_at IS NULL
"""
_OPEN_OPERATIONS = "SELECT id FROM provisioning_operation WHERE state IN ('pending', 'running')"


@dataclass
class World:
    """One organization and two regions. `cluster_id` is the cluster that gets the requests and the faults."""

    actor: Actor
    clock: DatabaseClock
    regions: dict
    cluster_id: object = None
    log: list = field(default_factory=list)
    # What the cluster has acknowledged, and how often it has stopped serving.
    acknowledged: set = field(default_factory=set)
    outages: int = 0
    has_clients: bool = True
    clears_up_moves: bool = True
    # Called with the id of each operation, at the moment at which a worker ends it.
    on_end: Callable = lambda _operation_id: None
    watch_misses_changes: bool = False
    _jobs: tuple[str, ...] = ()
    _jobs_due_at: float = 0.0
    _was_serving: bool = False
    _watched: dict = field(default_factory=dict)
    _numbers: count = field(default_factory=count)

    @property
    def row(self):
        return Cluster.objects.get(pk=self.cluster_id)

    @property
    def shown(self):
        """The cluster as the console and the API show it."""
        return selectors.cluster(self.actor, self.cluster_id)

    @property
    def region(self):
        return self.regions[Cluster.objects.values_list("region", flat=True).get(pk=self.cluster_id)]

    @property
    def engine(self):
        return self.region.engines.get(self.cluster_id) or Engine(self.clock)

    def list_open_operations(self):
        return [operation_id for (operation_id,) in sql.fetch_all(_OPEN_OPERATIONS, {})]

    def next_number(self):
        return next(self._numbers)

    def note(self, text):
        self.log.append(f"{self.clock.seconds:8.1f} s  {text}")

    def run(self, seconds, until=lambda: False):
        """Let time pass, and stop early once `until` holds."""
        end = self.clock.seconds + seconds
        self._watch()
        events_without_pause = 0
        while not until():
            at, _, handle = min([*self._list_events(), (end, "", None)], key=lambda event: event[:2])
            events_without_pause = events_without_pause + 1 if at <= self.clock.seconds else 0
            assert events_without_pause < MAX_EVENTS_WITHOUT_PAUSE, "Work is due again and again without a pause."
            self.clock.set(max(at, self.clock.seconds) + TICK_SECONDS)
            self._watch()
            if handle is None:
                return
            if self.clears_up_moves and all(region.engines for region in self.regions.values()):
                remains.clear_due()
            were_open = self.list_open_operations()
            handle()
            for operation_id in were_open:
                if operation_id not in self.list_open_operations():
                    self.on_end(operation_id)
            self._watch()

    def repeat_jobs(self, *names):
        """Run these periodic jobs now, and from now on once a minute."""
        self._jobs = names
        self._run_jobs()

    def _run_jobs(self):
        self._jobs_due_at = self.clock.seconds + MINUTE
        run_jobs(*self._jobs)
        for test in self_tests.query_queued():
            self._run_self_test(test.region)

    def _run_self_test(self, region):
        """Run it as far as its cluster's start, because the other checks need a real engine."""

        def pause(seconds):
            self.clock.set(self.clock.seconds + seconds)

        def stop_after_start(result):
            if (result.check, result.outcome) == (Check.START, Outcome.PASSED):
                raise self_tests.Interrupted

        simulated_time = SimpleNamespace(monotonic=lambda: self.clock.seconds, sleep=pause)
        with mock.patch.object(temporary_cluster, "time", simulated_time):
            test = self_tests.run_now(region, self_tests.RunOptions(step_seconds=5, on_result=stop_after_start))
        self.note(f"a self-test's start has {test.results[Check.START]['outcome']}")

    def stop_flowplane(self, seconds):
        """Let time pass for the engines alone."""
        self.note(f"Flowplane is stopped for {seconds} s")
        self.clock.set(self.clock.seconds + seconds)
        self._watch()

    def finish(self, operation):
        """Run until an operation has ended or an hour has passed, and return it as users see it."""
        self.run(HOUR, until=lambda: operation.pk not in self.list_open_operations())
        shown = selectors.operation(self.actor, operation.pk)
        self.note(f"{shown.kind} is {shown.state}. {shown.error_message}")
        return shown

    @contextmanager
    def explaining_failures(self):
        """Add the history and the last state to a failure."""
        try:
            yield
        except AssertionError as error:
            operations = Operation.objects.filter(cluster=self.cluster_id).order_by("created_at")
            lines = [f"{it.kind} {it.state} {it.changes} {it.error_message}" for it in operations]
            lines += [f"{it['type']}={it['status']}: {it['message']}" for it in self.row.conditions if it["message"]]
            lines.append(", ".join(f"{it}: {self.engine.status_of(it)}" for it in self.engine.nodes))
            error.add_note("\n".join([*self.log, *lines]))
            raise

    def _list_events(self):
        """Yield each coming event's time, a name that orders equal times, and its handler."""
        for cluster_id, name, due_at, delivery_at, backup_at in sql.fetch_all(_DUE_TIMES, {}):
            if due_at:
                yield self.clock.seconds_at(due_at), name, lambda pk=cluster_id: reconciler.reconcile_once(pk)
            if delivery_at:
                yield self.clock.seconds_at(delivery_at), name, engine_access.deliver_due
            if backup_at:
                next_minute = (self.clock.seconds // 60 + 1) * 60
                yield max(next_minute, self.clock.seconds_at(backup_at)), name, schedules.start_due_backups
        if self._jobs:
            yield self._jobs_due_at, "", self._run_jobs
        for region in self.regions.values():
            for engine in region.engines.values():
                yield from ((at, "", region.advance) for at in engine.list_event_times())

    def _watch(self):
        """Enqueue the clusters whose nodes have changed, and let a client send a command."""
        serving = []
        for slug, region in self.regions.items():
            region.advance()
            if region.is_unreachable:
                continue
            for cluster_id, engine in region.engines.items():
                if cluster_id == self.cluster_id and self.has_clients:
                    engine.wake()
                    if engine.serves:
                        engine.note_use()
                state = [(node.is_running, engine.status_of(node_id)) for node_id, node in engine.nodes.items()]
                state += [engine.sleep_of(node_id) for node_id, node in engine.nodes.items() if node.may_doze]
                if self._watched.get((slug, cluster_id)) != state and not self.watch_misses_changes:
                    self._watched[slug, cluster_id] = state
                    workqueue.enqueue(cluster_id)
                if cluster_id == self.cluster_id and engine.serves:
                    serving.append(engine)
        assert len(serving) <= 1, "Two regions serve the same cluster."
        if serving and self.has_clients:
            command = self.next_number()
            serving[0].current_work.add(command)
            self.acknowledged.add(command)
        elif self._was_serving and not serving:
            self.outages += 1
        self._was_serving = bool(serving)
