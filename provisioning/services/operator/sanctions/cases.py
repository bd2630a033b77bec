"""Opens cases, takes them from stage to stage, and ends them. Several clock processes may do so at once.

A step first asks the payment provider and the engine, outside any transaction. It then decides under the
organization's lock, from the rows alone.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from contextlib import contextmanager
from datetime import datetime, timedelta
from uuid import UUID

from django.db import transaction
from django.db.models import Q, QuerySet
from django.db.models.functions import Coalesce, Now

from billing.enums import DisputeStatus, PaymentOutcome
from billing.models import NumberSeries, Payer, Payment, ServiceRules
from billing.selectors.arrears import query_debtors
from billing.selectors.service import find_rules
from billing.selectors.uncovered import is_uncovered, list_uncovered
from billing.services.collecting.collection import SETUP_WATCH, compare_now
from billing.services.collecting.receivables import write_off_overdue
from billing.services.invoicing.holds import review_holds
from common.errors import ControlPlaneError
from provisioning.domain.spec import Lifecycle
from provisioning.models import CaseStage, ClusterUse, SanctionCase
from provisioning.selectors.cases import choose_wait, is_overdue, query_given_up
from provisioning.services import stale_database
from provisioning.services.operator.run import ActionRun
from provisioning.services.operator.sanctions import measures, notices, use
from provisioning.services.operator.sanctions.measures import RULES
from provisioning.services.operator.suspensions import is_held_by_operator, lock_with_clusters
from tenants import audit
from tenants.db_time import database_now
from tenants.models import Closure, Membership
from tenants.periodic import claim_each, isolating
from tenants.roles import Role

BATCH = 100
# Also how long a crashed or failed step waits.
RETRY_INTERVAL = timedelta(minutes=2)
# Each attempt calls the provider. Several must still fit into a cluster's run for its last backup.
_LONG_WAIT = timedelta(hours=1)
_SLOW_RETRY_INTERVAL = timedelta(minutes=10)
CHECK_INTERVAL = timedelta(days=1)
_STAGES = list(CaseStage)

_PAYING = "A member is on the payment provider’s page."
_FINISHING = "A restore or an upgrade has to finish first."
_NO_PROVIDER = "The payment provider has not confirmed the payments."
_SUSPENDED = "The cluster is suspended for now, and will say whether it is in use when it runs again."
_DISPUTED = "A bank may still decide that a disputed invoice is paid."
_KEPT = "An operator’s suspension of the organization or of a cluster keeps the data."
_NOT_DUE = "The time to pay the invoice has not ended yet."
# These end by themselves, so they raise no alert. Each has the time until the next look.
_EXPECTED_WAITS = {_SUSPENDED: _SLOW_RETRY_INTERVAL, _DISPUTED: CHECK_INTERVAL, _NOT_DUE: CHECK_INTERVAL}


def is_needed() -> bool:
    """Return whether the rules are on or have left cases."""
    return ServiceRules.objects.exists() or SanctionCase.objects.exists()


def review_debts() -> None:
    """Open a case for each new debtor, and end those of the organizations that have paid. Calls no other server."""
    cases = SanctionCase.objects.filter(cluster=None).exclude(due_at=None)
    is_stale = stale_database.is_stale()
    if is_stale or NumberSeries.objects.filter(is_held=True).exists():
        for organization_id in cases.values_list("organization", flat=True):
            review_holds(organization_id=organization_id, now=database_now())
    debtors = set(query_debtors()) if find_rules() else set()
    for found in cases.exclude(organization__in=debtors).exclude(organization__in=query_given_up()):
        with _isolating(found), _locking(found) as case:
            if case and not _has_cause(case, find_rules(), database_now()):
                _end(case)
    if not is_stale:
        _open_debts(debtors)


def review_uncovered() -> None:
    """Open a case for each organization that has exceeded its allowances without the card that its plan requires."""
    if find_rules():
        _open_debts(list_uncovered(database_now()))


def _open_debts(organization_ids: Collection[UUID]) -> None:
    owners = Membership.objects.filter(role=Role.OWNER, organization__in=organization_ids)
    for owner in owners.exclude(organization__in=SanctionCase.objects.filter(cluster=None).values("organization")):
        SanctionCase.objects.get_or_create(
            organization_id=owner.organization_id, cluster=None, defaults={"owner_id": owner.user_id}
        )


def review_clusters() -> None:
    """Look at a batch of clusters on the free plan, and open a case for each unused one. Calls their engines."""
    rules = find_rules()
    if rules is None or not rules.unused_days:
        return
    for row in use.query_unchecked()[:BATCH]:
        now = database_now()
        # First, so that a cluster whose check fails does not stay at the head of the queue.
        ClusterUse.objects.filter(cluster=row).update(checked_at=now)
        with isolating(row):
            if use.observe(row, now) and use.is_unused(row, rules, now):
                SanctionCase.objects.get_or_create(organization_id=row.organization_id, cluster=row)


def query_due() -> QuerySet[SanctionCase]:
    """Return the cases whose next step is due, the most overdue first."""
    return SanctionCase.objects.filter(due_at__lte=Now()).order_by("due_at")


def advance_due() -> None:
    """Take one step in each of a batch of due cases."""
    for case in claim_each(query_due, "due_at", RETRY_INTERVAL, limit=BATCH):
        with _isolating(case):
            _advance(case)


@contextmanager
def _isolating(case: SanctionCase) -> Iterator[None]:
    """Show a failure on its case, so that it stops no other."""
    with isolating(case) as outcome:
        yield
    if error := outcome.error:
        reason = error.message if isinstance(error, ControlPlaneError) else "A step has failed. See the clock’s log."
        SanctionCase.objects.filter(pk=case.pk).update(waits_for=reason, waiting_since=Coalesce("waiting_since", Now()))


@contextmanager
def _locking(found: SanctionCase) -> Iterator[SanctionCase | None]:
    """Yield the case as it is under its organization's lock, or None if it has ended."""
    with transaction.atomic():
        lock_with_clusters(found.organization_id)
        yield SanctionCase.objects.select_for_update().filter(pk=found.pk).first()


