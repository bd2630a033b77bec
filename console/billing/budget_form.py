"""The form for a budget."""

from __future__ import annotations

from typing import Any

from django import forms

from billing.enums import BudgetAction, BudgetBasis
from billing.pricing.hours import parse_time_of_day
from billing.pricing.thresholds import BudgetRules, Threshold, describe_action
from billing.services.budgets import MAX_PERCENT, MAX_THRESHOLDS
from billing.typed_money import read_money, write_money
from common.errors import InvalidRequest
from tenants.typed_numbers import WholeNumberField

_PARTS = ("percent", "basis", "action")
_FIRST_THRESHOLDS = (
    Threshold(80, BudgetBasis.SPENT, BudgetAction.TELL),
    Threshold(100, BudgetBasis.FORECAST, BudgetAction.TELL),
    Threshold(100, BudgetBasis.SPENT, BudgetAction.ASK),
)


class _PercentField(WholeNumberField):
    widget = forms.TextInput(attrs={"inputmode": "numeric", "size": 4})

    def to_python(self, value: Any) -> int | None:
        return super().to_python((value or "").replace("%", "").strip())


class BudgetForm(forms.Form):
    """A budget. A threshold without a percentage is left out."""

    amount = forms.CharField(max_length=40, help_text="Without tax.", error_messages={"required": "Enter an amount."})
    currency = forms.CharField(max_length=3, widget=forms.HiddenInput, required=False)
    night_starts = forms.CharField(label="Night starts at", max_length=20, initial="20:00")
    night_ends = forms.CharField(label="Night ends at", max_length=20, initial="07:00")
    time_zone = forms.CharField(max_length=64, help_text="Such as Europe/Berlin.")

    def __init__(self, data: Any, *, rules: BudgetRules | None, currency: str, time_zone: str) -> None:
        super().__init__(data, initial=_describe(rules) if rules else {"time_zone": time_zone})
        self._currency = self.initial["currency"] = currency
        self.fields["amount"].label = f"Amount a month, in {currency}"
        for number in range(MAX_THRESHOLDS):
            self._add_threshold(number)
        for number, threshold in enumerate(rules.thresholds if rules else _FIRST_THRESHOLDS):
            self.initial.update({f"{part}_{number}": getattr(threshold, part) for part in _PARTS})

    @property
    def threshold_rows(self) -> list[list[forms.BoundField]]:
        """The fields of each threshold."""
        return [[self[f"{part}_{number}"] for part in _PARTS] for number in range(MAX_THRESHOLDS)]

    def clean_amount(self) -> int:
        """Return the minor units."""
        try:
            return read_money(self.cleaned_data["amount"], self._currency, may_be_price=False)
        except InvalidRequest as error:
            raise forms.ValidationError(error.message) from error

    def to_rules(self) -> BudgetRules:
        """Return what a valid form says. Raises `InvalidRequest`."""
        data = self.cleaned_data
        rows = ([data[f"{part}_{number}"] for part in _PARTS] for number in range(MAX_THRESHOLDS))
        thresholds = tuple(
            Threshold(percent, BudgetBasis(basis or BudgetBasis.SPENT), BudgetAction(action or BudgetAction.TELL))
            for percent, basis, action in rows
            if percent
        )
        starts, ends = (parse_time_of_day(data[name], field=name) for name in ("night_starts", "night_ends"))
        return BudgetRules(
            data["amount"], data["currency"] or self._currency, thresholds, starts, ends, data["time_zone"]
        )

    def _add_threshold(self, number: int) -> None:
        problem = f"Enter a whole number from 1 to {MAX_PERCENT}."
        errors = dict.fromkeys(("invalid", "min_value", "max_value"), problem)
        fields = (
            _PercentField(min_value=1, max_value=MAX_PERCENT, error_messages=errors),
            forms.ChoiceField(choices=[(basis.value, basis.value.capitalize()) for basis in BudgetBasis]),
            forms.ChoiceField(
                choices=[(action.value, describe_action(action).capitalize()) for action in BudgetAction]
            ),
        )
        for part, field in zip(_PARTS, fields, strict=True):
            field.required = False
            field.widget.attrs["aria-label"] = f"Threshold {number + 1}: {part}"
            self.fields[f"{part}_{number}"] = field


def _describe(rules: BudgetRules) -> dict[str, Any]:
    return {
        "amount": write_money(rules.amount, rules.currency, is_grouped=True),
        "night_starts": f"{rules.night_starts:%H:%M}",
        "night_ends": f"{rules.night_ends:%H:%M}",
        "time_zone": rules.time_zone,
    }
