"""Begin and undo a closure. Owners run these actions too, under the web role. Their notes are the preview.

During its undo window an organization is only suspended, so undoing needs no room in its plan and loses nothing.
"""

from __future__ import annotations

from billing.pricing.money import format_money
from billing.selectors.balances import query_unpaid
from common.errors import Conflict
from provisioning.domain.enums import BackupState
from provisioning.domain.placement import format_minute
from provisioning.errors import DeletionProtected, SuspendedByOperator
from provisioning.models import Backup, Cluster
from provisioning.services.operator.run import ActionRun
from provisioning.services.operator.suspensions import follow_closure
from tenants.models import Membership, Organization, User
from tenants.roles import Role
from tenants.services import closures


def close_organization(run: ActionRun, organization: Organization) -> None:
    """Schedule a locked organization's closure, and stop its clusters."""
    closure = closures.schedule(run.actor, organization, run.reason)
    clusters = Cluster.objects.for_organization(organization.pk).filter(drill_of=None).order_by("name")
    if not closure.is_by_operator:
        if suspended := clusters.exclude(suspension_reason="").first():
            raise SuspendedByOperator(f"An operator has suspended “{suspended.name}”, and must lift that first.")
        if names := ", ".join(f"“{row.name}”" for row in clusters.live().filter(is_protected=True)):
            raise DeletionProtected(f"Turn off the deletion protection of {names} first.")
    backups = Backup.objects.for_organization(organization.pk).filter(state=BackupState.COMPLETED).count()
    run.notes += [
        "Clusters stop now, and credentials and invitations stop working. Members get a mail, and can read and pay.",
        f"This can be undone until {format_minute(closure.undo_until)}. Storage and fees are charged until then.",
        *(
            f"The {'protected ' if row.is_protected else ''}cluster “{row.name}” is then deleted with all its data."
            for row in clusters.live()
        ),
        f"All backups ({backups}) and log archives are then deleted, also those of deleted clusters.",
    ]
    if clusters.live().exists():
        run.notes.append(
            "Workflow data can be downloaded only before closing, from running clusters. That download cuts values at "
            "64 KiB, and lacks the deployed files, such as the models’ XML. Save those separately."
        )
    follow_closure(run, organization)
    run.notes += [
        *(
            f"The invoice {row.number} is still open, with {format_money(row.balance, row.currency)}."
            for row in query_unpaid().filter(organization=organization).order_by("month")
        ),
        "The last invoice follows the end of its month. Once all are settled, memberships, credentials, billing "
        "details and the card are deleted.",
        "Invoices and payments stay unchanged. Usage and the audit trail stay without names. Members keep their "
        "accounts.",
    ]


def reopen_organization(run: ActionRun, organization: Organization) -> None:
    """Undo a locked organization's closure, and resume the clusters that were running."""
    closures.undo(run.actor, organization)
    if Membership.objects.filter(organization=organization, role=Role.OWNER, user__closes_at__isnull=False).exists():
        raise Conflict("The owner’s account is being closed. Undo that first.")
    follow_closure(run, organization)


def close_account(run: ActionRun, user: User) -> None:
    """Schedule a locked account's closure."""
    closure = closures.schedule(run.actor, user, run.reason)
    if refusal := closures.account_refusal(user, is_by_operator=closure.is_by_operator):
        raise Conflict(refusal)
    for member in user.memberships.select_related("organization").order_by("organization__name"):
        run.notes.append(
            f"The account stays until the closure of “{member.organization.name}” is completed."
            if member.role == Role.OWNER
            else f"Access to “{member.organization.name}” ends now. Credentials created there keep working."
        )
    run.notes += [
        f"This can be undone until {format_minute(closure.undo_until)}.",
        "The account is then deleted with its addresses, password, second factors, company sign-in, sessions, "
        "memberships, invitations and queued mail. Its address can sign up again.",
        "Audit trails keep its events under a pseudonym. Invoices stay unchanged.",
        "Invoices that were mailed to its address then go to the owner and the members with the billing role.",
        "Clusters keep its address in their own records of the batch operations and erasures that it requested.",
    ]


def reopen_account(run: ActionRun, user: User) -> None:
    """Undo a locked account's closure."""
    closures.undo(run.actor, user)
