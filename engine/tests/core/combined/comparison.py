"""Plays one seed on the engine and on the reference interpreter, and compares them after every command."""

from collections.abc import Iterator
from random import Random

from flowplane_engine.core.engine import CommandRejected
from tests.core.combined.commands import Command, EngineRun, Migrate, MigrateToEqualModel, Modify
from tests.core.combined.disturbances import Disturbances
from tests.core.combined.models import START_VARIABLES, CombinedModel
from tests.core.combined.observations import (
    Observation,
    describe_differences,
    is_waiting_join,
    observe_reference,
    reports_blocked_join,
)
from tests.core.combined.traces import Step, describe_run
from tests.reference.interpreter import Interpreter
from tests.reference.model import Model
from tests.reference.tokens import Refused, Undefined

MAX_STEPS = 40
# A replay and a snapshot compile every version again, which costs a quarter of a run.
REPLAY_INTERVAL = 4


class ReferenceRun:
    """The models and commands of a seed, with what the reference interpreter makes of them.

    Attributes:
        may_block: The model or an operator may have left a join without a token that it needs.
    """

    def __init__(self, seed: int) -> None:
        random = Random(seed)
        main = CombinedModel(random, "process", size=random.randint(3, 8))
        called = CombinedModel(random, "called", size=2)
        self.models = [Model(main.draw(depth=3))]
        if main.has_calls:
            self.models.insert(0, Model(called.draw(depth=2)))
        self.may_block = main.may_block or called.may_block
        self.interpreter = Interpreter(self.models, START_VARIABLES)
        self.interpreter.run()
        self.disturbances = Disturbances(random, self.interpreter)
        self.steps: list[Step] = []

    def play(self) -> Iterator[Step]:
        while len(self.steps) < MAX_STEPS:
            self._advance_clock()
            command = self.disturbances.choose()
            if command is None:
                return
            step = Step(self.interpreter.now_ms, command)
            self.steps.append(step)
            try:
                command.apply_to_reference(self.interpreter)
                self.interpreter.run()
            except Undefined:
                return
            except Refused as refusal:
                step.refusal = str(refusal)
            else:
                self.may_block |= _may_block_join(command)
            yield step

    def _advance_clock(self) -> None:
        """Let a millisecond pass, so that a timer that starts again differs from one that was kept."""
        now_ms = self.interpreter.now_ms + 1
        subscriptions = [it for token in self.interpreter.list_tokens() for it in token.subscriptions]
        if all(it.trigger != ("timer", now_ms) for it in subscriptions):
            self.interpreter.now_ms = now_ms


def check_seed(seed: int) -> None:
    reference = ReferenceRun(seed)
    try:
        run = _compare_runs(reference)
        if seed % REPLAY_INTERVAL == 0:
            run.check()
    except Exception as error:
        error.add_note(describe_run(seed, reference.disturbances.versions, reference.steps))
        raise


def _compare_runs(reference: ReferenceRun) -> EngineRun:
    run = EngineRun(reference.models)
    run_on_new_version = None
    _expect_equal(observe_reference(reference.interpreter), run.observe(), "the reference interpreter")
    for step in reference.play():
        _apply(step, run)
        found = run.observe()
        if run_on_new_version:
            _apply(step, run_on_new_version)
        elif isinstance(step.command, Migrate) and step.command.keeps_past:
            run_on_new_version = _repeat_on_new_version(reference, step.command.target)
        _expect_equal(observe_reference(reference.interpreter), found, "the reference interpreter")
        if run_on_new_version:
            _expect_equal(run_on_new_version.observe(), found, "an instance that began on the new version")
        run.check_reasons()
        if not reference.may_block:
            _check_joins(run)
    return run


def _apply(step: Step, run: EngineRun) -> None:
    run.advance_to(step.now_ms)
    try:
        step.command.apply_to_engine(run)
    except CommandRejected:
        if not step.refusal:
            raise
    else:
        assert not step.refusal, f"The engine should have refused the last command. {step.refusal}"


def _repeat_on_new_version(reference: ReferenceRun, target: Model) -> EngineRun:
    run = EngineRun([*reference.models[:-1], target])
    for step in reference.steps:
        if not isinstance(step.command, Migrate | MigrateToEqualModel):
            _apply(step, run)
    return run


def _expect_equal(expected: Observation, found: Observation, source: str) -> None:
    if expected != found and (differences := describe_differences(expected, found)):
        raise AssertionError("\n".join([f"The instance differs from {source}.", *differences]))


def _check_joins(run: EngineRun) -> None:
    assert not any(map(reports_blocked_join, run.incidents())), run.problems()
    for scope in run.engine.state.instances.values():
        children = scope.children
        assert not (children and all(map(is_waiting_join, children))), f"The joins {children} wait for nothing."


def _may_block_join(command: Command) -> bool:
    if isinstance(command, Migrate):
        return not command.keeps_past and any(edit == "add branch" for edit, _ in command.edits)
    return isinstance(command, Modify)
