"""Plays a recorded instance on its own versions. Only inputs that reproduce its history become a script."""

from __future__ import annotations

from collections import defaultdict, deque
from itertools import groupby
from typing import TYPE_CHECKING, Final, TypeAlias

import msgspec

from flowplane_engine.core.flow.job_results import NO_RESULT, JobResult
from flowplane_engine.core.records.causes import FROM_INPUT
from flowplane_engine.core.records.events import Exit, JobCreated, VariablesCopied, VariablesSet
from flowplane_engine.core.rejections import CommandRejected
from flowplane_engine.core.tables.instances import Incident, Job, Timer
from flowplane_engine.core.tasks.user_tasks import decode_headers
from flowplane_engine.languages.bpmn.agent_settings import BUILT_IN_WORKER
from flowplane_engine.languages.bpmn.assignments import MAX_TEXT_LENGTHS, read_attribute
from flowplane_engine.languages.bpmn.graph import Behavior
from flowplane_engine.languages.bpmn.job_kinds import JobKind, ListenerEvent
from flowplane_engine.languages.feel.chance import CHANCE
from flowplane_engine.languages.variable_json import NO_VARIABLES, split
from flowplane_engine.view.playing.clues import list_clues
from flowplane_engine.view.playing.play import Action, Answer, Play
from flowplane_engine.view.playing.recordings import Unknown
from flowplane_engine.view.playing.scripts import BY_KEY, Move, Question, Script, digest_addressed

if TYPE_CHECKING:
    from collections.abc import Iterable

    from flowplane_engine.core.engine import Engine
    from flowplane_engine.core.tables.instances import Wait
    from flowplane_engine.languages.bpmn.graph import Element
    from flowplane_engine.view.playing.clues import Clue
    from flowplane_engine.view.playing.play import WaitPlace
    from flowplane_engine.view.playing.recordings import RecordedJob, RecordedStep, Recording
    from flowplane_engine.view.queries.step_details.variables import Write

# The history names an element as the source of what came from outside, and also of what the model has made of that.
# So the last writes of an input are the model's own. This says how many, for an element and one of its jobs.
OwnWrites: TypeAlias = "dict[tuple[Element, ListenerEvent], int]"
# The scope and the names of each write, by their source and time.
_Shapes: TypeAlias = dict[tuple[int, int], list[tuple[int, frozenset[str]]]]

_MAX_OWN_WRITES: Final = 3
_MAX_ATTEMPTS: Final = 12
# The history has the time of a command's batch, which is a little later than the command.
_TIMER_TOLERANCE_MS: Final = 1000
_DELETED: Final = "A version that this instance has used is no longer deployed."
_DIFFERS: Final = (
    "Its own version does not reproduce its history. Somebody may have modified or migrated it, "
    "or it may depend on chance or on a cluster variable that has changed."
)


class _WrongGuess(Exception):
    """An element's writes are not the recorded ones."""

    def __init__(self, guess: tuple[Element, ListenerEvent]) -> None:
        super().__init__()
        self.guess = guess


def write_script(engine: Engine, recording: Recording, known: OwnWrites, seed: int, deadline: float) -> Script:
    """Return the inputs that reproduce a recording. `known` learns for later instances.

    Raises:
        Unknown: there are none.
        OverBudget, OutOfTime: the engine takes no further command.
    """
    elements = _find_elements(engine, recording)
    clues = list_clues(recording, elements)
    guesses = dict(known)
    tried: dict[tuple[Element, ListenerEvent], set[int]] = defaultdict(set)
    for _ in range(_MAX_ATTEMPTS):
        attempt = _Attempt(engine, recording, elements, guesses, deadline)
        try:
            with CHANCE.repeating(seed):
                script = attempt.run(clues, seed)
        except _WrongGuess as wrong:
            attempt.play.discard()
            tried[wrong.guess].add(guesses.get(wrong.guess, 0))
            untried = set(range(_MAX_OWN_WRITES + 1)) - tried[wrong.guess]
            if not untried:
                break
            guesses[wrong.guess] = min(untried)
        except (Unknown, CommandRejected) as error:
            attempt.play.discard()
            raise Unknown(str(error) if isinstance(error, Unknown) else _DIFFERS) from None
        else:
            attempt.play.discard()
            known |= guesses
            return script
    raise Unknown(_DIFFERS)


