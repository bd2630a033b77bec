"""The operator site's page for the seller's bookkeeping, and its downloads."""

from __future__ import annotations

from django.contrib import admin
from django.http import HttpRequest, HttpResponse
from django.template.response import TemplateResponse
from django.urls import URLPattern, path

from billing.documents.download import zip_response
from billing.documents.journal import write_journal
from billing.pricing.periods import Period
from billing.selectors.journal import list_entries, sum_journal
from billing.services.invoicing.archive import stream_month
from tenants.auth.operators import downloading_operator_of
from tenants.db_time import database_now


def list_urls(site: admin.AdminSite) -> list[URLPattern]:
    """Return the URLs of the page and of its files."""
    return [
        path("journal/", site.admin_view(_show_journal), name="journal"),
        path("journal/csv/", site.admin_view(_download_journal), name="journal_csv"),
        path("journal/documents/", site.admin_view(_download_documents), name="journal_documents"),
    ]


def _show_journal(request: HttpRequest) -> HttpResponse:
    period = _read_period(request)
    context = {
        "title": f"Journal of {period.month:%B %Y}",
        "period": period,
        "has_ended": period.until <= database_now(),
        "journal": sum_journal(period),
    }
    return TemplateResponse(request, "admin/journal.html", admin.site.each_context(request) | context)


def _download_journal(request: HttpRequest) -> HttpResponse:
    period = _read_period(request)
    return write_journal(period, list_entries(period)).to_response()


def _download_documents(request: HttpRequest) -> HttpResponse:
    period = _read_period(request)
    prefers_xml = request.GET.get("prefer_xml") == "true"
    parts = stream_month(actor=downloading_operator_of(request), period=period, prefers_xml=prefers_xml)
    return zip_response(f"documents-{period}", parts)


def _read_period(request: HttpRequest) -> Period:
    month = request.GET.get("month")
    return Period.parse(month) if month else Period.at(database_now())
