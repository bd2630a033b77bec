"""Operator site pages for plans, subscriptions and exceptions to limits."""

from __future__ import annotations

from django.contrib import admin
from django.db.models import Model
from django.http import HttpRequest

from billing.models import LimitException, Plan, Subscription
from billing.plans import FREE, LIMITS
from billing.services import accounts
from common.errors import InvalidRequest
from tenants.admin.base import ChangeForm, OperatorAdmin
from tenants.db_time import database_now


class PlanForm(ChangeForm):
    """Rejects limits that would make a plan unusable."""

    def clean(self) -> None:
        """Validate the limits. Zero clusters is valid: it lets operators approve new organizations first."""
        super().clean()
        if self.changes("max_members") and not self.value_of("max_members"):
            self.refuse("max_members", "Allow at least 1: the owner is a member.")
        credentials = "max_credentials_per_cluster"
        if (
            self.changes("max_clusters", credentials)
            and self.value_of("max_clusters")
            and not self.value_of(credentials)
        ):
            self.refuse(credentials, "Allow at least 1: no client can reach a cluster without a credential.")


@admin.register(Plan)
class PlanAdmin(OperatorAdmin):
    """Plans and their limits."""

    list_display = ("name", "slug", *LIMITS)
    ordering = ("max_clusters",)
    form = PlanForm
    may_add = may_change = may_delete = True

    def has_delete_permission(self, request: HttpRequest, obj: Model | None = None) -> bool:
        """Protect the free plan, which applies to every organization without a subscription."""
        return (obj is None or obj.pk != FREE.slug) and super().has_delete_permission(request, obj)

    def get_readonly_fields(self, request: HttpRequest, obj: Plan | None = None) -> tuple[str, ...]:
        """Make an existing slug read-only, because other rows reference it."""
        return ("slug",) if obj else ()


class SubscriptionForm(ChangeForm):
    """Rejects a plan that would be free by mistake."""

    def clean(self) -> None:
        """Refuse a plan whose prices are all in other currencies."""
        super().clean()
        if self.changes("organization", "plan"):
            organization, plan = self.value_of("organization"), self.value_of("plan")
            try:
                accounts.check_plan(organization_id=organization.pk, plan=plan, now=database_now())
            except InvalidRequest as error:
                self.refuse("plan", error.message)


@admin.register(Subscription)
class SubscriptionAdmin(OperatorAdmin):
    """An organization without a row here is on the free plan."""

    list_display = ("organization", "plan", "trial_until", "created_at")
    list_filter = ("plan",)
    list_select_related = ("organization", "plan")
    search_fields = ("organization__name",)
    autocomplete_fields = ("organization",)
    form = SubscriptionForm
    may_add = may_change = may_delete = True

    def get_readonly_fields(self, request: HttpRequest, obj: Subscription | None = None) -> tuple[str, ...]:
        """Prevent moving a subscription to another organization."""
        return ("organization", "created_at") if obj else ()


class LimitExceptionForm(ChangeForm):
    """Rejects limits that would make an organization unusable."""

    def clean(self) -> None:
        """Refuse zero members and zero credentials, as for a plan."""
        super().clean()
        for name in ("max_members", "max_credentials_per_cluster"):
            if self.changes(name) and self.value_of(name) == 0:
                self.refuse(name, "Allow at least 1, or leave it empty for the plan’s limit.")


@admin.register(LimitException)
class LimitExceptionAdmin(OperatorAdmin):
    """One organization's own limits."""

    list_display = ("organization", *LIMITS)
    list_select_related = ("organization",)
    search_fields = ("organization__name",)
    autocomplete_fields = ("organization",)
    fieldsets = (
        (None, {"fields": ("organization", *LIMITS), "description": "An empty field keeps the plan’s limit."}),
    )
    form = LimitExceptionForm
    may_add = may_change = may_delete = True

    def get_readonly_fields(self, request: HttpRequest, obj: LimitException | None = None) -> tuple[str, ...]:
        """Prevent moving an exception to another organization."""
        return ("organization",) if obj else ()
