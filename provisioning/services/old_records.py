"""Deletes history after the periods that an operator has chosen. docs/reference/retention.md lists every table."""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import Any

from django.conf import settings
from django.contrib.admin.models import LogEntry
from django.db import transaction
from django.db.models import Exists, OuterRef, Q, QuerySet

from provisioning.domain.enums import BackupState, OperationState
from provisioning.models import (
    Backup,
    Cluster,
    FleetUpgrade,
    Move,
    Operation,
    Orphan,
    StoredFolder,
    WaveMember,
)
from provisioning.policy.kinds import list_kinds
from provisioning.policy.waves import FleetState
from tenants.db_time import database_now
from tenants.models import Audience, Credential, CredentialSecret, OperatorToken
from tenants.periodic import skip_locked
from tenants.services.retention import BATCH, delete_batch, delete_old_events


def delete_old_records() -> int:
    """Delete one batch of each kind and return the row count. Needs the system role. Safe to run concurrently."""
    count = 0
    if days := settings.AUDIT_RETENTION_DAYS:
        cutoff = database_now() - timedelta(days=days)
        count += delete_old_events(cutoff, Cluster.objects.filter(deleted_at=None))
        count += delete_batch(LogEntry.objects.filter(action_time__lt=cutoff))
    if days := settings.RECORD_RETENTION_DAYS:
        cutoff = database_now() - timedelta(days=days)
        count += _delete_test_copies(cutoff)
        count += sum(delete_batch(rows) for rows in _select_records(cutoff))
    return count


def has_period() -> bool:
    """Return whether an operator has chosen any period."""
    return bool(settings.AUDIT_RETENTION_DAYS or settings.RECORD_RETENTION_DAYS)


def _select_records(cutoff: datetime) -> list[QuerySet[Any]]:
    # Only one fleet upgrade is open at a time, so one that had a successor at the cutoff was over by then.
    successors = FleetUpgrade.objects.filter(created_at__gt=OuterRef("created_at"), created_at__lt=cutoff)
    return [
        FleetUpgrade.objects.filter(Exists(successors), state=FleetState.COMPLETED),
        _select_operations(cutoff),
        _select_backups(cutoff),
        Orphan.objects.filter(ended_at__lt=cutoff),
        # An engine that has not got a revocation yet still needs its row.
        Credential.objects.filter(
            Q(revoked_at__lt=cutoff, audience__delivery_due_at=None) | Q(audience__cluster__deleted_at__lt=cutoff)
        ),
        CredentialSecret.objects.filter(revoked_at__lt=cutoff, credential__audience__delivery_due_at=None),
        OperatorToken.objects.filter(expires_at__lt=cutoff),
    ]


def _select_operations(cutoff: datetime) -> QuerySet[Operation]:
    """Rules read a cluster's latest operation of each kind, its changes of release, its moves and its deletions."""
    later = Operation.objects.filter(
        cluster=OuterRef("cluster"),
        kind=OuterRef("kind"),
        state=OperationState.SUCCEEDED,
        created_at__gt=OuterRef("created_at"),
    )
    return Operation.objects.filter(
        Exists(later),
        ~Exists(Move.objects.filter(operation=OuterRef("pk"))),
        ~Exists(WaveMember.objects.filter(maintenance__operation=OuterRef("pk"))),
        ~Q(kind__in=list_kinds(lambda declared: declared.deletes_cluster)),
        ~Q(changes__has_key="release"),
        finished_at__lt=cutoff,
    )


def _select_backups(cutoff: datetime) -> QuerySet[Backup]:
    """A cluster's highest number stays, so that no number is used twice."""
    return Backup.objects.filter(
        Exists(Backup.objects.taken().filter(cluster=OuterRef("cluster"), number__gt=OuterRef("number"))),
        ~Exists(Cluster.objects.filter(data_source=OuterRef("pk"))),
        ~Exists(Cluster.objects.filter(drill_of=OuterRef("pk"))),
        ~Exists(Move.objects.filter(backup=OuterRef("pk"))),
        state=BackupState.REMOVED,
        created_at__lt=cutoff,
    )


@transaction.atomic
def _delete_test_copies(cutoff: datetime) -> int:
    """Delete the temporary clusters that have tested a backup which is gone."""
    copies = Cluster.objects.filter(
        ~Exists(Orphan.objects.filter(cluster_id=OuterRef("pk"), ended_at=None)),
        ~Exists(Backup.objects.filter(cluster=OuterRef("pk"))),
        ~Exists(StoredFolder.objects.filter(cluster=OuterRef("pk"))),
        ~Exists(Credential.objects.filter(audience=OuterRef("audience"))),
        deleted_at__lt=cutoff,
        drill_of__state=BackupState.REMOVED,
    )
    audiences = dict(skip_locked(copies, for_deletion=True).values_list("pk", "audience")[:BATCH])
    count = Operation.objects.filter(cluster__in=audiences).delete()[0]
    count += Cluster.objects.filter(pk__in=audiences).delete()[0]
    return count + Audience.objects.filter(pk__in=audiences.values()).delete()[0]
