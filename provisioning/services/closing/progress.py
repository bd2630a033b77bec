"""Takes closures from the end of their undo window to their report.

Each step is one transaction that reads from the rows what is left to do, so the clock process may be killed anywhere.
"""

from __future__ import annotations

from datetime import datetime, timedelta

from django.db import transaction
from django.db.models import Q, QuerySet
from django.db.models.functions import Now

from billing.errors import ProviderUnavailable
from billing.models import Payer
from billing.providers import has_provider
from billing.services.collecting.payers import delete_customer
from billing.services.invoicing.settlement import find_unsettled
from provisioning import executor
from provisioning.domain.enums import BackupState
from provisioning.domain.former import FormerHook
from provisioning.domain.releases import is_managed
from provisioning.domain.spec import Lifecycle
from provisioning.models import IS_MANAGED, Backup, CaseStage, Cluster, Move, Orphan, SanctionCase
from provisioning.services.backups import purge_backups
from provisioning.services.changes import save_change
from provisioning.services.closing import erasure
from provisioning.services.closing.stranded import IS_STRANDED, empty_folders, force_deletions
from provisioning.services.operator.suspensions import is_held_by_operator, lock_with_clusters
from provisioning.services.validating.validation import validate_deletion
from tenants import audit
from tenants.actor import SYSTEM, Actor, PrincipalKind
from tenants.db_time import database_now
from tenants.models import Closure, ClosureState, Organization, User
from tenants.periodic import claim_each, isolating
from tenants.roles import Role
from tenants.services.closures import account_refusal

BATCH = 20
# Also how long a crashed or failed step waits.
CHECK_INTERVAL = timedelta(minutes=10)
DELETION_INTERVAL = timedelta(seconds=15)


def query_due() -> QuerySet[Closure]:
    """Return the closures whose next step is due, the most overdue first."""
    return Closure.objects.filter(due_at__lte=Now()).order_by("due_at")


def advance_due() -> None:
    """Take a batch of steps. Safe to run concurrently. Calls stores and the payment provider, in no transaction."""
    for closure in claim_each(query_due, "due_at", CHECK_INTERVAL, limit=BATCH):
        with isolating(closure):
            if closure.account_id:
                _advance_account(closure)
            elif closure.state == ClosureState.SETTLING:
                _settle(closure)
            else:
                _delete_resources(closure)


def _update(closure: Closure, **fields: object) -> None:
    Closure.objects.filter(pk=closure.pk, completed_at=None).update(**fields)


def _is_current(closure: Closure) -> bool:
    """Return whether nobody has undone, postponed or advanced it since the claim. Needs its subject's lock."""
    return Closure.objects.filter(pk=closure.pk, state=closure.state, undo_until__lte=Now()).exists()


@transaction.atomic
def _advance_account(closure: Closure) -> None:
    user = User.objects.select_for_update().filter(pk=closure.subject_id).first()
    if user is None or not _is_current(closure):
        return
    if refusal := account_refusal(user, is_by_operator=closure.is_by_operator):
        _update(closure, waits_for=refusal)
    elif user.memberships.filter(role=Role.OWNER).exists():
        _update(closure, waits_for="The closure of its organization must be completed first.", expected_at=Now())
    else:
        erasure.erase_account(closure, user)


@transaction.atomic
def _delete_resources(closure: Closure) -> None:
    organization = lock_with_clusters(closure.subject_id)
    if not _is_current(closure):
        return
    clusters = Cluster.objects.for_organization(organization.pk)
    gone = clusters.exclude(deleted_at=None)
    if closure.state == ClosureState.SCHEDULED:
        if closure.is_for_debt and not _is_given_up(organization):
            # Its case has its own alert, and goes on with the closure.
            _update(closure, waits_for="The time to pay has not ended yet.", expected_at=None)
            return
        if is_held_by_operator(organization) and (closure.is_for_debt or not closure.is_by_operator):
            _update(closure, waits_for="An operator’s suspension keeps the data until it is lifted.")
            return
        _update(closure, state=ClosureState.DELETING, expected_at=Now())
        audit.record(SYSTEM, action="organization.deletion_started", target=organization)
    else:
        gone = gone.filter(Q(archive_days__gt=0) | Q(backups__state__in=(BackupState.COMPLETED, BackupState.FAILED)))
    for row in gone.distinct():
        purge_backups(row)
    _request_deletions(closure, database_now())
    force_deletions(organization.pk)
    if remainder := _find_remainder(organization):
        _update(closure, waits_for=remainder, due_at=Now() + DELETION_INTERVAL)
    else:
        _update(closure, state=ClosureState.SETTLING, waits_for="", due_at=Now(), expected_at=Now())


