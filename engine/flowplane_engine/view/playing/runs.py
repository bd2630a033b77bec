"""A test run: plays a person's inputs from the start."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.core.flow.job_results import NO_RESULT, JobResult
from flowplane_engine.core.rejections import CommandRejected
from flowplane_engine.core.tables.instances import Incident, Job, MessageSubscription, SignalSubscription, Timer
from flowplane_engine.core.variables.values import visible_json
from flowplane_engine.languages.bpmn.graph import Process
from flowplane_engine.languages.bpmn.job_kinds import JobKind
from flowplane_engine.languages.feel.chance import CHANCE
from flowplane_engine.languages.forms.results import FormFields
from flowplane_engine.languages.forms.rules import check_submission
from flowplane_engine.languages.variable_json import merge
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.variables import read_variables_input
from flowplane_engine.support.times import SECOND, to_ms
from flowplane_engine.view.playing import run_states
from flowplane_engine.view.playing.play import Action, Answer, OutOfTime, OverBudget, Play, find_element, name_element
from flowplane_engine.view.playing.scratch import Deployment, InvalidFiles

if TYPE_CHECKING:
    from flowplane_engine.core.commands.deployments import Deployed
    from flowplane_engine.core.tables.instances import Wait
    from flowplane_engine.languages.bpmn.graph import Element
    from flowplane_engine.view.playing.jobs import RunJob
    from flowplane_engine.view.playing.schemas import InputOutcome, NewTestRun, RunInput, TestRun
    from flowplane_engine.view.playing.scratch import DraftReader, VersionReader

# The kinds of input that go to a wait, each with the waits that take it.
_RECEIVERS: Final[dict[str, tuple[type[Wait], ...]]] = {
    "complete": (Job,),
    "fail": (Job,),
    "throw_error": (Job,),
    "trigger": (MessageSubscription, SignalSubscription, Timer),
    "resolve": (Incident,),
}
_NO_VARIABLES: Final = "This run sees no cluster variables, because reading them needs variables:read."
_LACKS_MODELS: Final = "The cluster has more models and versions than a run can load, so a call may lack its model."
_OUT_OF_TIME: Final = "It has used up its time. Look for a loop that never ends, or for a costly expression."


class _NotAwaited(Exception):
    """Nothing waits for an input."""


def run(body: NewTestRun, job: RunJob, read_versions: VersionReader, read_draft: DraftReader) -> TestRun:
    """Return where an instance would be after the inputs. Raises `Refused`."""
    _check_inputs(body)
    started_at = to_ms(body.started_at) if body.started_at else job.now
    if started_at <= 0:
        raise Refused("started_at must be after 1970.")
    result = run_states.begin_result(started_at, len(body.inputs))
    deployment = Deployment(read_versions, read_draft if body.uses_drafts else None)
    try:
        deployment.add_files(body)
        if deployment.versions.cluster_variables and not job.may_read_variables:
            deployment.versions.cluster_variables = []
            result["notices"].append(_NO_VARIABLES)
        engine, deployed = deployment.deploy(started_at)
    except InvalidFiles as invalid:
        result["errors"] = invalid.problems
        return result
    if not deployment.versions.is_complete:
        result["notices"].append(_LACKS_MODELS)
    process = _choose_process(deployed, body.process_id)
    run_states.describe_start(result, engine.state, process, deployment.called)
    play = Play(engine, job.deadline)
    try:
        with CHANCE.repeating(started_at):
            _start(play, _choose_start(process, body.start_event), body, result)
            play.advance(play.now)
            for index, given in enumerate(body.inputs):
                result["inputs"][index] = _play_input(play, given)
    except (OverBudget, OutOfTime) as error:
        result["notices"].insert(0, f"The run has stopped. {str(error) or _OUT_OF_TIME}")
        run_states.describe_state(result, play, is_stopped=True)
    else:
        run_states.describe_state(result, play, is_stopped=False)
    return result


def _check_inputs(body: NewTestRun) -> None:
    for number, given in enumerate(body.inputs, 1):
        if given.kind in _RECEIVERS and not given.element_id:
            raise Refused(f"Input {number} needs an element_id.")


def _choose_process(deployed: list[Deployed], process_id: str) -> Process:
    processes = [it.model for it in deployed if isinstance(it.model, Process)]
    for process in processes:
        if process_id in ("", process.id):
            return process
    if not processes:
        raise Refused("A test run starts a process, and the files have none.")
    raise Refused(f"The files have no process {process_id!r}, only: {', '.join(it.id for it in processes[:20])}.")


def _choose_start(process: Process, element_id: str) -> Element:
    starts = run_states.list_starts(process)
    for start in starts:
        if element_id in ("", start.id):
            return start
    raise Refused(f"The process has no start event {element_id!r}, only: {', '.join(it.id for it in starts[:20])}.")


def _start(play: Play, event: Element, body: NewTestRun, result: TestRun) -> None:
    variables = read_variables_input(body.variables)
    started_at = to_ms(result["started_at"])
    try:
        if body.form_data:
            variables = merge(variables, _submit(result["start_form"].schema, variables, body.form_data, started_at))
        play.start(event, variables, body.business_key, started_at)
    except (CommandRejected, ValueError) as error:
        raise Refused(f"The instance cannot start: {_explain(error)}") from None


def _play_input(play: Play, given: RunInput) -> InputOutcome:
    try:
        element = _apply(play, given)
        # A timer for a time that is over fires at once.
        play.advance(play.now)
    except _NotAwaited as reason:
        return {"outcome": "skipped", "element_name": "", "message": str(reason)}
    except (CommandRejected, Refused, ValueError) as error:
        return {"outcome": "refused", "element_name": "", "message": _explain(error)}
    return {"outcome": "played", "element_name": name_element(element) if element else "", "message": ""}


def _apply(play: Play, given: RunInput) -> Element | None:
    """Return the element that an input has reached."""
    if play.end is not None:
        raise _NotAwaited("The instance has ended.")
    variables = read_variables_input(given.variables)
    if given.kind == "wait":
        play.advance(play.now + given.seconds * SECOND)
        return None
    if given.kind == "set_variables":
        return _set_variables(play, given, variables)
    waits = [wait for wait in run_states.list_open(play) if isinstance(wait, _RECEIVERS[given.kind])]
    at_element = [wait for wait in waits if _is_meant(find_element(wait), given)]
    if len(at_element) < given.number:
        raise _NotAwaited(f"Nothing at {given.element_id!r} waits for this.")
    wait = at_element[given.number - 1]
    if isinstance(wait, Timer):
        play.advance(wait.due)
    else:
        play.answer(wait, _make_answer(play, wait, given, variables))
    return find_element(wait)


def _set_variables(play: Play, given: RunInput, variables: bytes) -> Element | None:
    if not given.element_id:
        play.set_variables(play.steps[0], variables, is_local=False)
        return None
    # An event's variables are those of the activity or scope at which it waits.
    waiting = [play.by_key[it.owner.key] for it in run_states.list_open(play) if _is_meant(find_element(it), given)]
    active = [step for step in play.steps if step.exit is None and _is_meant(step.element, given)]
    steps = list(dict.fromkeys(waiting)) or active
    if len(steps) < given.number:
        raise _NotAwaited(f"No token is at {given.element_id!r}.")
    step = steps[given.number - 1]
    play.set_variables(step, variables, is_local=False)
    return step.shown


def _is_meant(element: Element, given: RunInput) -> bool:
    return element.id == given.element_id and given.process_id in ("", element.process.id)


def _make_answer(play: Play, wait: Wait, given: RunInput, variables: bytes) -> Answer:
    result = NO_RESULT
    if isinstance(wait, Job) and wait.kind is JobKind.AD_HOC_SUB_PROCESS:
        result = JobResult(elements=[(it, b"{}") for it in given.activate], is_fulfilled=not given.activate)
    if given.form_data:
        form = run_states.find_task_form(play.engine.state, wait)
        submitted = _submit(form.schema if form else "", visible_json(wait.owner), given.form_data, play.now)
        variables = merge(variables, submitted)
    return Answer(Action[given.kind.upper()], variables, given.code, given.message, result)


def _submit(schema: str, variables: bytes, form_data: str, now: int) -> bytes:
    """Return the variables that a form writes. Raises `ValueError`."""
    if not schema:
        raise ValueError("form_data needs a form, and this step has none.")
    check_submission(schema, variables, form_data.encode(), now)
    fields = FormFields(schema)
    return fields.merge(fields.select_used(variables), form_data.encode())


def _explain(error: Exception) -> str:
    if isinstance(error, Refused):
        return error.detail
    return error.message if isinstance(error, CommandRejected) else str(error)
