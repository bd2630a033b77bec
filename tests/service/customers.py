"""How the customers of the simulated year behave, and what each of them observes."""

from datetime import date

import pytest
from django.core import mail

from billing.enums import DisputeStatus, PaymentOutcome
from billing.errors import CardRequired, InArrears
from billing.selectors.balances import query_unpaid
from billing.services.accounts import change_details
from provisioning.domain.spec import ObservedActivity
from provisioning.services import buying
from tests.billing.invoice_rows import ADDRESS
from tests.service import letters
from tests.service.ledger import Ledger, bounds_of
from tests.service.market import DAY, START, MailServer, actor_of

MONTHS = [date(START.year, number, 1) for number in range(1, 13)]
# From the manual: the review, the term of payment, the grace, and two notices.
LEAST_TIME_TO_PAY = (3 + 14 + 14 + 14) * DAY
LEAST_TIME_UNUSED = (30 + 14) * DAY
STRIPE_MINIMUM = 50


class Customer:
    """Has a small cluster and a card that pays."""

    size = "small"
    notice_days = 7

    def __init__(self, market, random, number, turn_days):
        self.market, self.random = market, random
        self.person = market.sign_up(f"{type(self).__name__} {number}")
        self.key = str(self.person.organization.pk)
        self.ledger = Ledger([(market.now, "free")])
        self.used_at = market.now
        # When its behaviour changes, if it does.
        self.turns_at = market.now + random.randint(0, turn_days) * DAY
        self.run = self.stopped_at = None
        self.stops = 0
        self.is_reachable = True
        # The date that its newest mail has named for each step.
        self.promises = {}
        self.prepare()
        self.cluster = market.create(self.person, self.size)
        self.disk = self.ledger.open("disk", market.now)
        self.watch()

    def __repr__(self):
        return self.person.organization.name

    def prepare(self):
        self.market.add_card(self.person)
        if self.random.random() < 0.5:
            self.switch_plan()

    def act(self):
        """Spend a day."""

    def switch_plan(self):
        plan = "team" if self.ledger.plans[-1][1] == "free" else "free"
        buying.change_plan(actor=actor_of(self.person), plan=plan)
        self.ledger.plans.append((self.market.now, plan))

    def owes(self, month):
        return self.ledger.total(month) - self.market.bank.sum_kept(self.key, month)

    def may_be_stopped(self):
        old = [it for it in MONTHS if bounds_of(it)[1] + LEAST_TIME_TO_PAY <= self.market.now]
        return any(self.owes(month) >= STRIPE_MINIMUM for month in old)

    def require_notice(self, words, days):
        times = [it.tried_at for it in mail.outbox if it.to == [self.person.user.email] and words in it.subject]
        is_in_time = any(at + days * DAY <= self.market.now for at in times)
        assert is_in_time or not self.is_reachable, f"{self} had no {days} days' notice that it {words}."

    def read(self, mail):
        if mail.to == [self.person.user.email] and f"“{self}”" in f"{mail.subject} {mail.body}":
            letters.check_claims(mail, self.key)
            self.promises |= letters.read_steps(mail.body)

    def require_promised_date(self, step):
        """A step keeps the date that the newest mail has named."""
        if self.is_reachable:
            assert self.promises[step] <= self.market.now, f"{self} was promised {self.promises}."

    def start_instances(self, number):
        self.market.start_instances(self.cluster, number)
        self.ledger.starts.append((self.market.now, number))

    def watch(self):
        """Note in the ledger whether the region runs the engine. No customer stops one itself."""
        runs = self.market.runs(self.cluster)
        if runs and not self.run:
            self.run = self.ledger.open(self.size, self.market.now)
        elif self.run and not runs:
            assert self.may_be_stopped(), f"{self} was stopped in good standing on {self.market.now}."
            self.require_notice("will be suspended", 2 * self.notice_days)
            self.require_promised_date("suspension")
            self.stopped_at = self.stopped_at or self.market.now
            self.run.until = self.market.now
            self.run = None
            self.stops += 1


