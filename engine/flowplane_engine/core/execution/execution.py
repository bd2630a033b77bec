"""Executes elements step by step until every token is waiting or consumed.

A step evaluates everything before it emits events. A step that fails has therefore changed nothing. It becomes an
incident and is retried once that is resolved. So does a step that a defect ends partway, after its rollback.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, TypeAlias

from flowplane_engine.core.execution import camunda7
from flowplane_engine.core.execution.calls import Calls
from flowplane_engine.core.execution.compensation import Compensations
from flowplane_engine.core.execution.decisions import Decisions
from flowplane_engine.core.execution.finishing import Finisher
from flowplane_engine.core.execution.loops import Loops
from flowplane_engine.core.flow.bindings import choose_task_form
from flowplane_engine.core.flow.command_limits import (
    MAX_EFFORT,
    MAX_STEPS,
    MAX_WRITTEN_BYTES,
    require_room,
)
from flowplane_engine.core.flow.joins import finish_complete_join
from flowplane_engine.core.flow.juel_steps import JuelStep, continue_after, end_interrupted
from flowplane_engine.core.flow.mappings import apply_mappings, read_job_priority, read_job_type, read_retries
from flowplane_engine.core.flow.savepoints import UNEXPECTED_FAILURE, contain, take_savepoint
from flowplane_engine.core.flow.tokens import CannotContinue
from flowplane_engine.core.limits.budgets import StepHeld
from flowplane_engine.core.records.events import (
    IncidentReason,
    JobCreated,
    Step,
    StepPostponed,
)
from flowplane_engine.core.tables.instances import PostponedStep
from flowplane_engine.core.tasks.listeners import end_start_listeners, is_entered_from_within, reset_start, take_step
from flowplane_engine.core.tasks.task_listeners import plan_creation
from flowplane_engine.core.tasks.user_tasks import evaluate_attributes, prepare_headers
from flowplane_engine.core.variables import values
from flowplane_engine.core.waits.backlogs import Portion
from flowplane_engine.core.waits.held_arrivals import CHECKS_AT_ONCE, HeldArrivals
from flowplane_engine.languages.bpmn.graph import Behavior, EventType
from flowplane_engine.languages.bpmn.reading.activities import FORM_KEY_HEADER, NATIVE_USER_TASK_TYPE
from flowplane_engine.languages.feel import Context, EvaluationError, Expression, decode_json, encode_json
from flowplane_engine.languages.feel.lazy_variables import add_variables
from flowplane_engine.languages.variable_json import NO_VARIABLES, merge

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from flowplane_engine.core.execution.ad_hoc import AdHocSubprocesses
    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.records.listening import Listening
    from flowplane_engine.core.tables.instances import ElementInstance
    from flowplane_engine.core.waits.catching import EventCatcher, PlannedWait
    from flowplane_engine.core.waits.conditions import Conditions
    from flowplane_engine.core.waits.messages import MessageBroker
    from flowplane_engine.languages.bpmn.camunda7_settings import Settings
    from flowplane_engine.languages.bpmn.graph import Element

    # The state changes of a step, run after everything is evaluated.
    Action: TypeAlias = Callable[[], None]

# A constant is faster to read than an enum's member.
_BEGIN = Step.BEGIN
_FINISH = Step.FINISH


class Execution:
    """The steps of element instances."""

    def __init__(
        self,
        tokens: Tokens,
        catcher: EventCatcher,
        messages: MessageBroker,
        conditions: Conditions,
        ad_hoc: AdHocSubprocesses,
    ) -> None:
        self.last_process_id = ""
        self._tokens = tokens
        self._state = tokens.state
        self._catcher = catcher
        self._messages = messages
        self._turns = catcher.turns
        self._arrivals = HeldArrivals(tokens, catcher, messages)
        self._conditions = conditions
        self._ad_hoc = ad_hoc
        self._loops = Loops(tokens)
        self._finish = Finisher(tokens, self._loops, ad_hoc, conditions).finish
        self._constants = Context({}, 0)
        self._bytes_of_earlier_commands = 0
        self._effort = 0.0
        self._calls = Calls(tokens)
        self._compensations = Compensations(tokens)
        self._decisions = Decisions(tokens)
        self._planners: dict[Behavior, Callable[[ElementInstance, Element, Context], Action | None]] = {
            Behavior.PASS: self._plan_pass,
            Behavior.CATCH: lambda *_: None,
            Behavior.JOB: self.plan_job,
            # Only an operator enters a joining gateway; a token that arrives there waits in `take_flow`.
            Behavior.JOIN: self._plan_pass,
            Behavior.SCOPE: self._plan_scope,
            Behavior.LOOP: self._loops.plan,
            Behavior.AD_HOC: ad_hoc.plan,
            Behavior.AD_HOC_FLOW: ad_hoc.plan_flow,
            Behavior.CALL: self._calls.plan,
            Behavior.DECIDE: self._decisions.plan_task,
            Behavior.THROW: self._plan_throw,
        }

    def run(self, *, is_due: bool = False) -> None:
        """Run all queued steps and the steps that they queue. `is_due` means that no client has caused them."""
        tokens = self._tokens
        steps = tokens.steps
        instances = self._state.instances
        unchecked = tokens.changes.unchecked
        done = 0
        last_byte = self._bytes_of_earlier_commands + MAX_WRITTEN_BYTES
        last_effort = self._effort + MAX_EFFORT
        budgets = tokens.budgets
        stopped = tokens.budgets.just_stopped
        suspended = self._state.suspended
        watched_bytes = budgets.begin_run(is_due=is_due)
        unfinished = self._messages.backlogs.unfinished
        portion = None
        checks = 0
        first_event = len(tokens.events)
        admitted = tokens.admitted_trees
        # An input that has had its turn moves other trees only through inputs of their own.
        may_be_behind = not admitted and bool(steps or unchecked) and self._turns.may_be_behind()
        while True:
            while steps or unchecked or tokens.ending:
                if tokens.ending:
                    tokens.terminate_ending()
                    continue
                if unchecked:
                    done += self._check_conditions(MAX_STEPS - done, last_effort, may_be_behind=may_be_behind)
                    continue
                instance, step = steps.popleft()
                if instances.get(instance.key) is not instance:
                    continue
                done += 1
                if done > MAX_STEPS or tokens.written_bytes > last_byte or self._effort > last_effort:
                    self._postpone(instance, step)
                    tokens.chains.put_off(instance, self._state.now + budgets.memory_limits.pause_ms)
                    continue
                may_be_held = stopped or (instance.top or instance).tree_size > watched_bytes
                if (suspended and instance.root.key in suspended) or (may_be_held and budgets.holds(instance)):
                    self._postpone(instance, step)
                    continue
                if may_be_behind and instance.root.key not in admitted and not self._turns.admit_step(instance, step):
                    continue
                self.last_process_id = instance.element.process.id
                self._do(instance, step)
                if tokens.contexts:
                    self._effort = tokens.count_effort()
            if tokens.ended_waits:
                self._arrivals.follow_ended_waits()
                continue
            is_settled = not tokens.new_subscriptions and not tokens.released_keys
            if is_settled and tokens.moments:
                tokens.moments.end(tokens.events[first_event:])
                first_event = len(tokens.events)
            if unfinished:
                portion = portion or Portion()
                if self._has_half_left(done, last_byte, last_effort) and self._messages.continue_portion(portion):
                    continue
            if is_settled:
                if self._state.holds:
                    has_room = self._has_half_left(done, last_byte, last_effort)
                    if self._turns.waiting.woken and checks < CHECKS_AT_ONCE and has_room:
                        checks += 1
                        self._arrivals.advance_woken()
                        continue
                    self._turns.end_command()
                elif self._turns.progress.wanted:
                    self._turns.end_command()
                admitted.clear()
                if unfinished:
                    unfinished.clear()
                self._bytes_of_earlier_commands = tokens.written_bytes
                if tokens.chains.current is not None:
                    # Costly steps count as much as the cheap ones that would have taken their place.
                    is_costly = tokens.written_bytes > last_byte or self._effort > last_effort
                    tokens.chains.end_run(MAX_STEPS if is_costly else min(done, MAX_STEPS))
                return
            portion = portion or Portion()
            self._messages.correlate_buffered_messages(portion)

    def _has_half_left(self, done: int, last_byte: int, last_effort: float) -> bool:
        """If an event's steps were postponed, the next event could replace its variables."""
        has_bytes = self._tokens.written_bytes < last_byte - MAX_WRITTEN_BYTES // 2
        return has_bytes and done < MAX_STEPS // 2 and self._effort < last_effort - MAX_EFFORT / 2

    def _check_conditions(self, steps_left: int, last_effort: float, *, may_be_behind: bool) -> int:
        """Check the conditions whose variables have changed, and return how many there were."""
        done = 0
        for subscription in self._conditions.take_unchecked():
            done += 1
            if done > steps_left or self._effort > last_effort or subscription.owner.root.suspension:
                self._conditions.postpone(subscription)
            elif not may_be_behind or self._conditions.admit(subscription):
                self._conditions.check(subscription)
                self._effort = self._tokens.count_effort()
        return done

    def _postpone(self, instance: ElementInstance, step: Step) -> None:
        if not any(isinstance(wait, PostponedStep) and wait.step is step and wait.due for wait in instance.waits):
            due = self._state.now + self._tokens.budgets.memory_limits.pause_ms
            self._tokens.emit(StepPostponed(self._state.next_key(), instance.key, step, due))
            self._turns.steps.keep_moment(instance.waits[-1])

    def _do(self, instance: ElementInstance, step: Step) -> None:
        savepoint = take_savepoint(self._tokens)
        try:
            if (instance.element.listeners or instance.rare_fields) and take_step(self._tokens, instance, step):
                return
            if step is _BEGIN:
                self._begin(instance)
            elif step is _FINISH:
                self._finish(instance)
            else:
                self._continue(instance)
        except CannotContinue as obstacle:
            self._block(instance, step, obstacle.reason, str(obstacle))
        except EvaluationError as failure:
            self._block(instance, step, IncidentReason.EVALUATION, str(failure))
        except StepHeld:
            self._postpone(instance, step)
        except Exception as error:
            if not contain(self._tokens, error, savepoint, "step"):
                raise
            self._effort = self._tokens.count_effort()
            self._block(instance, step, IncidentReason.INTERNAL, UNEXPECTED_FAILURE)

    def _block(self, instance: ElementInstance, step: Step, reason: IncidentReason, message: str) -> None:
        self._tokens.raise_incident(instance, reason, message, step)
        if step is _BEGIN:
            reset_start(self._tokens, instance)

    # Begin ----------------------------------------------------------------------------------------------------------

    def _begin(self, instance: ElementInstance) -> None:
        element = instance.element
        if instance.is_compensating:
            self._compensations.begin_turn(instance)
            return
        if element.camunda7 is not None:
            self._begin_camunda7(instance, element.camunda7)
            return
        context = self._constants
        variables = NO_VARIABLES
        has_listened = instance.rare_fields and instance.listening
        if element.reads_variables:
            if has_listened:
                inputs = element.inputs[element.mapped_inputs :]
            else:
                inputs = element.inputs
            if is_entered_from_within(instance):
                inputs = []
            context = self._tokens.context_of(instance)
            variables = values.encode(apply_mappings(inputs, context))
            require_room(self._tokens, instance, variables)
            # A conditional boundary event may be there to prevent the script, so it is checked first.
            if element.script is not None and element.inputs and not element.has_conditions:
                self._check_script(instance, element.script, variables)
        elif element.catches:
            context = Context({}, self._state.now)
        action = self._planners[element.behavior](instance, element, context)
        waits: Sequence[PlannedWait] = ()
        if element.catches:
            waits = self._catcher.plan_waits(element.catches, context, instance)
        # Evaluation is complete. State changes start here.
        if variables != NO_VARIABLES:
            self._tokens.write(instance.key, variables)
        if action is not None:
            action()
        if has_listened:
            end_start_listeners(self._tokens, instance)
        if waits and instance.key in self._state.instances:
            self._catcher.open_waits(instance, waits)

    def _begin_camunda7(self, instance: ElementInstance, settings: Settings) -> None:
        element = instance.element
        step = JuelStep(self._tokens, instance)
        waits: Sequence[PlannedWait] = ()
        if settings.starts_late or is_entered_from_within(instance):
            waits = self._catcher.plan_waits(element.catches, step.context, instance)
        elif element.catches:
            waits = camunda7.start_with_waits(self._catcher, step, settings)
        else:
            step.start(settings)
        action: Action | None
        if element.call is not None:
            action = camunda7.plan_call(self._tokens, step, settings, self._calls.choose(instance, step.context))
        elif element.behavior is Behavior.THROW and element.event and element.event.type in camunda7.THROWN_TYPES:
            action = camunda7.plan_throw(self._tokens, self._catcher, step, settings)
        else:
            action = self._planners[element.behavior](instance, element, step.context)
        write = step.plan_writes()
        # Evaluation is complete. State changes start here.
        write()
        if action is not None:
            action()
        if waits and instance.key in self._state.instances:
            self._catcher.open_waits(instance, waits)

    def _check_script(self, instance: ElementInstance, script: Expression, inputs: bytes) -> None:
        """Let a script fail before its inputs are written, so that resolving the incident maps them again.

        The element's last step evaluates the script again for its result. That step cannot reuse this value: other
        tokens may change variables in between, and the step may be postponed beyond a restart.
        """
        context = self._tokens.context_of(instance)
        context.variables = add_variables(context.variables, decode_json(inputs))
        script.evaluate(context)

    def _finish_next(self, instance: ElementInstance) -> None:
        self._tokens.steps.append((instance, Step.FINISH))

    def _plan_pass(self, instance: ElementInstance, element: Element, context: Context) -> Action:
        return lambda: self._finish_next(instance)

    def plan_job(self, instance: ElementInstance, element: Element, context: Context) -> Action:
        """Evaluate an element's job, and return what creates it. In a migration, the element is the target."""
        job = element.job
        assert job is not None
        type_ = read_job_type(job.type, context)
        retries = read_retries(job.retries, context)
        priority = read_job_priority(job.priority, context)
        listening = None
        headers = b""
        if job.computed_headers:
            headers = merge(job.headers, evaluate_attributes(job.computed_headers, context))
        if job.form_id and (form := choose_task_form(self._state, element, context)):
            headers = merge(headers or job.headers, encode_json({FORM_KEY_HEADER: str(form.key)}))
        if type_ == NATIVE_USER_TASK_TYPE:
            headers = prepare_headers(headers or job.headers, self._state.now)
            if element.camunda7 is not None:
                headers = camunda7.notify_creation(self._tokens, element.camunda7, context, headers)
            if element.listeners:
                headers, listening = plan_creation(element, headers)
        # The key is given only once the job is created.
        created = JobCreated(0, instance.key, type_, retries, headers, priority=priority)
        return lambda: self._create_job(instance, created, listening)

    def _create_job(self, instance: ElementInstance, created: JobCreated, listening: Listening | None) -> None:
        self._tokens.written_bytes += len(created.type) + len(created.headers)
        created.key = self._state.next_key()
        self._tokens.emit(created)
        if listening is not None:
            self._tokens.listen(instance, listening, Step.CONTINUE)

    def _plan_scope(self, instance: ElementInstance, element: Element, context: Context) -> Action | None:
        start = element.start
        first = instance.first_child
        if first is not None and (first.element is start or first.element in element.process.start_events):
            return lambda: self._finish_start_event(instance, first)
        if instance.entered_children or start is None:
            # The scope's start event is over, or an operator has activated an element inside the scope.
            return None
        return lambda: self._enter_quietly(instance, start)

    def _finish_start_event(self, scope: ElementInstance, start: ElementInstance) -> None:
        if scope.element.event is not None and not start.element.outputs and start.stored_variables != NO_VARIABLES:
            # This part of the payload has waited for the local variables that the input mappings create.
            self._tokens.distribute(scope, start.variables, start.key)
        self._finish_next(start)

    def _enter_quietly(self, parent: ElementInstance, element: Element) -> None:
        self._tokens.enter(parent, element)

    def _plan_throw(self, instance: ElementInstance, element: Element, context: Context) -> Action:
        event = element.event
        assert event is not None
        name = ""
        if event.name.text:
            name = event.name.evaluate(context, "string")
        if event.type is EventType.COMPENSATION:
            return self._compensations.plan(instance, name)
        if event.type is EventType.ERROR and self._catcher.find_catcher(instance, event.type, name) is None:
            raise CannotContinue(IncidentReason.UNCAUGHT_ERROR, f"Nothing catches the error {name!r}.")
        return lambda: self._throw(instance, event.type, name)

    def _throw(self, instance: ElementInstance, type_: EventType, name: str) -> None:
        if type_ is EventType.TERMINATE:
            assert instance.parent is not None
            siblings = [sibling for sibling in instance.parent.children if sibling is not instance]
            problem = end_interrupted(self._tokens, siblings)
            for sibling in siblings:
                self._tokens.terminate(sibling, ends_scope=True)
            if problem:
                continue_after(self._tokens, problem, instance, Step.FINISH)
                return
        elif type_ is EventType.SIGNAL:
            self._catcher.throw_signal(instance, name, instance.variables)
        else:
            self._catcher.propagate(instance, type_, name, instance.variables)
        if instance.key in self._state.instances:
            self._finish_next(instance)

    # Continue -------------------------------------------------------------------------------------------------------

    def _continue(self, instance: ElementInstance) -> None:
        """Continue after a child ended without passing on a token, or when a join may be complete."""
        element = instance.element
        if element.behavior is Behavior.JOIN:
            finish_complete_join(self._tokens, instance)
        elif element.decision is not None and not instance.is_compensating:
            self._decisions.plan(instance, element, self._tokens.context_of(instance))()
        elif element.ad_hoc is not None and element.body is not None and not instance.is_compensating:
            self._ad_hoc.advance(instance)
        elif instance.is_compensating or element.behavior is not Behavior.LOOP:
            if instance.is_compensating and self._compensations.continue_runs(instance):
                return
            last = instance.last_child
            if last is None:
                self._finish_next(instance)
            elif last.is_compensating:
                # Activities that take turns are compensated in the reverse order of their completion.
                self._tokens.steps.append((last, Step.BEGIN))
        else:
            self._loops.advance(instance)