def _advance(claimed: SanctionCase) -> None:
    now = database_now()
    doubt = _ask_outside(claimed, now) if _is_ripe(claimed, now) else ""
    with _locking(claimed) as case:
        # If another process or an operator has changed the case, the answers were for another step.
        if case is None or (case.stage, case.next_step_at) != (claimed.stage, claimed.next_step_at):
            return
        rules = find_rules()
        if rules is None or not _has_cause(case, rules, now):
            _end(case)
            return
        case.due_at = now + CHECK_INTERVAL
        case.waits_for = _step(case, rules, now, doubt)
        if case.waits_for in _EXPECTED_WAITS:
            case.waiting_since = None
            case.due_at = now + _EXPECTED_WAITS[case.waits_for]
        elif case.waits_for:
            case.waiting_since = case.waiting_since or now
            is_long = _has_waited(case, _LONG_WAIT, now)
            case.due_at = now + (_SLOW_RETRY_INTERVAL if is_long else RETRY_INTERVAL)
        else:
            case.waiting_since = None
        case.save()


def _is_ripe(case: SanctionCase, now: datetime) -> bool:
    """Return whether the next step is a new notice or a sanction."""
    if case.hold_reason:
        return False
    return not case.notice_key or (case.next_step_at is not None and case.next_step_at <= now)


def _ask_outside(case: SanctionCase, now: datetime) -> str:
    """Fetch the payments and the use that no event has announced. Return what has stayed unknown, or ""."""
    if case.cluster and not use.observe(case.cluster, now):
        if use.is_suspended_temporarily(case.cluster):
            return _SUSPENDED
        return "The engine has not said whether it is in use."
    if not compare_now(organization_id=case.organization_id, now=now):
        return _NO_PROVIDER
    review_holds(organization_id=case.organization_id, now=now)
    if Payment.objects.for_organization(case.organization_id).filter(outcome=PaymentOutcome.PENDING).exists():
        return "A payment is in progress."
    is_paying = ~Q(checkout_id="") | Q(setup_started_at__gt=now - SETUP_WATCH)
    # Bounded, or a debtor would keep that page open.
    if Payer.objects.for_organization(case.organization_id).filter(is_paying) and not _has_waited(
        case, _LONG_WAIT, now
    ):
        return _PAYING
    return ""


def _has_waited(case: SanctionCase, time: timedelta, now: datetime) -> bool:
    return case.waiting_since is not None and now - case.waiting_since > time


def _has_cause(case: SanctionCase, rules: ServiceRules | None, now: datetime) -> bool:
    if rules is None:
        return False
    if case.cluster:
        if case.stage == CaseStage.DELETED:
            return case.noticed_at is None and case.cluster.lifecycle == Lifecycle.DELETED
        return case.cluster.lifecycle != Lifecycle.DELETED and use.is_unused(case.cluster, rules, now)
    return is_overdue(case) or is_uncovered(case.organization_id, now)


