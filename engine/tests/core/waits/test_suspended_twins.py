"""An instance that is suspended and resumed at random ends like a twin in another engine, which never is."""

import os
from contextlib import suppress
from itertools import count
from random import Random

import pytest
from flowplane_engine.core.engine import CommandRejected
from flowplane_engine.core.records.events import ElementEntered, ElementLeft, VariablesSet
from tests.core.completion import run_to_completion
from tests.core.random_models import BASIC_RULES, CALLED, VARIABLES, RandomModel
from tests.core.scenario import Scenario
from tests.core.waits.races import KEY, Outages, model
from tests.languages.bpmn import build as b
from tests.seeds import seeds

SEEDS = seeds(int(os.environ.get("RANDOM_MODELS", "20")))
SECONDS = 60


class RacingModel:
    """Nests messages, signals and timers. Parallel waits have different names, so that they share no message."""

    def __init__(self, random):
        self.random = random
        self.events = []
        self._numbers = count()
        self.file = model(*self._draw_parts(2))

    def _name(self):
        return f"e{next(self._numbers)}"

    def _draw_event(self):
        kind = self.random.choice(["timer", "message", "message", "signal"])
        if kind == "timer":
            return b.timer(f"PT{self.random.randint(2, 12)}.{self.random.randint(100, 999)}S")
        name = self._name()
        self.events.append((kind, name))
        return b.message(name, "=id") if kind == "message" else b.signal(name)

    def _draw_scope(self, depth, *ends):
        return b.subprocess(self._name(), b.start(self._name()), *self._draw_parts(depth), *ends)

    def _draw_parts(self, depth):
        steps = [step for _ in range(self.random.randint(1, 2)) for step in self._draw_part(depth)]
        return sorted(steps, key=lambda step: isinstance(step, list))

    def _draw_part(self, depth):
        first, last = self._name(), self._name()
        match self.random.randrange(2, 6) if depth else self.random.randrange(3):
            case 0:
                return [b.catch(first, self._draw_event())]
            case 1:
                event = self._draw_event()
                return [b.catch(first, event), b.catch(last, event)]
            case 2:
                one, other = (b.catch(self._name(), self._draw_event()) for _ in range(2))
                return [b.event_gateway(first), one, b.exclusive(last), [first, other, last]]
            case 3:
                one, other = (self._draw_scope(depth - 1) for _ in range(2))
                return [b.parallel(first), one, b.parallel(last), [first, other, last]]
            case 4:
                scope = self._draw_scope(depth - 1)
                return [scope, b.exclusive(last), [b.boundary(first, scope.id, self._draw_event()), last]]
        scope = self._draw_scope(depth - 1)
        return [scope, [b.boundary(first, scope.id, self._draw_event(), interrupting=False)]]


def run_until(cluster, time):
    """Stop at each due time on the way, so that no timer is late."""
    while cluster.now < time:
        cluster.now = min([time, *filter(None, (leader.next_due() for leader in cluster.leaders.values()))])
        cluster.run()


def walk(file, plan, partitions):
    """Return the completed and the open elements after some actions, each at its time in seconds."""
    cluster = Outages(file, partitions=partitions)
    key = cluster.start(partitions, {"id": KEY})
    cluster.run()
    began_at = cluster.now
    path_at_suspension = None
    for seconds, action, *arguments in sorted(plan):
        run_until(cluster, began_at + int(1000 * seconds))
        assert path_at_suspension in (None, cluster.path)
        if action == "message":
            cluster.publish(arguments[0], KEY, ttl=arguments[1])
        elif action == "signal":
            cluster.do(1, "broadcast_signal", arguments[0])
        elif action == "crash":
            cluster.crash(arguments[0])
        elif key in cluster.leaders[partitions].state.instances:
            path_at_suspension = list(cluster.path) if action == "suspend_instance" else None
            cluster.do(partitions, action, key)
        cluster.run()
    run_until(cluster, began_at + 4000 * SECONDS)
    cluster.settle()
    state = cluster.leaders[partitions].state
    if state.suspended:
        return "suspended again"
    return sorted(cluster.path), sorted(instance.element.id for instance in state.instances.values())


@pytest.mark.parametrize("has_room", [True, False])
@pytest.mark.parametrize("partitions", [1, 3])
@pytest.mark.parametrize("seed", SEEDS)
def test_events_and_deadlines_take_the_path_of_the_twin(seed, partitions, has_room, monkeypatch):
    if not has_room:
        monkeypatch.setattr("flowplane_engine.core.waits.message_quota.MAX_SPARED_BYTES", 0)
    # All partitions have one clock here, so even a millisecond is a real delay.
    monkeypatch.setattr("flowplane_engine.core.flow.moments.PUNCTUAL_MS", 1)
    random = Random(seed)
    drawn = RacingModel(random)
    events = [(random.uniform(0, SECONDS), *it, random.choice([0, 3, 600])) for it in drawn.events * 4]
    # Without room, a second resumption would accept the loss.
    changes = random.choice([1, 3, 5]) if has_room else 1
    times = sorted(random.uniform(0, SECONDS) * random.random() for _ in range(changes))
    times.append(random.uniform(times[-1], 2 * SECONDS))
    suspensions = list(zip(times, ["suspend_instance", "resume_instance"] * 3, strict=False))
    crashes = [(random.uniform(0, SECONDS), "crash", random.randint(1, partitions)) for _ in range(2)]

    outcome = walk(drawn.file, events + suspensions + crashes, partitions)

    assert outcome == walk(drawn.file, events, 1) or (outcome == "suspended again" and not has_room)


class SuspendedAtRandom(Scenario):
    """Suspends its instance around some commands. A client repeats a refused one after the resumption."""

    key = 0

    def do(self, command, *arguments, **options):
        run = super().do
        if self.key not in self.engine.state.instances or self.random.random() < 0.6:
            return run(command, *arguments, **options)
        run(self.engine.suspend_instance, self.key)
        before = len(self.log)
        try:
            with suppress(CommandRejected):
                return run(command, *arguments, **options)
        finally:
            moves = {ElementEntered, ElementLeft} | (set() if command.__name__ == "set_variables" else {VariablesSet})
            assert moves.isdisjoint(map(type, self.log[before:]))
            assert not self.jobs()
            run(self.engine.resume_instance, self.key)
        return run(command, *arguments, **options)


@pytest.mark.parametrize("seed", SEEDS)
def test_jobs_loops_calls_and_listeners_do_the_work_of_the_twin(seed):
    random = Random(seed)
    drawn = RandomModel(random, BASIC_RULES)
    file = drawn.draw(random.randint(1, 2))
    twin = Scenario(CALLED, file, checks_each_command=False)
    twin.start(VARIABLES)
    scenario = SuspendedAtRandom(CALLED, file, checks_each_command=False)
    scenario.random = random
    scenario.key = scenario.start(VARIABLES)

    assert run_to_completion(scenario) == run_to_completion(twin) == drawn.jobs
    assert scenario.results == twin.results
    scenario.check()
