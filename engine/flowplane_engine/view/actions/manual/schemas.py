"""The requests and responses of starts, messages, signals and waiting steps."""

from datetime import datetime
from typing import Annotated, Final, TypeAlias, TypedDict

import msgspec

from flowplane_engine.protocol.routes.declaration import Since
from flowplane_engine.protocol.task_forms import ModelForm
from flowplane_engine.protocol.types import Input, Key, about
from flowplane_engine.protocol.variables import FormData, ValidateForm, VariablesInput, read_variables_input

FIRST_RUNS: Final = Since("1.7.0", "starts and continues instances only for its own clients")

_Name: TypeAlias = Annotated[str, msgspec.Meta(min_length=1, max_length=1000), about(exact=True)]
_Reason: TypeAlias = Annotated[str, msgspec.Meta(max_length=4000), about(blank=True)]


class Repeatable(Input, kw_only=True):
    """A body that may be sent twice."""

    request_id: Annotated[
        str,
        msgspec.Meta(max_length=200),
        about(
            "The same request with the same id takes effect once, and a different request is a new one. "
            "A start is remembered for 24 hours, and from engine 1.8.0 on, the others for two days."
        ),
    ] = ""


class StepResult(Repeatable, kw_only=True):
    """Variables for an instance."""

    variables: VariablesInput = msgspec.Raw(b"{}")

    def read_variables(self) -> msgspec.Raw:
        """Return them as an object. Raises `Refused`."""
        return msgspec.Raw(read_variables_input(self.variables))


class InstanceStart(StepResult, kw_only=True):
    """A new instance of a version, or of a process's latest one."""

    definition_key: Key | None = None
    process_id: str = ""
    form_data: FormData = ""
    validate_form: ValidateForm = False
    business_key: Annotated[str, msgspec.Meta(max_length=256), about("Clients see it as `businessId`.", blank=True)] = (
        ""
    )
    start_event: Annotated[
        str, about("With `definition_key`: begin behind this timer or conditional start event.", blank=True)
    ] = ""


class SignalToBroadcast(StepResult, kw_only=True):
    """A signal."""

    name: _Name


class MessageToPublish(SignalToBroadcast, kw_only=True):
    """A message."""

    correlation_key: Annotated[str, msgspec.Meta(max_length=1000), about(blank=True, exact=True)] = ""
    time_to_live_seconds: Annotated[
        int, msgspec.Meta(ge=0, le=365 * 86400), about("How long it is kept for later instances. 0 by default.")
    ] = 0


class StepFailure(Repeatable, kw_only=True):
    """A job's failure."""

    message: _Reason = ""
    retries: Annotated[int, msgspec.Meta(ge=0, le=1000), about("The default, 0, raises an incident.")] = 0


class StepError(StepResult, kw_only=True):
    """A BPMN error."""

    code: _Name
    message: _Reason = ""


class AwaitedQuery(Input, kw_only=True):
    """A message that is about to be published."""

    name: Annotated[str, about("The message's name.")] = ""


class NearMatch(TypedDict):
    """A correlation key that was sent, and a similar or equal one that an instance waits with."""

    sent: str
    awaited: str


class AwaitedEvents(TypedDict):
    """The first names that anything waits for, and the first keys for one message."""

    message_names: list[str]
    signal_names: list[str]
    correlation_keys: list[str]
    near_matches: list[NearMatch]


class AffectedInstance(TypedDict):
    """The instance that was started or continued."""

    instance_key: str


class ReachedInstances(TypedDict):
    """The first instances that a message or a signal has started or continued."""

    instance_keys: Annotated[list[str] | None, about("Null if the history cannot tell.")]


class StartEvent(TypedDict):
    """One way to start a process."""

    kind: Annotated[str, about("`none`, `message`, `signal`, `timer` or `conditional`.")]
    element_id: str
    element_name: str
    name: Annotated[str, about("That of the message or signal.")]


class StartOptions(TypedDict):
    """How a version starts."""

    process_id: str
    version: int
    start_events: list[StartEvent]
    form: ModelForm
    variable_names: Annotated[list[str], about("What the model and its decisions read, and do not write.")]


class WaitingStep(TypedDict):
    """Something that an instance waits for."""

    key: str
    kind: Annotated[str, about("`job`, `user_task`, `message`, `signal`, `timer` or `condition`.")]
    instance_key: str
    element_key: str
    definition_key: str
    process_name: str
    element_id: str
    element_name: str
    owner_name: Annotated[str | None, about("The activity, gateway or scope at which an event can occur.")]
    name: str
    correlation_key: str | None
    state: str | None
    due_at: datetime | None
    worker: str | None
    listener_event: str | None


class WaitingStepDetail(WaitingStep):
    """A waiting step, with suggestions from its model."""

    variable_names: list[str]
    error_codes: list[str]


class WaitingSteps(TypedDict):
    """The first waits of an instance and of those that it has called."""

    items: list[WaitingStep]
    has_more: bool


class WaitRelease(Input, kw_only=True):
    """The timers or backlogs to release, among those that show as waiting for another partition."""

    process_id: _Name
    element_id: Annotated[
        str, msgspec.Meta(max_length=1000), about("Only those of the problem at this element.", blank=True)
    ] = ""
    dry_run: Annotated[bool, about("If true, only count them.", in_query=True)] = False


class ReleasedWaits(TypedDict):
    """What a release has done."""

    count: int
    remaining_count: Annotated[int, about("How many still wait. Repeat the request to release them.")]
    silent_cells: Annotated[list[int], about("The cells that have not answered. The counts leave them out.")]


class SampleShop(TypedDict):
    """The sample shop."""

    is_present: bool
    process_id: str
    monitor_id: str | None
