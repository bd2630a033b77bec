"""A market with simulated time. No test here can reach another server than its own."""

import socket

import psycopg
import pytest
from django.db import connection

from billing.providers import stripe as stripe_module
from embedded.database import superuser_address
from provisioning import executor
from provisioning.backends.engine import view
from provisioning.models import Region
from tests.billing.payments.conftest import allowed_addresses, stripe, stripe_servers
from tests.operator_site.conftest import operator, site
from tests.provisioning.conftest import purge_queue, region, use_system_role
from tests.provisioning.fake_region import FakeRegion
from tests.provisioning.simulation.clock import INSTALL
from tests.service.bank import Bank
from tests.service.market import MailServer, Market, publish_offer, turn_rules_on

__all__ = ["allowed_addresses", "operator", "region", "site", "stripe", "stripe_servers"]

# Billing's triggers have search paths of their own, and one reads the wall clock.
_INSTALL_FOR_BILLING = """
CREATE FUNCTION simulated.clock_timestamp() RETURNS timestamptz LANGUAGE sql RETURN simulated.statement_timestamp();
DO $$
DECLARE found regprocedure;
BEGIN
    FOR found IN SELECT oid FROM pg_proc WHERE pronamespace = 'public'::regnamespace AND proconfig IS NOT NULL LOOP
        EXECUTE format('ALTER FUNCTION %s SET search_path = simulated, public, pg_catalog', found);
    END LOOP;
END $$;
"""


def install_time(shared_database):
    with psycopg.connect(superuser_address(shared_database.home), dbname="flowplane", autocommit=True) as superuser:
        superuser.execute(INSTALL + _INSTALL_FOR_BILLING)


@pytest.fixture(scope="module")
def simulated_time(django_db_setup, shared_database):
    install_time(shared_database)


@pytest.fixture(autouse=True)
def unreachable_engines(monkeypatch):
    """Pages ask a cluster's engine for figures, and a simulated one has only a made-up host name."""

    def connect(*_arguments, **_options):
        raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")

    monkeypatch.setattr(view, "connect", connect)


@pytest.fixture
def mail_server(settings, monkeypatch):
    settings.MAILERS = {"default": {"BACKEND": "tests.service.market.MailServer"}}
    settings.MAILBOX_DIR = None
    monkeypatch.setattr(MailServer, "is_down", False)
    monkeypatch.setattr(MailServer, "replies", {})
    return MailServer


@pytest.fixture
def bank(settings, monkeypatch):
    found = Bank()
    settings.STRIPE = {}
    monkeypatch.setattr(stripe_module, "StripeProvider", lambda: found)
    return found


@pytest.fixture
def market(simulated_time, region, bank, mail_server):
    """The rules are on. All is rolled back afterwards."""
    publish_offer()
    turn_rules_on()
    return Market(region, bank)


@pytest.fixture
def lasting_region(django_db_setup, shared_database, django_db_blocker, mail_server, monkeypatch):
    """A region in a database of the test's own, whose work is committed."""
    fake = FakeRegion()
    monkeypatch.setitem(executor.BACKENDS, "pretend", lambda _slug: fake)
    executor.backend_of.cache_clear()
    with django_db_blocker.unblock():
        shared_database.restore()
        install_time(shared_database)
        use_system_role()
        Region.objects.create(slug="pretend", name="Pretend", backend="pretend", domain="pretend.example")
        publish_offer()
        yield fake
        connection.close()
    purge_queue()
    executor.backend_of.cache_clear()
