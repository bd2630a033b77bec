"""Fixtures for operator site tests: a signed-in operator and sample data."""

from __future__ import annotations

import pytest

from billing.models import (
    BillingAccount,
    Coupon,
    ExchangeRate,
    LimitException,
    Payer,
    Plan,
    PriceBook,
    RegionCost,
    Seller,
    Subscription,
    VatRate,
)
from billing.services.collecting.receivables import take_in_invoices
from provisioning import services
from provisioning.models import Announcement, Channel, Cluster, SanctionCase
from provisioning.services import access, stale_database
from tenants import services as tenancy
from tenants.db_time import database_now
from tenants.models import MailKind, OperatorToken, OutgoingMail, User
from tests.billing.invoice_rows import adjust, make_invoice
from tests.billing.rows import NOVEMBER
from tests.conftest import WebClient
from tests.engine_releases import LATER_RELEASE
from tests.factories import Person, make_closure, make_invitation, make_user, sign_in_with_factor
from tests.operator_site.pages import make_orphan
from tests.provisioning.conftest import cluster_request, put_on_plan, region
from tests.provisioning.fake_region import FakeRegion
from tests.provisioning.helpers import create_healthy, reconcile_until_idle
from tests.provisioning.rows import make_backup, make_fleet_upgrade
from tests.sign_in.saml_provider import make_domain

__all__ = ["region"]


@pytest.fixture
def operator() -> User:
    """A staff user."""
    return make_user(is_staff=True)


@pytest.fixture
def site(operator: User) -> WebClient:
    """The operator's browser."""
    client = WebClient()
    sign_in_with_factor(client, operator)
    return client


@pytest.fixture
def cluster(alice: Person, region: FakeRegion) -> Cluster:
    """A cluster of the Acorn organization, plus a row for every other page of the site."""
    cluster = services.create_cluster(actor=alice.actor, request=cluster_request()).cluster
    access.create_credential(actor=alice.actor, cluster_id=cluster.pk, name="worker")
    make_invitation(alice.organization)
    make_domain(alice.organization)
    tenancy.ensure_signing_key()
    Subscription.objects.create(organization=alice.organization, plan=Plan.objects.get(slug="team"))
    PriceBook.objects.create(plan_id="team", currency="EUR")
    Coupon.objects.create(code="WELCOME20", percent_off=20, months=1)
    LimitException.objects.create(organization=alice.organization, max_members=60)
    BillingAccount.objects.create(organization=alice.organization, currency="EUR")
    Seller.objects.create(legal_name="Platform team", country="DE", vat_id="DE136695976")
    OutgoingMail.objects.create(kind=MailKind.ALREADY_REGISTERED, address="a@example.com")
    make_backup(cluster)
    make_fleet_upgrade(cluster)
    make_orphan(alice)
    make_invoice(alice.organization)
    adjust(alice.organization, -500)
    take_in_invoices(now=database_now())
    Payer.objects.create(organization=alice.organization, customer_id="cus_1")
    VatRate.objects.create(country="FI", month=NOVEMBER.month, percent=26)
    ExchangeRate.objects.create(day=NOVEMBER.month, base="EUR", quote="USD", rate="1.25")
    RegionCost.objects.create(region=cluster.region_id, month=NOVEMBER.month, fixed=100, memory=10, storage=1)
    Announcement.objects.create(text="Hello")
    OperatorToken.objects.create(owner=alice.user, name="old", roles=[], digest="old", expires_at=database_now())
    SanctionCase.objects.create(organization=alice.organization, cluster=cluster)
    make_closure()
    make_closure()
    stale_database.advance_sequence()
    return cluster


@pytest.fixture
def orders(alice, region):
    put_on_plan(alice, "team")
    Channel.objects.get(pk="stable").releases.add(LATER_RELEASE)
    return create_healthy(alice, cluster_request())


@pytest.fixture
def runs(region):
    def check(cluster):
        reconcile_until_idle(cluster)
        return any(node.running for node in region.clusters[cluster.pk].nodes.values())

    return check
