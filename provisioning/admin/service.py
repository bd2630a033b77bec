"""Operator site pages for selling to the public: the steps, the service rules, and their cases."""

from __future__ import annotations

from datetime import datetime
from typing import Any

from django.contrib import admin
from django.db.models.functions import Now
from django.forms import ModelForm
from django.http import HttpRequest, HttpResponse
from django.template.response import TemplateResponse
from django.urls import reverse
from django.utils.safestring import SafeString

from billing.models import Seller, ServiceRules
from billing.selectors.arrears import query_debtors
from billing.selectors.service import find_rules
from provisioning.models import SanctionCase
from provisioning.selectors.sanctions import list_setup_steps
from tenants.admin.base import ChangeForm, OperatorAdmin
from tenants.admin.display import link, page_of
from tenants.admin.impact import Impact, on_everyone


class ServiceRulesForm(ChangeForm):
    """Rejects an offer that would not say who makes it."""

    def clean(self) -> None:
        """Require a seller."""
        super().clean()
        if not Seller.objects.exists():
            self.add_error(None, "Visitors must know whom they buy from. First add the seller, under Billing.")


@admin.register(ServiceRules)
class ServiceRulesAdmin(OperatorAdmin):
    """The one row that turns the rules on. Its list is the page with all steps."""

    fieldsets = (
        (
            "What visitors see",
            {"fields": ("terms_url", "terms_version", "privacy_url", "imprint_url", "support_email")},
        ),
        ("Debts and unused clusters", {"fields": ("suspends_debtors", "unused_days", "notice_days", "return_days")}),
    )
    form = ServiceRulesForm
    may_add = may_change = may_delete = True

    def has_add_permission(self, request: HttpRequest) -> bool:
        """Allow only the first row."""
        return super().has_add_permission(request) and find_rules() is None

    def changelist_view(self, request: HttpRequest, extra_context: dict[str, Any] | None = None) -> HttpResponse:
        """Show which steps are done."""
        context = {
            "title": "Offering Flowplane as a service",
            "steps": list_setup_steps(),
            "rules": find_rules(),
            "may_add": self.has_add_permission(request),
        }
        return TemplateResponse(request, "admin/service.html", self.admin_site.each_context(request) | context)

    def render_change_form(self, request: HttpRequest, context: dict[str, Any], *args: Any, **kwargs: Any) -> Any:
        """Offer no second row."""
        return super().render_change_form(request, context | {"show_save_and_add_another": False}, *args, **kwargs)

    def impact_of(self, row: Any, form: ModelForm[Any] | None) -> Impact | None:
        """Say what happens to the organizations that exist already."""
        if form is None:
            return on_everyone("All open cases end, and suspensions for debt are lifted. No plan requires anything.")
        notes = ["A notice that was already sent keeps its date."]
        if row.suspends_debtors:
            notes.append(
                f"Organizations in arrears, which get reminders and are then suspended: {len(query_debtors())}."
            )
        if "terms_version" in form.changed_data:
            notes.append("The console asks every owner to accept these terms. Their clusters keep working.")
        return on_everyone(*notes)

    def save_model(self, request: HttpRequest, obj: Any, form: ModelForm[Any], change: bool) -> None:
        """Save the rules, and let the open cases follow them."""
        super().save_model(request, obj, form, change)
        SanctionCase.objects.exclude(due_at=None).update(due_at=Now())

    def delete_model(self, request: HttpRequest, obj: Any) -> None:
        """Delete the rules, and let the open cases end."""
        super().delete_model(request, obj)
        SanctionCase.objects.exclude(due_at=None).update(due_at=Now())


@admin.register(SanctionCase)
class SanctionCaseAdmin(OperatorAdmin):
    """Debts and unused clusters, and how far each case is."""

    list_display = ("__str__", "stage", "next_step", "waits_for", "control")
    list_filter = ("stage",)
    list_select_related = ("organization", "cluster")
    search_fields = ("organization__name", "cluster__name")
    ordering = ("-created_at",)
    readonly_fields = ("subject", "created_at", "next_step", "control")
    fields = ("subject", "stage", "created_at", "noticed_at", "next_step", "waits_for", "hold_reason", "control")

    @admin.display(description="about")
    def subject(self, row: SanctionCase) -> SafeString:
        """Link to the cluster or the organization."""
        target = row.cluster or row.organization
        return link(page_of(target), str(target))

    @admin.display(description="next step from")
    def next_step(self, row: SanctionCase) -> datetime | str | None:
        """Return the time, if the case's clock runs."""
        if row.hold_reason:
            return "Held"
        return row.next_step_at if row.due_at else None

    @admin.display(description="action")
    def control(self, row: SanctionCase) -> str:
        """Link to the action that holds or releases it."""
        if row.due_at is None:
            return ""
        verb = "release" if row.hold_reason else "hold"
        name = f"admin:action_{'cluster' if row.cluster_id else 'organization'}_{verb}_case"
        return link(reverse(name, args=[row.cluster_id or row.organization_id]), f"{verb.capitalize()} case")
