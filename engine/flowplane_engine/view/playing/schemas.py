"""The requests and responses of test runs and replays."""

from datetime import datetime
from typing import Annotated, Final, Literal, TypeAlias, TypedDict

import msgspec

from flowplane_engine.previews.schemas import MAX_FILES
from flowplane_engine.protocol.task_forms import ModelForm
from flowplane_engine.protocol.types import Input, about
from flowplane_engine.protocol.variables import FormData, VariablesInput

# In Base64, and with a run's inputs, the files must fit into one request to the view.
MAX_PLAYED_BYTES: Final = 2 * 1024 * 1024
MAX_INPUTS: Final = 500
MAX_REPLAYED: Final = 1000

InputKind: TypeAlias = Literal["complete", "fail", "throw_error", "trigger", "resolve", "set_variables", "wait"]
Verdict: TypeAlias = Literal["same_path", "other_path", "new_incident", "cannot_tell"]
_Id: TypeAlias = Annotated[str, msgspec.Meta(max_length=1000)]
_ProcessId: TypeAlias = Annotated[str, about("The id of the element's process, which may be a called one.")]
_ElementId: TypeAlias = Annotated[str, about("The element's id in its model.")]
_ElementName: TypeAlias = Annotated[str, about("The element's name, for people.")]
_Number: TypeAlias = Annotated[int, about("Tells apart those that are open at the same element, from 1 on.")]


class PlayedFile(Input, kw_only=True):
    """A BPMN, DMN or form file."""

    name: Annotated[str, msgspec.Meta(min_length=1, max_length=255), about("A form's ends in `.form`.")]
    content_base64: Annotated[str, about("The file's bytes, in Base64.", blank=True)]


class PlayedFiles(Input, kw_only=True):
    """Files that are played as if they were deployed together."""

    files: Annotated[
        list[PlayedFile],
        msgspec.Meta(min_length=1, max_length=MAX_FILES),
        about("At most 2 MiB in all.", max_bytes=MAX_PLAYED_BYTES),
    ]
    dialect: Annotated[
        Literal["detect", "camunda7"] | msgspec.UnsetType,
        about("Which files are read as Camunda 7, as in a deployment."),
    ] = msgspec.UNSET


class RunInput(Input, kw_only=True):
    """What a worker, a person, a sender or the clock does in a test run."""

    kind: Annotated[
        InputKind,
        about(
            "`complete`, `fail` and `throw_error` end a job or a user task. `trigger` sends the awaited message or "
            "signal, or moves the clock to a timer. `resolve` retries an incident's step. `set_variables` writes at an "
            "active element, or without one to the instance. `wait` moves the clock by `seconds`."
        ),
    ]
    element_id: Annotated[_Id, about("As in `waits` or `incidents`.", blank=True)] = ""
    process_id: Annotated[_Id, about("Needed only if several processes have that element.", blank=True)] = ""
    number: Annotated[int, msgspec.Meta(ge=1), about("As in `waits` or `incidents`. 1 by default.")] = 1
    variables: VariablesInput = msgspec.Raw(b"{}")
    form_data: FormData = ""
    code: Annotated[_Id, about("For `throw_error`: selects the event that catches it.", blank=True, exact=True)] = ""
    message: Annotated[_Id, about("For `fail` and `throw_error`: what has gone wrong.", blank=True)] = ""
    seconds: Annotated[int, msgspec.Meta(ge=0, le=100 * 366 * 86400), about("For `wait`: how long.")] = 0
    activate: Annotated[
        list[_Id],
        msgspec.Meta(max_length=100),
        about("For the job of an ad hoc subprocess: the ids of the elements to activate. Without any, it ends."),
    ] = []


