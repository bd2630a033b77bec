"""An operator's approval of an organization, and the change of its plan."""

from __future__ import annotations

from billing.entitlements import plan_of
from billing.models import Approval, Plan, Subscription
from billing.pricing.money import format_money
from billing.services.prices.price_notice import giving_notice
from common.errors import Conflict, InvalidRequest
from provisioning.services.buying import compare_plans
from provisioning.services.operator.run import ActionRun
from tenants.models import Organization


def approve(run: ActionRun, organization: Organization) -> None:
    """Let a locked organization have priced things on any plan."""
    _, is_new = Approval.objects.get_or_create(organization=organization)
    if not is_new:
        raise Conflict("This organization is already approved.")


def withdraw_approval(run: ActionRun, organization: Organization) -> None:
    """Let its plan's requirement apply to a locked organization again."""
    deleted, _ = Approval.objects.filter(organization=organization).delete()
    if not deleted:
        raise Conflict("This organization is not approved.")


def list_other_plans(organization: Organization) -> list[str]:
    """Return the plans that an operator can choose, also those that are not offered."""
    return list(Plan.objects.exclude(pk=plan_of(organization.pk).slug).order_by("pk").values_list("pk", flat=True))


def change_plan(run: ActionRun, organization: Organization, plan: str) -> None:
    """Put a locked organization on a plan that it has agreed to."""
    if plan not in (others := list_other_plans(organization)):
        raise InvalidRequest(f"Choose one of the other plans: {', '.join(others)}.", field="plan")
    preview = compare_plans(organization.pk, Plan.objects.get(pk=plan))
    with giving_notice([organization.pk], is_waived=True):
        Subscription.objects.update_or_create(organization=organization, defaults={"plan_id": plan})
    before = format_money(preview.monthly_before, preview.prices.currency)
    after = format_money(preview.monthly_after, preview.prices.currency)
    run.notes.append(f"A month with its present clusters costs {after} instead of {before}.")
