"""The operator API's routes for the seller's bookkeeping: documents, their correction, and the journal."""

from __future__ import annotations

from uuid import UUID

from django.db import transaction
from django.http import HttpResponse
from django.urls import path
from drf_spectacular.types import OpenApiTypes
from drf_spectacular.utils import extend_schema
from rest_framework import serializers, status
from rest_framework.request import Request
from rest_framework.response import Response

from billing.api.invoices import InvoicePartyShape
from billing.documents.download import CSV, PDF, XML, ZIP, zip_response
from billing.documents.einvoice import write_xml
from billing.documents.journal import write_journal
from billing.documents.pdf import write_pdf
from billing.pricing.periods import Period
from billing.selectors.journal import list_entries, page_entries, sum_journal
from billing.services.invoicing.archive import stream_month
from billing.services.invoicing.reissue import reissue_invoice, resend_invoice
from provisioning.api.operator.schemas import FleetInvoiceSchema
from provisioning.api.operator.views import OperatorApiView
from provisioning.api.queries import DryRunQuery
from provisioning.selectors.operator_lists import INVOICES
from tenants.api.base import StrictSerializer, page_response, page_serializer, read_body
from tenants.api.idempotency import idempotent
from tenants.api.queries import Flag, PageQuery, Query
from tenants.api.response_schema import ResponseSchema
from tenants.api.serializers import EmptyBody
from tenants.api.strict import AnyMediaType, accepts
from tenants.db_time import database_now
from tenants.roles import OperatorRole


class CurrencyTotalsSchema(ResponseSchema):
    """The opening balance, plus what was invoiced, less the four other sums, is the closing balance."""

    currency = serializers.CharField(help_text="The ISO 4217 code of the amounts' currency.")
    opening_balance = serializers.IntegerField(help_text="What all buyers owed when the month began.")
    invoiced = serializers.IntegerField(help_text="The totals of the invoices that were issued in the month.")
    credited = serializers.IntegerField(help_text="The totals of the credit notes that were issued in the month.")
    paid = serializers.IntegerField(help_text="By card or bank transfer, less what has gone back.")
    allocated = serializers.IntegerField(help_text="What was settled by allocating it to cost centres.")
    written_off = serializers.IntegerField(help_text="The debts that the seller has given up.")
    closing_balance = serializers.IntegerField(help_text="What all buyers owed when the month ended.")


class TaxTotalsSchema(ResponseSchema):
    """Sales that are taxed alike, less their credit notes."""

    month = serializers.CharField(help_text="The month of the usage.")
    tax_category = serializers.CharField(help_text="The code of EN 16931, such as `S` or `AE`.")
    tax_percent = serializers.DecimalField(
        max_digits=5, decimal_places=2, help_text="The rate of VAT in percent, such as `19.00`."
    )
    country = serializers.CharField(help_text="The buyer's.")
    vat_id = serializers.CharField(help_text="The buyer's. Empty without reverse charge.")
    currency = serializers.CharField(help_text="The ISO 4217 code of the currency of `net` and `tax`.")
    net = serializers.IntegerField(help_text="The sales without tax.")
    tax = serializers.IntegerField(help_text="The VAT on `net`.")
    tax_currency = serializers.CharField(help_text="The ISO 4217 code of the currency of `converted_tax`.")
    converted_tax = serializers.IntegerField(help_text="The tax in `tax_currency`, in which the seller owes it.")


class JournalSchema(ResponseSchema):
    """The sums of what was issued and paid in a month. Amounts are in their currency's minor unit."""

    month = serializers.CharField(help_text="The calendar month, such as `2026-11`.")
    totals = CurrencyTotalsSchema(many=True, help_text="The sums and balances in each currency.")
    taxes = TaxTotalsSchema(many=True, help_text="The sums for a VAT return.")