class NewTestRun(PlayedFiles, kw_only=True):
    """The start of one instance, and all that has happened to it since."""

    process_id: Annotated[_Id, about("By default, the first process of the files.", blank=True)] = ""
    start_event: Annotated[
        _Id, about("An id of `start_events`. By default, the one without a trigger, or else the first.", blank=True)
    ] = ""
    variables: VariablesInput = msgspec.Raw(b"{}")
    form_data: FormData = ""
    business_key: Annotated[str, msgspec.Meta(max_length=256), about("That of the instance.", blank=True)] = ""
    started_at: Annotated[
        datetime | None,
        about("When the virtual clock starts, by default now. With the same time, the same inputs give the same run."),
    ] = None
    uses_drafts: Annotated[
        bool, about("If true, a called model comes from the draft that has it, and only otherwise from the cluster.")
    ] = False
    inputs: Annotated[
        list[RunInput],
        msgspec.Meta(max_length=MAX_INPUTS),
        about("They are played in this order. One for which nothing waits is skipped."),
    ] = []


class FileProblem(TypedDict):
    """Why a file could not be deployed."""

    file_name: Annotated[str, about("The file's name. Empty if the problem concerns no single one.")]
    element_id: Annotated[str, about("The element that it concerns. Empty if it concerns no single one.")]
    message: Annotated[str, about("What is wrong, for people.")]


class RunStart(TypedDict):
    """One way to start the process."""

    kind: Annotated[str, about("`none`, `message`, `signal`, `timer` or `conditional`.")]
    element_id: _ElementId
    element_name: _ElementName


class InputOutcome(TypedDict):
    """What has become of an input."""

    outcome: Annotated[str, about("`played`, `skipped` if nothing has waited for it, or `refused`.")]
    element_name: Annotated[str, about("The name of the element that it has reached. Otherwise empty.")]
    message: Annotated[str, about("Why it was not played. Otherwise empty.")]


class VisitedElement(TypedDict):
    """An element that a token has reached."""

    process_id: _ProcessId
    element_id: _ElementId
    active_count: Annotated[int, about("How many tokens are at it now.")]
    completed_count: Annotated[int, about("How often it has completed.")]
    terminated_count: Annotated[int, about("How often it was interrupted.")]


class TakenFlow(TypedDict):
    """A sequence flow that a token has taken."""

    process_id: _ProcessId
    flow_id: Annotated[str, about("The flow's id in its model.")]


class RunWait(TypedDict):
    """Something that the test run waits for."""

    kind: Annotated[str, about("`job`, `user_task`, `message`, `signal`, `timer` or `condition`.")]
    process_id: _ProcessId
    element_id: _ElementId
    element_name: _ElementName
    number: _Number
    owner_name: Annotated[str | None, about("The activity, gateway or scope at which an event can occur.")]
    name: Annotated[str, about("The job's type, the name of the message or signal, or the condition.")]
    correlation_key: Annotated[str | None, about("The key that a message would need. Null for other waits.")]
    due_at: Annotated[datetime | None, about("When a timer fires. Null for other waits.")]
    listener_event: Annotated[str | None, about("The event of the listener whose job this is. Null for any other.")]
    error_codes: Annotated[list[str], about("The codes of the BPMN errors that an event would catch from this job.")]
    activatable: Annotated[list[str], about("For the job of an ad hoc subprocess: the ids that `activate` takes.")]
    form: Annotated[ModelForm | None, about("What a person fills in. Null unless this is a user task.")]
    form_variables: Annotated[str, about("The JSON text of the variables that this form shows.")]


class RunIncident(TypedDict):
    """An open incident of the test run."""

    process_id: _ProcessId
    element_id: _ElementId
    element_name: _ElementName
    number: _Number
    reason: Annotated[str, about("Its kind, such as `evaluation` or `no_matching_flow`.")]
    message: Annotated[str, about("What is wrong, for people.")]


class RunVariable(TypedDict):
    """A variable of the instance, or of something that is active in it."""

    name: Annotated[str, about("As expressions spell it.")]
    value: Annotated[str, about("Its JSON text.")]
    is_cut_off: Annotated[bool, about("True if `value` is only the start of that text.")]
    scope_name: Annotated[str | None, about("The element or called process that has it. Null for the instance.")]


