"""What members and operators are told about the service rules and their cases."""

from __future__ import annotations

from dataclasses import dataclass

from django.conf import settings
from django.db.models import Exists, OuterRef, Q, QuerySet

from billing.models import Plan, Seller
from billing.plans import FREE
from billing.providers import has_provider
from billing.selectors import service
from provisioning.domain.spec import Lifecycle
from provisioning.models import Operation, SanctionCase
from tenants.actor import Actor, PrincipalKind
from tenants.roles import Permission


@dataclass(frozen=True, slots=True)
class SetupStep:
    """One step towards a public service. `problem` is "" once it is done. `page` is a URL name of the operator site."""

    title: str
    problem: str
    page: str = ""


def list_setup_steps() -> list[SetupStep]:
    """Return what a public service needs, in the order in which to do it."""
    offered = service.price_plans(service.list_offered_plans(), service.VISITOR, settings.BILLING_CURRENCY)
    unpriced = ", ".join(it.plan.name for it in offered if it.current is None)
    unguarded = ", ".join(_list_unguarded())
    rules = service.find_rules()
    return [
        _build_step(
            "Connect the mail server and Stripe",
            "",
            (settings.MAILBOX_DIR is not None, "Mail goes to a folder, so no customer gets a notice."),
            (not has_provider(), "Without Stripe, invoices are only allocated, and nobody pays."),
        ),
        _build_step("Name the seller", "billing_seller", (not Seller.objects.exists(), "There is no seller.")),
        _build_step(
            "Offer plans, and require a card or an approval",
            "billing_plan",
            (not offered, "No plan is offered."),
            (bool(unpriced), f"Offered without prices, so that all is free: {unpriced}."),
            (bool(unguarded), f"Anybody can run up costs on: {unguarded}."),
        ),
        _build_step(
            "Turn the service rules on",
            "billing_servicerules",
            (rules is None, "There are no terms, no plan’s settings apply, and nobody is ever suspended."),
            (rules is not None and not rules.suspends_debtors, "Organizations that do not pay keep their clusters."),
            (rules is not None and not rules.unused_days, "Unused free clusters run forever."),
        ),
    ]


def is_open_without_rules() -> bool:
    """Return whether any stranger can sign up, while a step towards a public service is missing."""
    sign_in = settings.SIGN_IN
    if sign_in.sign_up != "open" or sign_in.sign_up_domains or (sign_in.oidc and sign_in.oidc.is_only):
        return False
    if service.find_rules() is None:
        return True
    if not has_provider():
        # Nobody can pay, so each requirement means an approval, and that is all that keeps strangers from costs.
        return bool(_list_unguarded())
    return any(step.problem for step in list_setup_steps())


def query_unused(actor: Actor) -> QuerySet[SanctionCase]:
    """Select the cases about the actor's unused clusters, without those that the team has just answered."""
    actor.require(Permission.CLUSTERS_READ)
    answers = Operation.objects.filter(
        cluster=OuterRef("cluster"),
        actor_kind__in=(PrincipalKind.PERSON, PrincipalKind.CREDENTIAL),
        created_at__gt=OuterRef("created_at"),
    )
    cases = SanctionCase.objects.for_actor(actor).filter(~Exists(answers), cluster__isnull=False, hold_reason="")
    shown = ("stage", "hold_reason", "waits_for", "notice_key", "noticed_at", "wait", "cluster__name")
    return cases.exclude(cluster__lifecycle=Lifecycle.DELETED).select_related("cluster").only(*shown)


def _list_unguarded() -> list[str]:
    reachable = Plan.objects.filter(Q(is_offered=True) | Q(slug=FREE.slug)).order_by("name")
    return list(reachable.filter(requirement="").values_list("name", flat=True))


def _build_step(title: str, model: str, *checks: tuple[bool, str]) -> SetupStep:
    problem = " ".join(text for applies, text in checks if applies)
    return SetupStep(title, problem, f"admin:{model}_changelist" if model else "")
