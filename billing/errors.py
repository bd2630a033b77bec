"""Billing errors."""

from __future__ import annotations

from common.errors import Conflict, ControlPlaneError, EntitlementExceeded, NotFound


class LimitReached(EntitlementExceeded):
    """A plan limit has been reached. The details contain `limit` and `used`."""


class InvoiceFinal(Conflict):
    """The action needs a draft."""

    code = "invoice_final"


class NoElectronicInvoice(NotFound):
    """EN 16931 cannot express this invoice, or it is still a draft."""

    code = "no_electronic_invoice"


class PdfUnavailable(ControlPlaneError):
    """This server cannot write PDFs until an operator acts."""

    code = "pdf_unavailable"


class NumbersHeld(Conflict):
    """Nothing is numbered until an operator has confirmed the last number."""

    code = "numbers_held"
