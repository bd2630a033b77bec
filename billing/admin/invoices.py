"""The operator site's pages for invoices and credit notes."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Any
from uuid import UUID

from django import forms
from django.contrib import admin
from django.db.models import Q, QuerySet
from django.http import HttpRequest, HttpResponse
from django.shortcuts import get_object_or_404, redirect
from django.urls import URLPattern, path, reverse
from django.utils.html import format_html_join

from billing.admin.vat_checks import describe_evidence
from billing.documents.einvoice import explain_missing_xml, write_xml
from billing.documents.pdf import write_pdf
from billing.documents.wording import describe_rule
from billing.enums import Meter
from billing.models import BillingAccount, Invoice, InvoiceLine, Seller
from billing.models.invoices import MAX_REASON_LENGTH
from billing.pricing.descriptions import describe_quantity
from billing.pricing.exchange import choose_tax_currency
from billing.pricing.holds import HoldReason
from billing.pricing.money import format_money
from billing.selectors.holds import IS_HELD
from billing.selectors.recipients import list_recipients
from billing.services.invoicing import corrections
from billing.services.invoicing.reissue import reissue_invoice, resend_invoice
from billing.typed_money import read_money
from tenants.admin.base import OperatorAdmin, ReadOnlyInline, operator_of
from tenants.admin.display import link, list_of, page_of
from tenants.db_time import database_now
from tenants.typed_numbers import WholeNumberField


class ExtensionForm(forms.Form):
    """Asks how much longer a review takes."""

    days = WholeNumberField(label="Further days", initial=7)


class CreditNoteForm(forms.Form):
    """Asks how much to credit, and why."""

    amount = forms.CharField(required=False, help_text="Without tax. Leave it empty to credit all that is left.")
    reason = forms.CharField(max_length=MAX_REASON_LENGTH, help_text="The credit note shows this text.")


class ReissueForm(forms.Form):
    """Asks why an invoice is replaced."""

    reason = forms.CharField(max_length=MAX_REASON_LENGTH, help_text="The credit note shows this text.")
    keeps_credits = forms.BooleanField(
        label="Keep partial credits",
        required=False,
        initial=True,
        help_text="Credit notes before the one that cancels the invoice reduce the new invoice too.",
    )


class WaiverForm(forms.Form):
    """Asks why a draft's charges are given up."""

    reason = forms.CharField(max_length=MAX_REASON_LENGTH, help_text="The invoice shows this text.")


class DraftFilter(admin.SimpleListFilter):
    """Separates drafts from final invoices."""

    title = parameter_name = "state"

    def lookups(self, request: HttpRequest, model_admin: Any) -> list[tuple[str, str]]:
        """Return the states."""
        return [("draft", "Draft"), ("held", "Held draft"), ("final", "Final")]

    def queryset(self, request: HttpRequest, queryset: QuerySet[Invoice]) -> QuerySet[Invoice]:
        """Return the invoices in the chosen state."""
        states = {"draft": Q(number=""), "held": IS_HELD, "final": ~Q(number="")}
        return queryset.filter(states.get(self.value() or "", Q()))


class LineInline(ReadOnlyInline):
    """An invoice's lines."""

    model = InvoiceLine
    fields = readonly_fields = ("description", "usage", "price_rule", "price_book", "net_amount")

    @admin.display
    def usage(self, line: InvoiceLine) -> str:
        """Return each resource's quantity."""
        parts = (f"{share['name']}: {describe_quantity(Meter(line.meter), share['quantity'])}" for share in line.shares)
        return "; ".join(parts)

    @admin.display
    def price_rule(self, line: InvoiceLine) -> str:
        """Return the tier of a line for usage."""
        return describe_rule(line, line.invoice.currency)

    @admin.display(description="amount")
    def net_amount(self, line: InvoiceLine) -> str:
        """Return the amount without tax."""
        return format_money(line.amount, line.invoice.currency)