class UsedModel(TypedDict):
    """A model that the files call, and where it has come from."""

    kind: Annotated[str, about("`process`, `decision` or `form`.")]
    id: Annotated[str, about("The id by which it is called.")]
    draft_id: Annotated[str | None, about("The draft that has it. Null if it is not from a draft.")]
    version: Annotated[int | None, about("Its latest deployed version. Null if it is from a draft, or missing.")]


class TestRun(TypedDict):
    """Where an instance would be after the inputs."""

    state: Annotated[
        str, about("`waiting`, `completed`, `terminated`, `invalid` with `errors`, or `stopped` at a budget.")
    ]
    errors: Annotated[list[FileProblem], about("The problems that would refuse a deployment of the files.")]
    notices: Annotated[list[str], about("Why it has stopped, or what it lacks that a real instance would have.")]
    process_id: Annotated[str, about("The process that has started.")]
    start_events: Annotated[list[RunStart], about("The ways in which it can start.")]
    start_form: Annotated[ModelForm, about("What a person fills in to start it.")]
    started_at: Annotated[datetime, about("When the virtual clock has started. Send it with the next inputs.")]
    clock_at: Annotated[datetime, about("The virtual time after the inputs.")]
    inputs: Annotated[list[InputOutcome], about("One entry for each input of the request.")]
    elements: Annotated[list[VisitedElement], about("The elements that tokens have reached, the first one first.")]
    flows: Annotated[list[TakenFlow], about("The sequence flows that tokens have taken.")]
    waits: Annotated[list[RunWait], about("The first 50. What an incident blocks is left out.")]
    incidents: Annotated[list[RunIncident], about("The first 50 that are open.")]
    variables: Annotated[list[RunVariable], about("The first 200, beginning with those of the instance.")]
    has_more: Annotated[bool, about("True if further waits, incidents or variables are left out.")]
    models: Annotated[list[UsedModel], about("The called models that the files lack.")]


class NewReplay(PlayedFiles, kw_only=True):
    """The files of a deployment."""

    limit: Annotated[
        int, msgspec.Meta(ge=1, le=MAX_REPLAYED), about("How many instances to replay at most. 1,000 by default.")
    ] = MAX_REPLAYED


class ReplaySample(TypedDict):
    """One of the instances that a finding counts."""

    instance_key: Annotated[str, about("The recorded top-level instance.")]
    business_key: Annotated[str | None, about("Its business key. Null if it has none.")]


class ReplayFinding(TypedDict):
    """The instances that have the same verdict at the same element."""

    verdict: Annotated[str, about("`other_path`, `new_incident` or `cannot_tell`.")]
    count: Annotated[int, about("How many instances these are.")]
    process_id: _ProcessId
    element_id: Annotated[str, about("Where the paths part, the incident is, or the doubt begins. It may be empty.")]
    element_name: _ElementName
    next_element_id: Annotated[str, about("For `other_path`: the element that only the new path reaches, or empty.")]
    message: Annotated[str, about("What would happen to the first sample, or why that is not known.")]
    samples: Annotated[list[ReplaySample], about("Up to five, the one that has ended last first.")]


class Replay(TypedDict):
    """What recently ended instances would have done with the files. Each instance has one of the four verdicts."""

    errors: Annotated[list[FileProblem], about("The problems that would refuse the deployment. Then none is played.")]
    summary: Annotated[str, about("The result, for people.")]
    instance_count: Annotated[int, about("How many top-level instances were replayed.")]
    same_path_count: Annotated[int, about("How many would take the same path to their end.")]
    other_path_count: Annotated[int, about("How many would take another path, without a known new incident.")]
    new_incident_count: Annotated[int, about("How many would get an incident that they did not have.")]
    cannot_tell_count: Annotated[int, about("How many show no difference as far as their history can tell.")]
    is_cut_short: Annotated[bool, about("True if the time has run out before `limit` or the last instance.")]
    findings: Annotated[list[ReplayFinding], about("The first 100: incidents, other paths, and then the doubts.")]
