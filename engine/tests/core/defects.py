"""Makes events fail, and runs commands as a node does, which rolls a failed one back."""

from copy import deepcopy

from flowplane_engine.core.engine import CommandRejected, Engine
from tests.core.paging import read_rows
from tests.core.scenario import Scenario, indexes


class Defect(Exception):
    """What no part of the engine expects."""


def break_events(engine, fails, *, is_applied=True):
    """Let each event for which `fails` is true raise `Defect`, after it is applied or instead."""

    def wrap(apply):
        def apply_or_fail(event):
            is_failing = fails(event)
            if is_applied or not is_failing:
                apply(event)
            if is_failing:
                raise Defect

        return apply_or_fail

    engine.state.appliers = {kind: wrap(apply) for kind, apply in engine.state._find_appliers().items()}


def mend(engine):
    break_events(engine, lambda _: False)


def describe(engine):
    """Return the state with every order that matters. A rollback changes only the order of unrelated rows."""
    state = engine.state
    return {
        **read_rows(engine),
        **indexes(state),
        "orders": {
            key: ([child.key for child in it.children], it.child_count, [wait.key for wait in it.waits], list(it.kept))
            for key, it in state.instances.items()
        },
        "counters": (state.last_key, state.format, dict(state.started_by_hour), dict(state.received)),
        "outboxes": {other: (outbox.sent, list(outbox.pending)) for other, outbox in state.outboxes.items()},
        "holds": deepcopy((state.holds, state.kept_signals, state.signals, state.backlogs, state.job_shares)),
        "latest": {name: it.key for name, it in (state.latest | state.resources.latest_decisions).items()},
        "versions": (list(state.processes), list(state.resources.by_key), sorted(state.catalogue.deployed)),
    }


class ContainedScenario(Scenario):
    """`failures` has the kind of each work that has failed."""

    def __init__(self, *files, **options):
        self.failures = []
        super().__init__(*files, **options)

    def do(self, command, *arguments, **options):
        self.engine.contain_failures(lambda _, subject: self.failures.append(subject))
        return super().do(self._execute, command, arguments, options)

    def _execute(self, command, arguments, options):
        savepoint = self.engine.take_savepoint()
        try:
            return command(*arguments, **options)
        except CommandRejected:
            raise
        except Exception as error:
            is_rolled_back = self.engine.roll_back(error, savepoint, command.__name__)
            assert is_rolled_back
            raise

    def check(self):
        replayed = Engine()
        replayed.apply_all(self.log)
        assert describe(self.engine) == describe(replayed)
        assert describe(Engine.restore(self.engine.snapshot())) == describe(replayed)
        self.check_reasons()
