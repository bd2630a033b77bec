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

    name: str
    value: Annotated[str | None, about("JSON text. Null if the value, or whether there was one, is not known.")]
    size: int | None
    is_cut_off: bool
    is_local: bool
    element_name: str


class VariableChange(PastVariable):
    """A value that was written."""

    changed_at: datetime
    before: Annotated[PastVariable | None, about("Null if the variable is new in its scope.")]


class ElementVariables(TypedDict):
    """What a step has seen and written. Each list has at most 200 items, and long values may be cut off."""

    inputs: Annotated[list[PastVariable], about("All that it saw when it began, with its input mappings.")]
    outputs: list[VariableChange]
    client_changes: Annotated[list[VariableChange], about("What repairs and clients have set while it was open.")]
    omitted_count: int
    is_complete: Annotated[bool, about("False if the history may lack some of the changes.")]


class JobAttempt(TypedDict):
    """One run of a job."""

    number: Annotated[int | None, about("Null if no worker had the job.")]
    listener_event: str | None
    outcome: Annotated[
        str, about("`running`, `completed`, `failed`, `error`, `released` (no answer), `interrupted` or `unknown`.")
    ]
    worker: str | None
    started_at: datetime | None
    ended_at: datetime | None
    retries: int | None
    message: str | None


class PastIncident(TypedDict):
    """An incident, which may have ended."""

    message: str
    raised_at: datetime
    ended_at: datetime | None


class ElementSetting(TypedDict):
    """One thing that the model says about an element."""

    name: str
    value: str


class ElementDetail(Element):
    """A step, and the path of its instance when it began."""

    number: int
    definition_key: str
    is_path_known: Annotated[bool, about("False if the history may lack earlier steps.")]
    elements: dict[str, InstanceElement]
    taken_flows: list[str]
    settings: Annotated[list[ElementSetting], about("Empty without `variables:read`: a model may hold values.")]
    variables: Annotated[ElementVariables | None, about("Null without `variables:read`.")]
    job_attempts: list[JobAttempt]
    unknown_attempt_count: int
    incidents: list[PastIncident]
    interventions: list[Intervention]


class FirstVariables(TypedDict):
    """The variables that an instance has started with."""

    document: Annotated[str, about("An object, as JSON text.")]
    is_complete: Annotated[bool, about("False if some are no longer known, and left out.")]
