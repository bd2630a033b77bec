"""Detect that the database is an older copy, using a sequence number stored in each region, and pause clusters."""

from __future__ import annotations

import logging
from collections.abc import Callable, Collection, Iterable, Mapping
from datetime import timedelta
from typing import Any

from django.db import transaction
from django.db.models import BigIntegerField, F, Subquery
from django.db.models.functions import Cast, Extract, Greatest, Now

from billing.services.invoicing.numbers import hold_numbers
from common.errors import Conflict
from provisioning.backends.base import FoundCluster
from provisioning.domain.enums import OPEN_STATES, OperationKind, PauseReason, StepKind
from provisioning.domain.spec import Lifecycle
from provisioning.models import CaseStage, Cluster, Installation, Move, Orphan, Region, SanctionCase
from provisioning.services import orphans
from provisioning.services.operations import open_operation, supersede_operations
from tenants import audit
from tenants import selectors as tenancy_read
from tenants.actor import SYSTEM, Actor
from tenants.models import Closure, ClosureState, Login
from tenants.services import closures

logger = logging.getLogger(__name__)

# A smaller backward jump causes little delay and is not worth updating every cluster.
CLOCK_JUMP_THRESHOLD = timedelta(minutes=1)

# A change is timestamped when its statement runs, but only becomes visible when its transaction commits.
LONGEST_TRANSACTION = timedelta(minutes=1)

# How far back a region record lists credentials. An older database is still detected, with an incomplete report.
CREDENTIAL_HISTORY = timedelta(days=30)
MAX_RECORDED_CREDENTIALS = 5000

# A fencing token higher than any that a region may have seen from a newer database. A cluster is reconciled far less
# than once a second, so Unix time stays ahead of its token however often the database is restored.
_FAST_FORWARDED_TOKEN = Greatest(F("fencing_token") + 1, Cast(Extract(Now(), "epoch"), BigIntegerField()))

# `operator.lost_withdrawals.repeat_withdrawals`. It is passed in, because operators' actions depend on this module.
_Repeat = Callable[[Mapping[str, Any]], list[list[str]]]


def record_action() -> None:
    """Record that a worker is about to act in a region, so that the sequence number advances.

    Call this outside a transaction, because all workers share the row. The fencing token is committed before this call,
    so a copy taken after the sequence advances but before the action is safe. One statement, usually without a write.
    """
    Installation.objects.filter(pk=1, has_acted=False).update(has_acted=True)


@transaction.atomic
def advance_sequence() -> int:
    """Return the sequence number, incrementing it first if anything relevant to regions changed since the last call.

    Also detects a backward jump of the database clock. Three statements.
    """
    # The clock may have jumped forward and back between two calls. Only a claim would record the later time.
    ahead = Cluster.objects.live().filter(claimed_at__gt=Now()).order_by("-claimed_at").values("claimed_at")
    latest = Greatest("sequence_at", Subquery(ahead[:1]))
    rows = Installation.objects.filter(pk=1).select_for_update().annotate(now=Now(), latest=latest)
    row = rows.first()
    if row is None:
        Installation.objects.get_or_create(pk=1)
        row = rows.get()
    jump = (row.latest or row.now) - row.now
    if jump > CLOCK_JUMP_THRESHOLD:
        logger.warning("database clock jumped back by %s; adjusting leases and due times", jump)
        _shift_timestamps(jump)
    since = (row.sequence_at or row.now) - LONGEST_TRANSACTION
    # After a clock jump, timestamps cannot show which events are new.
    if row.sequence_at is None or jump > CLOCK_JUMP_THRESHOLD or row.has_acted or tenancy_read.is_audited_since(since):
        row.sequence += 1
    row.sequence_at, row.has_acted = row.now, False
    row.save(update_fields=["sequence", "sequence_at", "has_acted"])
    return row.sequence


def _shift_timestamps(jump: timedelta) -> None:
    """Shift future timestamps back by the size of a clock jump, so that reconciliation does not stall for that long.

    Rows scheduled after the jump become due immediately, and leases taken after it may be lost. Both are harmless.
    """
    for name in ("due_at", "lease_expires_at", "claimed_at", "start_after"):
        Cluster.objects.live().filter(**{f"{name}__gt": Now()}).update(**{name: F(name) - jump})
    Orphan.objects.filter(due_at__gt=Now()).update(due_at=F("due_at") - jump)


