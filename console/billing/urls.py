"""The addresses of billing's pages."""

from __future__ import annotations

from django.urls import URLPattern, path

from console.billing import details, invoices, payment

urlpatterns: list[URLPattern] = [
    path("invoices/<uuid:invoice_id>", invoices.invoice_page, name="invoice"),
    path("payment", payment.payment_page, name="billing_payment"),
    path("payment/card", payment.enter_card, name="billing_card"),
    path("payment/pay", payment.pay_now, name="billing_pay"),
    path("billing-details", details.billing_details, name="billing_details"),
]