class JournalEntrySchema(ResponseSchema):
    """A document, or a payment for an invoice. Amounts are in the currency's minor unit."""

    id = serializers.CharField(help_text="A document's number. For a payment, it begins with `PAY-`.")
    day = serializers.DateField(
        help_text="The date on which the document was issued or the payment was posted, in UTC."
    )
    kind = serializers.CharField(
        help_text="`invoice`, `credit_note`, `payment`, `refund`, `dispute`, `reversal` or `move`."
    )
    invoice_id = serializers.UUIDField(
        source="document.pk", help_text="The document itself, or the invoice that a payment is for."
    )
    number = serializers.CharField(source="document.number", help_text="The number that is printed on that document.")
    corrects = serializers.CharField(help_text="The number of the invoice that a document credits or replaces.")
    month = serializers.CharField(source="document.period", help_text="The month of the usage.")
    organization_id = serializers.UUIDField(
        source="document.organization_id", help_text="The organization that is the buyer."
    )
    buyer = InvoicePartyShape(
        source="document.buyer", help_text="The organization's billing details, as the document states them."
    )
    currency = serializers.CharField(
        source="document.currency", help_text="The ISO 4217 code of the currency of `amount`, `net` and `tax`."
    )
    amount = serializers.IntegerField(help_text="What it adds to the buyer's debt. A credit or a payment is negative.")
    net = serializers.IntegerField(help_text="0 in a payment, as the tax is.")
    tax = serializers.IntegerField(help_text="The VAT on `net`. It is negative in a credit note.")
    tax_category = serializers.CharField(
        source="document.tax_category", help_text="The code of EN 16931, such as `S` or `AE`."
    )
    tax_percent = serializers.DecimalField(
        source="document.tax_percent",
        max_digits=5,
        decimal_places=2,
        help_text="The rate of VAT in percent, such as `19.00`.",
    )
    tax_currency = serializers.CharField(help_text="The currency in which the seller owes the tax. Empty in a payment.")
    converted_tax = serializers.IntegerField(help_text="The tax in `tax_currency`.")
    method = serializers.CharField(help_text="A payment's method. Empty in a document.")
    reference = serializers.CharField(
        help_text="The buyer's reference in a document, and the payment's own in a payment."
    )
    provider_id = serializers.CharField(help_text="A payment's ID at Stripe.")


class ReissueBody(StrictSerializer):
    """Why an invoice is replaced."""

    reason = serializers.CharField(help_text="The credit note shows this text.")
    keeps_credits = serializers.BooleanField(
        default=True, help_text="Credit notes before the one that cancels the invoice reduce the new invoice too."
    )


class DocumentsQuery(Query):
    """Chooses the files."""

    prefer_xml = Flag("If true, only a document without XML gets a PDF. That is much faster.")


class OperatorDownloadView(OperatorApiView):
    """A view that returns a file, whatever the Accept header says."""

    content_negotiation_class = AnyMediaType


class InvoicePdfView(OperatorDownloadView):
    """The seller's copy of a PDF."""

    @extend_schema(operation_id="get_invoice_pdf", responses={(200, PDF): OpenApiTypes.BINARY})
    def get(self, request: Request, object_id: UUID) -> HttpResponse:
        """Download an invoice, a draft or a credit note as its buyer gets it."""
        return write_pdf(INVOICES.get(self.actor, object_id)).to_response()


class InvoiceXmlView(OperatorDownloadView):
    """The seller's copy of the XML."""

    @extend_schema(operation_id="get_invoice_xml", responses={(200, XML): OpenApiTypes.STR})
    def get(self, request: Request, object_id: UUID) -> HttpResponse:
        """Download a final invoice or a credit note as EN 16931 XML. If it has none, the status is 404."""
        return write_xml(INVOICES.get(self.actor, object_id)).to_response()


