"""The routes that return files: invoices as PDF and XML, and a month's charges as CSV."""

from __future__ import annotations

from uuid import UUID

from django.http import HttpResponse
from drf_spectacular.types import OpenApiTypes
from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request

from billing.documents.download import CSV, PDF, XML
from billing.documents.einvoice import write_xml
from billing.documents.focus import write_focus
from billing.documents.pdf import write_pdf
from billing.documents.spreadsheet import write_spreadsheet
from billing.selectors.exports import export_month
from billing.selectors.invoices import get_invoice
from tenants.api.base import actor_in
from tenants.api.fields import documented
from tenants.api.queries import Flag, Query
from tenants.api.strict import AnyMediaType, StrictView, accepts

_Month = documented(serializers.CharField, type="string", pattern="^[0-9]{4}-(0[1-9]|1[0-2])$")


class MonthQuery(Query):
    """Chooses a month."""

    # The schema omits a default that is a function. Generated clients would send the empty text, which is refused.
    month = _Month(default=str, help_text="Such as 2026-11. The default is the running month.")


class ExportQuery(MonthQuery):
    """Chooses a month and its columns."""

    with_tags = Flag("If true, a last column `Tags` has each cluster's latest tags as a JSON object.")


class FocusQuery(ExportQuery):
    """Also chooses the rows."""

    as_invoiced = Flag(
        "If true, there are also rows for the invoice's tax, and for the credit notes issued in this month. "
        "`BilledCost` then adds up to the total of each `InvoiceId`, as FOCUS requires."
    )


class DownloadView(StrictView):
    """A view that returns a file, whatever the Accept header says."""

    content_negotiation_class = AnyMediaType


class InvoicePdfView(DownloadView):
    """An invoice's PDF."""

    @extend_schema(operation_id="get_invoice_pdf", responses={(200, PDF): OpenApiTypes.BINARY})
    def get(self, request: Request, invoice_id: UUID) -> HttpResponse:
        """Download an invoice, a draft or a credit note as PDF/A-3b, with its XML inside if it has one."""
        return write_pdf(get_invoice(actor_in(request), invoice_id)).to_response()


class InvoiceXmlView(DownloadView):
    """An invoice's XML."""

    @extend_schema(operation_id="get_invoice_xml", responses={(200, XML): OpenApiTypes.STR})
    def get(self, request: Request, invoice_id: UUID) -> HttpResponse:
        """Download a final invoice or a credit note as EN 16931 XML. If it has none, the status is 404."""
        return write_xml(get_invoice(actor_in(request), invoice_id)).to_response()


class UsageCsvView(DownloadView):
    """A month's charges for a spreadsheet."""

    @extend_schema(operation_id="get_usage_csv", responses={(200, CSV): OpenApiTypes.STR})
    @accepts(ExportQuery)
    def get(self, request: Request) -> HttpResponse:
        """Download a month's charges without tax, with one row for each cluster and charge.

        If your spreadsheet expects semicolons, use its import.
        """
        return write_spreadsheet(export_month(actor_in(request), **self.query)).to_response()


class UsageFocusView(DownloadView):
    """A month's charges for a FinOps tool."""

    @extend_schema(operation_id="get_usage_focus", responses={(200, CSV): OpenApiTypes.STR})
    @accepts(FocusQuery)
    def get(self, request: Request) -> HttpResponse:
        """Download a month's charges in the columns of FOCUS 1.4, by default without tax.

        A fee or the rest of a minimum is a `Purchase`. A discount, coupon, trial or credit note is a `Credit`. Late
        instances and credit notes are a `Correction`. `InvoiceId` and `InvoiceDetailId` number a final invoice and its
        line. `ListCost` and `ContractedCost` are not rounded.
        """
        return write_focus(export_month(actor_in(request), **self.query)).to_response()
