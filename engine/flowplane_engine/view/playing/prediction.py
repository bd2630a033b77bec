"""Plays a script on other versions, for as long as its inputs hold there. The first doubt ends the prediction."""

from __future__ import annotations

import re
from collections import Counter
from functools import cached_property
from math import inf
from typing import TYPE_CHECKING, Final

from flowplane_engine.core.records.events import IncidentReason
from flowplane_engine.core.rejections import CommandRejected
from flowplane_engine.core.tables.instances import Incident, Job, Timer
from flowplane_engine.languages.bpmn import document
from flowplane_engine.languages.bpmn.graph import Behavior
from flowplane_engine.languages.feel.chance import CHANCE
from flowplane_engine.languages.variable_json import split
from flowplane_engine.languages.variable_types import detach_types
from flowplane_engine.view.playing.jobs import Prediction
from flowplane_engine.view.playing.play import Action, Answer, Play, find_element, list_caught_errors, name_element
from flowplane_engine.view.playing.scripts import BY_KEY, Question, describe_trigger, digest_addressed

if TYPE_CHECKING:
    from collections.abc import Iterable

    from flowplane_engine.core.engine import Engine
    from flowplane_engine.core.tables.instances import Wait
    from flowplane_engine.languages.bpmn.graph import Element
    from flowplane_engine.view.playing.play import Place, Step, WaitPlace
    from flowplane_engine.view.playing.scripts import Move, Script

# The history has the time of a command's batch. So within this span, it cannot tell whether a timer would be first.
_RACE_MS: Final = 100
_CLOCK_WORDS: Final = ("now", "today", "dateTime")
# FEEL reaches a business id through the first of these, and JUEL through the others.
_ID_WORDS: Final = ("camunda", "businessKey", "getBusinessKey", "processBusinessKey", "getProcessBusinessKey")
_NOT_FOUND: Final = (IncidentReason.PROCESS_NOT_FOUND, IncidentReason.DECISION_NOT_FOUND)
_NO_RESULT: Final = "The history has no result for this step."
_OTHER_INPUT: Final = "This step would get other variables or settings, so its recorded result may not hold."
_OTHER_ADDRESS: Final = "The variables would differ, so a message that is correlated by them may not arrive."
_OTHER_TIME: Final = "This step would begin at another time, so the order of events is not known."
_NOT_TAKEN: Final = "A recorded message, signal or change of variables would not arrive at the same step."
_BY_CHANCE: Final = "The path may depend on a random number."
_BY_ID: Final = "The path may depend on the business id, and the history does not tell what each step has seen of it."
_NO_START: Final = "The start event at which this instance began is gone, or has another trigger or form."
_NOT_LOADED: Final = "The cluster has more models and versions than a replay can load."


class _Settled(Exception):
    """Nothing after this can change the verdict, or be known."""

    def __init__(self, prediction: Prediction) -> None:
        super().__init__()
        self.prediction = prediction


class NewVersions:
    """A scratch engine with the files of a deployment.

    Attributes:
        has_all_models: false if it may lack a version that the cluster has.
        changed_forms: the ids of the forms that the files change. People would submit other variables with them.
    """

    def __init__(self, engine: Engine, changed_forms: set[str], *, has_all_models: bool) -> None:
        self.engine = engine
        self.changed_forms = changed_forms
        self.has_all_models = has_all_models

    def may_read(self, name: str) -> bool:
        """Return whether any expression may read a variable or call a function. In doubt, one may."""
        return self._words.issuperset(re.findall(r"\w+", name))

    @cached_property
    def _words(self) -> set[str]:
        state = self.engine.state
        files = {state.processes.read_row(key).xml for key in state.processes}
        files |= {resource.content for resource in state.resources.decisions.values()}
        words: set[str] = set()
        for file in files:
            for node in document.parse_xml(file).iter():
                texts = [text for attribute, text in node.attrib.items() if attribute not in ("id", "name")]
                words.update(re.findall(r"\w+", " ".join([node.text or "", *texts])))
        return words


def predict(versions: NewVersions, script: Script, deadline: float) -> Prediction:
    """Return the verdict. After `OverBudget` or `OutOfTime`, the engine takes no further command."""
    forecast = _Forecast(versions, script, deadline)
    try:
        with CHANCE.repeating(script.seed):
            prediction = forecast.run()
    except _Settled as settled:
        prediction = settled.prediction
    forecast.play.discard()
    return prediction


