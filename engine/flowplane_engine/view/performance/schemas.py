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

    target_ms: Annotated[int | None, about("How long an instance should take at most. Null if there is no target.")]
    warning_percent: Annotated[int, about("The share of the target after which a running instance is at risk.")]
    split_variable: Annotated[str, about("The variable or path by whose values the figures are split. Empty for none.")]


class DurationFigures(TypedDict):
    """How long the completed ones took. A percentile is within 1.5 % of the exact one."""

    completed_count: Annotated[int, about("How many were completed in the period.")]
    timed_count: Annotated[int, about("Those whose duration is known, because they did not start in a gap.")]
    median_ms: Annotated[int | None, about("Half of them took at most this long. Null if none was timed.")]
    p95_ms: Annotated[int | None, about("95 % of them took at most this long. Null if none was timed.")]
    mean_ms: Annotated[int | None, about("Their average duration. Null if none was timed.")]


class MedianRange(TypedDict):
    """Where the median can be once the running instances have completed. Engines before 1.9.0 leave it out."""

    lowest_ms: Annotated[int | None, about("The least that the median can become. Null if that is not known.")]
    highest_ms: Annotated[int | None, about("Null if the running instances can make the median any longer.")]


class InstanceFigures(DurationFigures):
    """The instances that started, and those that ended."""

    started_count: Annotated[int, about("The instances that began in the period.")]
    canceled_count: Annotated[int, about("The instances that were cancelled in the period.")]
    met_count: Annotated[int | None, about("The completed instances that met the target time, if there is one.")]


class PerformanceSlot(InstanceFigures):
    """One part of the period."""

    start_at: Annotated[datetime, about("When this part of the period begins.")]


class PerformanceSummary(InstanceFigures):
    """The whole period, and the instances that run now, whenever they started."""

    version: Annotated[int | None, about("Null stands for all versions.")]
    running_count: Annotated[int, about("The instances that are open now, whenever they started.")]
    median_age_ms: Annotated[
        int | None, about("Half of the running instances are at most this old. Null if none runs.")
    ]
    oldest_age_ms: Annotated[
        int | None, about("How long the earliest running instance has taken so far. Null if none runs.")
    ]
    slow_count: Annotated[int, about("The running instances that are already older than `p95_ms`.")]
    at_risk_count: Annotated[
        int, about("The running instances that are past `warning_percent` of the target, and not late.")
    ]
    late_count: Annotated[int, about("The running instances that are older than the target time.")]
    met_share: Annotated[float | None, about("`met_count` divided by the sum of `timed_count` and `late_count`.")]
    median_range: NotRequired[
        Annotated[MedianRange, about("Where the median can be once the running instances have completed.")]
    ]


class StepFigures(DurationFigures):
    """The passes through a step by the instances that completed in the period, and the tokens that are there now."""

    element_id: Annotated[str, about("The element's id in its model.")]
    name: Annotated[str, about("The element's name, for people.")]
    kind: Annotated[str, about("The type of the BPMN element, such as `serviceTask`.")]
    mean_waiting_ms: Annotated[int | None, about("Until the last worker or person took it. An event only waits.")]
    mean_working_ms: Annotated[
        int | None, about("The average time after the last worker or person took it. Null if not known.")
    ]
    open_count: Annotated[int, about("The tokens that are at the step now.")]
    mean_open_ms: Annotated[
        int | None, about("How long those tokens have been there on average. Null if there are none.")
    ]
    longest_open_ms: Annotated[
        int | None, about("How long the earliest of them has been there. Null if there are none.")
    ]
    time_share: Annotated[
        float | None, about("Its share of the instances' duration, with the open tokens. Null for a subprocess.")
    ]
    may_overlap: NotRequired[
        Annotated[bool, about("The share has all of the step's time, as on engines before 1.9.0, which omit this.")]
    ]
    median_range: NotRequired[
        Annotated[MedianRange, about("Where the median can be once the open tokens have passed.")]
    ]


class SplitFigures(DurationFigures):
    """The completed instances with one value."""

    value: Annotated[str | None, about("As JSON, and `null` in a text if it is missing. Null stands for all others.")]
    met_count: Annotated[int | None, about("Those that met the target time. Null if there is none.")]


class SlowInstance(TypedDict):
    """An instance that the history still has."""

    instance_key: Annotated[str, about("The key by which routes name the instance.")]
    business_key: NotRequired[
        Annotated[str | None, about("The instance's business key, such as an order number. Null if none is known.")]
    ]
    version: Annotated[int, about("The number of the process's version.")]
    started_at: Annotated[datetime, about("When the instance began.")]
    ended_at: Annotated[datetime | None, about("When it completed. Null while it runs.")]
    duration_ms: Annotated[int, about("How long it took, or has taken so far.")]


class PerformanceFigures(TypedDict):
    """The figures of one version, or of all."""

    summary: Annotated[PerformanceSummary, about("The figures of the whole period.")]
    slots: Annotated[list[PerformanceSlot], about("The figures of each part of the period, the earliest first.")]
    steps: Annotated[list[StepFigures], about("The figures of each element.")]
    split: Annotated[list[SplitFigures], about("It is empty without `variables:read`.")]
    slowest: Annotated[list[SlowInstance], about("Up to ten completed instances.")]
    oldest: Annotated[list[SlowInstance], about("Up to ten running instances.")]


class Performance(PerformanceFigures):
    """How a process is doing."""

    process_id: Annotated[str, about("The process's id in its model.")]
    name: Annotated[str, about("The process's name, for people.")]
    definition_key: Annotated[str, about("That of the chosen version, or of the latest one.")]
    definition_version: Annotated[int, about("The number of the version that `definition_key` names.")]
    since_at: Annotated[datetime, about("When the period begins.")]
    slot_ms: Annotated[int, about("The length of each entry of `slots`.")]
    complete_since_at: Annotated[datetime | None, about("If it is given, the figures may lack earlier instances.")]
    is_summing: Annotated[bool, about("The figures still lack instances, as after an upgrade or a new split.")]
    settings: Annotated[PerformanceSettings, about("The process's target time and split.")]
    is_target_exact: Annotated[bool, about("If not, an instance up to 3 % below the target may count as a miss.")]
    versions: Annotated[list[PerformanceSummary], about("The latest 200 that have figures.")]
    compared: Annotated[
        PerformanceFigures | None,
        about("The figures of the version that `compare` names. Null without that parameter."),
    ]
