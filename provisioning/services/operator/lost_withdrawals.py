"""Records in the regions which access was withdrawn, and withdraws it again in a database that has lost that."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from datetime import timedelta
from typing import Any

from django.db import transaction
from django.db.models import QuerySet, TextField, Value
from django.db.models.functions import Cast, Now

from common.errors import ControlPlaneError
from provisioning.models import Cluster
from provisioning.services.operator import suspensions
from provisioning.services.operator.lost_restrictions import act_in, list_rights, repeat_restrictions
from provisioning.services.operator.recent_changes import RecentChanges
from provisioning.services.operator.run import ActionRun
from tenants import audit
from tenants.errors import DEBT_REASON
from tenants.models import AuditEvent, Credential, CredentialSecret, Membership, Organization
from tenants.services import credentials
from tenants.services.organizations import remove_member

# A region gets only ids, so the operator's own words are lost.
RESTORED_SUSPENSION = "It was suspended before Flowplane’s database was restored."
_NO_OPERATORS_REASON = ("", DEBT_REASON)


def list_withdrawals(span: timedelta, *, limit: int) -> dict[str, Any]:
    """Return by kind the ids of what has lost its access lately or is suspended by an operator, and the `rights`.

    `omitted` reports the changes beyond the limit of each kind.
    """
    since = Now() - span
    removals = AuditEvent.objects.filter(action="member.removed", at__gt=since)
    revoked = Credential.objects.filter(revoked_at__gt=since)
    disabled = Credential.objects.filter(disabled_at__gt=since)
    secrets = CredentialSecret.objects.filter(revoked_at__gt=since)
    recent = {
        "member": RecentChanges("removals of members", removals, "at"),
        "credential": RecentChanges("revocations of credentials", revoked, "revoked_at"),
        "disabled credential": RecentChanges("changes that disabled credentials", disabled, "disabled_at"),
        "secret": RecentChanges("revocations of secrets", secrets, "revoked_at"),
    }
    rows: dict[str, QuerySet[Any]] = {
        **{kind: changes.order_fairly() for kind, changes in recent.items()},
        "organization": Organization.objects.exclude(suspension_reason__in=_NO_OPERATORS_REASON),
        "cluster": Cluster.objects.live().exclude(suspension_reason=""),
    }
    members = rows.pop("member").values_list(Value("member"), "target_id")[:limit]
    others = (found.values_list(Value(kind), Cast("pk", TextField()))[:limit] for kind, found in rows.items())
    withdrawals: dict[str, list[str]] = {}
    for kind, key in members.union(*others):
        withdrawals.setdefault(kind, []).append(key)
    rights, omitted = list_rights(span, limit=limit)
    for kind, changes in recent.items():
        if len(withdrawals.get(kind, ())) == limit:
            omitted += changes.report_omitted(limit)
    return {**withdrawals, "rights": rights, "omitted": omitted}


def repeat_withdrawals(withdrawals: Mapping[str, Any]) -> list[list[str]]:
    """Repeat those that this database lacks. Return the kind, the id and the obstacle of each that needs a person."""
    live = Credential.objects.filter(revoked_at=None)
    # A credential takes along those that it has created, which are younger.
    repetitions: dict[str, tuple[QuerySet[Any], Callable[[Any], None]]] = {
        "credential": (live.order_by("-created_at"), _revoke_credential),
        "disabled credential": (live.filter(disabled_at=None), _disable_credential),
        "secret": (CredentialSecret.objects.filter(revoked_at=None, credential__in=live), _revoke_secret),
        "member": (Membership.objects.all(), _remove_member),
        "organization": (Organization.objects.filter(suspension_reason__in=_NO_OPERATORS_REASON), _suspend),
        "cluster": (Cluster.objects.live().filter(suspension_reason=""), _suspend),
    }
    failures = []
    for kind, (rows, repeat) in repetitions.items():
        for row in rows.filter(pk__in=withdrawals.get(kind, ())):
            try:
                with transaction.atomic():
                    repeat(row)
            except ControlPlaneError as error:
                failures.append([kind, str(row.pk), error.message])
    return [*failures, *repeat_restrictions(withdrawals.get("rights", {})), *withdrawals.get("omitted", ())]


def _revoke_credential(row: Credential) -> None:
    credentials.revoke_credential(actor=act_in(row.organization_id), credential_id=row.pk)


def _disable_credential(row: Credential) -> None:
    credentials.update_credential(actor=act_in(row.organization_id), credential_id=row.pk, is_disabled=True)


def _revoke_secret(row: CredentialSecret) -> None:
    credentials.revoke_secret(actor=act_in(row.organization_id), credential_id=row.credential_id, secret_id=row.pk)


def _remove_member(row: Membership) -> None:
    remove_member(actor=act_in(row.organization_id), membership_id=row.pk)


def _suspend(row: Cluster | Organization) -> None:
    actor = act_in(row.organization_id if isinstance(row, Cluster) else row.pk)
    run = ActionRun(actor, RESTORED_SUSPENSION, is_dry_run=False)
    if isinstance(row, Cluster):
        suspensions.suspend_cluster(run, row)
        action = "operator.cluster.suspend_requested"
    else:
        suspensions.suspend_organization(run, suspensions.lock_with_clusters(row.pk))
        action = "operator.organization.suspend_requested"
    changes = {"name": (None, row.name), "reason": (None, run.reason)}
    audit.record(actor, action=action, target=row, changes=changes)