@admin.register(Invoice)
class InvoiceAdmin(OperatorAdmin):
    """Invoices, drafts and credit notes. Only their actions change them."""

    list_display = ("__str__", "organization", "kind", "period", "issued_on", "amount", "held_for")
    list_filter = (DraftFilter, "kind", "currency")
    list_select_related = ("organization",)
    search_fields = ("number", "organization__name")
    ordering = ("-month", "-number", "id")
    inlines = (LineInline,)

    def get_fields(self, request: HttpRequest, obj: Invoice | None = None) -> tuple[str, ...]:
        """Return the fields that mean something in the invoice's state."""
        dates = ("issued_on", "due_on", "related") if obj and obj.is_final else ("review_until",)
        checks = ("held_because",) if obj and obj.holds else ("vat_check",) if obj and obj.vat_evidence else ()
        return ("organization", "billed_to", "period", *dates, "amount", "of_which_tax", *checks, "files", "next_steps")

    def get_urls(self) -> list[URLPattern]:
        """Add the actions' URLs ahead of Django's catch-all object URL."""
        views = {
            "redraft": self.redraft,
            "extend": self.extend,
            "finalize": self.finalize,
            "credit": self.credit,
            "waive": self.waive,
            "reissue": self.reissue,
            "resend": self.resend,
            "pdf": self.download_pdf,
            "xml": self.download_xml,
        }
        actions = [
            path(f"<uuid:object_id>/{name}/", self.admin_site.admin_view(view), name=f"billing_invoice_{name}")
            for name, view in views.items()
        ]
        return [*actions, *super().get_urls()]

    @admin.display(description="total")
    def amount(self, invoice: Invoice) -> str:
        """Return the amount with tax."""
        return format_money(invoice.total, invoice.currency)

    @admin.display
    def of_which_tax(self, invoice: Invoice) -> str:
        """Return the tax with its rate."""
        return (
            f"{format_money(invoice.tax, invoice.currency)} ({invoice.tax_rule}) {invoice.converted_tax or ''}".strip()
        )

    @admin.display
    def held_for(self, invoice: Invoice) -> str:
        """Name what a draft lacks."""
        return ", ".join(reason.replace("vat_id", "VAT ID").replace("_", " ") for reason in invoice.holds)

    @admin.display
    def held_because(self, invoice: Invoice) -> str:
        """Say what a draft lacks, with a link to where it is entered."""
        return format_html_join(
            "", "<div>{} {}</div>", ((it.message, _link_remedy(invoice, it)) for it in invoice.holds)
        )

    @admin.display(description="Check of the VAT ID")
    def vat_check(self, invoice: Invoice) -> str:
        """Return the evidence for its reverse charge."""
        return describe_evidence(invoice.vat_evidence or {})

    @admin.display
    def billed_to(self, invoice: Invoice) -> str:
        """Return the buyer as the invoice names them."""
        parts = (invoice.buyer[name] for name in ("name", "street", "postcode", "city", "country", "vat_id"))
        return ", ".join(filter(None, parts))

    @admin.display
    def related(self, invoice: Invoice) -> str:
        """Link to the invoice that this document corrects, and to the documents that correct it."""
        later = [*invoice.credit_notes.order_by("number"), *invoice.replacements.all()]
        rows = filter(None, [invoice.credits, invoice.replaces, *later])
        return format_html_join(", ", "{}", ((link(page_of(row), row),) for row in rows)) or "-"

    @admin.display
    def files(self, invoice: Invoice) -> str:
        """Link to the same files as the buyer gets."""
        names = ["pdf"] if explain_missing_xml(invoice) else ["pdf", "xml"]
        urls = {name.upper(): reverse(f"admin:billing_invoice_{name}", args=[invoice.pk]) for name in names}
        return format_html_join(" · ", "{}", ((link(url, f"Download {name}"),) for name, url in urls.items()))

    @admin.display(description="actions")
    def next_steps(self, invoice: Invoice) -> str:
        """Link to what an operator can do now."""
        if invoice.credits_id or invoice.replacements.exists():
            return link(reverse("admin:billing_invoice_resend", args=[invoice.pk]), "Mail again")
        when_final = {"credit": "Issue a credit note", "reissue": "Issue again", "resend": "Mail again"}
        in_review = {"redraft": "Compute again", "extend": "Extend the review", "finalize": "Finalize now"}
        actions = when_final if invoice.is_final else in_review
        if invoice.holds:
            actions["waive"] = "Waive the charges"
        urls = {text: reverse(f"admin:billing_invoice_{name}", args=[invoice.pk]) for name, text in actions.items()}
        urls["Add an adjustment"] = reverse(
            "admin:billing_adjustment_add", query={"organization": str(invoice.organization_id)}
        )
        return format_html_join(" · ", "{}", ((link(url, text),) for text, url in urls.items()))

    def redraft(self, request: HttpRequest, object_id: UUID) -> HttpResponse:
        """Compute a draft again."""
        response = self.confirm(
            request,
            get_object_or_404(Invoice, pk=object_id),
            _bind(corrections.redraft_invoice, request, object_id),
            title="Compute the draft again",
            explanation=(
                "The draft gets today’s billing details and adjustments, and its review ends as planned. It is removed "
                "if nothing is due any longer."
            ),
            success="The draft was computed again.",
        )
        return response if Invoice.objects.filter(pk=object_id).exists() else redirect(list_of(Invoice))

    def extend(self, request: HttpRequest, object_id: UUID) -> HttpResponse:
        """Give a draft more time."""
        return self.confirm(
            request,
            get_object_or_404(Invoice, pk=object_id),
            _bind(corrections.extend_review, request, object_id),
            title="Extend the review",
            explanation="This draft becomes final later. Other invoices do not wait for it.",
            success="The review was extended.",
            form_class=ExtensionForm,
        )

    def finalize(self, request: HttpRequest, object_id: UUID) -> HttpResponse:
        """End a review early."""
        return self.confirm(
            request,
            get_object_or_404(Invoice, pk=object_id),
            _bind(corrections.finalize_early, request, object_id),
            title="Finalize the invoice",
            explanation="The invoice gets its number and is mailed. Afterwards only a credit note can correct it.",
            success="The invoice is final.",
        )

    def waive(self, request: HttpRequest, object_id: UUID) -> HttpResponse:
        """Give up a held draft's charges."""
        return self.confirm(
            request,
            get_object_or_404(Invoice, pk=object_id),
            _bind(corrections.waive_draft, request, object_id),
            title="Waive the charges",
            explanation="Use this if nobody will complete the draft. It is credited in full, and becomes final.",
            success="The charges were waived.",
            form_class=WaiverForm,
        )

    def download_pdf(self, request: HttpRequest, object_id: UUID) -> HttpResponse:
        """Return the seller's copy."""
        return write_pdf(get_object_or_404(Invoice, pk=object_id)).to_response()

    def download_xml(self, request: HttpRequest, object_id: UUID) -> HttpResponse:
        """Return the seller's copy of the XML."""
        return write_xml(get_object_or_404(Invoice, pk=object_id)).to_response()

    def reissue(self, request: HttpRequest, object_id: UUID) -> HttpResponse:
        """Replace a final invoice."""
        return self.confirm(
            request,
            get_object_or_404(Invoice, pk=object_id),
            _bind(reissue_invoice, request, object_id),
            title="Issue the invoice again",
            explanation=(
                "What is left of this invoice is credited. A new invoice gets its lines and its payments, with today’s "
                "billing details and a new due date. Both documents are final at once, and are mailed."
            ),
            success="The invoice was issued again.",
            form_class=ReissueForm,
        )

    def resend(self, request: HttpRequest, object_id: UUID) -> HttpResponse:
        """Mail a final document again."""
        invoice = get_object_or_404(Invoice, pk=object_id)
        return self.confirm(
            request,
            invoice,
            partial(resend_invoice, actor=operator_of(request), invoice_id=object_id),
            title="Mail the document again",
            explanation=f"It goes unchanged to: {', '.join(list_recipients(invoice.organization_id)) or 'nobody'}.",
            success="The mail is queued.",
        )

    def credit(self, request: HttpRequest, object_id: UUID) -> HttpResponse:
        """Credit all or part of a final invoice."""
        invoice = get_object_or_404(Invoice, pk=object_id)

        def issue(amount: str, reason: str) -> None:
            net = read_money(amount, invoice.currency) if amount else None
            _bind(corrections.issue_credit_note, request, object_id)(net=net, reason=reason)

        return self.confirm(
            request,
            invoice,
            issue,
            title="Issue a credit note",
            explanation="The credit note is final at once, and is mailed. It has the invoice’s parties and tax rate.",
            success="The credit note was issued.",
            form_class=CreditNoteForm,
        )


def _link_remedy(draft: Invoice, reason: HoldReason) -> str:
    if reason is HoldReason.SELLER_ADDRESS:
        return link(list_of(Seller), "Open the seller")
    if reason is HoldReason.EXCHANGE_RATE:
        national = choose_tax_currency(draft.seller["country"], draft.buyer["country"], draft.currency, draft.period)
        # Central banks publish rates in this direction, and an operator copies their number.
        base, quote = (national, draft.currency) if national == "EUR" else (draft.currency, national)
        query = {"day": str(draft.period.days[-1]), "base": base, "quote": quote}
        return link(reverse("admin:billing_exchangerate_add", query=query), "Add the rate")
    if account := BillingAccount.objects.for_organization(draft.organization_id).first():
        return link(page_of(account), "Open the billing account")
    query = {"organization": str(draft.organization_id)}
    return link(reverse("admin:billing_billingaccount_add", query=query), "Add a billing account")


def _bind(service: Callable[..., object], request: HttpRequest, invoice_id: UUID) -> Callable[..., object]:
    return partial(service, actor=operator_of(request), invoice_id=invoice_id, now=database_now())