class _Forecast:
    """Gives each wait its recorded input at its recorded time, until one opens at another time than it did."""

    def __init__(self, versions: NewVersions, script: Script, deadline: float) -> None:
        self.play = Play(versions.engine, deadline, script.places)
        self._versions = versions
        self._script = script
        self._drawn_numbers = CHANCE.drawn_numbers
        self._read_keys = CHANCE.read_keys
        # How often the recorded instance has gone each way, minus how often this one has.
        self._ways = Counter(map(_name_way, script.steps))
        self._compared = 0
        # Whether each step so far is the recorded one at the same position.
        self._is_in_step = True
        self._fork: Prediction | None = None
        # The open timers that the recorded instance has had too. They fire when that one's did.
        self._same_timers: set[WaitPlace] = set()
        self._doubtful_jobs: set[WaitPlace] = set()
        # The first step that was done with other variables than it had. Its worker may have set any variable.
        self._doubtful_step: Element | None = None
        self._is_shifted = False

    def run(self) -> Prediction:
        """Return the verdict at the instance's end. Raises `_Settled` before that."""
        script = self._script
        self._start()
        for index, move in enumerate(script.moves):
            self._fire_timers(move.time)
            if self._is_shifted:
                self._go_on_alone(script.moves[index:])
            if self.play.end is not None:
                break
            self._play_move(move)
        if script.cancelled_at is None:
            self._fire_timers(inf)
            if self._is_shifted:
                self._go_on_alone([])
            if self.play.end is None:
                raise self._doubt(_NO_RESULT, self._find_waiting())
        else:
            self._fire_timers(script.cancelled_at)
            if self._is_shifted or (self.play.end is None and any(self._ways.values())):
                raise self._doubt(_OTHER_TIME, self._find_waiting())
        return self._fork or self._find_left_out() or Prediction("same_path")

    def _start(self) -> None:
        script = self._script
        process = self.play.engine.state.latest.get(script.start.process.id)
        if process is None:
            raise self._doubt(_NO_START, None)
        if script.start.event is None:
            start = process.root.start
        else:
            start = next((it for it in process.start_events if it.id == script.start.id), None)
        has_new_form = script.start.event is None and process.start_form_id in self._versions.changed_forms
        if start is None or has_new_form or describe_trigger(start) != describe_trigger(script.start):
            raise self._doubt(_NO_START, script.start)
        if script.has_inexact_id and any(map(self._versions.may_read, _ID_WORDS)):
            raise self._doubt(_BY_ID, None)
        try:
            self.play.start(start, script.variables, script.business_id, script.started_at)
        except CommandRejected as rejection:
            raise self._doubt(f"The start would be refused: {rejection.message}", start) from None
        self._follow()

    def _play_move(self, move: Move) -> None:
        play = self.play
        play.set_time(move.time)
        if move.wait is None:
            scope = next((step for step in play.steps if step.place == move.scope and step.exit is None), None)
            if scope is None:
                raise self._doubt(_NOT_TAKEN, self._find_waiting())
            try:
                play.set_variables(scope, move.answer.variables, is_local=True)
            except CommandRejected:
                raise self._doubt(_NOT_TAKEN, scope.shown) from None
            self._follow()
        elif (wait := play.waits.get(move.wait)) is None:
            # Such an event may be kept, and reach another step. A job's result goes nowhere else.
            if move.answer.action is Action.TRIGGER and not move.wait[1].startswith(Timer.__name__):
                raise self._doubt(_NOT_TAKEN, self._find_waiting())
        elif digest_addressed(wait) != move.addressed_variables:
            raise self._doubt(_OTHER_ADDRESS, find_element(wait))
        elif not isinstance(wait, Timer) or move.wait in self._same_timers:
            self._answer(move.wait, wait, move.answer)

    def _fire_timers(self, until: float) -> None:
        """Fire the timers that the recorded instance has not had, as far as the other waits are known."""
        while not self._is_shifted and self.play.end is None:
            own = [(timer.due, place) for place, timer in self.play.list_timers() if self._is_own(place, until)]
            due, place = min(own, default=(inf, None))
            time = min(max(due, self.play.now), until)
            for other, wait in self.play.waits.items():
                # The recorded wait has ended without this input, so nothing is known of the time after that.
                if not isinstance(wait, Timer | Incident) and self._script.questions[other].closed_at < time:
                    raise self._doubt(_NO_RESULT, find_element(wait))
            if place is None or due > until + _RACE_MS:
                return
            timer = self.play.waits[place]
            if abs(due - until) <= _RACE_MS or abs(due - self._find_last_input()) <= _RACE_MS:
                if len(self.play.waits) > 1:
                    raise self._doubt(_OTHER_TIME, find_element(timer))
                if due > until:
                    return
            self.play.set_time(int(due))
            self._answer(place, timer, Answer(Action.TRIGGER))

    def _is_own(self, timer: WaitPlace, time: float) -> bool:
        return timer not in self._same_timers or self._script.questions[timer].closed_at < time

    def _find_last_input(self) -> float:
        return max((move.time for move in self._script.moves if move.time <= self.play.now), default=-inf)

    def _go_on_alone(self, remaining: list[Move]) -> None:
        """Without the recorded times, go on only while a single job or timer is open, so that nothing can race."""
        play = self.play
        is_undisturbed = self._script.cancelled_at is None and all(move.wait for move in remaining)
        may_go_on = is_undisturbed and not any(map(self._versions.may_read, _CLOCK_WORDS))
        answers = {move.wait: move.answer for move in self._script.moves}
        while play.end is None:
            place, wait = next(iter(play.waits.items()), (None, None))
            if place is None or len(play.waits) > 1 or not may_go_on:
                raise self._doubt(_OTHER_TIME, self._find_waiting())
            if isinstance(wait, Timer):
                play.set_time(wait.due)
                self._answer(place, wait, Answer(Action.TRIGGER))
            elif isinstance(wait, Job) and place in answers:
                self._answer(place, wait, answers.pop(place))
            else:
                raise self._doubt(_NO_RESULT if isinstance(wait, Job) else _OTHER_TIME, self._find_waiting())

    def _answer(self, place: WaitPlace, wait: Wait, answer: Answer) -> None:
        if isinstance(wait, Job) and (place in self._doubtful_jobs or self._doubtful_step):
            self._check_doubtful(wait, answer)
        try:
            self.play.answer(wait, answer)
        except CommandRejected as rejection:
            raise self._doubt(f"Its result would be refused: {rejection.message}", find_element(wait)) from None
        self._follow()

    def _check_doubtful(self, job: Job, answer: Answer) -> None:
        """A worker that sees other data may answer otherwise. That is harmless only if no choice depends on it."""
        names = [name for it in (answer.variables, answer.local_variables) for name in split(detach_types(it)[0])]
        may_throw = answer.action is Action.THROW_ERROR or next(list_caught_errors(job.owner), None) is not None
        chooses_elements = job.owner.element.ad_hoc is not None
        if (not job.listener_event and (may_throw or chooses_elements)) or any(map(self._versions.may_read, names)):
            raise self._doubt(_OTHER_INPUT, job.owner.element)
        self._doubtful_step = self._doubtful_step or job.owner.element

    def _follow(self) -> None:
        """Judge what the last input has caused."""
        play = self.play
        if CHANCE.drawn_numbers != self._drawn_numbers:
            raise self._doubt(_BY_CHANCE, None)
        if CHANCE.read_keys != self._read_keys:
            raise self._doubt(BY_KEY, None)
        has_incident = any(isinstance(play.waits[place], Incident) for place in play.opened)
        if self._doubtful_step and (has_incident or any(map(_is_chosen, play.steps[self._compared :]))):
            raise self._doubt(_OTHER_INPUT, self._doubtful_step)
        for position, step in enumerate(play.steps[self._compared :], self._compared):
            self._compare_step(step, position)
        self._compared = len(play.steps)
        for place in play.opened:
            if isinstance(wait := play.waits[place], Incident) and place not in self._script.questions:
                if wait.reason in _NOT_FOUND and not self._versions.has_all_models:
                    raise self._doubt(_NOT_LOADED, wait.owner.element)
                element = play.by_key[wait.owner.key].shown
                raise _Settled(Prediction("new_incident", *_name_place(element), message=wait.message[:1000]))
        for place in play.opened:
            self._compare_question(place, play.waits[place])

    def _compare_step(self, step: Step, position: int) -> None:
        """Note a fork if the recorded instance has gone this way less often, or has chosen otherwise at this moment."""
        way = _name_way(step)
        self._ways[way] -= 1
        is_fork = self._ways[way] < 0
        if self._is_in_step and position < len(self._script.steps):
            recorded = self._script.steps[position]
            self._is_in_step = way == _name_way(recorded)
            # The recorded instance may have gone this way later, as it does out of a loop.
            is_fork |= _is_other_choice(step, recorded)
        if is_fork and self._fork is None:
            self._fork = _describe_fork(step, is_new=True)

    def _compare_question(self, place: WaitPlace, wait: Wait) -> None:
        recorded = self._script.questions.get(place)
        asked = Question.of(self.play, wait)
        is_same = recorded is not None and recorded.request == asked.request
        if isinstance(wait, Timer):
            if is_same:
                self._same_timers.add(place)
            return
        element = find_element(wait)
        if recorded is None:
            raise self._doubt(_NO_RESULT, element)
        if not is_same or (element.job is not None and element.job.form_id in self._versions.changed_forms):
            raise self._doubt(_OTHER_INPUT, element)
        # In Camunda 7, the model may have turned the worker's result into the recorded error.
        if (recorded.context, recorded.failure_rules) != (asked.context, asked.failure_rules):
            if recorded.has_failed:
                raise self._doubt(_OTHER_INPUT, element)
            self._doubtful_jobs.add(place)
        if recorded.is_taken_by_agent and isinstance(wait, Job):
            self.play.give_to_agent(wait)
        self._is_shifted |= recorded.opened_at != asked.opened_at

    def _find_waiting(self) -> Element | None:
        active = (step for step in reversed(self.play.steps) if step.exit is None)
        return next((step.shown for step in active), None)

    def _find_left_out(self) -> Prediction | None:
        left_out: Iterable[Step] = (step for step in self._script.steps if self._ways[_name_way(step)] > 0)
        return next((_describe_fork(step, is_new=False) for step in left_out), None)

    def _doubt(self, reason: str, element: Element | None) -> _Settled:
        """A fork that has come before the doubt is certain."""
        place = _name_place(element) if element else (self._script.start.process.id, "", "")
        return _Settled(self._fork or Prediction("cannot_tell", *place, message=reason))


