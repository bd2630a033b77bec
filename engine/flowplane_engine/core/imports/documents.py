"""A running instance as Camunda 7's REST API shows it. The members have that API's names, and others are ignored."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING, Annotated, Any, Final, TypeAlias

import msgspec

from flowplane_engine.core.rejections import CommandRejected, RejectionCode

if TYPE_CHECKING:
    from collections.abc import Iterator

# The id of a multi-instance activity as a whole ends with this.
LOOP_SUFFIX: Final = "#multiInstanceBody"

_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
_NULL: Final = msgspec.Raw(b"null")
_Name: TypeAlias = Annotated[str, msgspec.Meta(max_length=255)]
_Count: TypeAlias = Annotated[int, msgspec.Meta(ge=0, le=2**31 - 1)]


class CannotMove(CommandRejected):
    """An instance or a model would not go on here as it does in the source."""

    def __init__(self, reason: str) -> None:
        super().__init__(RejectionCode.INVALID_STATE, reason)


class _Row(msgspec.Struct, rename="camel"):
    pass


class Transition(_Row):
    """A token that waits for an asynchronous job, or what is left of a loop's finished item."""

    id: str
    activity_id: str
    execution_id: str


class Activity(_Row):
    """An active activity instance."""

    id: str
    activity_id: str
    execution_ids: list[str]
    child_activity_instances: list[Activity] = []
    child_transition_instances: list[Transition] = []


class PastActivity(_Row):
    """The history of an activity instance."""

    id: str
    activity_id: str
    start_time: str
    end_time: str | None = None
    parent_activity_instance_id: str | None = None
    called_process_instance_id: str | None = None


class IdentityLink(_Row):
    """A user's or a group's part in a task."""

    type: str | None = None
    user_id: str | None = None
    group_id: str | None = None


class FormReference(_Row):
    """The linked form of a user task. It has a `version` if it is bound to a number."""

    version: int | None = None


class UserTask(_Row):
    """An open user task. The importer adds the last two members."""

    id: str
    execution_id: str
    task_definition_key: str
    created: str
    priority: int
    name: str | None = None
    description: str | None = None
    assignee: str | None = None
    owner: str | None = None
    due: str | None = None
    follow_up: str | None = None
    form_key: str | None = None
    camunda_form_ref: FormReference | None = None
    delegation_state: str | None = None
    attachment: bool | None = None
    comment: bool | None = None
    identity_links: list[IdentityLink] = []
    has_subtasks: bool = False


class ExternalTask(_Row):
    """An open external task. The importer adds its `error_details`."""

    id: str
    execution_id: str
    activity_id: str
    topic_name: _Name
    priority: int = 0
    retries: _Count | None = None
    worker_id: _Name | None = None
    lock_expiration_time: str | None = None
    create_time: str | None = None
    error_message: str | None = None
    error_details: str | None = None


class Job(_Row):
    """A timer or an asynchronous continuation. The importer adds the last three members from its job definition."""

    id: str
    retries: _Count
    execution_id: str | None = None
    due_date: str | None = None
    create_time: str | None = None
    exception_message: str | None = None
    activity_id: str | None = None
    job_type: str = ""
    job_configuration: str | None = None


class Subscription(_Row):
    """A wait for a message, a signal, a condition or a compensation."""

    event_type: str
    execution_id: str
    activity_id: str
    created_date: str
    event_name: _Name | None = None


class Incident(_Row):
    """An open incident. `configuration` names its job or external task."""

    id: str
    incident_type: str
    cause_incident_id: str | None = None
    configuration: str | None = None


class Variable(_Row):
    """A variable.

    Attributes:
        deserialized: for a Java collection, the whole response that has it as JSON. The importer adds this, and
            `convert_variables` puts each converted value here.
        refusal: why an Object cannot move. `convert_variables` adds this.
    """

    name: str
    type: str
    execution_id: str
    value: msgspec.Raw = _NULL
    value_info: dict[str, Any] | None = None
    activity_instance_id: str | None = None
    task_id: str | None = None
    error_message: str | None = None
    deserialized: str | None = None
    refusal: str = ""


class Instance(_Row):
    """A process instance with all its rows.

    Attributes:
        suspended: before the import began.
        loop_counters: the `loopCounter` that each item of a loop sees, by the id of its activity instance.
        history: empty if the source keeps none, or if the other rows say enough.
    """

    id: str
    definition_id: str
    activities: Activity
    business_key: _Name | None = None
    case_instance_id: str | None = None
    suspended: bool = False
    start_time: str | None = None
    variables: list[Variable] = []
    tasks: list[UserTask] = []
    external_tasks: list[ExternalTask] = []
    jobs: list[Job] = []
    subscriptions: list[Subscription] = []
    incidents: list[Incident] = []
    loop_counters: dict[str, Any] = {}
    history: list[PastActivity] = []
    called: list[Instance] = []

    def walk(self) -> Iterator[Instance]:
        """Yield this instance and all that it has called."""
        yield self
        for called in self.called:
            yield from called.walk()

    def list_ids(self) -> Iterator[str]:
        """Yield the ids that the tree keeps."""
        for instance in self.walk():
            yield instance.id
            yield from (task.id for task in instance.tasks)
            yield from (task.id for task in instance.external_tasks)


def read_time(text: str) -> int:
    """Return one of the source's times in ms since 1970. Raises `CannotMove`."""
    try:
        return max((datetime.fromisoformat(text) - _EPOCH) // timedelta(milliseconds=1), 1)
    except ValueError, TypeError:
        advice = "Give the source's REST API its default date format, which has the time zone."
        raise CannotMove(f"The time {text[:100]!r} cannot be read. {advice}") from None
