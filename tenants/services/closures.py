"""Schedule and undo closures. Nothing is deleted here: the clock process does that after the undo window.

A closure's row is guarded by the lock on its organization or user.
"""

from __future__ import annotations

from datetime import timedelta
from uuid import UUID

from django.conf import settings
from django.db.models import Q
from django.db.models.functions import Now

from common.errors import Conflict, NotFound, NotPermitted
from tenants import mail
from tenants.actor import Actor, PrincipalKind
from tenants.db_time import database_now
from tenants.models import Closure, ClosureState, MailKind, Membership, Organization, OutgoingMail, User
from tenants.roles import Role
from tenants.scoping import scope
from tenants.services.mails import queue_mail, queue_member_mail


def undo_window() -> timedelta:
    """Return for how long a closure can be undone."""
    return timedelta(seconds=settings.CLOSING_WINDOW_SECONDS)


def find_closure(subject: Organization | User) -> Closure | None:
    """Return the closure of an organization or an account. One query."""
    is_its = Q(organization=subject) if isinstance(subject, Organization) else Q(account_id=subject.pk)
    return Closure.objects.filter(is_its).first()


def presented_closure(closure_id: UUID) -> Closure:
    """Return a closure to the holder of its link, who may have no account left. Raises `NotFound`."""
    scope(presented=str(closure_id))
    if (closure := Closure.objects.filter(pk=closure_id).first()) is None:
        raise NotFound("There is no such closure. It may have been undone.")
    return closure


def schedule(actor: Actor, subject: Organization | User, reason: str) -> Closure:
    """Open the undo window of a locked organization or account. Raises `Conflict`."""
    if earlier := find_closure(subject):
        raise Conflict(f"This {earlier.kind} is already {'closed' if earlier.completed_at else 'being closed'}.")
    subject.closes_at = until = database_now() + undo_window()
    subject.save(update_fields=["closes_at"])
    closure = Closure.objects.create(
        organization=subject if isinstance(subject, Organization) else None,
        account_id=subject.pk if isinstance(subject, User) else None,
        requester_id=actor.principal_id,
        is_by_operator=actor.kind is PrincipalKind.OPERATOR,
        reason=reason,
        undo_until=until,
        due_at=until,
        expected_at=until,
    )
    announce(closure)
    return closure


def undo(actor: Actor, subject: Organization | User) -> None:
    """Remove the closure of a locked organization or account. Raises `Conflict`, `NotPermitted`."""
    if (closure := find_closure(subject)) is None:
        raise Conflict("There is no closure to undo.")
    if closure.state != ClosureState.SCHEDULED:
        raise Conflict("The undo window has ended, so this closure can no longer be undone.")
    if closure.is_for_debt and actor.kind is not PrincipalKind.OPERATOR:
        raise NotPermitted("This organization is being closed for its debt. Paying on the page “Payment” undoes that.")
    if closure.is_by_operator and actor.kind is not PrincipalKind.OPERATOR:
        raise NotPermitted(f"An operator is closing this {closure.kind}, and only an operator can undo that.")
    closure.delete()
    subject.closes_at = None
    subject.save(update_fields=["closes_at"])


def account_refusal(user: User, *, is_by_operator: bool) -> str:
    """Return why an account must stay, or "". It names nothing, because a closure's public page may show it."""
    if user.is_staff:
        return "The account is an operator’s. A superuser must take that right away first."
    # Signing up again would end the bar on owning another organization.
    if user.suspended_organization_ids and not is_by_operator:
        return "The account has managed an organization that is suspended, so only an operator can close it."
    if Membership.objects.filter(user=user, role=Role.OWNER, organization__closes_at=None).exists():
        return "The account owns an organization. Transfer its ownership or close it first."
    return ""


def restart_windows() -> None:
    """Give each scheduled closure a whole window again, because a restored database may lack its undoing."""
    until = Now() + undo_window()
    # A closure without a due time waits for its case, which repeats its own notice.
    scheduled = Closure.objects.filter(state=ClosureState.SCHEDULED).exclude(due_at=None)
    scheduled.update(undo_until=until, due_at=until, expected_at=until)
    for closure in scheduled:
        announce(closure)


def announce(closure: Closure) -> None:
    """Mail a closure's state and its link to the organization's members except task workers, or to the account."""
    if closure.account_id:
        for user in User.objects.filter(pk=closure.account_id):
            queue_mail(kind=MailKind.CLOSURE, address=user.email, user=user, subject_id=str(closure.pk))
        return
    members = Membership.objects.filter(organization=closure.subject_id, user__is_active=True)
    for member in members.exclude(role=Role.TASK_WORKER).select_related("user"):
        queue_member_mail(kind=MailKind.CLOSURE, member=member, subject_id=str(closure.pk))


def register_topic() -> None:
    """Tell the mail queue how to describe a closure."""
    mail.TOPIC_FINDERS[MailKind.CLOSURE] = _find_topic


def _find_topic(queued: OutgoingMail) -> mail.MailTopic | None:
    if (closure := Closure.objects.filter(pk=queued.subject_id).first()) is None:
        return None
    name = closure.organization.name if closure.organization else queued.address
    return mail.MailTopic(name, closure.report_path, {"closure": closure}, account_of=closure.organization_id)
