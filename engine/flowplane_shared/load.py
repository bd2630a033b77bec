"""A node's load over time, how that of several nodes adds up, and which bottleneck it shows.

A period holds only numbers and one of our own codes, so the control plane may store it.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field, fields
from enum import StrEnum
from typing import Any, Final, NamedTuple

RECENT_SECONDS: Final = 30
PERIOD_SECONDS: Final = 20 * 60
PERIOD_COUNT: Final = 72
# A job type has no worker if none has asked for it in this time. A busy worker may not ask for minutes.
NO_WORKER_SECONDS: Final = 600
_MAX_NUMBER: Final = 2**53

_BUSY_PERCENT: Final = 70
_STARVED_PERCENT: Final = 30
_SMALL_SHARE_PERCENT: Final = 17
_NOTICEABLE_PERCENT: Final = 5
_SLOW_COMMAND_MS: Final = 100
# One slow write or command on an idle cluster is no bottleneck.
_MIN_COUNT: Final = 3
_SLOW_SYNC_MS: Final = 40
# Paced starts keep the lag at about one second.
_LAGGING_MS: Final = 900
_LATE_JOB_MS: Final = 20_000


class Span(NamedTuple):
    """A time up to now, as a number of equal periods."""

    period_seconds: int
    period_count: int


DAY: Final = Span(PERIOD_SECONDS, PERIOD_COUNT)
HOUR: Final = Span(60, 60)


class Bottleneck(StrEnum):
    """What slows a cluster down. An earlier one may cause the signs of the later ones."""

    CPU_WAIT = "cpu_wait"
    COSTLY_MODEL = "costly_model"
    SLOW_DISK = "slow_disk"
    FULL_CORE = "full_core"
    HISTORY = "history"
    LIMIT = "limit"
    HISTORY_DOWN = "history_down"
    WORKERS = "workers"
    UNKNOWN = "unknown"
    NONE = "none"


@dataclass(frozen=True, slots=True)
class LoadPeriod:
    """Counts are sums. Every other figure is a mean over half a minute: the highest one, on any node."""

    start: int = field(default=0, metadata={"description": "When the period began, in seconds since 1970."})
    command_count: int = field(default=0, metadata={"description": "How many commands clients have sent."})
    refusal_count: int = field(default=0, metadata={"description": "How many commands a limit has refused."})
    command_ms: int = field(default=0, metadata={"description": "How long a command took on average."})
    sync_ms: int = field(default=0, metadata={"description": "How long a write to the log took on average."})
    cpu_percent: int = field(default=0, metadata={"description": "The share of its time in which a node used a CPU."})
    cpu_wait_percent: int = field(
        default=0, metadata={"description": "The share of its time in which a node waited for a CPU."}
    )
    costly_percent: int = field(
        default=0, metadata={"description": "The part of `cpu_percent` that long commands have taken."}
    )
    history_lag_ms: int = field(default=0, metadata={"description": "How far the history was behind the engine."})
    job_wait_ms: int = field(
        default=0, metadata={"description": "The longest wait of a job type's jobs for their workers."}
    )
    bottleneck: Bottleneck = field(
        default=Bottleneck.NONE, metadata={"description": "What held the cluster up, if anything."}
    )


_NUMBERS: Final = tuple(it.name for it in fields(LoadPeriod) if it.name != "bottleneck")
_LACKS_NODES: Final = (
    "Some nodes do not report, and the others show no cause of delays, so check whether those nodes are down."
)
_SENTENCES: Final = {
    Bottleneck.CPU_WAIT: (
        "A node waits for a CPU {load.cpu_wait_percent} % of the time, so it needs a size with a larger share of CPU, "
        "or an operator has to take load off its machine."
    ),
    Bottleneck.COSTLY_MODEL: (
        "Costly steps of {process} keep a node busy {load.costly_percent} % of the time, so its expressions, "
        "decisions and loops need less data, or should move into a worker."
    ),
    Bottleneck.SLOW_DISK: (
        "Writing to the log takes {load.sync_ms:,} ms, so an operator has to give the cluster a faster disk, or a "
        "faster network if it has several nodes."
    ),
    Bottleneck.FULL_CORE: (
        "A node is busy with ordinary work and cannot use a second core, so the cluster needs a size with more "
        "partitions or cells."
    ),
    Bottleneck.HISTORY: (
        "The history is {lag:,.1f} s behind, which delays searches and starts, so it needs fewer or smaller "
        "variables, narrower searches, or a size with more CPU or cells."
    ),
    Bottleneck.LIMIT: (
        "The cluster refuses commands at one of its limits, so it needs more free memory or disk, a higher limit, or "
        "fewer requests at once."
    ),
    Bottleneck.HISTORY_DOWN: (
        "The history is down, paused or rebuilding, which makes searches wait or fail, so an operator should check the "
        "nodes' free disk and logs if that lasts."
    ),
    Bottleneck.WORKERS: "{jobs} wait {wait:,.0f} s for a worker, so they need more workers, or faster ones.",
    Bottleneck.UNKNOWN: (
        "Commands take {load.command_ms:,} ms although CPU, disk and history keep up, so an operator should check "
        "the cluster's conditions and its network."
    ),
    Bottleneck.NONE: "The engine has no bottleneck, so look for delays in the workers, the clients or the network.",
}


def find_bottleneck(load: LoadPeriod, *, sync_count: int = _MIN_COUNT, is_history_down: bool = False) -> Bottleneck:
    """Return what limits one node, from the figures of half a minute."""
    is_slow = load.command_ms >= _SLOW_COMMAND_MS and load.command_count >= _MIN_COUNT
    is_sync_slow = load.sync_ms >= _SLOW_SYNC_MS and sync_count >= _MIN_COUNT
    is_busy = load.cpu_percent + load.cpu_wait_percent >= _BUSY_PERCENT
    is_lagging = load.history_lag_ms >= _LAGGING_MS and not is_history_down
    is_costly = 2 * load.costly_percent > max(load.cpu_percent, _NOTICEABLE_PERCENT)
    is_slow_by_itself = is_slow and 3 * load.sync_ms < load.command_ms and not is_lagging
    # A model that uses up a node's share of the CPU is the reason why the node waits for more.
    is_share_used = is_costly and is_busy and load.costly_percent >= _SMALL_SHARE_PERCENT
    mostly_waits = load.cpu_wait_percent > max(2 * load.cpu_percent, _NOTICEABLE_PERCENT)
    # A view that lags competes with its own node.
    is_starved = load.cpu_wait_percent >= _STARVED_PERCENT and (mostly_waits or not is_lagging)
    # The log server waits for a CPU too, which looks like a slow disk.
    waited_ms = load.cpu_wait_percent * RECENT_SECONDS * 10
    is_slow_by_waiting = (is_slow or is_sync_slow) and 3 * waited_ms >= load.command_count * load.command_ms
    signs = {
        Bottleneck.CPU_WAIT: (is_starved or (mostly_waits and is_slow_by_waiting)) and not is_share_used,
        Bottleneck.COSTLY_MODEL: is_costly and (is_busy or is_slow_by_itself),
        Bottleneck.SLOW_DISK: is_sync_slow,
        Bottleneck.FULL_CORE: is_busy and not is_lagging,
        Bottleneck.HISTORY: is_lagging,
        Bottleneck.LIMIT: load.refusal_count > 0,
        Bottleneck.HISTORY_DOWN: is_history_down,
        Bottleneck.WORKERS: load.job_wait_ms >= _LATE_JOB_MS,
        Bottleneck.UNKNOWN: is_slow,
    }
    return next((bottleneck for bottleneck, is_shown in signs.items() if is_shown), Bottleneck.NONE)


def explain_load(load: LoadPeriod, process_id: str = "", job_type: str = "", *, lacks_nodes: bool = False) -> str:
    """Return one sentence with the bottleneck and its cure. The names are workflow state, and only for the team."""
    if lacks_nodes and load.bottleneck in (Bottleneck.NONE, Bottleneck.UNKNOWN):
        return _LACKS_NODES
    return _SENTENCES[load.bottleneck].format(
        load=load,
        lag=load.history_lag_ms / 1000,
        wait=load.job_wait_ms / 1000,
        process=f"the model “{process_id}”" if process_id else "a model",
        jobs=f"Jobs of the type “{job_type}”" if job_type else "Jobs",
    )


def explain_missing_worker(job_type: str, wait_ms: int) -> str:
    """Return the sentence about jobs that wait because no worker exists, or "" if they have only just begun to."""
    if wait_ms < _LATE_JOB_MS:
        return ""
    return (
        f"No worker has asked for the job type “{job_type}” in the last {NO_WORKER_SECONDS // 60} minutes, so its jobs "
        "wait until you start one."
    )


def combine_loads(loads: Iterable[LoadPeriod]) -> LoadPeriod:
    """Return the load of several nodes, or of several moments in one period."""
    parts = [LoadPeriod(), *loads]
    numbers = {}
    for name in _NUMBERS:
        values: list[int] = [getattr(part, name) for part in parts]
        numbers[name] = sum(values) if name.endswith("_count") else max(values)
    return LoadPeriod(**numbers, bottleneck=min((part.bottleneck for part in parts), key=list(Bottleneck).index))


def combine_days(periods: Iterable[LoadPeriod], now: float, span: Span = DAY) -> list[LoadPeriod]:
    """Return the periods of a span in their order, each for all nodes. One that nobody measured is missing."""
    by_start: dict[int, list[LoadPeriod]] = {start: [] for start in list_starts(now, span)}
    for period in periods:
        by_start.get(period.start, []).append(period)
    return [combine_loads(parts) for parts in by_start.values() if parts]


def list_starts(now: float, span: Span = DAY) -> range:
    """Return when the periods of a span have begun, ending with the current one."""
    end = (int(now) // span.period_seconds + 1) * span.period_seconds
    return range(end - span.period_count * span.period_seconds, end, span.period_seconds)


def read_period(content: Any) -> LoadPeriod:
    """Return a period from JSON, without any text. Raises `ValueError`, `LookupError` or `TypeError`."""
    numbers = {name: content[name] for name in _NUMBERS}
    if not all(type(number) is int and 0 <= number <= _MAX_NUMBER for number in numbers.values()):
        raise ValueError("A figure is not a number.")
    return LoadPeriod(**numbers, bottleneck=Bottleneck(content["bottleneck"]))
