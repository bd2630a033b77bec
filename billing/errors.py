"""Billing errors."""

from __future__ import annotations

from common.errors import Conflict, ControlPlaneError, EntitlementExceeded, InvalidRequest, NotFound, Temporary


class LimitReached(EntitlementExceeded):
    """A plan limit has been reached. The details contain `limit` and `used`."""


class InvoiceFinal(Conflict):
    """The action needs an invoice that is still a draft."""

    code = "invoice_final"


class InvoiceHeld(Conflict):
    """The draft lacks what VAT law needs."""

    code = "invoice_held"


class NoElectronicInvoice(NotFound):
    """EN 16931 cannot express this invoice, or it is still a draft."""

    code = "no_electronic_invoice"


class PdfUnavailable(ControlPlaneError):
    """This server cannot write PDFs until an operator acts."""

    code = "pdf_unavailable"


class NumbersHeld(Conflict):
    """No invoice or credit note gets a number until an operator has confirmed the last number."""

    code = "numbers_held"


class InArrears(EntitlementExceeded):
    """An invoice is still unpaid, or still lacks billing details, after the time that its warning stated."""

    code = "in_arrears"


class CardRequired(EntitlementExceeded):
    """The plan requires a card and a billing address for anything that has a price."""

    code = "card_required"


class ApprovalRequired(EntitlementExceeded):
    """The plan requires an operator's approval for anything that has a price."""

    code = "approval_required"


class TermsNotAccepted(EntitlementExceeded):
    """The owner has to accept the terms of service first."""

    code = "terms_not_accepted"


class ProviderUnavailable(Temporary):
    """The payment provider gave no usable answer, so a request to it may or may not have had its effect."""

    code = "payment_provider_unavailable"


class CouponNotUsable(InvalidRequest):
    """No coupon has this code, or the organization cannot redeem it."""

    code = "coupon_not_usable"