def build_region_record(sequence: int, slugs: Collection[str]) -> dict[str, Any]:
    """Return the record to store in these regions: the sequence number and recent credential changes, without secrets.

    First records that this sequence number is being sent to them. Two statements; idempotent.
    """
    Region.objects.filter(pk__in=slugs).update(sequence=Greatest("sequence", sequence))
    credentials = tenancy_read.access_changed_within(CREDENTIAL_HISTORY, limit=MAX_RECORDED_CREDENTIALS)
    return {"beat": sequence, "sent_to": sorted(slugs), "credentials": credentials}


def is_stale() -> bool:
    """Return whether the database was detected as stale and no operator has acknowledged it yet."""
    return Installation.objects.filter(stale_since__isnull=False).exists()


def detect_stale(region: Region, record: Mapping[str, Any], repeat: _Repeat | None = None) -> bool:
    """Mark the database as stale and return True if a region holds a higher sequence number than it was sent.

    Read the region's record before calling, so that any number in it is already stored here as sent. The comparison
    uses the number sent, not the current one: a stale copy keeps counting while a region is unreachable and would catch
    up. Normally one statement and no lock; idempotent.
    """
    received = int(record.get("beat", 0))
    known = Region.objects.values_list("sequence", flat=True).get(pk=region.pk)
    if not known or region.slug not in record.get("sent_to", ()):
        # No usable per-region number: the record was sent through another row for the same region, or by a release that
        # did not track this, or the region was added again.
        known = Installation.objects.filter(pk=1).values_list("sequence", flat=True).first() or 0
    if received <= known:
        return False
    mark_stale(record, repeat)
    # All clusters are paused now, so other regions need not report the same restore. A higher number still triggers
    # detection.
    Region.objects.filter(sequence__gt=0, sequence__lt=received).update(sequence=received)
    return True


@transaction.atomic
def mark_stale(record: Mapping[str, Any] | None = None, repeat: _Repeat | None = None) -> None:
    """Mark the database as stale, pause all clusters, hold the numbers of invoices, and withdraw access again.

    A cluster whose observed state matches its desired state is unpaused automatically. All other clusters, and all
    deletions, wait for an operator.
    """
    Installation.objects.get_or_create(pk=1)
    row = Installation.objects.select_for_update().get(pk=1)
    row.stale_since = Now()
    row.sequence = max(row.sequence, int((record or {}).get("beat", 0)))
    Cluster.objects.live().update(
        pause_reason=PauseReason.STALE_DATABASE.value,
        due_at=Now(),
        # The cleanup finds the backups that this database has lost. An engine may still be writing one.
        cleanup_due_at=Now() + orphans.FAILED_BACKUP_GRACE,
        fencing_token=_FAST_FORWARDED_TOKEN,
        lease_expires_at=None,
    )
    _forget_moves()
    hold_numbers()
    # Revoked logins and used refresh tokens would work again.
    Login.objects.all().delete()
    row.report = _repeat_and_report(record or {}, row.report, repeat)
    row.save()
    row.refresh_from_db()
    audit.record(SYSTEM, action="installation.set_back", target=row)


def _forget_moves() -> None:
    """End all moves. What this database takes for their remains may be the cluster, so that becomes an orphan."""
    for move in Move.objects.filter(switched_at=None, operation__state__in=OPEN_STATES).select_related("cluster"):
        supersede_operations(move.cluster, error_code="superseded", message="Flowplane’s database was restored.")
    Move.objects.filter(has_old_engine=True).update(has_old_engine=False)


def _repeat_and_report(record: Mapping[str, Any], earlier: Mapping[str, Any], repeat: _Repeat | None) -> dict[str, Any]:
    """Withdraw again what a region's record lists, and return the report."""
    secrets = _compare_secrets(record)
    failures = repeat(record.get("withdrawals", {})) if repeat else []
    # The record of an earlier release has no withdrawals.
    remaining = _compare_secrets(record)
    secrets = [it if it in remaining else it | {"state": "revoked again"} for it in secrets]
    return {
        "credentials": [*(it for it in earlier.get("credentials", ()) if it not in secrets), *secrets],
        "not_repeated": [*(it for it in earlier.get("not_repeated", ()) if it not in failures), *failures],
        # Each region's clusters whose lost restore cannot be recorded, or None until its next inventory.
        "unknown_data": dict.fromkeys(Region.objects.values_list("pk", flat=True)),
    }


