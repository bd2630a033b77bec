"""Stripe's books in memory, for tests of many months. tests/billing/payments has the real client against servers."""

from dataclasses import replace
from itertools import count

from billing.enums import DisputeStatus, PaymentOutcome
from billing.errors import ProviderUnavailable
from billing.providers.base import Card, CardPayment, Checkout, ProviderAccount
from billing.providers.stripe import StripeProvider
from tests.billing.payments.servers import WEBHOOK_SECRET


class Bank(StripeProvider):
    """Replaces the methods that call Stripe. It has no client, so any other call fails."""

    def __init__(self):
        self._webhook_secret = WEBHOOK_SECRET
        self._numbers = count()
        self.is_down = False
        # By customer, whose id is that of its organization.
        self.charges, self.cards, self.without_funds = {}, {}, set()
        self.customer_of, self.disputes, self.checkouts = {}, {}, {}
        # The customers about which an event is to be sent.
        self.news = []
        # Where the latest page for a card leads, with a card and without one.
        self.ways_back = None

    def identify(self):
        if self.is_down:
            raise ProviderUnavailable("Stripe is down.", internal="down")
        return ProviderAccount("acct_bank", False)

    def find_customer(self, organization_id, known_id):
        return str(organization_id) if str(organization_id) in self.charges else None

    def create_customer(self, organization_id, name, replaced_id):
        self.charges[str(organization_id)] = {}
        return str(organization_id)

    def delete_customer(self, customer_id):
        self.cards.pop(customer_id, None)

    def start_card_setup(self, customer_id, return_url, cancel_url):
        self.ways_back = return_url, cancel_url
        return customer_id

    def keep_newest_card(self, customer_id):
        return self.cards.get(customer_id)

    def remove_card(self, card_id):
        self.cards = {customer: card for customer, card in self.cards.items() if card.id != card_id}

    def list_charges(self, customer_id):
        return list(self.charges[customer_id].values())

    def list_refunds(self, charge_id):
        return []

    def list_disputes(self, charge_id):
        return [self.disputes[charge_id]] if charge_id in self.disputes else []

    def prepare_charge(self, customer_id, card_id, invoice, amount):
        charge = CardPayment(
            f"pi_{next(self._numbers)}", amount, PaymentOutcome.PENDING, month=invoice.month, is_prepared=True
        )
        self.customer_of[charge.id] = customer_id
        self.charges[customer_id][charge.id] = charge
        return charge

    def confirm_charge(self, charge_id):
        if self.customer_of[charge_id] in self.without_funds:
            return self._change(charge_id, outcome=PaymentOutcome.FAILED, failure_code="insufficient_funds")
        return self._change(charge_id, outcome=PaymentOutcome.SUCCEEDED)

    def start_checkout(self, customer_id, invoice, amount, return_url):
        name = f"cs_{next(self._numbers)}"
        self.checkouts[name] = customer_id, invoice, amount
        return self.read_checkout(name)

    def read_checkout(self, checkout_id):
        if checkout_id not in self.checkouts:
            return Checkout(checkout_id)
        return Checkout(checkout_id, checkout_id, self.checkouts[checkout_id][2], is_open=True)

    def enter_card(self, customer_id):
        number = next(self._numbers)
        self.cards[customer_id] = Card(f"pm_{number}", f"Visa ending in {number:04}")
        self.without_funds.discard(customer_id)
        self.news.append(customer_id)

    def pay_checkout(self, url):
        customer_id, invoice, amount = self.checkouts.pop(url)
        self._change(self.prepare_charge(customer_id, "", invoice, amount).id, outcome=PaymentOutcome.SUCCEEDED)

    def dispute(self, charge_id, status=DisputeStatus.OPEN):
        charge = self._change(charge_id, has_disputes=True)
        outcome = PaymentOutcome.FAILED if status is DisputeStatus.WON else PaymentOutcome.SUCCEEDED
        self.disputes[charge_id] = CardPayment(f"dp_{charge_id}", -charge.amount, outcome, dispute_status=status)

    def sum_kept(self, customer_id, month):
        """Return what the seller has of a customer's payments for a month."""
        charges = [it for it in self.charges.get(customer_id, {}).values() if it.month == month]
        moves = [*charges, *(dispute for it in charges for dispute in self.list_disputes(it.id))]
        return sum(it.amount for it in moves if it.outcome is PaymentOutcome.SUCCEEDED)

    def _change(self, charge_id, **fields):
        customer_id = self.customer_of[charge_id]
        charges = self.charges[customer_id]
        charges[charge_id] = replace(charges[charge_id], is_prepared=False, **fields)
        self.news.append(customer_id)
        return charges[charge_id]
