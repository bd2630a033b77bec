"""The requests and responses about repairs."""

from datetime import datetime
from typing import Annotated, Final, Literal, NotRequired, TypedDict

import msgspec

from flowplane_engine.previews.schemas import ElementChange
from flowplane_engine.protocol.migrations import MigrationPreview
from flowplane_engine.protocol.types import ANY_OF, Before, From, Input, Key, PageQuery, about
from flowplane_engine.view.actions.repairs.actions import AnyAction
from flowplane_engine.view.queries.parameters import InstanceQuery, InstanceState
from flowplane_engine.view.queries.schemas import Instance

MAX_INSTANCES: Final = 100_000


class InstanceFilter(InstanceQuery, kw_only=True):
    """Which instances are meant. All conditions have to match."""

    state: Annotated[Literal["", InstanceState], about("Takes only the instances in this state.")] = ""
    include_callers: Annotated[
        bool,
        about("If true, `state` and `message` also match by the problems of called instances.", since="1.8.0"),
    ] = False
    # A request with one of these is refused.
    limit: Annotated[int, about(internal=True)] = 0
    cursor: Annotated[str, about(internal=True)] = ""
    order: Annotated[Literal["asc", "desc"] | None, about(internal=True)] = None


class NewRepair(Input, kw_only=True):
    """A repair of either the listed instances, or the running ones that match a filter."""

    action: Annotated[
        AnyAction,
        about("What a repair does to each instance. A member that its type does not use is refused."),
        about(title="RepairAction"),
    ]
    instances: (
        Annotated[
            list[Key],
            msgspec.Meta(min_length=1, max_length=MAX_INSTANCES),
            about("The keys of the instances to repair. Give this or `filter`."),
        ]
        | None
    ) = None
    filter: Annotated[
        InstanceFilter | None, about("Selects the running instances to repair. Give this or `instances`.")
    ] = None
    max_instances: Annotated[
        Key,
        about("If more instances match, nothing is repaired. Use a dry run's count."),
        about(format=None, minimum=1, maximum=None),
    ] = MAX_INSTANCES
    preview_id: Annotated[
        str | None, about("From a dry run. The repair takes only instances that it has counted.", nullable=True)
    ] = None
    dry_run: Annotated[
        bool, about("If true, only return the count, the parsed conditions and sample instances.", in_query=True)
    ] = False
    requested_by: Annotated[str, msgspec.Meta(max_length=300), about(internal=True)] = ""


class RepairQuery(PageQuery, kw_only=True):
    """Filters for repairs."""

    created_after: From | None = None
    created_before: Before | None = None


class OutcomeQuery(PageQuery, kw_only=True):
    """Filters for the instances of a repair."""

    state: Annotated[list[Literal["pending", "succeeded", "failed", "skipped"]], ANY_OF] = []


class Repair(TypedDict):
    """A repair, and how far it has come."""

    id: Annotated[int, about("Identifies the repair in the routes that follow or stop it.")]
    type: Annotated[str, about("What it does to each instance: the `type` of its action.")]
    state: Annotated[str, about("`running`, `suspended`, `stopped` or `done`.")]
    requested_by: Annotated[str, about("Who started it. Flowplane gives the member or credential.")]
    created_at: Annotated[datetime, about("When the repair was requested.")]
    stopped_at: Annotated[datetime | None, about("When somebody stopped it. Null if nobody has.")]
    pending_count: Annotated[int, about("The instances that it has yet to finish.")]
    succeeded_count: Annotated[int, about("The instances on which its action was carried out.")]
    failed_count: Annotated[int, about("The instances for which its action has failed.")]
    skipped_count: Annotated[int, about("The instances that it has left unchanged, such as after a stop.")]


class Outcome(TypedDict):
    """What a repair has done to one instance."""

    instance_key: Annotated[str, about("The instance that the repair has selected.")]
    business_key: NotRequired[Annotated[str | None, about("Needs `variables:read` and the engine 1.8.0.")]]
    state: Annotated[str, about("`pending`, `succeeded`, `failed` or `skipped`.")]
    message: Annotated[str | None, about("Why it has failed or was skipped, for people. It may be null.")]