def _request_deletions(closure: Closure, now: datetime) -> None:
    """Purge the clusters without asking the policy, which refuses that for a suspended one."""
    # The deletion limit would stop what the system requests by itself.
    kind = PrincipalKind.OPERATOR if closure.is_by_operator else PrincipalKind.PERSON
    actor = Actor(kind, closure.requester_id, "The organization’s closure", closure.organization_id)
    # A restore test deletes its copy by itself, except on a former engine or in a lost region.
    rows = (
        Cluster.objects.for_organization(closure.subject_id).live().filter(Q(drill_of=None) | ~IS_MANAGED | IS_STRANDED)
    )
    for row in rows.annotate(now=Now()):
        if row.lifecycle != Lifecycle.DELETED or row.is_deletion_paused or (row.delete_after or now) > now:
            validator = validate_deletion(True) if is_managed(row.release_id) else FormerHook.VALIDATE_DELETION(True)
            save_change(actor, row, validator(row))


def _find_remainder(organization: Organization) -> str:
    clusters = Cluster.objects.for_organization(organization.pk)
    if clusters.live().exists():
        return "A region has not deleted all clusters yet."
    reachable = clusters.exclude(IS_STRANDED)
    backups = Backup.objects.filter(cluster__in=reachable).exclude(state=BackupState.REMOVED)
    is_stored = Q(cleanup_due_at__isnull=False) | Q(folders__location__in=executor.all_stores())
    if backups.exists() or reachable.filter(is_stored).exists():
        return "The backup store has not deleted everything yet."
    orphans = Orphan.objects.filter(Q(organization=organization) | Q(cluster_id__in=clusters.values("pk")))
    # What a lost region has becomes an orphan if that ever returns.
    has_remains = Q(has_old_engine=True, old_region__lost_since=None) | ~Q(published_name="")
    moves = Move.objects.for_organization(organization.pk).filter(has_remains)
    is_left = orphans.filter(ended_at=None).exclude(IS_STRANDED).exists() or moves.exists()
    return "A region still has resources of a deleted cluster." if is_left else ""


def _settle(closure: Closure) -> None:
    if not empty_folders(closure.subject_id):
        _update(closure, waits_for="The backup store of a lost region has not deleted everything yet.")
        return
    if not _is_settled(closure, Organization.objects.get(pk=closure.subject_id)):
        return
    customers = Payer.objects.for_organization(closure.subject_id).values_list("customer_id", flat=True)
    if (customer_id := customers.first()) and has_provider():
        try:
            delete_customer(customer_id=customer_id)
        except ProviderUnavailable:
            _update(closure, waits_for="The payment provider has not deleted the card yet.")
            return
    with transaction.atomic():
        organization = lock_with_clusters(closure.subject_id)
        if _is_current(closure) and customers.first() == customer_id and _is_settled(closure, organization):
            erasure.erase_organization(closure, organization)


def _is_settled(closure: Closure, organization: Organization) -> bool:
    # An inventory may have found an orphan since.
    if remainder := _find_remainder(organization):
        _update(closure, waits_for=remainder)
        return False
    if unsettled := find_unsettled(organization, database_now(), is_given_up=_is_given_up(organization)):
        _update(closure, waits_for=unsettled[0], expected_at=unsettled[1])
    return unsettled is None


def _is_given_up(organization: Organization) -> bool:
    return SanctionCase.objects.filter(organization=organization, stage=CaseStage.CLOSED, hold_reason="").exists()
