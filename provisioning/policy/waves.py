"""Which cluster a fleet upgrade takes in which wave, what counts as a failure, and when a wave has ended."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from enum import Enum, StrEnum, auto
from math import ceil
from uuid import UUID

from provisioning.domain.enums import Condition, ConditionStatus, Stage

# From `REST` on, each region has a wave.
REHEARSAL, VOLUNTEERS, NON_PRODUCTION, SAMPLE, REST = range(5)
TITLES = ("Rehearsal on restored backups", "Volunteers and our own", "All but production", "A sample of production")
REHEARSALS_PER_REGION = 3
SAMPLE_PERCENT, PASS_PERCENT, STOP_PERCENT = 5, 90, 2
MAX_UNAVAILABLE = timedelta(minutes=1)
URGENT_OBSERVATION = timedelta(minutes=10)


class FleetState(StrEnum):
    """A fleet upgrade's state. Flowplane stops it, and only a person pauses or resumes it."""

    ACTIVE = auto()
    PAUSED = auto()
    STOPPED = auto()
    COMPLETED = auto()
    CANCELLED = auto()
    ROLLED_BACK = auto()


OPEN_FLEET_STATES = (FleetState.ACTIVE, FleetState.PAUSED, FleetState.STOPPED)


class MemberStatus(StrEnum):
    """How far a wave's cluster has come. A skipped one may come back, and an excluded one does not. Neither counts."""

    WAITING = auto()
    STARTED = auto()
    OBSERVED = auto()
    PASSED = auto()
    FAILED = auto()
    SKIPPED = auto()
    EXCLUDED = auto()


class WaveStep(Enum):
    """What a fleet upgrade does next. `STUCK`: no cluster is left that could prove the release in this wave."""

    WAIT = auto()
    STUCK = auto()
    NEXT = auto()
    COMPLETE = auto()


@dataclass(frozen=True, slots=True)
class WaveCandidate:
    """A cluster that can get the release."""

    id: UUID
    organization: UUID
    region: str
    size: str
    release: str
    stage: str
    is_serving: bool = True
    is_volunteer: bool = False
    has_backup: bool = False


@dataclass(frozen=True, slots=True)
class EngineSigns:
    """What is known of an upgraded cluster. `available` is None while an operation or a suspension explains it."""

    available: Condition | None
    last_exit_at: datetime | None = None
    has_failed_commands: bool = False
    is_archive_failing: bool = False


def assign_waves(clusters: Sequence[WaveCandidate]) -> dict[UUID, int]:
    """Return each cluster's wave. Without a volunteer that serves, one cluster of the lowest stage goes first."""
    ordered = sorted(clusters, key=lambda it: (not it.is_serving, list(Stage).index(Stage(it.stage))))
    waves = {it.id: VOLUNTEERS for it in ordered if it.is_volunteer}
    if ordered and not any(it.is_volunteer and it.is_serving for it in ordered):
        waves[ordered[0].id] = VOLUNTEERS
    waves = {it.id: NON_PRODUCTION for it in ordered if it.stage != Stage.PROD} | waves
    production = [it for it in ordered if it.id not in waves]
    count = max(ceil(len(production) * SAMPLE_PERCENT / 100), len({it.size for it in production}))
    waves |= {it.id: SAMPLE for it in _varied(production, lambda it: it.size)[:count]}
    sizes = Counter(it.region for it in production if it.id not in waves)
    regions = sorted(sizes, key=lambda region: (sizes[region], region))
    return waves | {it.id: REST + regions.index(it.region) for it in production if it.id not in waves}


def choose_rehearsals(clusters: Sequence[WaveCandidate]) -> list[WaveCandidate]:
    """Return the clusters of one region whose backups are restored: of different releases and organizations."""
    usable = (it for it in clusters if it.has_backup or it.is_serving)
    ordered = sorted(usable, key=lambda it: (not it.has_backup, it.stage != Stage.PROD))
    return _varied(_varied(ordered, lambda it: it.organization), lambda it: it.release)[:REHEARSALS_PER_REGION]


def _varied(clusters: Sequence[WaveCandidate], key: Callable[[WaveCandidate], object]) -> list[WaveCandidate]:
    """Bring the first cluster with each key to the front."""
    first = {key(it): it for it in reversed(clusters)}
    return sorted(clusters, key=lambda it: first[key(it)] is not it)


def observation_of(wave: int, *, is_urgent: bool, minutes: int | None) -> timedelta:
    """Return how long a cluster must run well on the release before it has passed."""
    if minutes is not None:
        return timedelta(minutes=minutes)
    return URGENT_OBSERVATION if is_urgent else timedelta(hours=24 if wave in (NON_PRODUCTION, SAMPLE) else 1)


def find_failure(signs: EngineSigns, *, since: datetime, now: datetime) -> str:
    """Return what has gone wrong since a cluster's observation began, or ""."""
    if signs.last_exit_at and signs.last_exit_at > since:
        return "A node has exited."
    if signs.has_failed_commands:
        return "Commands have failed unexpectedly in its engine."
    if signs.available is None:
        return ""
    if signs.available.status is ConditionStatus.FALSE:
        lost_at = max(datetime.fromisoformat(signs.available.last_transition_at), since)
        return "It has been unavailable for a minute." if now - lost_at >= MAX_UNAVAILABLE else ""
    return "Its log is not being archived." if signs.is_archive_failing else ""


def must_stop(counts: Mapping[int, Counter[str]]) -> bool:
    """Return whether the failures stop the upgrade: any before `REST`, and from there a share of those upgraded."""
    rest = sum((found for wave, found in counts.items() if wave >= REST), Counter[str]())
    failed = rest[MemberStatus.FAILED]
    upgraded = failed + rest[MemberStatus.OBSERVED] + rest[MemberStatus.PASSED]
    has_early_failure = any(found[MemberStatus.FAILED] for wave, found in counts.items() if wave < REST)
    return has_early_failure or (failed > 0 and 100 * failed >= STOP_PERCENT * upgraded)


def next_step(wave: int, counts: Mapping[int, Counter[str]], *, is_rehearsed: bool) -> WaveStep:
    """Return what follows if nothing stops the upgrade. `is_rehearsed`: a copy was healthy in each sampled region."""
    passed, remaining = counts[wave][MemberStatus.PASSED], _count_open(counts[wave])
    if wave == max(counts):
        if any(map(_count_open, counts.values())):
            return WaveStep.WAIT
        return WaveStep.COMPLETE if passed or not counts[wave][MemberStatus.SKIPPED] else WaveStep.STUCK
    if wave == REHEARSAL:
        has_ended = is_rehearsed and not remaining
    else:
        has_ended = passed > 0 and 100 * passed >= PASS_PERCENT * (passed + remaining)
    if has_ended:
        return WaveStep.NEXT
    return WaveStep.WAIT if remaining else WaveStep.STUCK


def _count_open(found: Counter[str]) -> int:
    return found[MemberStatus.WAITING] + found[MemberStatus.STARTED] + found[MemberStatus.OBSERVED]
