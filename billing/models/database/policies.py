"""Which rows of this app's tables the web role may reach. Its rights on a table are granted by migrations."""

from __future__ import annotations

from tenants.models.database.row_security import IS_OWN, OWN_ROWS, PRESENTED, Policy

_STARTS_NOW_AND_LASTS_AS_OFFERED = """
    since >= date_trunc('second', now()) AND since <= clock_timestamp()
    AND until = since + (SELECT make_interval(months => months) FROM billing_coupon WHERE id = coupon_id)
"""

POLICIES = {
    "billing_adjustment": OWN_ROWS,
    "billing_approval": OWN_ROWS,
    "billing_billingaccount": OWN_ROWS,
    "billing_budget": OWN_ROWS,
    "billing_budgetthreshold": OWN_ROWS,
    "billing_foldedusage": OWN_ROWS,
    "billing_instancecount": OWN_ROWS,
    "billing_instancecounter": OWN_ROWS,
    "billing_instancegap": OWN_ROWS,
    "billing_invoice": OWN_ROWS,
    "billing_invoiceline": OWN_ROWS,
    "billing_latecount": OWN_ROWS,
    "billing_limitexception": OWN_ROWS,
    "billing_pastsubscription": OWN_ROWS,
    "billing_paymentposting": OWN_ROWS,
    "billing_receivable": OWN_ROWS,
    "billing_resource": OWN_ROWS,
    "billing_termsacceptance": OWN_ROWS,
    "billing_usagespan": OWN_ROWS,
    "billing_subscription": (Policy("app", using=IS_OWN),),
    # The published books of all plans, and the organization's own.
    "billing_pricebook": (Policy("app", using=f"published_at IS NOT NULL AND (organization_id IS NULL OR {IS_OWN})"),),
    "billing_price": (Policy("app", using="EXISTS (SELECT FROM billing_pricebook AS book WHERE book.id = book_id)"),),
    # The coupon whose code the caller has presented, and those that the organization has redeemed.
    "billing_coupon": (
        Policy("presented", using="'coupon:' || code = current_setting('flowplane.presented', true)"),
        Policy(
            "redeemed", "SELECT", using="EXISTS (SELECT FROM billing_redemption WHERE coupon_id = billing_coupon.id)"
        ),
    ),
    "billing_redemption": (
        *OWN_ROWS,
        Policy("from_now", "INSERT", check=_STARTS_NOW_AND_LASTS_AS_OFFERED, is_restrictive=True),
    ),
    # A payment provider's event has no organization. Once its signature is checked, it reaches the row that it names.
    "billing_payer": (
        *OWN_ROWS,
        Policy("event_read", "SELECT", using=f"customer_id = {PRESENTED}"),
        Policy("event_write", "UPDATE", using=f"customer_id = {PRESENTED}"),
    ),
    "billing_payment": (*OWN_ROWS, Policy("event_read", "SELECT", using=f"provider_id = {PRESENTED}")),
}
