"""An installation that sells to the public: its real services, with simulated time, region and mail server."""

from collections import Counter, defaultdict
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from smtplib import SMTPRecipientsRefused

from django.core import mail as django_mail
from django.core.mail.backends import locmem
from django.db import connection
from django.db.models.functions import Now
from django.http import HttpRequest

from billing.entitlements import count_free_organizations
from billing.enums import Meter
from billing.models import Plan, ServiceRules
from billing.pricing.counts import Reading
from billing.services import accounts, terms_of_service
from billing.services.collecting import cards, checkouts, collection
from billing.services.invoicing import invoices
from billing.services.usage.readings import record_reading
from provisioning import reconciler, services
from provisioning.domain.enums import OPEN_STATES
from provisioning.domain.spec import ObservedActivity
from provisioning.models import Cluster, SanctionCase
from provisioning.services.operator.actions import ACTIONS, perform
from provisioning.services.operator.sanctions import cases
from tenants import mail
from tenants import services as tenancy
from tenants.actor import Actor, PrincipalKind
from tenants.auth import actor_for
from tenants.db_time import database_now
from tenants.models import Membership
from tenants.roles import OperatorRole
from tests.billing.invoice_rows import ADDRESS, make_taxing_seller
from tests.billing.rows import make_price_book
from tests.factories import Person, make_user
from tests.periodic_jobs import JOBS, run_jobs
from tests.provisioning.conftest import cluster_request
from tests.provisioning.helpers import OPERATOR

START = datetime(2041, 1, 1, 12, tzinfo=UTC)
DAY = timedelta(days=1)
RULES = {
    "terms_url": "https://engines.example/terms",
    "terms_version": "2041-01",
    "privacy_url": "https://engines.example/privacy",
    "support_email": "help@engines.example",
}


def publish_offer():
    """Offer the plan Free, which includes one micro cluster, and the plan Team for €29 a month."""
    make_taxing_seller()
    for plan, included, fee in (("free", 744, 0), ("team", 0, 2900)):
        prices = (
            (Meter.RUNNING_TIME, "micro", included, 4, 1),
            (Meter.RUNNING_TIME, "small", 0, 7, 1),
            (Meter.RUNNING_TIME, "", 0, 11, 1),
            (Meter.STORAGE, "", included, 10, 730),
            (Meter.INSTANCES, "", 10_000 if included else 0, 5, 1000),
            (Meter.BACKUP_STORAGE, "", included, 2, 730),
        )
        make_price_book(plan, prices, monthly_fee=fee)
    Plan.objects.update(is_offered=True, requirement="card")


def turn_rules_on(**changes):
    return ServiceRules.objects.create(**RULES | changes)


def operate(name, row, **arguments):
    """Run an operator's action."""
    action = next(it for it in ACTIONS if it.name == name and isinstance(row, it.model))
    actor = replace(OPERATOR, operator_roles=frozenset(OperatorRole))
    return perform(action, actor=actor, target_id=row.pk, reason="We have talked.", **arguments)


class MailServer(locmem.EmailBackend):
    """Takes every mail, unless it is down or has a reply for the recipient."""

    is_down = False
    replies = {}
    # Each gets a mail at the moment of its delivery.
    readers = ()

    def send_messages(self, messages):
        (address,) = messages[0].to
        messages[0].tried_at = database_now()
        if self.is_down:
            raise ConnectionRefusedError
        if address in self.replies:
            raise SMTPRecipientsRefused({address: self.replies[address]})
        for read in self.readers:
            read(messages[0])
        return super().send_messages(messages)


def subjects_for(person):
    return [it.subject for it in django_mail.outbox if it.to == [person.user.email]]


def actor_of(person):
    """Return the actor that a request would get now, which knows of a suspension."""
    membership = Membership.objects.select_related("organization").get(pk=person.membership.pk)
    return actor_for(HttpRequest(), person.user, membership)


