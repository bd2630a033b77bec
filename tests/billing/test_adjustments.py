"""Late usage, charges and credits are each billed exactly once, and credit notes never exceed their invoice."""

from datetime import timedelta

import pytest

from billing.models import Coupon, InstanceCount, Invoice, InvoiceLine, LateCount, Redemption, Subscription
from billing.pricing.descriptions import describe_charge
from billing.selectors.invoices import sum_credit_notes
from billing.selectors.statements import compute_statements
from billing.services.invoicing import corrections
from billing.services.invoicing.invoices import DRAFT_DELAY, run_invoices
from billing.services.usage.rollup import roll_up_final_periods
from common.errors import Conflict, InvalidRequest
from tenants.actor import SYSTEM
from tests.billing.invoice_rows import (
    DRAFTED_AT,
    FINAL_AT,
    REVIEW,
    adjust,
    make_draft,
    make_invoice,
    make_taxing_seller,
    make_usage,
)
from tests.billing.rows import LONG_AGO, NOVEMBER, backdate, make_count, make_price_book, make_resource

pytestmark = pytest.mark.django_db

DECEMBER, JANUARY = NOVEMBER.next, NOVEMBER.next.next
# What `make_usage` costs in November.
NET = 28_583


def invoice_month(period):
    run_invoices(now=period.until + DRAFT_DELAY)
    run_invoices(now=period.until + DRAFT_DELAY + REVIEW)
    return Invoice.objects.filter(month=period.month).first()


def list_adjustments(period):
    lines = InvoiceLine.objects.filter(invoice__month=period.month, kind="adjustment")
    return list(lines.values_list("description", "amount"))


def list_charges(organization, period, now):
    charges = compute_statements([organization.pk], period, now=now)[organization.pk].charges
    return [(describe_charge(charge), charge.amount) for charge in charges]


def count_late(resource, instances, read_at, hour=NOVEMBER.since):
    fields = {"resource": resource, "hour": hour, "instances": instances, "read_at": read_at}
    LateCount.objects.create(organization_id=resource.organization_id, **fields)


def credit(invoice, net, reason="Outage"):
    return corrections.issue_credit_note(actor=SYSTEM, invoice_id=invoice.pk, net=net, reason=reason, now=FINAL_AT)


def test_late_instances_use_the_allowance_and_the_prices_of_their_own_month_once(acorn):
    make_price_book()
    make_price_book(version=2, valid_from=DECEMBER.since, prices=[("instances", "", 0, 100, 1)])
    orders = make_resource(acorn)
    make_count(orders, NOVEMBER.since, 6_000)
    make_usage(acorn, NOVEMBER.previous)
    assert invoice_month(NOVEMBER) is None
    late = "Instances of November 2026, counted late"

    count_late(orders, 14_000, FINAL_AT)
    assert list_charges(acorn, DECEMBER, FINAL_AT + timedelta(days=1)) == [(late, 50)]
    count_late(orders, 2_000, JANUARY.since)
    (line,) = invoice_month(DECEMBER).lines.all()
    assert (line.amount, line.quantity, line.shares[0]["name"], line.since) == (50, 14_000, "orders", NOVEMBER.since)

    invoice_month(JANUARY)
    assert list_adjustments(JANUARY) == [(late, 10)]
    assert invoice_month(JANUARY.next) is None


def test_late_instances_get_the_terms_of_their_hour_with_its_discount_and_minimum(acorn):
    changed_at = NOVEMBER.since + timedelta(days=15, hours=12)
    prices = [("instances", "", 0, 1, 1)]
    make_price_book(prices=prices, discount_percent=10)
    make_price_book(prices=prices, version=2, valid_from=changed_at, commitment=100_000)
    backdate(acorn, NOVEMBER.since)
    orders = make_resource(acorn)
    invoice_month(NOVEMBER)
    count_late(orders, 1_000, FINAL_AT, hour=changed_at - timedelta(hours=1))
    count_late(orders, 1_000, FINAL_AT, hour=changed_at)
    invoice_month(DECEMBER)
    assert [amount for _, amount in list_adjustments(DECEMBER)] == [900, 0]


def test_late_instances_of_a_folded_month_get_its_trial_and_what_is_left_of_its_coupon(acorn):
    hour = timedelta(hours=1)
    trial_until, redeemed_at = NOVEMBER.since + 12 * hour, NOVEMBER.since + 15 * 24 * hour
    make_price_book("team", prices=[("instances", "", 0, 1, 1)])
    Subscription.objects.create(organization=acorn, plan_id="team", created_at=LONG_AGO, trial_until=trial_until)
    coupon = Coupon.objects.create(code="WELCOME1", amount_off=1_000, currency="EUR", months=1)
    Redemption.objects.create(organization=acorn, coupon=coupon, since=redeemed_at, until=NOVEMBER.until)
    backdate(acorn, NOVEMBER.since)
    orders, hours = make_resource(acorn), (trial_until - hour, trial_until, redeemed_at)
    for begins in hours:
        make_count(orders, begins, 300)
    assert invoice_month(NOVEMBER).net == 300
    roll_up_final_periods()
    assert not InstanceCount.objects.exists()

    for begins in hours:
        count_late(orders, 700, FINAL_AT, hour=begins)
    invoice_month(DECEMBER)

    # Half a month has half the coupon, of which 300 are used.
    assert [amount for _, amount in list_adjustments(DECEMBER)] == [0, 700, 500]


