"""The one check of whether an organization may raise its costs, and the rules for which requests do that.

It applies to customers' own requests and to automatic growth, and only under the service rules. What costs nothing
always passes.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from copy import copy
from dataclasses import replace
from typing import Any
from uuid import UUID

from billing.entitlements import plan_of
from billing.enums import Meter, PlanRequirement
from billing.errors import ApprovalRequired, CardRequired, TermsNotAccepted
from billing.models import Payer, Plan, ServiceRules
from billing.pricing.estimates import CurrentPrices, Footprint
from billing.pricing.periods import Period
from billing.providers import has_provider
from billing.selectors.accounts import find_account
from billing.selectors.prices import load_current_prices
from billing.selectors.service import find_acceptance, find_rules, is_approved
from billing.selectors.statements import compute_statements
from billing.selectors.status import refuse_for_debt, refuse_if_in_arrears
from provisioning.domain.enums import OperationKind
from provisioning.domain.sizing import CEILINGS, GROWTH_ACTOR
from provisioning.domain.spec import Lifecycle
from provisioning.models import Cluster
from provisioning.policy.kinds import declaration_of
from provisioning.selectors.cases import is_barred_by_owner
from provisioning.selectors.costs import footprint_of, highest_footprint_of, load_footprint, load_standing_footprints
from tenants.actor import Actor, PrincipalKind
from tenants.db_time import database_now
from tenants.services.organizations import lock_organization

CUSTOMERS = (PrincipalKind.PERSON, PrincipalKind.CREDENTIAL)


def require_good_standing(organization_id: UUID, rules: ServiceRules, plan: Plan) -> None:
    """Raise why an organization may not raise its costs on a plan.

    Raises:
        InArrears, ApprovalRequired, CardRequired, TermsNotAccepted.
    """
    refuse_if_in_arrears(organization_id)
    if is_barred_by_owner(organization_id):
        raise refuse_for_debt(organization_id)
    require_plan_conditions(organization_id, rules, plan)


def require_plan_conditions(organization_id: UUID, rules: ServiceRules, plan: Plan) -> None:
    """Raise unless the organization has what a plan requires for anything priced."""
    if not plan.requirement or is_approved(organization_id):
        return
    start = f"This has a price, and for that the plan {plan.name} requires"
    if plan.requirement == PlanRequirement.APPROVAL or not has_provider():
        raise ApprovalRequired(f"{start} an operator’s approval. Ask for it at {rules.support_email}.")
    payer = Payer.objects.for_organization(organization_id).first()
    account = find_account(organization_id)
    missing = []
    if payer is None or not payer.has_valid_card:
        missing.append("a valid card on the page “Payment”")
    # Without an address, an invoice may stay a draft, which is never charged.
    if not account.has_address:
        missing.append("an address on the page “Billing details”")
    if missing:
        raise CardRequired(
            f"{start} {' and '.join(missing)}. An owner, an admin or a member with the billing role can add that."
        )
    if find_acceptance(organization_id) is None:
        raise TermsNotAccepted(f"{start} accepted terms. The owner can accept them on the page “Plan”.")


def check_creation(actor: Actor, row: Cluster) -> None:
    """Check an unsaved cluster."""
    _check(actor, row, highest_footprint_of(row), adds_backups=bool(row.archive_days))


def check_change(
    actor: Actor, row: Cluster, kind: OperationKind, fields: Mapping[str, Any], changes: Mapping[str, Sequence[Any]]
) -> None:
    """Check a validated change of a locked cluster, by what it writes. So a new kind of change needs no call."""
    lifecycle = fields.get("lifecycle", row.lifecycle)
    declared = declaration_of(kind)
    after = None
    if changes and not declared.despite_costs and ("size" in fields or "lifecycle" in fields):
        disk_mib = fields.get("expanded_disk_mib", row.expanded_disk_mib)
        after = footprint_of(fields.get("size", row.size), disk_mib, is_running=lifecycle == Lifecycle.RUNNING)
    elif "disk_mib" in changes:
        after = footprint_of(row.size, changes["disk_mib"][1])
    if ceilings := {name: fields[name] for name in CEILINGS if name in fields}:
        _check_ceilings(actor, row, ceilings)
    adds_backups = declared.only_backs_up or _keeps_more_backups(changes)
    if after or adds_backups:
        _check(actor, row, after, adds_backups=adds_backups)


def _check_ceilings(actor: Actor, row: Cluster, ceilings: Mapping[str, Any]) -> None:
    """Refuse now what the cluster would be refused when it is full. Lowering a ceiling always passes."""
    changed = copy(row)
    for name, value in ceilings.items():
        setattr(changed, name, value)
    if changed.largest_disk_mib > row.largest_disk_mib or changed.largest_size.memory_mib > row.largest_size.memory_mib:
        _check(actor, row, highest_footprint_of(changed), before=highest_footprint_of(row))


def check_longer_hours(actor: Actor, row: Cluster) -> None:
    """Check a locked cluster that is to run for more hours."""
    running = footprint_of(row.size, row.expanded_disk_mib)
    _check(actor, row, running, before=replace(running, is_running=False))


def _check(
    actor: Actor, row: Cluster, after: Footprint | None, *, before: Footprint | None = None, adds_backups: bool = False
) -> None:
    is_for_customer = actor.kind in CUSTOMERS or actor.label == GROWTH_ACTOR
    if not is_for_customer or (rules := find_rules()) is None:
        return
    # Two requests must not both fit into one allowance.
    key = lock_organization(row.organization_id).pk
    if (prices := load_current_prices(key)) is None:
        return
    is_dearer = after is not None and _is_dearer(prices, row, before or load_footprint(row.pk), after)
    if is_dearer or (adds_backups and _are_backups_charged(prices, key)):
        require_good_standing(key, rules, Plan.objects.get(pk=plan_of(key).slug))


def _is_dearer(prices: CurrentPrices, row: Cluster, before: Footprint | None, after: Footprint) -> bool:
    footprints = load_standing_footprints(row.organization_id)
    own = footprints.pop(row.pk, None)
    if own and own.is_running and own.size != after.size:
        # A cluster that is suspended for now will resume with its new size.
        before = own
        after = replace(after, is_running=True)
    others = list(footprints.values())
    return prices.estimate_month(after, others) > prices.estimate_month(before, others)


def _are_backups_charged(prices: CurrentPrices, organization_id: UUID) -> bool:
    """Return whether the backups have no allowance, or have used it up. A backup's size is unknown in advance."""
    if prices.prices.find_tiers(Meter.BACKUP_STORAGE, "")[0].price:
        return True
    now = database_now()
    statement = compute_statements([organization_id], Period.at(now), now=now)[organization_id]
    return any(charge.meter is Meter.BACKUP_STORAGE and charge.amount for charge in statement.charges)


def _keeps_more_backups(changes: Mapping[str, Sequence[Any]]) -> bool:
    old_hours, new_hours = changes.get("backup_every_hours", (0, 0))
    if new_hours and not 0 < old_hours < new_hours:
        return True
    return any(changes[name][1] > changes[name][0] for name in ("archive_days", "backups_kept") if name in changes)