class ReissueView(OperatorApiView):
    """The replacement of an invoice."""

    @extend_schema(
        operation_id="invoice_reissue",
        request=ReissueBody,
        responses={200: FleetInvoiceSchema, 201: FleetInvoiceSchema},
    )
    @accepts(DryRunQuery)
    @idempotent()
    def post(self, request: Request, object_id: UUID) -> Response:
        """Credit an invoice, and issue it again with today's billing details. Needs the role billing."""
        fields = read_body(ReissueBody, request)
        self.actor.require_role(OperatorRole.BILLING)
        invoice = INVOICES.get(self.actor, object_id)
        with transaction.atomic():
            replacement = reissue_invoice(actor=self.actor, invoice_id=invoice.pk, now=database_now(), **fields)
            body = FleetInvoiceSchema.build(INVOICES.get(self.actor, replacement.pk))
            transaction.set_rollback(self.query["dry_run"])
        return Response(body, status.HTTP_200_OK if self.query["dry_run"] else status.HTTP_201_CREATED)


class ResendView(OperatorApiView):
    """Another mail with a document."""

    @extend_schema(operation_id="invoice_resend", request=None, responses={204: None})
    @idempotent()
    def post(self, request: Request, object_id: UUID) -> Response:
        """Mail a final invoice or a credit note, unchanged, to today's recipients. Needs the role billing."""
        read_body(EmptyBody, request)
        self.actor.require_role(OperatorRole.BILLING)
        resend_invoice(actor=self.actor, invoice_id=INVOICES.get(self.actor, object_id).pk)
        return Response(status=status.HTTP_204_NO_CONTENT)


class JournalView(OperatorApiView):
    """A month's sums."""

    @extend_schema(operation_id="get_journal", responses=JournalSchema)
    def get(self, request: Request, month: str) -> Response:
        """Get the sums of a month such as `2026-11`, by currency and by kind of tax."""
        return Response(JournalSchema(sum_journal(Period.parse(month))).data)


class JournalEntriesView(OperatorApiView):
    """A month's entries."""

    @extend_schema(operation_id="list_journal_entries", responses=page_serializer("JournalEntry", JournalEntrySchema))
    @accepts(PageQuery)
    def get(self, request: Request, month: str) -> Response:
        """List the documents that were issued in a month, and then the payments that were recorded in it."""
        return page_response(page_entries(Period.parse(month), self.page), JournalEntrySchema().to_representation)


class JournalCsvView(OperatorDownloadView):
    """A month's entries for a spreadsheet."""

    @extend_schema(operation_id="get_journal_csv", responses={(200, CSV): OpenApiTypes.STR})
    def get(self, request: Request, month: str) -> HttpResponse:
        """Download a month's entries as CSV."""
        period = Period.parse(month)
        return write_journal(period, list_entries(period)).to_response()


class JournalDocumentsView(OperatorDownloadView):
    """A month's files."""

    @extend_schema(operation_id="get_journal_documents", responses={(200, ZIP): OpenApiTypes.BINARY})
    @accepts(DocumentsQuery)
    def get(self, request: Request, month: str) -> HttpResponse:
        """Download a ZIP file with a month's journal, and with its invoices and credit notes as PDF and XML."""
        period = Period.parse(month)
        return zip_response(
            f"documents-{period}", stream_month(actor=self.actor, period=period, prefers_xml=self.query["prefer_xml"])
        )


urlpatterns = [
    path("invoices/<uuid:object_id>/pdf", InvoicePdfView.as_view()),
    path("invoices/<uuid:object_id>/xml", InvoiceXmlView.as_view()),
    path("invoices/<uuid:object_id>/reissue", ReissueView.as_view()),
    path("invoices/<uuid:object_id>/resend", ResendView.as_view()),
    path("journals/<slug:month>", JournalView.as_view()),
    path("journals/<slug:month>/entries", JournalEntriesView.as_view()),
    path("journals/<slug:month>/csv", JournalCsvView.as_view()),
    path("journals/<slug:month>/documents", JournalDocumentsView.as_view()),
]
