"""The requests and responses of a process's performance."""

from datetime import datetime
from typing import Annotated, Literal, NotRequired, TypeAlias, TypedDict

import msgspec

from flowplane_engine.protocol.types import Input, about
from flowplane_engine.support.times import DAY, SECOND
from flowplane_engine.view.performance.tracker import DEFAULT_WARNING_PERCENT

_Version: TypeAlias = Annotated[int, msgspec.Meta(ge=1, le=2**31 - 1)]


class PerformanceQuery(Input, kw_only=True):
    """Which figures are wanted."""

    period: Annotated[Literal["1h", "24h", "7d", "30d", "90d", "1y"], about("`7d` by default.")] = "7d"
    month: Annotated[
        str,
        msgspec.Meta(pattern="^(2[0-9]{3}-(0[1-9]|1[0-2]))?$"),
        about("A calendar month in UTC, in place of `period`.", invalid="Give a month such as 2027-01.", since="1.9.0"),
    ] = ""
    version: Annotated[_Version, about("All versions together by default.")] | None = None
    compare: Annotated[_Version, about("A version whose figures are returned as `compared`.")] | None = None


class PerformanceChoice(Input, kw_only=True):
    """A process's target time and split. A member that is left out gets its default."""

    target_ms: (
        Annotated[
            int,
            msgspec.Meta(ge=SECOND, le=3650 * DAY),
            about("How long an instance may take. There is no target by default.", nullable=True),
        ]
        | None
    ) = None
    warning_percent: Annotated[
        int,
        msgspec.Meta(ge=1, le=99),
        about("A running instance is at risk after this share of the target time. 80 by default."),
    ] = DEFAULT_WARNING_PERCENT
    split_variable: Annotated[
        str, msgspec.Meta(max_length=200), about("A variable, or a path such as `customer.country`.", blank=True)
    ] = ""


class PerformanceSettings(TypedDict):
    """A process's target time and split."""

    target_ms: int | None
    warning_percent: int
    split_variable: str


class DurationFigures(TypedDict):
    """How long the completed ones took. A percentile is within 1.5 % of the exact one."""

    completed_count: int
    timed_count: Annotated[int, about("Those whose duration is known, because they did not start in a gap.")]
    median_ms: int | None
    p95_ms: int | None
    mean_ms: int | None


class MedianRange(TypedDict):
    """Where the median can be once the running instances have completed. Engines before 1.9.0 leave it out."""

    lowest_ms: int | None
    highest_ms: Annotated[int | None, about("Null if the running instances can make the median any longer.")]


class InstanceFigures(DurationFigures):
    """The instances that started, and those that ended."""

    started_count: int
    canceled_count: int
    met_count: Annotated[int | None, about("The completed instances that met the target time, if there is one.")]


class PerformanceSlot(InstanceFigures):
    """One part of the period."""

    start_at: datetime


class PerformanceSummary(InstanceFigures):
    """The whole period, and the instances that run now, whenever they started."""

    version: Annotated[int | None, about("Null stands for all versions.")]
    running_count: int
    median_age_ms: int | None
    oldest_age_ms: int | None
    slow_count: Annotated[int, about("The running instances that are already older than `p95_ms`.")]
    at_risk_count: int
    late_count: Annotated[int, about("The running instances that are older than the target time.")]
    met_share: Annotated[float | None, about("`met_count` divided by the sum of `timed_count` and `late_count`.")]
    median_range: NotRequired[MedianRange]


class StepFigures(DurationFigures):
    """The passes through a step by the instances that completed in the period, and the tokens that are there now."""

    element_id: str
    name: str
    kind: str
    mean_waiting_ms: Annotated[int | None, about("Until the last worker or person took it. An event only waits.")]
    mean_working_ms: int | None
    open_count: int
    mean_open_ms: int | None
    longest_open_ms: int | None
    time_share: Annotated[
        float | None, about("Its share of the instances' duration, with the open tokens. Null for a subprocess.")
    ]
    may_overlap: NotRequired[
        Annotated[bool, about("The share has all of the step's time, as on engines before 1.9.0, which omit this.")]
    ]
    median_range: NotRequired[MedianRange]


class SplitFigures(DurationFigures):
    """The completed instances with one value."""

    value: Annotated[str | None, about("As JSON, and `null` in a text if it is missing. Null stands for all others.")]
    met_count: int | None


class SlowInstance(TypedDict):
    """An instance that the history still has."""

    instance_key: str
    business_key: NotRequired[str | None]
    version: int
    started_at: datetime
    ended_at: datetime | None
    duration_ms: int


class PerformanceFigures(TypedDict):
    """The figures of one version, or of all."""

    summary: PerformanceSummary
    slots: list[PerformanceSlot]
    steps: list[StepFigures]
    split: Annotated[list[SplitFigures], about("It is empty without `variables:read`.")]
    slowest: Annotated[list[SlowInstance], about("Up to ten completed instances.")]
    oldest: Annotated[list[SlowInstance], about("Up to ten running instances.")]


class Performance(PerformanceFigures):
    """How a process is doing."""

    process_id: str
    name: str
    definition_key: Annotated[str, about("That of the chosen version, or of the latest one.")]
    definition_version: int
    since_at: datetime
    slot_ms: int
    complete_since_at: Annotated[datetime | None, about("If it is given, the figures may lack earlier instances.")]
    is_summing: Annotated[bool, about("The figures still lack instances, as after an upgrade or a new split.")]
    settings: PerformanceSettings
    is_target_exact: Annotated[bool, about("If not, an instance up to 3 % below the target may count as a miss.")]
    versions: Annotated[list[PerformanceSummary], about("The latest 200 that have figures.")]
    compared: PerformanceFigures | None