def _step(case: SanctionCase, rules: ServiceRules, now: datetime, doubt: str) -> str:
    """Do what is next, and return what keeps the case from going on, or ""."""
    if not (case.cluster_id or rules.suspends_debtors or case.stage == CaseStage.CLOSED):
        # The case then only keeps the owner's other organizations from raising their costs.
        start_over(case)
        return ""
    if case.hold_reason:
        return ""
    if case.has_suspended and _is_ripe(case, now) and (obstacle := _find_obstacle(case)):
        measures.interrupt_backups(case)
        _void_notice(case)
        return obstacle
    if case.waits_for == _NO_PROVIDER and _has_waited(case, CHECK_INTERVAL, now):
        # Nobody could pay in that time.
        measures.interrupt_backups(case)
        _void_notice(case)
    if doubt:
        measures.interrupt_backups(case, overdue_at=now)
        return doubt
    if case.stage == CaseStage.CLOSED:
        _give_up(case, rules, now)
    elif not case.notice_key:
        _enter(case, CaseStage(case.stage), rules, now)
    elif case.noticed_at is None:
        if awaited := notices.follow_delivery(case, now):
            return awaited
        # The next step finds out how much of the stage's time is left.
        case.due_at = now
    elif now < case.noticed_at + case.wait:
        case.due_at = min(case.noticed_at + case.wait, now + CHECK_INTERVAL)
    else:
        return _escalate(case, rules, now)
    return ""


def _escalate(case: SanctionCase, rules: ServiceRules, now: datetime) -> str:
    stage = _STAGES[_STAGES.index(CaseStage(case.stage)) + 1]
    if case.has_suspended and not case.cluster_id and not is_overdue(case):
        measures.interrupt_backups(case)
        return _NOT_DUE
    if stage is CaseStage.SUSPENDED:
        # An earlier wait must not use up this one's day, unless the debtor could alternate between the two.
        if case.waits_for not in (_FINISHING, _PAYING):
            case.waiting_since = None
        if measures.would_discard_work(case) and not _has_waited(case, CHECK_INTERVAL, now):
            return _FINISHING
        measures.suspend(case)
    elif stage is CaseStage.DELETED:
        if awaited := measures.secure_backups(case, now):
            return awaited
        measures.delete_clusters(case)
    elif stage is CaseStage.CLOSING:
        measures.close(case)
    elif stage is CaseStage.CLOSED:
        measures.set_closure_due(case, is_due=True)
    _enter(case, stage, rules, now)
    return ""


def _find_obstacle(case: SanctionCase) -> str:
    """Return why the organization's data must stay for now, or ""."""
    if case.stage == CaseStage.CLOSED:
        return ""
    if is_held_by_operator(case.organization):
        return _KEPT
    disputes = Payment.objects.for_organization(case.organization_id).filter(dispute_status=DisputeStatus.OPEN)
    return _DISPUTED if disputes.exists() else ""


def _void_notice(case: SanctionCase) -> None:
    """Let the stage begin again, because the date in its notice no longer holds."""
    case.notice_key = ""
    case.noticed_at = None


def _enter(case: SanctionCase, stage: CaseStage, rules: ServiceRules, now: datetime) -> None:
    case.wait = choose_wait(case, stage, rules)
    case.stage = stage
    case.due_at = now + RETRY_INTERVAL
    if stage is not CaseStage.CLOSED:
        notices.send(case)
    changes = {"cause": (None, case.kind), "step": (None, stage.label)}
    audit.record(RULES, action="case.advanced", target=case.cluster or case.organization, changes=changes)


def _give_up(case: SanctionCase, rules: ServiceRules, now: datetime) -> None:
    """Write off what keeps the closure from completing. The row then stays, and restricts the former owner."""
    if case.organization.closes_at is None:
        # The closure was the owner's own, and the owner has undone it.
        measures.close(case)
        _enter(case, CaseStage.CLOSING, rules, now)
    elif Closure.objects.filter(organization=case.organization_id).exclude(completed_at=None).exists():
        case.due_at = None
    elif measures.is_beyond_return(case):
        write_off_overdue(organization_id=case.organization_id)


def start_over(case: SanctionCase, run: ActionRun | None = None) -> None:
    """Take back a locked case's sanctions, so that it would begin with its first notice. The caller saves it."""
    measures.take_back(case, run)
    case.stage = CaseStage.ANNOUNCED
    _void_notice(case)


def _end(case: SanctionCase) -> None:
    if case.cluster_id:
        measures.keep_running(case)
    measures.take_back(case)
    if case.has_suspended and not case.cluster_id:
        notices.send_all_clear(case)
    if case.notice_key:
        changes = {"cause": (None, case.kind)}
        audit.record(RULES, action="case.ended", target=case.cluster or case.organization, changes=changes)
    case.delete()
