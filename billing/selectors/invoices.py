"""Reads an organization's invoices and credit notes, drafts included."""

from __future__ import annotations

from datetime import date
from uuid import UUID

from django.db.models import Q, QuerySet, Sum

from billing.models import Invoice
from billing.selectors.holds import WAITS_FOR_BUYER
from common.errors import NotFound
from tenants.actor import Actor
from tenants.paging import Page, Slice, slice_newest_first
from tenants.roles import Permission


def list_invoices(actor: Actor) -> list[Invoice]:
    """Return them all, the latest month first. Credit notes follow their invoice."""
    actor.require(Permission.BILLING_READ)
    return list(_select_own(actor).order_by("-month", "created_at", "number"))


def list_news(actor: Actor, day: date) -> list[Invoice]:
    """Return those that became final on this day or later, and the drafts that wait for billing details."""
    actor.require(Permission.BILLING_READ)
    return list(
        _select_own(actor).filter(Q(issued_on__gte=day) | WAITS_FOR_BUYER).order_by("-issued_on", "-created_at")
    )


def page_invoices(actor: Actor, page: Page) -> Slice[Invoice]:
    """Return one page of them, the newest first."""
    actor.require(Permission.BILLING_READ)
    return slice_newest_first(_select_own(actor), page)


def get_invoice(actor: Actor, invoice_id: UUID) -> Invoice:
    """Return one of them. Raises `NotFound` or `NotPermitted`."""
    actor.require(Permission.BILLING_READ)
    invoice = _select_own(actor).filter(pk=invoice_id).first()
    if invoice is None:
        raise NotFound("There is no such invoice in this organization.")
    return invoice


def sum_credit_notes(invoice: Invoice) -> tuple[int, int]:
    """Return how much of an invoice's net amount and of its tax has been credited."""
    sums = invoice.credit_notes.aggregate(net=Sum("net", default=0), tax=Sum("tax", default=0))
    return sums["net"], sums["tax"]


def _select_own(actor: Actor) -> QuerySet[Invoice]:
    return Invoice.objects.for_organization(actor.organization).select_related("credits")
