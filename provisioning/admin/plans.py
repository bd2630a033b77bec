"""Operator site pages for plans, subscriptions and exceptions to limits. They show clusters' usage."""

from __future__ import annotations

from copy import copy
from typing import Any
from uuid import UUID

from django.contrib import admin, messages
from django.db import transaction
from django.db.models import Model
from django.forms import BooleanField, ModelForm
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect

from billing.entitlements import plan_of
from billing.models import LimitException, Plan, Subscription
from billing.plans import FREE, LIMITS
from billing.pricing.changes import NO_PRICES, PriceChange
from billing.pricing.rating import PriceList
from billing.selectors.accounts import load_currencies
from billing.selectors.price_changes import query_organizations_on
from billing.selectors.prices import load_current_prices
from billing.services import accounts
from billing.services.prices.price_notice import giving_notice
from common.errors import InvalidRequest
from provisioning.admin.impacts import find_excesses, title_of_limit
from tenants.admin.base import ChangeForm, OperatorAdmin
from tenants.admin.display import yes_or_no
from tenants.admin.impact import Impact
from tenants.db_time import database_now
from tenants.models import Organization

_LOWERED = "A lowered limit stops no cluster and removes nobody. An organization above it can add no more."
_AGREE = (
    "Select “Agreed with the organization” if it has agreed. Otherwise keep its trial, and first publish a price book "
    "for it on the new plan, with its present prices until after that time."
)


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

    list_display = ("name", "slug", *LIMITS, "offered", "requirement")
    offered = yes_or_no("is_offered", "offered")
    ordering = ("max_clusters",)
    form = PlanForm
    may_add = may_change = may_delete = True

    def impact_of(self, row: Any, form: ModelForm[Any] | None) -> Impact | None:
        """Name the plan's organizations, first those above a changed limit."""
        organizations, limits = query_organizations_on(row.pk), {}
        for name in (name for name in LIMITS if form and name in form.changed_data):
            excepted = LimitException.objects.exclude(**{name: None}).values("organization")
            limits[name] = getattr(row, name), organizations.exclude(pk__in=excepted)
        excesses = find_excesses(limits)
        return Impact(organizations, [f"Above a new limit: {len(excesses)}. {_LOWERED}"] if excesses else [], excesses)

    def has_delete_permission(self, request: HttpRequest, obj: Model | None = None) -> bool:
        """Protect the free plan, which applies to every organization without a subscription."""
        return (obj is None or obj.pk != FREE.slug) and super().has_delete_permission(request, obj)

    def get_readonly_fields(self, request: HttpRequest, obj: Plan | None = None) -> tuple[str, ...]:
        """Make an existing slug read-only, because other rows reference it."""
        return ("slug",) if obj else ()


class TermsAdmin(OperatorAdmin):
    """A page for rows that decide one organization's limits or prices."""

    def impact_of(self, row: Any, form: ModelForm[Any] | None) -> Impact | None:
        """Try the change, and compare the limits and prices that then apply."""
        key = row.organization_id
        old, old_prices = plan_of(key), _prices_of(key)
        with transaction.atomic():
            if form:
                copy(row).save(update_fields=None if row._state.adding else set(form.changed_data) - {"is_agreed"})
            else:
                copy(row).delete()
            new, new_prices = plan_of(key), _prices_of(key)
            transaction.set_rollback(True)
        organizations = Organization.objects.filter(pk=key)
        changed = [name for name in LIMITS if getattr(old, name) != getattr(new, name)]
        limits = [
            (f"{title_of_limit(name)} in force", _show(getattr(old, name)), _show(getattr(new, name)))
            for name in changed
        ]
        excesses = find_excesses({name: (getattr(new, name), organizations) for name in changed})
        prices = PriceChange(old_prices, new_prices, load_currencies([key])[key])
        notes = [_LOWERED] if excesses else []
        if prices.is_increase:
            notes.append("This raises prices. The organization gets a mail.")
        return Impact(organizations, notes, excesses, [*limits, *prices.differences])


def _prices_of(organization_id: UUID) -> PriceList:
    current = load_current_prices(organization_id)
    return (current and current.terms.prices) or NO_PRICES


def _show(limit: int | None) -> str:
    return "No limit" if limit is None else f"{limit:,}"


class SubscriptionForm(ChangeForm):
    """Rejects a plan that would be free by mistake, or dearer without notice."""

    is_agreed = BooleanField(
        label="Agreed with the organization",
        required=False,
        help_text="Required for a more expensive plan or a shorter trial, because they apply without notice.",
    )

    def clean(self) -> None:
        """Refuse a plan whose prices are all in other currencies."""
        super().clean()
        if self.changes("organization", "plan"):
            organization, plan = self.value_of("organization"), self.value_of("plan")
            try:
                accounts.check_plan(organization_id=organization.pk, plan=plan, now=database_now())
            except InvalidRequest as error:
                self.refuse("plan", error.message)
        if not self.errors and not self.cleaned_data["is_agreed"]:
            self._check_notice()

    def _check_notice(self) -> None:
        key = self.value_of("organization").pk
        values = {name: self.value_of(name) for name in ("plan", "trial_until") if self.changes(name)}
        try:
            with transaction.atomic():
                with giving_notice([key], is_waived=False, advice=_AGREE):
                    Subscription.objects.update_or_create(organization_id=key, defaults=values)
                transaction.set_rollback(True)
        except InvalidRequest as error:
            self.refuse("is_agreed", error.message)


@admin.register(Subscription)
class SubscriptionAdmin(TermsAdmin):
    """An organization without a row here is on the free plan."""

    list_display = ("organization", "plan", "trial_until", "created_at")
    list_filter = ("plan",)
    list_select_related = ("organization", "plan")
    search_fields = ("organization__name",)
    autocomplete_fields = ("organization",)
    form = SubscriptionForm
    may_add = may_change = may_delete = True

    def save_model(self, request: HttpRequest, obj: Any, form: ModelForm[Any], change: bool) -> None:
        """Save the row, and announce a dearer plan."""
        with giving_notice([obj.organization_id], is_waived=form.cleaned_data["is_agreed"], advice=_AGREE):
            super().save_model(request, obj, form, change)

    def delete_model(self, request: HttpRequest, obj: Any) -> None:
        """Delete the row. Some prices of the free plan may be higher."""
        with giving_notice([obj.organization_id], is_waived=False, advice="Choose the free plan here instead."):
            super().delete_model(request, obj)

    def delete_view(self, request: HttpRequest, object_id: str, extra_context: Any = None) -> HttpResponse:
        """Return to the row's form if the deletion is refused."""
        try:
            return super().delete_view(request, object_id, extra_context)
        except InvalidRequest as error:
            messages.error(request, error.message)
            return redirect("admin:billing_subscription_change", object_id)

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
class LimitExceptionAdmin(TermsAdmin):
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