def _find_elements(engine: Engine, recording: Recording) -> dict[int, Element]:
    state = engine.state
    if not all(key in state.processes or key in state.resources.by_key for key in recording.version_keys):
        raise Unknown(_DELETED)
    processes = {key: state.processes[key] for key in recording.version_keys if key in state.processes}
    elements = {}
    for step in recording.steps:
        if (element := processes[step.definition].elements[step.element]) is None:
            raise Unknown(_DIFFERS)
        elements[step.key] = element
    return elements


class _Attempt:
    """One play with one set of guesses. Its steps correspond to the recorded ones by their order."""

    def __init__(
        self, engine: Engine, recording: Recording, elements: dict[int, Element], guesses: OwnWrites, deadline: float
    ) -> None:
        self._recording = recording
        self._elements = elements
        self._guesses = guesses
        self._read_keys = CHANCE.read_keys
        root = recording.steps[0]
        start = elements[recording.steps[1].key] if len(recording.steps) > 1 else elements[root.key].start
        process = elements[root.key].process
        if start is None or start not in (process.root.start, *process.start_events):
            raise Unknown(_DIFFERS)
        cancelled_at = recording.ended_at if recording.is_cancelled else None
        business_id = recording.business_key or ""
        self._script = Script(start, NO_VARIABLES, business_id, root.started_at, cancelled_at, recording.has_inexact_id)
        self.play = Play(engine, deadline, self._script.places)
        # The recorded key of each step that agrees with the recording so far, and the other way round.
        self._recorded_keys: dict[int, int] = {}
        self._played_keys: dict[int, int] = {}
        self._open: dict[WaitPlace, Question] = {}
        self._writes: dict[tuple[int, int], list[Write]] = defaultdict(list)
        self._recorded_shapes: _Shapes = defaultdict(list)
        self._played_shapes: _Shapes = defaultdict(list)
        self._used_guesses: dict[tuple[int, int], tuple[Element, ListenerEvent]] = {}
        self._last_write = 0
        self._typed_scopes = {key for key, element in elements.items() if element.process.is_camunda7}
        self._worked: set[tuple[int, int]] = set()
        # The jobs of each ad hoc subprocess that the play has yet to create.
        self._coming_jobs: dict[int, deque[RecordedJob]] = defaultdict(deque)
        self._agent_jobs: set[int] = set()
        for job in recording.jobs:
            if job.owner in elements and elements[job.owner].behavior is Behavior.AD_HOC:
                self._coming_jobs[job.owner].append(job)
        for write in recording.writes:
            if write.source <= 0:
                continue
            names = self._list_names(write.scope, _read_names(write))
            # The worker of an ad hoc subprocess may replace the output collection.
            if names or write.source in self._coming_jobs:
                self._writes[write.source, write.written_at].append(write)
            if names:
                self._recorded_shapes[write.source, write.written_at].append((write.scope, names))

    def run(self, clues: list[Clue], seed: int) -> Script:
        """Return the script. Raises `_WrongGuess`, `Unknown` or `CommandRejected`."""
        self._worked = {(it.step.key, it.written_at) for it in clues if it.kind and not it.listener_event}
        self._start()
        for time, of_time in groupby(clues, lambda clue: clue.time):
            self.play.set_time(time)
            pending = list(of_time)
            # Within a millisecond, the history does not tell the order of all inputs.
            while self._agrees() and (clue := next(filter(self._play, pending), None)):
                pending.remove(clue)
        self._check()
        self._script.steps = self.play.steps
        self._script.seed = seed
        return self._script

    def _start(self) -> None:
        script = self._script
        root, *others = self._recording.steps
        first = next(iter(self._recording.writes), None)
        if first and first.source == FROM_INPUT and first.last_key == root.key:
            script.variables = self._recording.join_writes([first], self._typed_scopes) or NO_VARIABLES
        elif script.start.event is not None and others:
            script.variables = self._take_variables(others[0].key, root.started_at, ListenerEvent.UNSPECIFIED)
        self.play.start(script.start, script.variables, script.business_id, script.started_at)
        self._follow()

    def _play(self, clue: Clue) -> bool:
        """Give a clue's input to its wait, and return whether there is one."""
        play = self.play
        if clue.write is not None:
            scope = play.by_key.get(self._played_keys.get(clue.step.key, 0))
            if scope is None or scope.exit is not None:
                return False
            answer = Answer(Action.TRIGGER, self._join([clue.write]) or NO_VARIABLES)
            play.set_variables(scope, answer.variables, is_local=True)
            self._script.moves.append(Move(play.now, answer, scope=scope.place))
        elif found := next(((place, it) for place, it in play.waits.items() if self._is_meant(it, clue)), None):
            place, wait = found
            answer = self._make_answer(wait, clue)
            self._script.moves.append(Move(play.now, answer, place, addressed_variables=digest_addressed(wait)))
            play.answer(wait, answer)
        else:
            return False
        self._follow()
        return True

    def _is_meant(self, wait: Wait, clue: Clue) -> bool:
        if type(wait) is not clue.kind:
            return False
        if isinstance(wait, Timer) and not 0 < wait.due <= clue.time + _TIMER_TOLERANCE_MS:
            return False
        owner = self._recorded_keys.get(wait.owner.key)
        if isinstance(wait, Job):
            is_ready = bool(wait.kind) or not wait.owner.listening
            return owner == clue.step.key and wait.listener_event is clue.listener_event and is_ready
        if isinstance(wait, Incident):
            return owner == clue.step.key
        if getattr(wait, "element", None) is not self._elements[clue.step.key]:
            return False
        if not clue.begins_step:
            return owner == clue.step.key
        around = wait.owner if self._elements[clue.step.key].behavior is Behavior.SCOPE else wait.owner.parent
        is_beside = around is not None and self._recorded_keys.get(around.key) == clue.step.parent
        return clue.step is self._find_next(0) and (is_beside or clue.step.is_compensated)

    def _find_next(self, distance: int) -> RecordedStep | None:
        """Return a recorded step that has not begun yet."""
        index = len(self.play.steps) + distance
        return self._recording.steps[index] if index < len(self._recording.steps) else None

    def _make_answer(self, wait: Wait, clue: Clue) -> Answer:
        if isinstance(wait, Incident):
            return Answer(Action.RESOLVE)
        if isinstance(wait, Timer):
            return Answer(Action.TRIGGER)
        job = clue.job
        is_error = job is not None and job.state == "ERROR_THROWN"
        source = self._recorded_keys[wait.owner.key]
        # Camunda 7 gives an event's variables to the element that has waited, and Camunda 8 to the event.
        if (is_error or clue.begins_step) and wait.owner.element.camunda7 is None and (event := self._find_next(0)):
            is_subprocess = self._elements[event.key].behavior is Behavior.SCOPE
            source = ((is_subprocess and self._find_next(1)) or event).key
        variables = NO_VARIABLES
        result = self._find_result(wait, clue) if isinstance(wait, Job) else NO_RESULT
        if isinstance(wait, Job) and wait.kind is JobKind.AD_HOC_SUB_PROCESS and not (is_error or result.is_fulfilled):
            variables = self._take_interim_result(source, clue.written_at)
        elif isinstance(wait, Job) and wait.owner.element.camunda7 is not None and not (wait.kind or is_error):
            return self._complete_in_camunda7(wait, source, clue)
        # If a listener has ended in the same millisecond as its element's work, that work is the likelier source.
        elif not clue.listener_event.is_of_task and not (clue.listener_event and (source, clue.time) in self._worked):
            variables = self._take_variables(source, clue.written_at, clue.listener_event)
        if not isinstance(wait, Job):
            return Answer(Action.TRIGGER, variables)
        if job is not None and is_error:
            return Answer(Action.THROW_ERROR, variables, job.error_code or "", job.message or "")
        return Answer(Action.COMPLETE, variables, result=result)

    def _complete_in_camunda7(self, job: Job, source: int, clue: Clue) -> Answer:
        writes = self._take_writes(source, clue.written_at, clue.listener_event)
        attributes = self._recording.task_attributes.get(source)
        local_writes = []
        # A worker's local variables are written last. No other variable of a result is new in the task's own scope.
        if attributes is None and writes and writes[-1].scope == source:
            local_writes.append(writes.pop())
        variables = self._join(writes)
        local_variables = self._join(local_writes)
        if variables is None or local_variables is None:
            raise _WrongGuess(self._used_guesses[source, clue.written_at])
        changes = _list_changes(job, attributes or {})
        return Answer(Action.COMPLETE, variables, local_variables=local_variables, attributes=changes)

    def _find_result(self, job: Job, clue: Clue) -> JobResult:
        if job.kind is JobKind.TASK_LISTENER and clue.job is not None:
            return JobResult(is_denied=clue.job.is_denied)
        if job.kind is not JobKind.AD_HOC_SUB_PROCESS:
            return NO_RESULT
        # Each activation has begun a flow, and one element in it.
        activated: list[tuple[str, bytes]] = []
        while (flow := self._find_next(2 * len(activated))) and (first := self._find_next(2 * len(activated) + 1)):
            is_flow = self._elements[flow.key].behavior is Behavior.AD_HOC_FLOW
            if not is_flow or flow.parent != clue.step.key or flow.started_at != clue.time:
                break
            writes = [it for it in self._recording.writes if it.scope == it.last_key == flow.key]
            activated.append((self._elements[first.key].id, self._recording.join_writes(writes) or NO_VARIABLES))
        kind = JobKind.AD_HOC_SUB_PROCESS.name
        last = max(it.key for it in self._recording.jobs if it.owner == clue.step.key and it.kind == kind)
        is_last = clue.job is not None and clue.job.key == last
        children = (it for it in self._recording.steps if it.parent == clue.step.key)
        cancels = any(not child.is_completed and child.ended_at == clue.time for child in children)
        return JobResult(elements=activated, is_fulfilled=is_last and not activated, cancels_remaining=cancels)

    def _take_interim_result(self, source: int, written_at: int) -> bytes:
        """Return the variables of a job after which its ad hoc subprocess goes on, so that no output mapping runs."""
        writes = self._writes.pop((source, written_at), [])
        self._used_guesses.setdefault((source, written_at), (self._elements[source], ListenerEvent.UNSPECIFIED))
        # The later writes collect the results of the elements that this job has activated.
        following = self._find_next(0)
        variables = self._join([it for it in writes if following is None or it.last_key < following.key])
        if variables is None:
            raise Unknown(_DIFFERS)
        return variables

    def _take_variables(self, source: int, written_at: int, event: ListenerEvent) -> bytes:
        variables = self._join(self._take_writes(source, written_at, event))
        if variables is None:
            raise _WrongGuess(self._used_guesses[source, written_at])
        return variables

    def _take_writes(self, source: int, written_at: int, event: ListenerEvent) -> list[Write]:
        """Return what has come from outside among an element's writes of one time."""
        writes = self._writes.pop((source, written_at), [])
        element = self._elements[source]
        has_outputs = bool(element.camunda7.outputs if element.camunda7 else element.outputs)
        guess = self._used_guesses.setdefault((source, written_at), (element, event))
        own_count = self._guesses.setdefault(guess, int(has_outputs and not event))
        return writes[: max(len(writes) - own_count, 0)]

    def _join(self, writes: list[Write]) -> bytes | None:
        if writes and writes[0].written_at == self.play.now:
            # The inputs of one millisecond were played in another order than they had.
            if writes[0].number < self._last_write:
                raise Unknown(_DIFFERS)
            self._last_write = writes[0].number
        return self._recording.join_writes(writes, self._typed_scopes)

    def _follow(self) -> None:
        """Compare the new steps with the recording, and note the new writes and waits."""
        play = self.play
        if CHANCE.read_keys != self._read_keys:
            raise Unknown(BY_KEY)
        known = len(self._recorded_keys)
        for step, recorded in zip(play.steps[known:], self._recording.steps[known : len(play.steps)], strict=False):
            parent = self._recorded_keys.get(step.parent.key) if step.parent else 0
            # A compensation gives an activity another parent.
            if step.element is not self._elements[recorded.key] or not (
                parent == recorded.parent or recorded.is_compensated
            ):
                break
            self._recorded_keys[step.key] = recorded.key
            self._played_keys[recorded.key] = step.key
        for event in play.events:
            if isinstance(event, JobCreated):
                coming = self._coming_jobs.get(self._recorded_keys.get(event.owner_key, 0))
                if coming and coming.popleft().worker == BUILT_IN_WORKER:
                    self._agent_jobs.add(event.key)
            elif isinstance(event, VariablesSet | VariablesCopied) and event.source in self._recorded_keys:
                scope = self._recorded_keys.get(event.key, 0)
                written = split(event.variables) if isinstance(event, VariablesSet) else event.values
                if names := self._list_names(scope, written):
                    self._played_shapes[self._recorded_keys[event.source], play.now].append((scope, names))
        for place in self._open.keys() - play.waits.keys():
            self._open.pop(place).closed_at = play.now
        for place in play.opened:
            question = Question.of(play, wait := play.waits[place])
            question.has_failed = self._recorded_keys.get(wait.owner.key) in self._recording.failed_steps
            if isinstance(wait, Job) and wait.key in self._agent_jobs:
                question.is_taken_by_agent = True
                play.give_to_agent(wait)
            self._script.questions[place] = self._open[place] = question

    def _list_names(self, scope: int, names: Iterable[str]) -> frozenset[str]:
        """Leave out an output collection, for which the history has writes that the log has not."""
        element = self._elements.get(scope)
        collector = element and (element.loop or (element.body and element.ad_hoc))
        return frozenset(names) - {collector.results_name} if collector else frozenset(names)

    def _agrees(self) -> bool:
        return len(self._recorded_keys) == len(self.play.steps)

    def _check(self) -> None:
        """Raise `_WrongGuess` or `Unknown` unless the play has reproduced the recording."""
        for moment, guess in self._used_guesses.items():
            if self._played_shapes.get(moment) != self._recorded_shapes.get(moment):
                raise _WrongGuess(guess)
        recording = self._recording
        if not self._agrees() or len(self.play.steps) != len(recording.steps):
            raise Unknown(_DIFFERS)
        for step, recorded in zip(self.play.steps, recording.steps, strict=True):
            is_completed = step.exit in (Exit.COMPLETED, Exit.KEPT)
            if is_completed != recorded.is_completed and not recorded.is_compensated:
                raise Unknown(_DIFFERS)
        # No input explains these writes.
        sources = {source for source, _ in self._used_guesses}
        for moment, shapes in self._recorded_shapes.items():
            if moment[0] in sources and shapes != self._played_shapes.get(moment):
                raise Unknown(_DIFFERS)


def _list_changes(task: Job, attributes: dict[str, str | int | None]) -> dict[str, str]:
    """Return the recorded attributes that a user task does not have yet; "" removes one."""
    headers = decode_headers(task.headers)
    present = {name: read_attribute(headers, name) for name in attributes}
    # The history has only the start of a longer text, which only a model can have computed.
    present |= {name: present[name][:limit] for name, limit in MAX_TEXT_LENGTHS.items() if present.get(name)}
    changed = {name: it for name, it in attributes.items() if it != present[name]}
    return {name: "" if it is None else str(it) for name, it in changed.items()}


def _read_names(write: Write) -> list[str]:
    return [*split(write.variables), *msgspec.json.decode(write.long_values or "{}")]