def test_a_credit_that_exceeds_a_month_is_used_up_later(acorn):
    make_price_book()
    make_usage(acorn)
    make_usage(acorn, JANUARY)
    adjust(acorn, -NET - 1_000, "Welcome", now=NOVEMBER.since)
    assert list_charges(acorn, NOVEMBER, NOVEMBER.until)[-1] == ("Welcome (the rest follows)", -NET)

    assert invoice_month(NOVEMBER).total == 0
    assert invoice_month(DECEMBER) is None
    invoice_month(JANUARY)

    assert list_adjustments(JANUARY) == [("Welcome", -1_000)]
    assert list_charges(acorn, NOVEMBER, JANUARY.until)[-1][1] == -NET
    make_usage(acorn, JANUARY.next)
    assert invoice_month(JANUARY.next).net > 0
    assert list_adjustments(JANUARY.next) == []


def test_a_charge_is_billed_once_even_without_prices_and_a_credit_offsets_it(acorn):
    make_usage(acorn)
    adjust(acorn, -300, "Goodwill", now=NOVEMBER.since)
    adjust(acorn, 5_000, "  Training\nday ", now=NOVEMBER.since)
    assert list_charges(acorn, DECEMBER, DECEMBER.since + timedelta(hours=1)) == []
    assert invoice_month(NOVEMBER).net == 4_700
    assert list_adjustments(NOVEMBER) == [("Training day", 5_000), ("Goodwill", -300)]
    assert invoice_month(DECEMBER) is None


def test_an_adjustment_joins_the_draft_in_review_and_otherwise_the_running_month(acorn):
    draft = make_draft(acorn)
    adjust(acorn, -583, now=DRAFTED_AT)
    assert Invoice.objects.get(pk=draft.pk).net == NET - 583
    invoice_month(NOVEMBER)
    adjust(acorn, 100, "Support")
    assert list_charges(acorn, DECEMBER, FINAL_AT) == [("Support", 100)]


def test_a_redraft_does_not_take_what_a_later_month_has_used(acorn):
    make_price_book()
    make_usage(acorn)
    make_usage(acorn, DECEMBER)
    adjust(acorn, -NET - 1_000, now=NOVEMBER.since)
    run_invoices(now=DECEMBER.until + DRAFT_DELAY)
    november = Invoice.objects.get(month=NOVEMBER.month)
    corrections.redraft_invoice(actor=SYSTEM, invoice_id=november.pk, now=DECEMBER.until + DRAFT_DELAY)
    assert [list_adjustments(period)[0][1] for period in (NOVEMBER, DECEMBER)] == [-NET, -1_000]


@pytest.mark.parametrize(("amount", "reason"), [(0, "Why"), (10**18, "Why"), (1, " "), (1, "x" * 151), (1, "a\x1bb")])
def test_an_adjustment_needs_an_amount_and_a_reason(acorn, amount, reason):
    with pytest.raises(InvalidRequest):
        adjust(acorn, amount, reason)


def test_partial_credit_notes_add_up_to_the_invoice_and_its_tax(acorn):
    make_taxing_seller()
    invoice = make_invoice(acorn)
    # Each of these alone would round its tax of 0.57 up.
    notes = [credit(invoice, 3) for _ in range(3)]
    with pytest.raises(InvalidRequest, match=r"at most €285\.74"):
        credit(invoice, NET)
    notes.append(credit(invoice, None))

    assert [note.tax for note in notes[:3]] == [1, 0, 1]
    assert sum_credit_notes(invoice) == (invoice.net, invoice.tax)
    assert [note.number for note in notes] == [f"CN-00000{counter}" for counter in (1, 2, 3, 4)]
    with pytest.raises(Conflict, match="Nothing is left"):
        credit(invoice, 1)


def test_only_a_final_invoice_is_credited_and_only_with_a_positive_amount(acorn, birch):
    invoice = make_invoice(acorn)
    for other in (make_draft(birch), credit(invoice, 100)):
        with pytest.raises(Conflict, match="Only a final invoice"):
            credit(other, 1)
    for net in (0, -1):
        with pytest.raises(InvalidRequest, match="more than zero"):
            credit(invoice, net)
