"""Invoices the running month ahead of time, and downloads everything that billing makes of it."""

from io import BytesIO

from pypdf import PdfReader

# The plan's allowances cover so short a life, so an adjustment makes something due.
INVOICE_NOW = """
from billing.models import BillingAccount, Resource
from billing.pricing.periods import Period
from billing.services.invoicing import corrections, drafts, invoices, numbers
from tenants.actor import SYSTEM
from tenants.db_time import database_now

now, organization_id = database_now(), Resource.objects.get(pk=cluster_id).organization_id
address = {"street": "Kai 1", "postcode": "20457", "city": "Hamburg", "country": "DE"}
details = {"currency": "EUR", "legal_name": "Acorn", **address}
BillingAccount.objects.update_or_create(organization_id=organization_id, defaults=details)
corrections.add_adjustment(actor=SYSTEM, organization_id=organization_id, amount=100, reason="Support", now=now)
with numbers.lock_invoices():
    made = drafts.write_drafts(organization_ids=[organization_id], period=Period.at(now), now=now, review_until=now)
    invoices.finalize_drafts(actor=SYSTEM, drafts=made, now=now)
"""


def invoice_now(stack, customer, cluster_id):
    """Return the invoice of this cluster's organization, with its lines."""
    stack.manage("system", "shell", "-c", f"cluster_id = {cluster_id!r}{INVOICE_NOW}")
    (invoice,) = customer.api("GET", "/billing/invoices")["items"]
    return customer.api("GET", f"/billing/invoices/{invoice['id']}")


def download_bills(stack, customer, cluster_id):
    """Return the usage, its exports and the invoice, each with its name. The PDF is returned as its text."""
    usage = customer.api("GET", "/billing/usage")
    assert usage["resources"][0]["quantities"]["instances"] > 0
    address = f"invoices/{invoice_now(stack, customer, cluster_id)['id']}"
    paths = ("usage", "usage/export.csv", "usage/focus.csv", address, f"{address}/xml", f"{address}/pdf")
    *files, (name, pdf) = ((path, customer.request("GET", f"/billing/{path}").content) for path in paths)
    return [*files, (name, "".join(page.extract_text() for page in PdfReader(BytesIO(pdf)).pages).encode())]
