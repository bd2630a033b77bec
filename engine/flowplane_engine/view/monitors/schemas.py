"""The requests and responses about monitors and their cases."""

from collections.abc import Sequence
from datetime import datetime
from typing import Annotated, Literal, NotRequired, TypeAlias, TypedDict

from flowplane_engine.protocol.types import Attributed, Input, Key, Page, PageQuery, Tagged, about
from flowplane_engine.view.monitors.definition import Definition

EndSource: TypeAlias = Literal["given", "model", "guess"]


# A stored definition may have members of a later release, and a request may not.
class MonitorDefinition(Definition, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """Which events and instances make one process, and where they have their business key."""


class CaseQuery(PageQuery, kw_only=True):
    """Filters for a monitor's cases."""

    key: Annotated[str, about("The exact business key.", exact=True)] = ""
    activity: Annotated[str, about("The id of an activity that the case has passed.")] = ""
    last_activity: Annotated[str, about("The id of the activity of its last step.")] = ""
    variant: Annotated[Key, about("The id of its variant.", type="string", format=None)] | None = None
    stuck: Annotated[bool, about("Only the cases that a stall holds.", enum=["true"])] = False
    stall: Annotated[str, about("The id of a stall that holds it.")] = ""
    has_returns: Annotated[bool, about("Only the cases with a return.", enum=["true"])] = False


class StepQuery(Input, kw_only=True):
    """Which case is meant."""

    key: Annotated[str, about("Its business key, which must be given.", exact=True)]


class MonitorProgress(TypedDict):
    """Whether a monitor has read all events and instances."""

    is_caught_up: Annotated[bool, about("If false, the monitor's figures lack some events or instances.")]
    pending_count: Annotated[int, about("The events and instances that it is known to have left to read.")]
    awaited_cells: NotRequired[
        Annotated[
            list[int],
            about("The cells that do not answer, or whose history is behind. Meanwhile no case counts as stuck."),
        ]
    ]


class LeftOut(TypedDict):
    """What belongs to a monitor, but is in none of its cases."""

    keyless_event_count: Annotated[int, about("The events without a business key.")]
    keyless_instance_count: Annotated[int, about("The instances without one.")]
    excess_event_count: Annotated[int, about("The events that a limit of the monitor has kept out.")]
    truncated_case_count: Annotated[int, about("The cases that lack a step because of a limit.")]


class Totals(TypedDict):
    """How much a monitor has."""

    case_count: Annotated[int, about("How many cases the monitor has, open or complete.")]
    step_count: Annotated[int, about("How many steps all cases have together.")]
    stuck_count: Annotated[int, about("The cases that wait too long, or whose instance is stuck.")]
    last_at: Annotated[datetime | None, about("The time of the latest step. Null without cases.")]
    left_out: Annotated[LeftOut, about("What belongs to the monitor, but is in none of its cases.")]
    progress: Annotated[
        MonitorProgress, about("Whether the monitor has read everything, so that these figures are complete.")
    ]


class Monitor(Totals, Tagged, Attributed):
    """A monitor's definition and figures."""

    id: Annotated[str, about("Identifies the monitor in routes. It cannot change.")]
    name: Annotated[str, about("What the console calls the monitor.")]
    event_key: Annotated[str, about("The attribute or path that holds an event's business key.")]
    variable_key: Annotated[str, about("The variable or path that holds an instance's business key.")]
    created_at: Annotated[datetime, about("When the monitor was added.")]
    event_types: Annotated[
        Sequence[str], about("Patterns for the outside events that count, in which `*` is any text.")
    ]
    event_sources: Annotated[Sequence[str], about("Patterns for the senders of the outside events that count.")]
    processes: Annotated[Sequence[str], about("The ids of the engine's processes whose steps count.")]
    end_activities: Annotated[
        Sequence[str], about("Where a case is complete. If it is empty, the monitor learns that.")
    ]
    includes_own_events: Annotated[bool, about("Whether it also takes what this cluster exports.")]


class Monitors(TypedDict):
    """All monitors of the cluster."""

    items: Annotated[list[Monitor], about("The monitors, each with its figures.")]
    total: Annotated[int, about("How many there are in all.")]


class NamedActivity(TypedDict):
    """Refers to an activity."""

    id: Annotated[str, about("Identifies the activity in edges and filters.")]
    name: Annotated[str, about("The activity's name, for people.")]


class StepActivity(NamedActivity):
    """The activity of a step."""

    kind: Annotated[str, about("Whether it is an outside event, or else the type of its BPMN element.")]


class Activity(StepActivity):
    """An activity, with the counts of its steps."""

    system: Annotated[str, about("The system that has reported most of its steps.")]
    count: Annotated[int, about("How many steps of all cases are this activity.")]
    start_count: Annotated[int, about("The cases whose first step is here.")]
    end_count: Annotated[int, about("The cases whose last step so far is here.")]
    is_end: Annotated[bool, about("Whether a case can be complete here.")]
    end_source: NotRequired[Annotated[EndSource | None, about("How the end is known. From engine 1.8.0 on.")]]
    open_count: NotRequired[Annotated[int, about("The open cases whose last step is here. From engine 1.8.0 on.")]]
    stuck_count: Annotated[int, about("The stuck cases whose last step is here.")]


class GraphEdge(TypedDict):
    """Two activities that directly follow each other."""

    source: Annotated[str, about("The `id` of the earlier activity.")]
    target: Annotated[str, about("The `id` of the activity that follows it.")]
    count: Annotated[int, about("How often cases have gone this way.")]
    mean_ms: Annotated[int, about("The average time between the two steps.")]
    typical_ms: Annotated[int, about("An estimate of the median, accurate to within 19 %.")]


class Return(TypedDict):
    """Cases that have come back to a system from another one."""

    system: Annotated[str, about("The system to which cases have come back.")]
    via: Annotated[str, about("The system from which they have come back.")]
    count: Annotated[int, about("How often that has happened.")]
    case_count: Annotated[int, about("In how many cases that has happened.")]


class Graph(Totals):
    """The process that a monitor's cases show."""

    variant_count: Annotated[int, about("How many different paths the cases have taken.")]
    edge_count: Annotated[int, about("How many edges there are, of which `edges` has at most 1,000.")]
    median_ms: NotRequired[Annotated[int | None, about("The duration of complete cases. From engine 1.8.0 on.")]]
    median_case_count: NotRequired[Annotated[int, about("How many of the latest complete cases the median covers.")]]
    activities: Annotated[list[Activity], about("The kinds of steps, the most frequent first.")]
    edges: Annotated[list[GraphEdge], about("Which activities directly follow each other, the most frequent first.")]
    returns: Annotated[list[Return], about("The 100 most frequent ways in which cases come back to a system.")]


class Variant(TypedDict):
    """The cases with the same activities in the same order."""

    id: Annotated[str, about("Selects its cases as the filter `variant`.")]
    case_count: Annotated[int, about("How many cases have taken exactly this path.")]
    mean_ms: Annotated[int, about("Their average time from the first step to the last.")]
    activities: Annotated[list[NamedActivity], about("The path's steps, in order.")]


class Variants(Page[Variant]):
    """One page of variants, the most frequent first."""

    case_count: Annotated[int, about("How many cases the monitor has, in all variants.")]
    progress: Annotated[
        MonitorProgress, about("Whether the monitor has read everything, so that these figures are complete.")
    ]


class Case(TypedDict):
    """The steps with one business key."""

    key: Annotated[str, about("The business key that its steps share.")]
    variant: Annotated[str, about("The `id` of the path that it has taken so far.")]
    step_count: Annotated[int, about("How many steps it has so far.")]
    return_count: Annotated[int, about("How often it has come back to a system from another one.")]
    first_at: Annotated[datetime, about("The time of its first step.")]
    last_at: Annotated[datetime, about("The time of its latest step.")]
    is_stuck: Annotated[bool, about("Whether it waits too long, or one of its instances is stuck.")]
    is_instance_stuck: NotRequired[Annotated[bool, about("One of its instances is stuck. From engine 1.8.0 on.")]]
    is_truncated: Annotated[bool, about("If true, it lacks a step because of a limit.")]
    last_activity: Annotated[NamedActivity, about("What its latest step was.")]


class Cases(Page[Case]):
    """One page of cases."""

    progress: Annotated[
        MonitorProgress, about("Whether the monitor has read everything, so that these figures are complete.")
    ]


class CaseStep(TypedDict):
    """An outside event or an element in a case."""

    system: Annotated[str, about("The system that has reported the step.")]
    wait_ms: Annotated[int | None, about("The time since the step before.")]
    instance_key: Annotated[str | None, about("The instance that took the step. Null for an outside event.")]
    activity: Annotated[StepActivity, about("What kind of step it was.")]
    time: Annotated[datetime, about("When the step happened.")]
    event_number: Annotated[int | None, about("The outside event's `number`. Null for a step of an instance.")]


class CaseSteps(TypedDict):
    """A case with all its steps."""

    total: Annotated[int, about("How many steps the case has.")]
    case: Annotated[Case, about("The case's figures.")]
    items: Annotated[list[CaseStep], about("Its steps, the earliest first.")]
    progress: Annotated[
        MonitorProgress, about("Whether the monitor has read everything, so that these figures are complete.")
    ]