def _name_way(step: Step) -> tuple[Place, str, str]:
    """Return a step's scope, its element, and where its token has come from. At a join, any token may be the first."""
    has_one_source = step.flow is not None and step.element.behavior is not Behavior.JOIN
    source = step.flow.source.id if step.flow and has_one_source else ""
    return step.parent.place if step.parent else 0, step.element.id, source


def _is_chosen(step: Step) -> bool:
    """Return whether a variable may have decided that a step begins, or will decide how it goes on."""
    element = step.element
    is_behind_choice = step.flow is not None and not step.flow.source.is_unconditional
    return is_behind_choice or element.has_conditions or bool(element.loop or element.ad_hoc)


def _is_other_choice(step: Step, recorded: Step) -> bool:
    """Return whether an element that takes only one flow has led to both steps, which are of different elements."""
    if step.flow is None or recorded.flow is None or step.parent is None or recorded.parent is None:
        return False
    is_same_source = (step.parent.place, step.flow.source.id) == (recorded.parent.place, recorded.flow.source.id)
    takes_one_flow = step.flow.source.is_exclusive and recorded.flow.source.is_exclusive
    return is_same_source and takes_one_flow and step.element.id != recorded.element.id


def _name_place(element: Element) -> tuple[str, str, str]:
    return element.process.id, element.id, name_element(element)


def _describe_fork(step: Step, *, is_new: bool) -> Prediction:
    """Describe the first step that only the new play has, or only the recorded one."""
    name = name_element(step.shown)
    if step.flow is not None:
        fork = step.flow.source
        message = f'It would go on to "{name}".' if is_new else f'It would no longer go on to "{name}".'
    else:
        is_called = step.element.scope is None and step.parent is not None
        fork = step.parent.element if step.parent and is_called else step.shown
        message = f'It would run "{name}" more often.' if is_new else f'It would run "{name}" less often.'
    next_id = step.shown.id if is_new and step.flow is not None else ""
    return Prediction("other_path", *_name_place(fork), next_element_id=next_id, message=message)
