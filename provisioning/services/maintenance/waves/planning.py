"""Start a fleet upgrade. Its members and their waves are fixed here."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import timedelta
from typing import Any
from uuid import UUID, uuid5

from django.db import transaction
from django.db.models import Exists, F, OuterRef, Q, QuerySet

from common.errors import Conflict, InvalidRequest
from provisioning import selectors as read
from provisioning.domain.enums import BackupState
from provisioning.domain.placement import format_minute
from provisioning.domain.releases import version_order
from provisioning.models import Backup, Cluster, FleetUpgrade, MaintenanceWindow, Release, WaveMember
from provisioning.policy import waves
from provisioning.policy.maintenance import GRACE, MAX_PER_REGION, NOTICE, REMINDER
from provisioning.services.maintenance.due import lock_starts
from provisioning.services.maintenance.kinds import is_serving
from provisioning.services.validating.region_choice import closure_of
from tenants import audit
from tenants.actor import SYSTEM, Actor
from tenants.db_time import database_now
from tenants.models import Membership
from tenants.naming import clean_reason
from tenants.roles import OperatorRole, Role

# Long enough for the notice, and for waves of clusters with weekly windows.
SUPPORT_LEAD = timedelta(days=45)
URGENT_HELP = (
    "Teams get no notice and cannot postpone, and maintenance windows are ignored. "
    "Rehearsal, waves and the automatic stop still apply."
)
# Name -> minimum, maximum and help. The site's form and the API's body are made of these.
NUMBERS = {
    "notice_days": (0, 60, f"From the teams’ first mail to the first upgrade. Default: {NOTICE.days}."),
    "observe_minutes": (1, 10_080, "How long each cluster must run well. Default: by wave, or 10 if urgent."),
    "max_parallel": (1, 50, f"Upgrades at a time in each region. Default: {MAX_PER_REGION}."),
}


@dataclass(frozen=True, slots=True)
class FleetResult:
    """A fleet upgrade after a request, or as a dry run would leave it. `notes` say what its waves do not show.

    `warnings` are the notes about what cannot be undone. Only a start has `members`.
    """

    upgrade: FleetUpgrade
    notes: list[str] = field(default_factory=list)
    warnings: Sequence[str] = ()
    members: Sequence[WaveMember] = ()


def start_upgrade(*, actor: Actor, release: str, reason: str, is_dry_run: bool = False, **options: Any) -> FleetResult:
    """Start a fleet upgrade. The options are `from_release`, `is_urgent` and `NUMBERS`; None means the default."""
    actor.require_role(OperatorRole.FLEET)
    options = {name: value for name, value in options.items() if value is not None}
    for name, (low, high, _) in NUMBERS.items():
        if not low <= options.get(name, low) <= high:
            raise InvalidRequest(f"Give a number from {low} to {high}.", field=name)
    if options.get("is_urgent") and options.setdefault("notice_days", 0):
        raise InvalidRequest("An urgent upgrade gives no notice.", field="notice_days")
    return _start(actor, FleetUpgrade(release_id=release, reason=clean_reason(reason), **options), is_dry_run)


def start_for_end_of_support() -> None:
    """Take clusters whose release's support ends soon to their channel's default. Each cluster is taken once."""
    ending = Cluster.objects.counted().filter(release__supported_until__lte=database_now() + SUPPORT_LEAD)
    paths = ending.values_list("release__supported_until", "release", "channel__default_release").distinct()
    for day, source, target in sorted(paths):
        fields = {"support_ends": day, "from_release": source, "release_id": target}
        # Another upgrade is open, or no path exists yet. At the date, these clusters raise an alert.
        with suppress(Conflict, InvalidRequest), transaction.atomic():
            lock_starts()
            if not FleetUpgrade.objects.filter(**fields).exclude(state=waves.FleetState.COMPLETED).exists():
                upgrade = FleetUpgrade(reason=f"Release {source} is supported until {day}.", **fields)
                _start(SYSTEM, upgrade, is_dry_run=False)


def require_none_open() -> None:
    """Raise `Conflict` if a fleet upgrade is open. Two would hide each other's failures."""
    if other := FleetUpgrade.objects.filter(state__in=waves.OPEN_FLEET_STATES).first():
        raise Conflict(f"“{other}” is {other.state}. Wait until it is complete, or cancel it.")


def describe_waves(upgrade: FleetUpgrade, members: Sequence[WaveMember], titles: Mapping[int, str]) -> None:
    """Set the waves of a new fleet upgrade, and begin with the first that has members."""
    sizes = Counter(member.wave for member in members)
    upgrade.wave = min(sizes)
    upgrade.waves = [
        {"number": wave, "title": titles[wave], "counts": {waves.MemberStatus.WAITING.value: sizes[wave]}}
        for wave in sorted(sizes)
    ]


