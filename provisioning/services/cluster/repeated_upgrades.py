"""Repeat an upgrade that was rolled back too late.

Nodes raise the data format by themselves, so a rollback can be accepted before Flowplane has seen the new format. The
earlier release then cannot start, and only the later one keeps the cluster's work.
"""

from __future__ import annotations

from dataclasses import replace

from django.db import transaction

from provisioning.domain.enums import OperationKind, StepKind
from provisioning.domain.releases import data_format_of
from provisioning.models import Cluster, Release
from provisioning.services.changes import save_change
from provisioning.services.rollouts import END_FIELDS
from provisioning.services.validating.validation import ValidatedChange, describe_changes
from tenants.actor import SYSTEM

# Operations and the audit trail name this as the actor, and so say why.
ACTOR_LABEL = "Flowplane (the data needs the later release)"


@transaction.atomic
def repeat_upgrade(leased: Cluster) -> bool:
    """Begin a final upgrade to the release that has raised the data format, and return whether one began."""
    rows = Cluster.objects.select_for_update(no_key=True)
    row = rows.filter(pk=leased.pk, fencing_token=leased.fencing_token).first()
    if row is None or (release := _find_withdrawn_release(row)) is None:
        return False
    change = ValidatedChange(
        OperationKind.UPGRADE,
        fields={"release": release, "previous_release": row.release, **END_FIELDS},
        changes=describe_changes(row, {"release": release}),
        steps=(StepKind.START_ENGINE, StepKind.AWAIT_HEALTHY),
        warning=(
            f"Release {row.release_id} can no longer read the data, so the cluster returns to {release.pk}. "
            "That upgrade also carries out any other requested change."
        ),
    )
    save_change(replace(SYSTEM, label=ACTOR_LABEL, organization_id=row.organization_id), row, change)
    return True


def _find_withdrawn_release(row: Cluster) -> Release | None:
    """Return the last upgrade's other release, if it reads a later format. A cancellation is an upgrade in reverse."""
    upgrade = row.operations.filter(kind=OperationKind.UPGRADE).order_by("created_at").last()
    if upgrade is None:
        return None
    later = [
        version for version in upgrade.changes["release"] if data_format_of(version) > data_format_of(row.release_id)
    ]
    return Release.objects.filter(pk__in=later).first()
