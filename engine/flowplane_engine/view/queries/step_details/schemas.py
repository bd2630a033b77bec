"""The requests and responses about an instance's past."""

from datetime import datetime
from typing import Annotated, TypedDict

from flowplane_engine.protocol.types import Input, Key, about
from flowplane_engine.view.queries.schemas import Element, InstanceElement, Intervention


class ElementQuery(Input, kw_only=True):
    """Which step is wanted. Give at most one parameter; the default is the latest step."""

    number: Annotated[Key, about("Its place in the timeline.", format=None, minimum=1, maximum=None)] | None = None
    element_key: Annotated[Key, about("Its key in the timeline.")] | None = None
    element_id: Annotated[str, about("The latest step at this element.")] = ""


class PastVariable(TypedDict):
    """A variable in one scope, as it was."""

    name: Annotated[str, about("The variable's name, as expressions write it.")]
    value: Annotated[str | None, about("JSON text. Null if the value, or whether there was one, is not known.")]
    size: Annotated[int | None, about("The length of the whole value, in bytes. Null if that is not known.")]
    is_cut_off: Annotated[bool, about("If true, `value` is only the beginning of the value.")]
    is_local: Annotated[bool, about("False if the variable is in the instance's own scope.")]
    element_name: Annotated[str, about("The name of the element that is its scope.")]


class VariableChange(PastVariable):
    """A value that was written."""

    changed_at: Annotated[datetime, about("When the value was written.")]
    before: Annotated[PastVariable | None, about("Null if the variable is new in its scope.")]


class ElementVariables(TypedDict):
    """What a step has seen and written. Each list has at most 200 items, and long values may be cut off."""

    inputs: Annotated[list[PastVariable], about("All that it saw when it began, with its input mappings.")]
    outputs: Annotated[list[VariableChange], about("What the step has written.")]
    client_changes: Annotated[list[VariableChange], about("What repairs and clients have set while it was open.")]
    omitted_count: Annotated[int, about("How many items the three lists leave out together.")]
    is_complete: Annotated[bool, about("False if the history may lack some of the changes.")]


class JobAttempt(TypedDict):
    """One run of a job."""

    number: Annotated[int | None, about("Null if no worker had the job.")]
    listener_event: Annotated[str | None, about("The event of the listener whose job this is. Null for any other.")]
    outcome: Annotated[
        str, about("`running`, `completed`, `failed`, `error`, `released` (no answer), `interrupted` or `unknown`.")
    ]
    worker: Annotated[str | None, about("Who had the job. Null if that is not known.")]
    started_at: Annotated[datetime | None, about("When the worker took the job. Null if that is not known.")]
    ended_at: Annotated[datetime | None, about("When the run ended. Null while it lasts, or if that is not known.")]
    retries: Annotated[int | None, about("How many attempts the job had left afterwards. Null if that is not known.")]
    message: Annotated[str | None, about("What the worker has said about a failure or an error. Otherwise null.")]


class PastIncident(TypedDict):
    """An incident, which may have ended."""

    message: Annotated[str, about("What has failed, for people. It can quote the value of a variable.")]
    raised_at: Annotated[datetime, about("When the engine opened the incident.")]
    ended_at: Annotated[datetime | None, about("When it was resolved, or its element ended. Null while it is open.")]


class ElementSetting(TypedDict):
    """One thing that the model says about an element."""

    name: Annotated[str, about("Which setting it is, for people.")]
    value: Annotated[str, about("What the model says for it.")]


class ElementDetail(Element):
    """A step, and the path of its instance when it began."""

    number: Annotated[int, about("The step's place in the instance's timeline, from 1 on.")]
    definition_key: Annotated[str, about("The key of the process's version on which the step ran.")]
    is_path_known: Annotated[bool, about("False if the history may lack earlier steps.")]
    elements: Annotated[
        dict[str, InstanceElement],
        about("The tokens at each element that the instance had reached, by the element's id."),
    ]
    taken_flows: Annotated[list[str], about("The ids of the sequence flows that the instance had passed.")]
    settings: Annotated[list[ElementSetting], about("Empty without `variables:read`: a model may hold values.")]
    variables: Annotated[ElementVariables | None, about("Null without `variables:read`.")]
    job_attempts: Annotated[list[JobAttempt], about("The runs of its jobs, the earliest first.")]
    unknown_attempt_count: Annotated[int, about("How many further runs the history lacks.")]
    incidents: Annotated[list[PastIncident], about("Its latest 20 incidents, the earliest first.")]
    interventions: Annotated[
        list[Intervention], about("Who has done what to the step, such as a repair, the oldest first.")
    ]


class FirstVariables(TypedDict):
    """The variables that an instance has started with."""

    document: Annotated[str, about("An object, as JSON text.")]
    is_complete: Annotated[bool, about("False if some are no longer known, and left out.")]