@transaction.atomic
def _start(actor: Actor, upgrade: FleetUpgrade, is_dry_run: bool) -> FleetResult:
    lock_starts()
    require_none_open()
    release = Release.objects.filter(pk=upgrade.release_id, is_offered=True).first()
    if release is None or not release.is_managed:
        raise InvalidRequest(f"There is no available release “{upgrade.release_id}”.", field="release")
    if closure := closure_of(release):
        raise Conflict(f"{closure} Change that on the release’s page first.", field="release")
    clusters, notes = _select_clusters(release, upgrade.from_release)
    if upgrade.support_ends:
        taken = WaveMember.objects.filter(
            upgrade__support_ends=upgrade.support_ends, source=upgrade.from_release, target=release.pk
        )
        clusters = clusters.exclude(pk__in=taken.values("cluster"))
    candidates = _load_candidates(clusters, release.pk)
    if not candidates:
        raise Conflict(" ".join([f"No cluster can be upgraded to {release}.", *notes]), field="release")
    assigned = waves.assign_waves(candidates)
    places = [(it, waves.REHEARSAL) for it in _choose_rehearsals(candidates, notes)]
    members = [
        WaveMember(upgrade=upgrade, cluster_id=it.id, wave=wave, source=it.release, target=release.pk)
        for it, wave in (*places, *((it, assigned[it.id]) for it in candidates))
    ]
    titles = {assigned[it.id]: f"Production in {it.region}" for it in candidates} | dict(enumerate(waves.TITLES))
    describe_waves(upgrade, members, titles)
    if not any(it.is_volunteer and it.is_serving for it in candidates):
        notes.append(
            "No healthy cluster has “Get new releases first” selected, so a cluster of the lowest stage goes first."
        )
    warnings = []
    if final := sorted({it.release for it in candidates} - set(release.downgrades_to), key=version_order):
        warnings.append(f"A completed upgrade from {', '.join(final)} cannot be rolled back.")
    notes += warnings
    notes.append(f"Organizations that get a mail: {len({it.organization for it in candidates})}.")
    upgrade.created_at = database_now()
    notes.append(_describe_dates(upgrade))
    if not is_dry_run:
        upgrade.save(force_insert=True)
        WaveMember.objects.bulk_create(members)
        names = ("release", "from_release", "reason", "is_urgent", *NUMBERS)
        changes = {name: (None, getattr(upgrade, name)) for name in names}
        audit.record(actor, action="operator.fleetupgrade.started", target=upgrade, changes=changes)
    return FleetResult(upgrade, notes, warnings, members)


def _describe_dates(upgrade: FleetUpgrade) -> str:
    """Add up the times that the schedule prescribes. A wave gets its dates only when the one before it has passed."""
    notice = timedelta(days=upgrade.notice_days)
    numbers = [it["number"] for it in upgrade.waves if it["number"] != waves.REHEARSAL]
    observation = sum(map(upgrade.observation_of, numbers), timedelta())
    first = upgrade.created_at + notice
    last = first + observation + min(REMINDER, notice) * (len(numbers) - 1)
    text = f"At the earliest, the first cluster is upgraded on {format_minute(first)}, "
    text += f"and the last wave ends on {format_minute(last)}."
    if upgrade.is_urgent:
        return text
    return f"{text} The teams’ windows and postponements can add {(GRACE * len(numbers)).days} days."


def _select_clusters(release: Release, source: str) -> tuple[QuerySet[Cluster], list[str]]:
    """Return the clusters that can get the release, and a note for each reason why earlier ones cannot."""
    versions = Release.objects.values_list("pk", flat=True)
    earlier = [it for it in versions if version_order(it) < version_order(release.pk) and source in ("", it)]
    lacking = [region.pk for region in read.regions() if not region.capacity.has_release(release.pk)]
    obstacles = {
        "their channel lacks the release": ~Q(channel__in=release.channels.all()),
        "it does not upgrade from their release": ~Q(release__in=release.upgrades_from),
        f"it is not installed or not verified in {', '.join(lacking)}": Q(region__in=lacking),
    }
    rows, notes = Cluster.objects.counted().filter(release__in=earlier), []
    for reason, has_obstacle in obstacles.items():
        if count := rows.filter(has_obstacle).count():
            notes.append(f"Clusters left out because {reason}: {count}.")
        rows = rows.exclude(has_obstacle)
    return rows, notes


def _load_candidates(clusters: QuerySet[Cluster], version: str) -> list[waves.WaveCandidate]:
    is_own = Exists(
        Membership.objects.filter(organization=OuterRef("organization"), role=Role.OWNER, user__is_staff=True)
    )
    has_asked = Exists(MaintenanceWindow.objects.filter(cluster=OuterRef("pk"), is_volunteer=True))
    rows = clusters.annotate(
        is_serving=is_serving(""), is_volunteer=is_own | has_asked, has_backup=Exists(usable_backups(OuterRef("pk")))
    ).values("id", "organization", "region", "size", "release", "stage", "is_serving", "is_volunteer", "has_backup")
    # Each release has another sample, and its preview has the same one.
    return sorted((waves.WaveCandidate(**row) for row in rows), key=lambda it: uuid5(it.id, version))


def usable_backups(cluster: UUID | OuterRef) -> QuerySet[Backup]:
    """Return the backups with which a cluster's upgrade can be rehearsed."""
    return (
        Backup.objects.taken()
        .undamaged()
        .filter(cluster=cluster, state=BackupState.COMPLETED, release=F("cluster__release"))
    )


def _choose_rehearsals(candidates: Sequence[waves.WaveCandidate], notes: list[str]) -> list[waves.WaveCandidate]:
    chosen = []
    for region in sorted({it.region for it in candidates}):
        local = [it for it in candidates if it.region == region]
        if not read.load_situation(Cluster.objects.get(pk=local[0].id)).has_store:
            notes.append(f"The region {region} has no backup store: no rehearsal, and no backup before an upgrade.")
        elif sample := waves.choose_rehearsals(local):
            chosen += sample
        else:
            notes.append(f"The region {region} has no rehearsal: none of its clusters is healthy or has a backup.")
    return chosen
