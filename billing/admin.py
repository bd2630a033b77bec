"""The operator site's pages about plans and who is on which."""

from __future__ import annotations

from django.contrib import admin
from django.db.models import Model
from django.http import HttpRequest

from billing.models import Plan, Subscription
from billing.plans import FREE
from tenants.admin.base import ChangeForm, OperatorAdmin


class PlanForm(ChangeForm):
    """Refuses limits under which no organization could work."""

    def clean(self) -> None:
        """A plan without clusters is allowed: it keeps new organizations waiting until an operator admits them."""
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
    """What organizations may have."""

    list_display = ("name", "slug", "max_clusters", "max_members", "max_credentials_per_cluster")
    ordering = ("max_clusters",)
    form = PlanForm
    may_add = may_change = may_delete = True

    def has_delete_permission(self, request: HttpRequest, obj: Model | None = None) -> bool:
        """Every organization without a subscription uses the free plan."""
        return (obj is None or obj.pk != FREE.slug) and super().has_delete_permission(request, obj)

    def get_readonly_fields(self, request: HttpRequest, obj: Plan | None = None) -> tuple[str, ...]:
        """The key stays: rows point at it."""
        return ("slug",) if obj else ()


@admin.register(Subscription)
class SubscriptionAdmin(OperatorAdmin):
    """An organization without a row here is on the free plan."""

    list_display = ("organization", "plan", "created_at")
    list_filter = ("plan",)
    list_select_related = ("organization", "plan")
    search_fields = ("organization__name",)
    autocomplete_fields = ("organization",)
    may_add = may_change = may_delete = True

    def get_readonly_fields(self, request: HttpRequest, obj: Subscription | None = None) -> tuple[str, ...]:
        """A subscription does not move to another organization."""
        return ("organization", "created_at") if obj else ()
