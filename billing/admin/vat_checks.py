"""The part of a billing account's page that shows and changes the check of its VAT ID."""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial
from uuid import UUID

from django import forms
from django.contrib import admin
from django.http import HttpRequest, HttpResponse
from django.shortcuts import get_object_or_404
from django.urls import URLPattern, path, reverse
from django.utils.html import format_html_join

from billing.models import BillingAccount
from billing.models.invoices import MAX_REASON_LENGTH
from billing.services.invoicing import vat_checks
from tenants.admin.base import OperatorAdmin, operator_of
from tenants.admin.display import link
from tenants.db_time import database_now


def describe_evidence(evidence: Mapping[str, str]) -> str:
    """Return who checked a VAT ID and when, with what they found."""
    names = ("source", "checked_at", "reference", "name", "address")
    return "; ".join(f"{name.replace('_', ' ').capitalize()}: {evidence[name]}" for name in names if evidence.get(name))


class VatCheckAdmin(OperatorAdmin):
    """Adds the field `vat_check` and its actions."""

    def get_urls(self) -> list[URLPattern]:
        """Add the actions' URLs ahead of Django's catch-all object URL."""
        actions = [
            path(f"<uuid:object_id>/{name}/", self.admin_site.admin_view(view), name=f"billing_billingaccount_{name}")
            for name, view in {"confirm": self.confirm_vat_id, "discard": self.discard_check}.items()
        ]
        return [*actions, *super().get_urls()]

    @admin.display(description="Check of the VAT ID")
    def vat_check(self, account: BillingAccount) -> str:
        """Return the result, its evidence, the last failure to reach VIES, and what an operator can do."""
        if account._state.adding or not account.vat_id:
            return "-"
        lines, actions = [account.vat_id_status.capitalize()], {"confirm": "Confirm the VAT ID"}
        if account.checked_vat_id == account.vat_id:
            if account.vat_confirmed_through:
                lines[0] += f" for usage up to {account.vat_confirmed_through:%B %Y}"
            lines += [describe_evidence(account.vat_evidence), account.vat_error]
            actions["discard"] = "Discard the check"
        urls = {text: reverse(f"admin:billing_billingaccount_{it}", args=[account.pk]) for it, text in actions.items()}
        lines.append(format_html_join(" · ", "{}", ((link(url, text),) for text, url in urls.items())))
        return format_html_join("", "<div>{}</div>", ((line,) for line in lines if line))

    def confirm_vat_id(self, request: HttpRequest, object_id: UUID) -> HttpResponse:
        """Record that an operator has checked the ID."""
        account = get_object_or_404(BillingAccount, pk=object_id)

        class ConfirmationForm(forms.Form):
            # A member may change the ID while this page is open.
            vat_id = forms.CharField(label="VAT ID", initial=account.vat_id, widget=forms.TextInput({"readonly": True}))
            reason = forms.CharField(
                label="Evidence",
                max_length=MAX_REASON_LENGTH,
                help_text="Such as a consultation number. It is kept with the invoices, and members can read it.",
            )

        return self.confirm(
            request,
            account,
            partial(vat_checks.confirm_vat_id, actor=operator_of(request), account_id=object_id, now=database_now()),
            title="Confirm the VAT ID",
            explanation="For a year, invoices get reverse charge without VIES. If the ID is wrong, you owe their tax.",
            success="The VAT ID is confirmed.",
            form_class=ConfirmationForm,
        )

    def discard_check(self, request: HttpRequest, object_id: UUID) -> HttpResponse:
        """Undo a confirmation, or have VIES asked again."""
        return self.confirm(
            request,
            get_object_or_404(BillingAccount, pk=object_id),
            partial(vat_checks.discard_check, actor=operator_of(request), account_id=object_id),
            title="Discard the check",
            explanation="The VAT ID has to be confirmed again. Final invoices keep their evidence.",
            success="The check was discarded.",
        )