class SteadyPayer(Customer):
    """Has a second cluster, and starts instances from its second day on."""

    def prepare(self):
        super().prepare()
        self.market.create(self.person, "micro", "tests")
        self.ledger.open("micro", self.market.now)
        self.ledger.open("disk", self.market.now)

    def act(self):
        if self.market.now > self.used_at + DAY and self.random.random() < 0.2:
            self.start_instances(self.random.randint(1, 40_000))


class PlanChanger(Customer):
    def act(self):
        if self.random.random() < 0.05:
            self.switch_plan()


class NonPayer(Customer):
    """Its card never has funds."""

    def prepare(self):
        super().prepare()
        self.market.bank.without_funds.add(self.key)


class LatePayer(NonPayer):
    """Pays everything by hand, some days or weeks after a due date."""

    patience_days = 40

    def act(self):
        unpaid = query_unpaid().filter(organization=self.key)
        if self.market.bank.is_down or not unpaid.filter(due_on__lt=self.market.now - self.patience_days * DAY):
            return
        for _ in range(unpaid.count()):
            self.market.tick(300)
            self.market.pay_oldest(self.person)
        self.market.tick(30)
        assert self.run, f"{self} has paid, and is still stopped."
        self.patience_days = self.random.randint(1, 45)


class Returner(NonPayer):
    """Tries its luck in a second organization, and pays only when its cluster is gone."""

    def prepare(self):
        super().prepare()
        self.second = self.market.sign_up("Second", self.person.user)
        self.market.add_card(self.second)

    def act(self):
        bank = self.market.bank
        if self.disk.until < self.market.now and self.key in bank.without_funds and not bank.is_down:
            with pytest.raises(InArrears):
                self.market.create(self.second)
            self.market.add_card(self.person)
            self.market.tick(30)
            backup = self.cluster.backups.get(state="completed")
            self.cluster = self.market.create(self.person, from_backup=backup.pk)
            self.disk = self.ledger.open("disk", self.market.now)
            self.watch()


class Vanisher(Customer):
    """Pays until its card and its mailbox are gone."""

    def act(self):
        if self.market.now >= self.turns_at:
            self.market.bank.cards.pop(self.key, None)
            MailServer.replies[self.person.user.email] = 550, b"5.1.1 No such user"
            self.is_reachable = False


class Disputer(Customer):
    """Disputes one charge, and never pays it again. The bank decides some weeks later."""

    charge = decided_at = None

    def act(self):
        bank, now = self.market.bank, self.market.now
        paid = [it for it in bank.list_charges(self.key) if it.outcome is PaymentOutcome.SUCCEEDED]
        if self.charge is None and paid and now >= self.turns_at:
            self.charge = paid[-1]
            self.decided_at = now + self.random.randint(10, 50) * DAY
            bank.dispute(self.charge.id)
        elif self.decided_at and now >= self.decided_at:
            self.decided_at = None
            bank.dispute(self.charge.id, self.random.choice([DisputeStatus.WON, DisputeStatus.LOST]))


class FreeUser(Customer):
    """Has no card, tries to get more than is free, and evaluates a decision every few weeks."""

    size = "micro"

    def prepare(self):
        with pytest.raises(CardRequired):
            self.market.create(self.person, "small")

    def act(self):
        if self.market.now >= self.used_at + 35 * DAY:
            self.used_at = self.market.now
            self.market.activity[self.cluster.pk] = ObservedActivity(False, self.used_at.toordinal())

    def may_be_stopped(self):
        return self.market.now >= self.used_at + LEAST_TIME_UNUSED

    def require_promised_date(self, step):
        """The steps against an unused cluster are no part of the account's status."""


class FreeLeaver(FreeUser):
    def act(self):
        if self.market.now < self.turns_at:
            super().act()


class FreeRider(Customer):
    """Has no card, and starts far more instances than are free."""

    size = "micro"
    notice_days = 1

    def prepare(self):
        change_details(actor=self.person.actor, details=ADDRESS)

    def act(self):
        if self.run:
            self.start_instances(300_000)

    def may_be_stopped(self):
        return any(self.owes(month) >= STRIPE_MINIMUM for month in MONTHS)


KINDS = (PlanChanger, NonPayer, LatePayer, FreeLeaver, Disputer, Vanisher, FreeUser, SteadyPayer, Returner, FreeRider)