def _compare_secrets(record: Mapping[str, Any]) -> list[dict[str, str]]:
    """List the secrets that differ from a region's record: lost ones get no tokens, and revoked ones work again."""
    recorded = record.get("credentials", ())
    known = tenancy_read.secrets_of(secret["client_id"] for secret in recorded)
    differences = []
    for secret in recorded:
        is_live = known.get((secret["client_id"], secret["secret"]))
        if secret["revoked_at"] and is_live:
            differences.append(secret | {"state": "live again"})
        elif not secret["revoked_at"] and is_live is None:
            differences.append(secret | {"state": "lost"})
    return differences


def follow_manifests(region: Region, inventory: Iterable[FoundCluster]) -> None:
    """Give a region's paused clusters the restores and revocations that this database has lost."""
    paused = Cluster.objects.live().filter(region=region, pause_reason=PauseReason.STALE_DATABASE)
    unread = Installation.objects.filter(report__contains={"unknown_data": {region.pk: None}})
    if not paused.exists() and not unread.exists():
        return
    manifests = {it.cluster_id: it.manifest for it in inventory}
    with transaction.atomic():
        installation, _ = Installation.objects.select_for_update().get_or_create(pk=1)
        obstacles: dict[str, str] = {}
        installation.report.setdefault("unknown_data", {})[region.pk] = obstacles
        # `follow_manifest` reads which regions' orphans are listed by now.
        installation.save(update_fields=["report"])
        for row in paused.filter(pk__in=manifests).order_by("pk").select_for_update(no_key=True):
            try:
                orphans.follow_manifest(row, manifests[row.pk])
            except Conflict as error:
                obstacles[str(row.pk)] = error.message
        installation.save(update_fields=["report"])


def explain_unsafe_unpausing(cluster: Cluster) -> str:
    """Return why unpausing could put a cluster back on older data or tokens, or ""."""
    installation = get_installation()
    is_given_up = cluster.is_lost or cluster.lifecycle == Lifecycle.DELETED
    if installation is None or is_given_up or cluster.pause_reason != PauseReason.STALE_DATABASE:
        return ""
    obstacles = installation.report.get("unknown_data", {}).get(cluster.region_id, {})
    if obstacles is None:
        return (
            "Flowplane has not checked yet whether it was restored or its access revoked after the database’s copy. "
            "That takes up to a minute while its region responds."
        )
    return str(obstacles.get(str(cluster.pk), ""))


@transaction.atomic
def acknowledge(*, actor: Actor) -> None:
    """Clear the stale flag so that deletions resume. Clusters that differ from their desired state stay paused."""
    row = Installation.objects.select_for_update().get(pk=1)
    if row.stale_since:
        for_debt = Closure.objects.filter(state=ClosureState.SCHEDULED, is_by_operator=True, requester_id="")
        for_debt.update(due_at=None, expected_at=None)
        closed = SanctionCase.objects.filter(stage=CaseStage.CLOSED, organization__in=for_debt.values("organization"))
        closed.update(stage=CaseStage.CLOSING)
        closures.restart_windows()
        # The database may lack a bank transfer or a hold, so each case repeats its notice and its time.
        SanctionCase.objects.exclude(due_at=None).update(notice_key="", noticed_at=None, due_at=Now())
    row.stale_since = None
    row.save(update_fields=["stale_since"])
    audit.record(actor, action="operator.installation.acknowledged", target=row)


@transaction.atomic
def unpause_cluster(*, actor: Actor, cluster: Cluster) -> None:
    """Unpause a cluster after an operator's review. An unrequested deletion becomes that operator's request."""
    Cluster.objects.filter(pk=cluster.pk).update(
        pause_reason=PauseReason.NONE.value,
        due_at=Now(),
        failures=0,
        fencing_token=_FAST_FORWARDED_TOKEN,
        lease_expires_at=None,
    )
    if cluster.pause_reason == PauseReason.DELETION_LIMIT and cluster.lifecycle == Lifecycle.DELETED:
        supersede_operations(cluster, error_code="superseded", message="Superseded by an operator's decision.")
        open_operation(actor, cluster, OperationKind.DELETE, (StepKind.REMOVE, StepKind.FINISH_DELETION), {})
    audit.record(
        actor, action="operator.cluster.released", target=cluster, changes={"hold": (cluster.pause_reason, "")}
    )


def get_installation() -> Installation | None:
    """Return the installation's row, if it exists. One query."""
    return Installation.objects.filter(pk=1).first()
