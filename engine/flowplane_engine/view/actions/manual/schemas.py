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

    definition_key: Annotated[Key | None, about("The version to start. Give this or `process_id`.")] = None
    process_id: Annotated[str, about("Starts the latest version of this process.")] = ""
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

    name: Annotated[_Name, about("The name that the model's events wait for.")]


class MessageToPublish(SignalToBroadcast, kw_only=True):
    """A message."""

    correlation_key: Annotated[
        str,
        msgspec.Meta(max_length=1000),
        about("Selects the instances that wait with exactly this key.", blank=True, exact=True),
    ] = ""
    time_to_live_seconds: Annotated[
        int, msgspec.Meta(ge=0, le=365 * 86400), about("How long it is kept for later instances. 0 by default.")
    ] = 0
    business_key: Annotated[
        str,
        msgspec.Meta(max_length=256),
        about(
            "A started instance gets it as its `businessId`, and a waiting one must have it.",
            blank=True,
            since="1.10.0",
        ),
    ] = ""


class StepFailure(Repeatable, kw_only=True):
    """A job's failure."""

    message: Annotated[_Reason, about("Why the job has failed. An incident shows it.")] = ""
    retries: Annotated[int, msgspec.Meta(ge=0, le=1000), about("The default, 0, raises an incident.")] = 0


class StepError(StepResult, kw_only=True):
    """A BPMN error."""

    code: Annotated[_Name, about("Selects the error event that catches it.")]
    message: Annotated[_Reason, about("What has gone wrong, for people.")] = ""


class AwaitedQuery(Input, kw_only=True):
    """A message that is about to be published."""

    name: Annotated[str, about("The message's name.")] = ""


class NearMatch(TypedDict):
    """A correlation key that was sent, and a similar or equal one that an instance waits with."""

    sent: Annotated[str, about("The correlation key of a published message.")]
    awaited: Annotated[str, about("The similar or equal key with which an instance waits.")]


class AwaitedEvents(TypedDict):
    """The first names that anything waits for, and the first keys for one message."""

    message_names: Annotated[list[str], about("The messages for which something waits.")]
    signal_names: Annotated[list[str], about("The signals for which something waits.")]
    correlation_keys: Annotated[list[str], about("The keys with which instances wait for the requested message.")]
    near_matches: Annotated[list[NearMatch], about("Keys that were sent, and that resemble an awaited one.")]


class AffectedInstance(TypedDict):
    """The instance that was started or continued."""

    instance_key: Annotated[str, about("The process instance that was started or continued.")]


class ReachedInstances(TypedDict):
    """The first instances that a message or a signal has started or continued."""

    instance_keys: Annotated[list[str] | None, about("Null if the history cannot tell.")]


class StartEvent(TypedDict):
    """One way to start a process."""

    kind: Annotated[str, about("`none`, `message`, `signal`, `timer` or `conditional`.")]
    element_id: Annotated[str, about("The element's id in its model.")]
    element_name: Annotated[str, about("The element's name, for people.")]
    name: Annotated[str, about("That of the message or signal.")]


class StartOptions(TypedDict):
    """How a version starts."""

    process_id: Annotated[str, about("The process's id in its model.")]
    version: Annotated[int, about("The number of the process's version.")]
    start_events: Annotated[list[StartEvent], about("The ways in which this version can start.")]
    form: Annotated[ModelForm, about("What a person fills in to start it.")]
    variable_names: Annotated[list[str], about("What the model and its decisions read, and do not write.")]


class WaitingStep(TypedDict):
    """Something that an instance waits for."""

    key: Annotated[str, about("Identifies the job, timer or subscription in the routes that continue it.")]
    kind: Annotated[str, about("`job`, `user_task`, `message`, `signal`, `timer` or `condition`.")]
    instance_key: Annotated[str, about("The instance that waits, which may be a called one.")]
    element_key: Annotated[str, about("The key of the element instance, which is one pass through the element.")]
    definition_key: Annotated[str, about("The key of the process's version.")]
    process_name: Annotated[str, about("The process's name, for people.")]
    element_id: Annotated[str, about("The element's id in its model.")]
    element_name: Annotated[str, about("The element's name, for people.")]
    owner_name: Annotated[str | None, about("The activity, gateway or scope at which an event can occur.")]
    name: Annotated[str, about("What it waits for, such as the job's type or the message's name.")]
    correlation_key: Annotated[str | None, about("The correlation key that a message must have. Null for other waits.")]
    state: Annotated[
        str | None, about("A job's state, such as `ready`. A timer or event is `held` while it must wait its turn.")
    ]
    due_at: Annotated[
        datetime | None, about("When a timer fires, or when a job next changes by itself. Otherwise null.")
    ]
    worker: Annotated[str | None, about("The worker that took the job last. Null if none has.")]
    listener_event: Annotated[str | None, about("The event of the listener whose job this is. Null for any other.")]


class WaitingStepDetail(WaitingStep):
    """A waiting step, with suggestions from its model."""

    variable_names: Annotated[
        list[str], about("Up to 20 variables that the model reads and does not write, as suggestions.")
    ]
    error_codes: Annotated[list[str], about("Up to 20 codes of the BPMN errors in the model's file.")]


class WaitingSteps(TypedDict):
    """The first waits of an instance and of those that it has called."""

    items: Annotated[list[WaitingStep], about("What the instance and those that it has called wait for.")]
    has_more: Annotated[bool, about("True if further waits are left out.")]


class WaitRelease(Input, kw_only=True):
    """The timers or backlogs to release, among those that show as waiting for another partition."""

    process_id: Annotated[_Name, about("The process whose timers or backlogs are released.")]
    element_id: Annotated[
        str, msgspec.Meta(max_length=1000), about("Only those of the problem at this element.", blank=True)
    ] = ""
    dry_run: Annotated[bool, about("If true, only count them.", in_query=True)] = False


class ReleasedWaits(TypedDict):
    """What a release has done."""

    count: Annotated[int, about("How many were released, or would be.")]
    remaining_count: Annotated[int, about("How many still wait. Repeat the request to release them.")]
    silent_cells: Annotated[list[int], about("The cells that have not answered. The counts leave them out.")]


class SampleShop(TypedDict):
    """The sample shop."""

    is_present: Annotated[bool, about("Whether the cluster has any of the sample's models, instances or its monitor.")]
    process_id: Annotated[str, about("The sample's main process.")]
    monitor_id: Annotated[str | None, about("The sample's monitor. Null if it has none.")]
