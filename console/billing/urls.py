"""The addresses of billing's pages."""

from __future__ import annotations

from django.urls import URLPattern, path

from console.billing import budgets, checkout, details, downloads, invoices, payment, plans, prices, usage

urlpatterns: list[URLPattern] = [
    path("usage", usage.usage, name="usage"),
    path("invoices", invoices.invoice_list, name="invoices"),
    path("invoices/<uuid:invoice_id>", invoices.invoice_page, name="invoice"),
    path("payment", payment.payment_page, name="billing_payment"),
    path("payment/card", payment.enter_card, name="billing_card"),
    path("payment/card/remove", payment.remove_card, name="billing_card_remove"),
    path("payment/pay", payment.pay_now, name="billing_pay"),
    path("plans", plans.public_plans, name="plans"),
    path("plan", plans.plan_page, name="plan"),
    path("plan/change", checkout.plan_change, name="plan_change"),
    path("plan/change/address", checkout.plan_address, name="plan_address"),
    path("plan/change/card", checkout.plan_card, name="plan_card"),
    path("budget", budgets.budget_page, name="budget"),
    path("budget/edit", budgets.budget_edit, name="budget_edit"),
    path("budget/simulation", budgets.budget_simulation, name="budget_simulation"),
    path("budget/arm", budgets.budget_arm, name="budget_arm"),
    path("budget/disarm", budgets.budget_disarm, name="budget_disarm"),
    path("budget/remove", budgets.budget_remove, name="budget_remove"),
    path("budget/question", budgets.budget_question, name="budget_question"),
    path("billing-details", details.billing_details, name="billing_details"),
    path("invoices/<uuid:invoice_id>/pdf", downloads.invoice_pdf, name="invoice_pdf"),
    path("invoices/<uuid:invoice_id>/xml", downloads.invoice_xml, name="invoice_xml"),
    path("usage/export.csv", downloads.usage_csv, name="usage_csv"),
    path("usage/focus.csv", downloads.usage_focus, name="usage_focus"),
    path("billing/prices", prices.prices, name="billing_prices"),
]
