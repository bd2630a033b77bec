"""The budget's pages: how it stands, its form, its simulation, and its question."""

from __future__ import annotations

from functools import partial

from django import forms
from django.contrib import messages
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect, render
from django.views.decorators.http import require_GET, require_http_methods, require_POST

from billing.selectors import budgets as read
from billing.services import budgets as write
from common.errors import InvalidRequest
from console.billing.budget_form import BudgetForm
from console.context import reader_zone
from console.views.common import call_and_redirect, call_service, organization_page, status_of
from provisioning.selectors import suspensions
from provisioning.services.cluster.suspension_requests import answer_budget
from tenants.actor import Actor
from tenants.db_time import database_now
from tenants.roles import Permission


@require_GET
@organization_page
def budget_page(request: HttpRequest, actor: Actor) -> HttpResponse:
    """Show how the month stands against the budget, and what each threshold has done."""
    budget = read.find_budget(actor)
    report = read.report_budget(budget, database_now()) if budget else None
    return render(request, "console/billing/budget.html", {"report": report})


@require_http_methods(["GET", "POST"])
@organization_page
def budget_edit(request: HttpRequest, actor: Actor) -> HttpResponse:
    """Set or change the budget. One that would suspend clusters continues with its simulation."""
    actor.require(Permission.BILLING_WRITE)
    budget, now = read.find_budget(actor), database_now()
    currency, zone = read.load_currency(actor.organization, now), str(reader_zone(request))
    form = BudgetForm(request.POST or None, rules=budget.rules if budget else None, currency=currency, time_zone=zone)
    if form.is_valid() and (
        saved := call_service(form, lambda: write.save_budget(actor=actor, rules=form.to_rules(), now=now))
    ):
        messages.success(request, "The budget was saved.")
        return redirect(
            "console:budget_simulation" if saved.rules.needs_arming and not saved.armed_at else "console:budget"
        )
    return render(request, "console/billing/budget_edit.html", {"form": form, "budget": budget}, status=status_of(form))


@require_GET
@organization_page
def budget_simulation(request: HttpRequest, actor: Actor) -> HttpResponse:
    """Show what the budget would have done last month. Only this page can arm it."""
    budget, now = read.get_budget(actor), database_now()
    simulation = suspensions.simulate_budget(budget, now)
    context = {
        "budget": budget,
        "report": read.report_budget(budget, now),
        "result": simulation.result,
        "firings": [(rule, simulation.result.fired_at.get(rule)) for rule in budget.rules.thresholds],
        "suspended": simulation.suspended,
        "development": suspensions.list_development_clusters(actor),
    }
    return render(request, "console/billing/budget_simulation.html", context)


@require_POST
@organization_page
def budget_arm(request: HttpRequest, actor: Actor) -> HttpResponse:
    """Arm the budget, if it is still the one that was simulated."""
    arm = partial(write.arm_budget, actor=actor, revision=request.POST.get("revision", ""), now=database_now())
    return call_and_redirect(request, arm, "The budget is armed.", "console:budget")


@require_POST
@organization_page
def budget_disarm(request: HttpRequest, actor: Actor) -> HttpResponse:
    """Disarm the budget."""
    success = "The budget is disarmed. The clusters that it has suspended by itself are resumed."
    return call_and_redirect(request, partial(write.disarm_budget, actor=actor), success, "console:budget")


@require_POST
@organization_page
def budget_remove(request: HttpRequest, actor: Actor) -> HttpResponse:
    """Remove the budget."""
    remove = partial(write.remove_budget, actor=actor)
    return call_and_redirect(request, remove, "The budget was removed.", "console:budget")


@require_http_methods(["GET", "POST"])
@organization_page
def budget_question(request: HttpRequest, actor: Actor) -> HttpResponse:
    """Ask which clusters to suspend. None is chosen in advance."""
    now, form = database_now(), forms.Form(request.POST if request.method == "POST" else None)
    budget = read.get_budget(actor)
    if form.is_valid() and call_service(form, partial(_answer, request, actor)):
        return redirect("console:budget")
    context = {
        "report": read.report_budget(budget, now),
        "clusters": suspensions.list_suspendable_clusters(actor),
        "form": form,
    }
    return render(request, "console/billing/budget_question.html", context, status=status_of(form))


def _answer(request: HttpRequest, actor: Actor) -> bool:
    chosen = [] if "dismiss" in request.POST else request.POST.getlist("clusters")
    if not chosen and "dismiss" not in request.POST:
        raise InvalidRequest("Choose the clusters to suspend, or keep all running.")
    answer_budget(actor=actor, cluster_ids=chosen, now=database_now())
    messages.success(request, "The chosen clusters are being suspended." if chosen else "No cluster was suspended.")
    return True