class Market:
    """Runs the worker and the clock process. No payment event arrives unless a test sends it."""

    def __init__(self, region, bank):
        self.region, self.bank = region, bank
        self.activity = {}
        self.started = defaultdict(Counter)
        # Called whenever engines may have started or stopped.
        self.on_change = lambda: None
        region.read_usage = self._read_usage
        self.now = START
        self.show_time()

    def show_time(self):
        """Give this thread's connection the simulated time."""
        with connection.cursor() as cursor:
            cursor.execute(
                "SELECT set_config('search_path', 'simulated, public, pg_catalog', false),"
                " set_config('simulated.now', %s, false)",
                [self.now.isoformat()],
            )

    def skip(self, time=timedelta(microseconds=10)):
        """Let time pass without any work: by default just enough to order two rows."""
        self.now += time
        self.show_time()

    def sign_up(self, name="Acorn", user=None):
        user = user or make_user()
        visitor = Actor(PrincipalKind.PERSON, str(user.pk), user.email)
        terms_of_service.accept_for_account(actor=visitor, version=RULES["terms_version"])
        organization = tenancy.create_organization(actor=visitor, name=name, count_free=count_free_organizations)
        return Person(user, organization, Membership.objects.get(organization=organization))

    def add_card(self, person):
        actor = actor_of(person)
        accounts.change_details(actor=actor, details=ADDRESS)
        self.bank.enter_card(cards.start_card_setup(actor=actor, return_url="https://flowplane.example/"))
        self.collect()

    def create(self, person, size="small", name="orders", **more):
        request = cluster_request(size=size, name=name, **more)
        cluster = services.create_cluster(actor=actor_of(person), request=request).cluster
        self.reconcile()
        return cluster

    def pay_oldest(self, person):
        """Pay on Stripe's page, after the clock process has seen that page open."""
        url = checkouts.start_checkout(actor=actor_of(person), number="", return_url="https://flowplane.example/")
        self.collect()
        self.bank.pay_checkout(url)

    def start_instances(self, cluster, number):
        counts = self.started[cluster.pk]
        counts[int(self.now.timestamp()) // 3600] += number
        self.activity[cluster.pk] = ObservedActivity(False, counts.total())
        record_reading(resource_id=cluster.pk, reading=Reading(0, counts, {}), read_at=self.now, is_before_stop=False)

    def runs(self, cluster):
        found = self.region.clusters.get(cluster.pk)
        return bool(found) and any(node.running for node in found.nodes.values())

    def collect(self):
        while JOBS["payments"].is_due():
            collection.collect_due(now=self.now)

    def reconcile(self):
        """Finish the open operations. The region needs no time."""
        busy = Cluster.objects.live().filter(operations__state__in=OPEN_STATES).values_list("pk", flat=True)
        for cluster_id in set(busy):
            for _ in range(12):
                self.skip()
                Cluster.objects.filter(pk=cluster_id).update(due_at=Now())
                has_more = reconciler.reconcile_once(cluster_id)
                if not has_more and not busy.filter(pk=cluster_id).exclude(delete_after__gt=Now()).exists():
                    break
        self.on_change()

    def tick(self, seconds=120):
        """Run the frequent tasks of the clock process once, after this time."""
        self.skip(timedelta(seconds=seconds))
        mail.deliver_overdue(1000)
        self.collect()
        cases.review_debts()
        run_jobs("cases")
        self.reconcile()

    def pass_days(self, days=1):
        """Go to noon of a later day, and run all tasks until none has more to do."""
        self.skip(self.now.replace(hour=12, minute=0, second=0, microsecond=0) + days * DAY - self.now)
        invoices.run_invoices(now=self.now)
        run_jobs("receivables", "overdue_invoices")
        run_jobs("unused_clusters", "uncovered_usage")
        for _ in range(10):
            self.tick(600)
            is_blocked = MailServer.is_down or (self.bank and self.bank.is_down)
            if is_blocked or not SanctionCase.objects.filter(due_at__lte=self.now + timedelta(minutes=10)).exists():
                break
        if JOBS["closures"].is_due():
            run_jobs("closures")
            self.reconcile()
            run_jobs("removals", "store_cleanup")

    def run_until(self, person, stage):
        """Let the days pass until the organization's case has this stage, and return the case."""
        for _ in range(40):
            case = SanctionCase.objects.filter(organization=person.organization).first()
            if case and case.stage == stage:
                return case
            self.pass_days(case.wait.days + 1 if case else 16)
        raise AssertionError(case and (case.stage, case.waits_for))

    def _read_usage(self, cluster_id, node_id, cell=1):
        usage = type(self.region).read_usage(self.region, cluster_id, node_id, cell)
        return usage and replace(usage, activity=self.activity.get(cluster_id, ObservedActivity(False, 0)))
