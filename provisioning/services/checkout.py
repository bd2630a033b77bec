"""Where an organization stands on its way to a plan, and the plan that a visitor chose before signing up.

A checkout is not stored. Its step follows from the organization's address, card and plan, so every tab and every
member sees the same one, however the last visit ended.
"""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime

from billing.enums import PlanRequirement
from billing.errors import CardRequired, TermsNotAccepted
from billing.models import Payer, Plan, ServiceRules
from billing.pricing.examples import MonthBill, Workload
from billing.selectors import service
from billing.selectors.accounts import AccountDetail, find_account, get_account
from common.errors import ControlPlaneError
from provisioning.selectors import shop
from provisioning.selectors.costs import load_standing_footprints
from provisioning.services import buying
from tenants.actor import Actor
from tenants.models import User
from tenants.roles import Permission


@dataclass(frozen=True, slots=True)
class Checkout:
    """What a plan would cost an organization, and what is still missing. A `refusal` is what no step can mend."""

    preview: buying.PlanPreview
    rules: ServiceRules
    account: AccountDetail
    payer: Payer | None
    sizes: shop.SizeRange
    month: MonthBill
    refusal: str
    needs_address: bool
    needs_card: bool
    must_accept: bool

    @property
    def keeps_plan(self) -> bool:
        """Whether the organization has this plan already, so that at most its address and card are missing."""
        return self.preview.limits_before.slug == self.preview.limits_after.slug

    @property
    def step(self) -> str:
        """The first step that is not done: `address`, `card` or `confirmation`."""
        if self.needs_address:
            return "address"
        return "card" if self.needs_card else "confirmation"

    @property
    def tax(self) -> int | None:
        """The tax on the month. It is unknown until the buyer's country is."""
        return self.account.tax.apply(self.month.total) if self.account.row.country else None

    @property
    def total(self) -> int:
        """The month with its tax, as far as that is known."""
        return self.month.total + (self.tax or 0)

    @property
    def differences(self) -> shop.Differences:
        """The prices that differ between the two plans."""
        return self.sizes.list_differences(self.preview.prices)

    @property
    def increases(self) -> list[tuple[datetime, shop.Differences]]:
        """The new plan's published increases."""
        return self.sizes.list_increases(self.preview.target.increases)


def load_checkout(*, actor: Actor, plan: str) -> Checkout:
    """Return the checkout of an offered plan or of the present one. Raises `InvalidRequest`, `NotPermitted`."""
    preview = buying.preview_plan(actor=actor, plan=plan, may_be_present=True)
    key, rules = actor.organization, ServiceRules.objects.get()
    account, payer = get_account(actor), Payer.objects.for_organization(key).first()
    refusal, requires_card = "", False
    if plan == preview.limits_before.slug:
        requires_card = shop.find_requirement(key, preview.target.plan) == PlanRequirement.CARD
    else:
        try:
            buying.check_change(actor, preview, rules)
        except CardRequired:
            requires_card = True
        except TermsNotAccepted:
            pass  # The confirmation asks for the terms.
        except ControlPlaneError as error:
            refusal = error.message
    # Without an address, the invoice for a dearer plan could not become final.
    is_invoice_held = account.needs_address and preview.monthly_after > preview.monthly_before
    sizes = shop.load_size_range(key, preview.limits_after)
    return Checkout(
        preview,
        rules,
        account,
        payer,
        sizes,
        month=shop.bill_workload(preview.target, Workload(list(load_standing_footprints(key).values())), sizes),
        refusal=refusal,
        needs_address=(requires_card or is_invoice_held) and not account.row.has_address,
        needs_card=requires_card and not (payer and payer.has_valid_card),
        must_accept=not service.has_accepted(key, rules),
    )


def find_missing_step(*, actor: Actor, plan: shop.PlanCard) -> str:
    """Return `card` or `address` if the present plan requires that, or else "". It reads no cluster."""
    actor.require(Permission.BILLING_READ)
    if plan.requirement != PlanRequirement.CARD:
        return ""
    payer = Payer.objects.for_organization(actor.organization).first()
    if not (payer and payer.has_valid_card):
        return "card"
    return "" if find_account(actor.organization).has_address else "address"


def remember_choice(*, actor: Actor, plan: str) -> None:
    """Keep an offered plan with the account until it has an organization. The mail may be opened on any device."""
    if Plan.objects.filter(is_offered=True, pk=plan.replace("\0", "")).exists():
        User.objects.filter(pk=actor.principal_id).update(chosen_plan=plan)


def take_choice(*, actor: Actor) -> str:
    """Forget the account's chosen plan. Return it if it is still offered, or else ""."""
    choosers = User.objects.filter(pk=actor.principal_id).exclude(chosen_plan="")
    plan = choosers.values_list("chosen_plan", flat=True).first()
    if not plan:
        return ""
    choosers.update(chosen_plan="")
    return plan if service.find_rules() and Plan.objects.filter(is_offered=True, pk=plan).exists() else ""
