"""Whatever happens at Stripe, and whichever events arrive, the books end with the money that Stripe has."""

import random
from contextlib import suppress

import pytest

from billing.models import Invoice, Payer
from common.errors import Conflict, InvalidRequest
from tests.billing.payments.additions import move_dispute, sum_moved
from tests.billing.payments.steps import (
    APRIL,
    DAY,
    DECLINES,
    NEEDS_AUTHENTICATION,
    PAYS,
    add_card,
    after_call,
    credit,
    issue,
    pay_now,
    run_clock,
    send_event,
    state_of,
)

pytestmark = pytest.mark.django_db

STEPS = 50


class Killed(BaseException):
    pass


class History:
    """Random steps of one organization, its bank, the operators and the clock process."""

    def __init__(self, stripe, person, seed):
        self.stripe, self.person, self.random = stripe, person, random.Random(seed)
        self.invoices, self.events, self.urls, self.later = [issue(person), issue(person, APRIL)], [], [], 0 * DAY
        self.customer_id = add_card(stripe, person, self.random.choice([PAYS, PAYS, DECLINES])).customer_id

    def pick(self, rows):
        return self.random.sample(rows, min(1, len(rows)))

    def pick_part(self, amount):
        return self.random.choice([amount, self.random.randint(1, amount), min(amount, 30)])

    def emit(self, **about):
        self.events.append((f"evt_{len(self.events)}", about))

    def list_paid(self):
        return [it for it in self.stripe.list("payment_intents") if it["status"] == "succeeded"]

    def sum_kept(self, intent):
        disputed = sum(sum_moved(it) for it in self.stripe.disputes if it["payment_intent"] == intent["id"])
        return intent["amount"] - self.stripe.sum_refunded(intent["id"]) + disputed

    def list_paid_for(self, invoice):
        return [it for it in self.list_paid() if it["metadata"]["flowplane_month"] == invoice.month.isoformat()]

    def sum_owed(self, invoice):
        """Use only the documents and Stripe, and none of Flowplane's payments."""
        credited = sum(note.total for note in Invoice.objects.filter(credits=invoice))
        return invoice.total - credited - sum(map(self.sum_kept, self.list_paid_for(invoice)))

    def run_clock(self):
        """Books that copy a wrong charge or refund would still agree, so money may only move towards zero."""
        before = {it: self.sum_owed(it) for it in self.invoices}
        with suppress(Killed):
            run_clock(self.later)
        for invoice, owed in before.items():
            # A charge that was pending at a crash keeps its amount, and the excess is refunded afterwards.
            credited = sum(note.total for note in Invoice.objects.filter(credits=invoice))
            assert min(owed, -credited) <= self.sum_owed(invoice) <= max(owed, 0)

    def step_card(self):
        self.stripe.attach_card(self.customer_id, self.random.choice([PAYS, DECLINES, NEEDS_AUTHENTICATION]))
        self.emit(customer=self.customer_id)

    def step_credit(self):
        with suppress(Conflict, InvalidRequest):
            credit(self.random.choice(self.invoices), self.random.choice([20, 300, 900, 5000, 5000, None]))

    def step_refund(self):
        for intent in self.pick([it for it in self.list_paid() if self.sum_kept(it) > 0]):
            self.stripe.refund(intent["id"], self.pick_part(self.sum_kept(intent)))
            self.emit(payment_intent=intent["id"])

    def step_fail_refund(self):
        for refund in self.pick(self.stripe.list("refunds")):
            self.stripe.failed_refunds.add(refund["id"])
            self.emit(payment_intent=refund["payment_intent"])

    def step_dispute(self):
        for intent in self.pick(self.list_paid()):
            self.stripe.dispute(intent["id"], self.pick_part(intent["amount"]), is_inquiry=self.random.random() < 0.3)
            self.emit(payment_intent=intent["id"])

    def step_decide_dispute(self):
        for it in self.pick([it for it in self.stripe.disputes if it["status"] not in ("won", "warning_closed")]):
            taken = -sum_moved(it)
            decisions = [("won", taken), ("won", taken), ("lost", 0), ("lost", taken // 2)]
            move_dispute(
                it,
                *self.random.choice(decisions if taken else [("warning_closed", 0), ("under_review", -it["amount"])]),
            )
            self.emit(payment_intent=it["payment_intent"])

    def step_open_page(self):
        with suppress(Conflict):
            self.urls.append(pay_now(self.person, self.random.choice(self.invoices)))

    def step_pay_page(self):
        for url in self.urls:
            if self.stripe.pay_checkout(url):
                self.emit(customer=self.customer_id)

    def step_deliver(self):
        """Any event may come, so some never do, some do twice, and the order is random."""
        for event_id, about in self.pick(self.events):
            send_event(event_id, **about)
        self.run_clock()

    def step_wait(self):
        self.later += 1.1 * DAY
        self.run_clock()

    def step_crash(self):
        def kill():
            raise Killed

        with after_call(self.random.randrange(3, 10), kill):
            self.step_wait()


@pytest.mark.parametrize("seed", [*range(2), *(pytest.param(it, marks=pytest.mark.chaos) for it in range(2, 40))])
def test_the_balance_ends_equal_to_stripes(stripe, alice, seed):
    history = History(stripe, alice, seed)
    for name in history.random.choices([it for it in dir(History) if it.startswith("step_")], k=STEPS):
        getattr(history, name)()
    history.step_wait()

    assert Payer.objects.get().last_error == ""
    for invoice in history.invoices:
        paid = history.list_paid_for(invoice)
        written_off = [row.amount for row in invoice.payments.filter(method="write_off")]
        assert max(written_off, default=0) < 50, "Only what Stripe cannot charge is written off."
        _, balance = state_of(invoice)
        assert balance == history.sum_owed(invoice) - sum(written_off)
        assert all("flowplane_checkout" in it["metadata"] for it in paid[1:]), "Only a member pays a second time."
        assert balance >= 0 or invoice.payments.filter(outcome="failed", amount__lt=0, dispute_status="").exists()
