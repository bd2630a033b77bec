"""A seeded year of customers, without an operator. Payment events come on time, late, twice or never.

The services, the database and the mail queue are real. Time, the region, Stripe and the mail server are simulated.
"""

import json
from collections import Counter
from itertools import count
from random import Random

import psycopg
import pytest

from billing.models import DraftProgress, Invoice, Payment
from billing.pricing.periods import Period
from billing.selectors.balances import query_balances
from billing.selectors.revenue import sum_revenue
from billing.selectors.uncollectable import sum_uncollectable
from billing.services.collecting import collection
from embedded.database import superuser_address
from provisioning.models import Cluster
from provisioning.monitoring.operator_alerts import OPERATOR_ALERTS
from provisioning.services.closing import progress
from tenants.models import Closure, Organization
from tests.billing.payments.steps import sign
from tests.service import customers as kinds
from tests.service.ledger import FEES, HOURLY, NEVER, VAT
from tests.service.market import DAY, MailServer, Market, turn_rules_on

OUTAGE_DAYS = 5


class Year:
    """The clock process runs on every `step_days`th day. Mail and Stripe each have one outage.

    Each customer checks each of its mails against the state in which it is sent.
    """

    def __init__(self, market, seed, *, customers, days, step_days):
        self.market, self.random, self.days, self.step_days = market, Random(seed), days, step_days
        self.arrivals = sorted(self.random.randint(0, days // 6) for _ in range(customers))
        self.outages = [self.random.randint(days // 4, days // 2) for _ in range(2)]
        self.customers, self.events, self.event_ids, self.fates = [], [], count(), Counter()
        self.purged = set()
        market.on_change = self.watch

    def watch(self):
        for customer in self.customers:
            customer.watch()

    def read(self, mail):
        for customer in self.customers:
            customer.read(mail)

    def run(self, tidy):
        for day in range(0, self.days, self.step_days):
            MailServer.is_down, self.market.bank.is_down = (0 <= day - it < OUTAGE_DAYS for it in self.outages)
            while self.arrivals and self.arrivals[0] <= day:
                self.arrivals.pop(0)
                number = len(self.customers)
                kind = kinds.KINDS[number % len(kinds.KINDS)]
                self.customers.append(kind(self.market, Random(self.random.random()), number, self.days // 4))
            for customer in self.customers:
                customer.act()
            self.send_events(day)
            self.market.pass_days(self.step_days)
            self.note_ends()
            if day % 20 == 19:
                tidy()
        # The regular comparison finds what the last lost events would have told.
        self.market.pass_days(collection.CHECK_INTERVAL.days + 1)
        self.market.tick(600)
        progress.advance_due()
        self.note_ends()

    def send_events(self, day):
        news, self.market.bank.news = Counter(self.market.bank.news), []
        for customer in self.customers:
            for _ in range(news[customer.key]):
                body = json.dumps({"id": f"evt_{next(self.event_ids)}", "data": {"object": {"customer": customer.key}}})
                delay = self.random.randint(1, 9)
                fate, delays = self.random.choice(
                    [("prompt", [0]), ("late", [delay]), ("twice", [0, delay]), ("lost", [])]
                )
                self.fates[fate] += 1
                self.events += [(day + it, body) for it in delays]
        for due, body in self.events:
            if due <= day:
                collection.receive_event(body=body.encode(), signature=sign(body), now=self.market.now)
        self.events = [it for it in self.events if it[0] > day]

    def note_ends(self):
        """Take the two dates that the console states: the end of an undo window, and that of a closure's."""
        deletions = dict(Cluster.objects.exclude(delete_after=None).values_list("pk", "delete_after"))
        purged = set(Closure.objects.exclude(state="scheduled").values_list("organization", flat=True))
        closures = dict(Organization.objects.exclude(closes_at=None).values_list("pk", "closes_at"))
        for customer in self.customers:
            customer.ledger.closed_at = closures.get(customer.person.organization.pk, NEVER)
            if customer.person.organization.pk in purged - self.purged:
                assert customer.may_be_stopped(), f"{customer} was closed in good standing."
                assert customer.disk.until - DAY + (21 + 7) * DAY <= self.market.now, customer
                customer.require_notice("will be closed", 7)
                customer.require_promised_date("closure")
            if customer.cluster.pk in deletions and customer.disk.until == NEVER:
                assert customer.may_be_stopped(), f"{customer} lost its cluster in good standing."
                assert customer.cluster.backups.filter(state="completed").exclude(verified_at=None).exists()
                assert customer.stopped_at + (21 + 7) * DAY <= self.market.now, customer
                customer.require_notice("will be deleted", 7)
                customer.require_promised_date("deletion of the clusters")
                customer.disk.until = deletions[customer.cluster.pk]
        self.purged = purged

    def bound_debt(self):
        """Return the manual's bound for a small cluster on the plan Team. Five steps may each wait for the clock."""
        running_days = 78 + 5 * self.step_days + 2 * OUTAGE_DAYS + 7  # a notice may be repeated after an outage
        all_days = running_days + 56 + 4 * self.step_days
        net = running_days * 24 * HOURLY["small"] + all_days * (24 * HOURLY["disk"] + FEES["team"] / 28)
        return int(net * (1 + VAT))

    def check_books(self):
        """Compare each invoice, payment and month's revenue with the ledgers, and return each customer's debt."""
        months = sorted(set(DraftProgress.objects.values_list("month", flat=True)) & set(kinds.MONTHS))
        invoices = {(str(it.organization_id), it.month): it for it in Invoice.objects.all()}
        balances = dict(query_balances().values_list("pk", "balance"))
        paid = Counter()
        for payment in Payment.objects.filter(outcome="succeeded"):
            paid[payment.invoice_id, payment.method] += payment.amount
        for month in months:
            written_off = unpaid = 0
            for customer in self.customers:
                invoice = invoices.get((customer.key, month), Invoice(net=0, tax=0))
                found = invoice.net, invoice.total, paid[invoice.pk, "card"]
                kept = self.market.bank.sum_kept(customer.key, month)
                assert found == (customer.ledger.net(month), customer.ledger.total(month), kept), (customer, month)
                given_up = paid[invoice.pk, "write_off"]
                assert balances.get(invoice.pk, invoice.total) + given_up == customer.owes(month), (customer, month)
                assert given_up < kinds.STRIPE_MINIMUM or customer.ledger.closed_at != NEVER, (customer, month)
                written_off += customer.ledger.net(month) if given_up else 0
                unpaid += customer.ledger.net(month) if customer.owes(month) and not given_up else 0
            charged = sum(it.amounts["EUR"] for it in sum_revenue(Period(month), self.market.now).values())
            assert charged == sum(it.ledger.net(month) for it in self.customers)
            lost = sum_uncollectable(Period(month), self.market.now)
            assert lost.written_off["EUR"] == written_off
            if all(it.due_on and it.due_on < self.market.now.date() for it in invoices.values() if it.month == month):
                assert lost.doubtful["EUR"] == unpaid
        return {customer: sum(map(customer.owes, months)) for customer in self.customers}

    def of_kind(self, *wanted):
        return [it for it in self.customers if type(it) in wanted]


@pytest.fixture
def simulate(lasting_region, bank, shared_database, monkeypatch):
    # A lost event then stays unnoticed for longer than in production, which is harder, and takes fewer comparisons.
    monkeypatch.setattr(collection, "CHECK_INTERVAL", 10 * DAY)
    turn_rules_on()

    def tidy():
        with psycopg.connect(superuser_address(shared_database.home), dbname="flowplane", autocommit=True) as superuser:
            superuser.execute("VACUUM ANALYZE")

    def run(seed, **scale):
        year = Year(Market(lasting_region, bank), seed, **scale)
        monkeypatch.setattr(MailServer, "readers", [year.read])
        year.run(tidy)
        return year

    return run


def test_four_months_of_four_customers(simulate):
    year = simulate(seed=1, customers=4, days=120, step_days=10)

    assert 0 < max(year.check_books().values()) <= year.bound_debt()
    assert all(it.stops for it in year.of_kind(kinds.NonPayer, kinds.FreeLeaver))


@pytest.mark.chaos
@pytest.mark.timeout(3600)
def test_a_year_of_a_hundred_customers(simulate):
    year = simulate(seed=79, customers=100, days=380, step_days=5)

    debts = year.check_books()
    assert Invoice.objects.filter(month=kinds.MONTHS[-1]).exclude(number="").exists()
    closed = {str(it) for it in year.purged}
    stopped = Counter(type(it).__name__ for it in year.customers if it.stops)
    print(f"{Invoice.objects.count()} invoices; events: {dict(year.fates)}; stopped: {dict(stopped)}")
    print(f"{len(closed)} closed; the largest debt is {max(debts.values())} cents, and its bound {year.bound_debt()}")
    assert max(debts.values()) <= year.bound_debt()
    for customer in year.of_kind(kinds.SteadyPayer, kinds.PlanChanger, kinds.FreeUser):
        assert (customer.stops, debts[customer] < kinds.STRIPE_MINIMUM) == (0, True), customer
    assert {it.key for it in year.of_kind(kinds.NonPayer, kinds.Vanisher, kinds.FreeRider)} <= closed
    assert not any(it.cluster.pk in year.market.region.clusters for it in year.of_kind(kinds.FreeLeaver))
    for name in ("cases", "closures", "drafts", "payments", "held"):
        alert = OPERATOR_ALERTS[name]
        assert not alert.select(alert.model.objects.all()).exists(), name
