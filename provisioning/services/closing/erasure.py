"""The last step of a closure, in the caller's transaction: erase the rows, and write the report."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from django.apps import apps
from django.contrib.admin.models import LogEntry
from django.db import connection
from django.db.models import CharField, Func, Q, TextField, UUIDField, Value
from django.db.models.functions import Cast

from billing.models import BillingAccount, Invoice, Payer
from billing.providers import has_provider
from provisioning.models import Cluster, Installation, SanctionCase
from provisioning.services.closing.stranded import IS_STRANDED
from provisioning.services.closing.tables import ACCOUNT_TABLES, MENTIONS, ORGANIZATION_TABLES, OwnedTable
from provisioning.services.deletion_reports import may_keep_volumes
from tenants import audit
from tenants.actor import SYSTEM
from tenants.db_time import database_now
from tenants.errors import DEBT_REASON
from tenants.models import (
    AuditEvent,
    Closure,
    ClosureState,
    IdempotencyRecord,
    Invitation,
    Organization,
    OutgoingMail,
    ScimUser,
    User,
)
from tenants.services.accounts import end_all_sessions
from tenants.services.closures import announce
from tenants.services.departures import record_departure
from tenants.services.former_members import bar_member
from tenants.services.lost_addresses import keep_reset_blocks

_COPIES = "Earlier backups of Flowplane’s own database, and its logs, for as long as its operators keep those"


def erase_organization(closure: Closure, organization: Organization) -> None:
    """Erase a locked organization whose clusters are gone and whose invoices are settled."""
    key = organization.pk
    kept = [
        f"Invoices and credit notes, unchanged, with their payments: {Invoice.objects.for_organization(key).count()}",
        "Usage and prices, without names",
        "The members’ own accounts",
    ]
    if Payer.objects.for_organization(key).exists():
        kept.append(f"The payment provider’s record of {'payments' if has_provider() else 'the customer and its card'}")
    has_lost = Cluster.objects.for_organization(key).filter(IS_STRANDED | Q(moves__has_old_engine=True)).exists()
    if has_lost:
        kept.append("Workflow data that may survive in a lost region, until it returns and an operator deletes that")
    if has_volumes := may_keep_volumes(key):
        kept.append("Workflow data on volumes that a region may retain, which only an operator can delete")
    _delete_references(organization)
    keep_reset_blocks(organization_id=key)
    SanctionCase.objects.for_organization(key).exclude(cluster=None).delete()
    # The suspension stays, so that an operator can still lift its bar on the former owner and admins.
    Organization.objects.filter(pk=key).exclude(suspension_reason__in=("", DEBT_REASON)).update(
        suspension_reason="Closed."
    )
    announce(closure)
    audit.record(SYSTEM, action="organization.closed", target=organization)
    regions = "the remaining regions" if has_lost else "the regions"
    data = "All other workflow data" if has_volumes else "All workflow data"
    removed = [f"{data}, in {regions} and in the backup store", "The name and the billing details"]
    _complete(closure, ORGANIZATION_TABLES, removed, kept)


def _delete_references(organization: Organization) -> None:
    """Delete what names the organization's rows without a foreign key."""
    key = str(organization.pk)
    for table in ORGANIZATION_TABLES:
        rows = table.rows_of(organization.pk)
        if isinstance(rows.model._meta.pk, UUIDField):
            keys = rows.values(key_text=Cast("pk", CharField()))
            OutgoingMail.objects.filter(subject_id__in=keys).delete()
            LogEntry.objects.filter(object_id__in=keys).delete()
    # The operator site's log also has rows that were deleted earlier. Each of those has an audit event.
    targets = AuditEvent.objects.for_organization(organization.pk).values("target_id")
    LogEntry.objects.filter(object_id__in=targets).delete()
    OutgoingMail.objects.filter(subject_id__startswith=key).delete()
    for cluster_id in Cluster.objects.for_organization(organization.pk).values_list("pk", flat=True):
        IdempotencyRecord.objects.filter(organization=None, body__icontains=str(cluster_id)).delete()
    IdempotencyRecord.objects.filter(organization=None, body__icontains=key).delete()
    for row in Installation.objects.filter(report__icontains=key).select_for_update():
        row.report["credentials"] = [it for it in row.report["credentials"] if it["organization"] != key]
        row.save(update_fields=["report"])


def erase_account(closure: Closure, user: User) -> None:
    """Erase a locked account that owns no organization."""
    pattern, pseudonym = _call("tenants_address_pattern", user.pk), _call("tenants_pseudonym", str(user.pk))
    end_all_sessions(user=user)
    left: Any = {row: {"email": (pseudonym, None), "role": (row.role, None)} for row in user.memberships.all()}
    for membership in left:
        bar_member(membership)
        record_departure(membership)
    audit.record_each(SYSTEM, action="member.removed", changes=left)
    audit.record(SYSTEM, action="account.closed", target=user)
    whole = f"^{pattern}$"
    Invitation.objects.filter(email__iregex=whole).delete()
    ScimUser.objects.filter(user=None, address__iregex=whole).delete()
    OutgoingMail.objects.filter(address__iregex=whole).delete()
    # Invoices then go to the owner and the members with the billing role.
    BillingAccount.objects.filter(email__iregex=whole).update(email="")
    for account in BillingAccount.objects.filter(cc_emails__iregex=pattern).select_for_update():
        with connection.cursor() as cursor:
            cursor.execute(
                "SELECT address FROM unnest(%s::text[]) AS address WHERE address !~* %s", [account.cc_emails, whole]
            )
            account.cc_emails = [address for (address,) in cursor]
        account.save(update_fields=["cc_emails"])
    for label, column in MENTIONS:
        model = apps.get_model(label)
        text = Cast(column, TextField())
        replaced = Func(text, Value(pattern), Value(pseudonym), Value("gi"), function="regexp_replace")
        field: Any = model._meta.get_field(column)
        model._base_manager.alias(as_text=text).filter(as_text__iregex=pattern).update(
            **{column: Cast(replaced, field)}
        )
    kept = [
        "What the person created in organizations",
        "The address in clusters’ own records of the batch operations and erasures that the person requested",
        "Invoices of organizations, unchanged",
    ]
    _complete(closure, ACCOUNT_TABLES, ["Sessions, invitations and records of mail"], kept)


def _complete(closure: Closure, tables: Sequence[OwnedTable], removed: list[str], kept: list[str]) -> None:
    closure.state, closure.completed_at = ClosureState.COMPLETED, database_now()
    closure.due_at, closure.expected_at, closure.waits_for = None, None, ""
    closure.save()
    # This needs a completed closure, and the addresses that are about to be deleted.
    events = _call("tenants_pseudonymize_audit", closure.pk)
    for table in tables:
        rows = table.rows_of(closure.subject_id)
        if table.cleared:
            rows.update(**table.cleared)
        # Clusters and backups protect each other from `delete`. The database checks all keys at the commit.
        if not table.is_kept and (count := rows._raw_delete(rows.db)) and table.file:
            removed.append(f"{table.file.capitalize()}: {count}")
    closure.report = {"removed": removed, "kept": [*kept, f"Audit events, pseudonymized: {events}", _COPIES]}
    closure.save(update_fields=["report"])


def _call(function: str, argument: Any) -> Any:
    with connection.cursor() as cursor:
        cursor.execute(f"SELECT {function}(%s)", [argument])
        return cursor.fetchone()[0]
