"""The operator site's pages for manual charges and credits."""

from __future__ import annotations

from typing import Any, ClassVar

from django import forms
from django.contrib import admin
from django.db.models import F, Model, QuerySet, Sum
from django.forms import ModelForm
from django.http import HttpRequest

from billing.models import Adjustment
from billing.pricing.money import format_money
from billing.selectors.adjustments import find_month_to_adjust
from billing.services.invoicing.corrections import add_adjustment, check_adjustment
from billing.typed_money import read_money
from common.errors import InvalidRequest
from tenants.admin.base import OperatorAdmin, operator_of
from tenants.admin.impact import Impact, on_one
from tenants.db_time import database_now


class AdjustmentForm(forms.ModelForm):  # type: ignore[type-arg]
    """Asks for a charge or a credit in the organization's currency."""

    sign = forms.TypedChoiceField(label="Kind", choices=[(-1, "Credit"), (1, "Charge")], coerce=int)
    typed_amount = forms.CharField(label="Amount", help_text="Without tax, in the organization’s currency.")

    class Meta:
        help_texts: ClassVar = {"reason": "The invoice shows this text."}

    def clean(self) -> None:
        """Read the amount, which needs the currency."""
        super().clean()
        if self.errors:
            return
        values = self.cleaned_data
        _, currency = find_month_to_adjust(values["organization"].pk, now=database_now())
        try:
            self.instance.amount = values["sign"] * read_money(values["typed_amount"], currency)
            check_adjustment(amount=self.instance.amount, reason=values["reason"])
        except InvalidRequest as error:
            self.add_error("reason" if error.details.get("field") == "reason" else "typed_amount", error.message)


@admin.register(Adjustment)
class AdjustmentAdmin(OperatorAdmin):
    """Adjustments cannot be changed. An opposite one corrects a mistake."""

    list_display = ("reason", "organization", "value", "still_open", "created_at")
    list_select_related = ("organization",)
    search_fields = ("organization__name", "reason")
    ordering = ("-created_at",)
    autocomplete_fields = ("organization",)
    form = AdjustmentForm
    may_add = True

    def get_queryset(self, request: HttpRequest) -> QuerySet[Adjustment]:
        """Annotate each adjustment with what no invoice has used."""
        rows: QuerySet[Adjustment] = super().get_queryset(request)
        return rows.annotate(rest=F("amount") - Sum("lines__amount", default=0))

    def get_fields(self, request: HttpRequest, obj: Adjustment | None = None) -> tuple[str, ...]:
        """Return the form's fields for a new adjustment, and the figures of an existing one."""
        if obj is None:
            return ("organization", "sign", "typed_amount", "reason")
        return ("organization", "reason", "value", "still_open", "month", "created_at")

    def impact_of(self, row: Any, form: ModelForm[Any] | None) -> Impact | None:
        """Repeat the amount as it was understood."""
        _, currency = find_month_to_adjust(row.organization_id, now=database_now())
        return on_one(row.organization_id, f"Its invoice changes by {format_money(row.amount, currency)}.")

    def save_model(self, request: HttpRequest, obj: Model, form: forms.ModelForm[Any], change: bool) -> None:
        """Let the service write the row, because it also updates a draft."""
        assert isinstance(obj, Adjustment)
        obj.pk = add_adjustment(
            actor=operator_of(request),
            organization_id=obj.organization_id,
            amount=obj.amount,
            reason=obj.reason,
            now=database_now(),
        ).pk

    @admin.display(description="amount")
    def value(self, row: Adjustment) -> str:
        """Return the amount, which is negative for a credit."""
        return format_money(row.amount, row.currency)

    @admin.display
    def still_open(self, row: Adjustment) -> str:
        """Return what is on no invoice or draft yet."""
        return format_money(int(row.rest), row.currency)  # type: ignore[attr-defined]
