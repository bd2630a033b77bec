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

    is_caught_up: bool
    pending_count: int


class LeftOut(TypedDict):
    """What belongs to a monitor, but is in none of its cases."""

    keyless_event_count: Annotated[int, about("The events without a business key.")]
    keyless_instance_count: Annotated[int, about("The instances without one.")]
    excess_event_count: int
    truncated_case_count: int


class Totals(TypedDict):
    """How much a monitor has."""

    case_count: int
    step_count: int
    stuck_count: int
    last_at: datetime | None
    left_out: LeftOut
    progress: MonitorProgress


class Monitor(Totals, Tagged, Attributed):
    """A monitor's definition and figures."""

    id: str
    name: str
    event_key: str
    variable_key: str
    created_at: datetime
    event_types: Sequence[str]
    event_sources: Sequence[str]
    processes: Sequence[str]
    end_activities: Sequence[str]
    includes_own_events: bool


class Monitors(TypedDict):
    """All monitors of the cluster."""

    items: list[Monitor]
    total: int


class NamedActivity(TypedDict):
    """Refers to an activity."""

    id: str
    name: str


class StepActivity(NamedActivity):
    """The activity of a step."""

    kind: str


class Activity(StepActivity):
    """An activity, with the counts of its steps."""

    system: str
    count: int
    start_count: int
    end_count: int
    is_end: bool
    end_source: NotRequired[Annotated[EndSource | None, about("How the end is known. From engine 1.8.0 on.")]]
    open_count: NotRequired[Annotated[int, about("The open cases whose last step is here. From engine 1.8.0 on.")]]
    stuck_count: int


class GraphEdge(TypedDict):
    """Two activities that directly follow each other."""

    source: str
    target: str
    count: int
    mean_ms: int
    typical_ms: Annotated[int, about("An estimate of the median, accurate to within 19 %.")]


class Return(TypedDict):
    """Cases that have come back to a system from another one."""

    system: str
    via: str
    count: int
    case_count: int


class Graph(Totals):
    """The process that a monitor's cases show."""

    variant_count: int
    edge_count: int
    median_ms: NotRequired[Annotated[int | None, about("The duration of complete cases. From engine 1.8.0 on.")]]
    median_case_count: NotRequired[Annotated[int, about("How many of the latest complete cases the median covers.")]]
    activities: list[Activity]
    edges: list[GraphEdge]
    returns: list[Return]


class Variant(TypedDict):
    """The cases with the same activities in the same order."""

    id: str
    case_count: int
    mean_ms: int
    activities: list[NamedActivity]


class Variants(Page[Variant]):
    """One page of variants, the most frequent first."""

    case_count: int
    progress: MonitorProgress


class Case(TypedDict):
    """The steps with one business key."""

    key: str
    variant: str
    step_count: int
    return_count: int
    first_at: datetime
    last_at: datetime
    is_stuck: bool
    is_instance_stuck: NotRequired[Annotated[bool, about("One of its instances is stuck. From engine 1.8.0 on.")]]
    is_truncated: bool
    last_activity: NamedActivity


class Cases(Page[Case]):
    """One page of cases."""

    progress: MonitorProgress


class CaseStep(TypedDict):
    """An outside event or an element in a case."""

    system: str
    wait_ms: Annotated[int | None, about("The time since the step before.")]
    instance_key: str | None
    activity: StepActivity
    time: datetime
    event_number: int | None


class CaseSteps(TypedDict):
    """A case with all its steps."""

    total: int
    case: Case
    items: list[CaseStep]
    progress: MonitorProgress
