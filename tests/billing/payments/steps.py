"""What people and the clock process do in the tests of payments."""

import json
from contextlib import contextmanager
from datetime import date, timedelta
from itertools import count
from unittest.mock import patch

from django.db import transaction
from stripe import RequestsClient, WebhookSignature

from billing.models import Payer, Payment
from billing.pricing.periods import Period
from billing.selectors.payments import load_payment_states
from billing.services.collecting import arrears, cards, checkouts, collection, receivables
from billing.services.invoicing import corrections
from tenants import mail
from tenants.actor import SYSTEM
from tenants.db_time import database_now
from tenants.models import OutgoingMail
from tests.billing.invoice_rows import make_invoice
from tests.billing.payments.servers import WEBHOOK_SECRET
from tests.conftest import WebClient

PAYS, DECLINES, NEEDS_AUTHENTICATION = "4242424242424242", "4000000000000341", "4000002760003184"
# Their invoices are long overdue.
MARCH, APRIL = Period(date(2024, 3, 1)), Period(date(2024, 4, 1))
DAY = timedelta(days=1)


def issue(person, period=MARCH):
    return make_invoice(person.organization, period)


def credit(invoice, net=None):
    return corrections.issue_credit_note(
        actor=SYSTEM, invoice_id=invoice.pk, net=net, reason="Outage", now=database_now()
    )


def add_card(stripe, person, number=PAYS):
    """Enter a card at Stripe, and return the payer, which is due as after Stripe's event."""
    cards.start_card_setup(actor=person.actor, return_url="https://flowplane.example/payment")
    payers = Payer.objects.filter(organization=person.organization)
    stripe.attach_card(payers.get().customer_id, number)
    payers.update(due_at=database_now())
    return payers.get()


def run_clock(later=timedelta(0)):
    now = database_now() + later
    receivables.take_in_invoices(now=now)
    collection.collect_due(now=now)


def check_again():
    """Run the daily comparison now, without any event."""
    Payer.objects.update(due_at=database_now())
    run_clock()


def pay_by_card(stripe, person):
    """Return a paid invoice and its charge."""
    invoice = issue(person)
    add_card(stripe, person)
    run_clock()
    return invoice, Payment.objects.get(invoice=invoice)


def pay_now(person, invoice):
    return checkouts.start_checkout(actor=person.actor, number=invoice.number, return_url="https://flowplane.example/")


def warn(ago=timedelta(0)):
    now = database_now() - ago
    receivables.take_in_invoices(now=now)
    return arrears.warn_of_arrears(now=now)


def sign(body, secret=WEBHOOK_SECRET, ahead_seconds=0):
    return WebhookSignature.generate_signature_header(body, secret, int(database_now().timestamp()) + ahead_seconds)


def send(body, signature=None):
    headers = {"Stripe-Signature": sign(body) if signature is None else signature}
    return WebClient(enforce_csrf_checks=True).post("/stripe/events", body, "application/json", headers=headers)


def send_event(event_id, **about):
    assert send(json.dumps({"id": event_id, "data": {"object": about}})).status_code == 204


def state_of(invoice):
    state = load_payment_states([invoice])[invoice.pk]
    return state.label, state.outstanding


def list_taken(stripe):
    """Return the amounts that have left cards, in Stripe's units."""
    return [charge["amount"] for charge in stripe.list("charges") if charge["status"] == "succeeded"]


def list_refunded(stripe):
    return sorted(refund["amount"] for refund in stripe.list("refunds"))


def render_mails(kind):
    return list(filter(None, map(mail.render, OutgoingMail.objects.filter(kind=kind))))


@contextmanager
def after_call(position, action):
    """Run `action` when Stripe has answered that call of the block, counted from 0. Yield a list of its results."""
    request, positions, results = RequestsClient.request, count(), []

    def intercept(*arguments, **options):
        answer = request(*arguments, **options)
        if next(positions) == position:
            results.append(action())
        return answer

    with patch.object(RequestsClient, "request", intercept):
        yield results


@contextmanager
def restored_afterwards():
    """Lose what the block writes to the database, as a restore from a backup does. Stripe remembers it."""
    with transaction.atomic():
        yield
        transaction.set_rollback(True)