class Condition(TypedDict):
    """How a condition on a variable was read."""

    name: Annotated[str, about("The variable that the condition tests.")]
    operator: Annotated[str, about("How the variable is compared, such as `=`.")]
    value: Annotated[str, about("What the variable is compared with.")]
    types: Annotated[list[str], about("The kinds of value that can match, such as `number`.")]


class SampleVariable(TypedDict):
    """The start of a value that a condition tests."""

    name: Annotated[str, about("The variable that a condition tests.")]
    value: Annotated[str, about("The beginning of what the instance has in it.")]


class Sample(Instance):
    """An instance that would be repaired."""

    variables: Annotated[list[SampleVariable], about("The values that the filter's conditions test.")]


class ValueChange(TypedDict):
    """A variable before and after a repair."""

    name: Annotated[str, about("The variable's name, as expressions write it.")]
    old_value: Annotated[str | None, about("As JSON. Null if the variable is not set.")]
    new_value: Annotated[str | None, about("As JSON. Null if its expression gives no value.")]
    is_cut_off: Annotated[bool, about("One of the two is only the beginning of its value.")]
    lost_type: NotRequired[Annotated[str, about("Its type in Camunda 7, if the new value would have another one.")]]


class InstanceChange(TypedDict):
    """What a repair would do to the variables of one instance."""

    instance_key: Annotated[str, about("The instance whose variables would change.")]
    business_key: Annotated[
        str | None, about("The instance's business key, such as an order number. Null if none is known.")
    ]
    version: Annotated[str | None, about("Stands for the old values. Give it in the action's `expected_versions`.")]
    variables: Annotated[list[ValueChange], about("The old and the new value of each.")]
    problem: Annotated[str | None, about("Why the instance would stay unchanged, or could not be read.")]


class MigrationSource(TypedDict):
    """A version from which instances would migrate."""

    definition_key: Annotated[str, about("The key of the process's version.")]
    count: Annotated[int, about("How many of the selected instances run on it.")]


class BatchMigrationPreview(MigrationPreview):
    """What a migration would do to the selected instances that run on another version than its target."""

    sources: Annotated[list[MigrationSource], about("The version with the most instances comes first.")]
    changes: Annotated[list[ElementChange], about("From the first source to the target, within one process.")]
    has_more_changes: Annotated[bool, about("True if `changes` may lack further differences.")]


class MissingWorker(TypedDict):
    """A job type for which no worker has asked in the last minute."""

    job_type: Annotated[str, about("The job type, as the models write it.")]
    job_count: Annotated[int, about("How many jobs of this type would be retried.")]


class MovedTimer(TypedDict):
    """A timer's due time before and after a move."""

    instance_key: Annotated[str, about("The process instance to which it belongs.")]
    due_at: Annotated[datetime, about("When the timer fires without the move.")]
    new_due_at: Annotated[datetime, about("If this has passed, the timer is due at once.")]


class DryRun(TypedDict):
    """What a repair would do."""

    instance_count: Annotated[int, about("How many instances the repair would take.")]
    preview_id: Annotated[
        str | None, about("Send it with the repair, which then takes only the instances counted here.")
    ]
    conditions: Annotated[list[Condition], about("How the filter's conditions on variables were read.")]
    warnings: NotRequired[Annotated[list[str], about("What to know before you go on, for people.")]]
    samples: Annotated[list[Sample], about("A few of the instances that the repair would take.")]
    missing_workers: NotRequired[Annotated[list[MissingWorker], about("For `retry`, since the engine 1.8.0.")]]
    timers: NotRequired[Annotated[list[MovedTimer], about("For `move_timer`: the earliest timer of each sample.")]]
    overdue_timer_count: NotRequired[
        Annotated[
            int,
            about("For `resume`, since the engine 1.10.0: the overdue timers that would fire, in the whole trees."),
        ]
    ]
    migration: NotRequired[Annotated[BatchMigrationPreview, about("For `migrate`, since the engine 1.8.0.")]]
    changes: NotRequired[
        Annotated[
            list[InstanceChange],
            about("Up to 100 instances, if the action writes variables. Needs `variables:read` and the engine 1.8.0."),
        ]
    ]
