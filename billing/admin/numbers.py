"""The operator site's page for the numbers of invoices."""

from __future__ import annotations

from functools import partial

from django import forms
from django.contrib import admin
from django.http import HttpRequest, HttpResponse
from django.shortcuts import get_object_or_404
from django.urls import URLPattern, path, reverse
from django.utils.html import format_html

from billing.enums import InvoiceKind
from billing.models import NumberSeries
from billing.services.invoicing.numbers import resume_numbers
from tenants.admin.base import OperatorAdmin, operator_of


class LastNumberForm(forms.Form):
    """Asks for a number as a document shows it, or for its digits."""

    last = forms.RegexField(
        r"(?i)^(?:(?:INV|CN)[- ]?)?\d[\d, ]{0,8}$",
        strip=True,
        label="Last number that was issued",
        error_messages={"invalid": "Enter a number such as INV-000042, or 42. Enter 0 if none was issued."},
    )

    def clean_last(self) -> int:
        """Return the counter."""
        return int("".join(filter(str.isdigit, self.cleaned_data["last"])))


@admin.register(NumberSeries)
class NumberSeriesAdmin(OperatorAdmin):
    """The last number of invoices and of credit notes."""

    list_display = ("__str__", "last", "status")
    fields = readonly_fields = ("kind", "last", "status")

    def get_urls(self) -> list[URLPattern]:
        """Add the action's URL ahead of Django's catch-all object URL."""
        view = self.admin_site.admin_view(self.resume)
        return [path("<slug:object_id>/resume/", view, name="billing_numberseries_resume"), *super().get_urls()]

    @admin.display
    def status(self, series: NumberSeries) -> str:
        """Show whether the series is held, with a link to continue it."""
        if not series.is_held:
            return "In use"
        url = reverse("admin:billing_numberseries_resume", args=[series.pk])
        return format_html('Held after a restore. <a href="{}">Confirm the last number</a>', url)

    def resume(self, request: HttpRequest, object_id: str) -> HttpResponse:
        """Continue a series after a restore of the database."""
        series = get_object_or_404(NumberSeries, pk=object_id)
        return self.confirm(
            request,
            series,
            partial(resume_numbers, actor=operator_of(request), kind=InvoiceKind(series.kind)),
            title="Confirm the last number",
            explanation=(
                f"This database ends at number {series.last}, but later ones may have been issued after its backup. "
                "Look for the highest number in your accounts, or in the mails that were sent. Numbering continues "
                "after it, so that no number is used twice."
            ),
            success="Numbering continues.",
            form_class=LastNumberForm,
        )
