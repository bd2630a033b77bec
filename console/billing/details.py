"""The forms and the page for an organization's billing details."""

from __future__ import annotations

import re
from functools import partial
from typing import Any

from django import forms
from django.contrib import messages
from django.http import HttpRequest, HttpResponse, QueryDict
from django.shortcuts import redirect, render
from django.views.decorators.http import require_http_methods

from billing.pricing.parties import list_countries
from billing.selectors.accounts import get_account
from billing.services.accounts import DETAILS, MAX_CC_EMAILS, change_details
from console.previews import ShownPreview
from console.views.common import call_service, organization_page, status_of
from tenants.actor import Actor


def _text_field(label: str, autocomplete: str, help_text: str = "") -> forms.CharField:
    widget = forms.TextInput(attrs={"autocomplete": autocomplete})
    return forms.CharField(label=label, required=False, help_text=help_text, widget=widget)


class DetailsForm(forms.Form):
    """What invoices say about the organization."""

    legal_name = _text_field("Legal name", "organization", "If empty, invoices use the organization’s name.")
    street = _text_field("Street and number", "street-address")
    postcode = _text_field("Postcode", "postal-code")
    city = _text_field("City", "address-level2")
    country = forms.ChoiceField(required=False, choices=lambda: [("", "Not stated"), *list_countries().items()])
    vat_id = _text_field("VAT ID", "off", "In the EU, it decides whether you are invoiced as a business.")
    email = _text_field(
        "E-mail address", "email", "Invoices go here as PDF. If empty, the owner and billing members get a link."
    )
    cc_emails = _text_field(
        "Further e-mail addresses", "off", f"Up to {MAX_CC_EMAILS}, separated by commas. They get the PDF too."
    )
    reference = _text_field("Reference", "off", "A cost centre or a purchase order. Every invoice shows it.")

    def clean_cc_emails(self) -> list[str]:
        """Split the addresses, also as mail programs separate them."""
        return re.findall(r"[^\s,;]+", self.cleaned_data["cc_emails"])


class AddressForm(DetailsForm):
    """The details that a purchase asks for. It knows which stored details its page began with."""

    cc_emails = None  # type: ignore[assignment]  # This is how a form drops an inherited field.
    reference = None  # type: ignore[assignment]

    def __init__(self, data: QueryDict | None, row: Any) -> None:
        super().__init__(data, initial={name: getattr(row, name) for name in self.base_fields})
        for name in ("street", "city", "country"):
            self.fields[name].required = True
        self.stored_id = ShownPreview.of(self.initial).id

    def clean(self) -> None:
        """Refuse once to replace what another tab or member has stored since the page was shown."""
        if self.data.get("stored_id") != self.stored_id and self.has_changed():
            raise forms.ValidationError(
                "Nothing was saved, because the billing details have changed since you opened this page. "
                "Check them on the page “Billing details”, or continue again to replace them."
            )


@require_http_methods(["GET", "POST"])
@organization_page
def billing_details(request: HttpRequest, actor: Actor) -> HttpResponse:
    """Show the billing details. On POST, change them."""
    account = get_account(actor)
    stored = {field: getattr(account.row, field) for field in DETAILS}
    form = DetailsForm(request.POST or None, initial=stored | {"cc_emails": ", ".join(account.row.cc_emails)})
    if form.is_valid():
        change = partial(change_details, actor=actor, details=form.cleaned_data)
        if call_service(form, change) is not None:
            messages.success(
                request,
                "Saved. Final invoices keep their details. "
                "A draft invoice that waits for these details gets them in a minute.",
            )
            return redirect("console:billing_details")
    # This only removes the mark "optional". Other details can be saved before the address is known.
    for name in ("street", "city", "country"):
        form.fields[name].required = account.needs_address
    context = {"form": form, "account": account}
    return render(request, "console/billing/details.html", context, status=status_of(form))
