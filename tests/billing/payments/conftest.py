"""Fixtures for payments. No test here can reach another server than its own."""

import pytest
from urllib3.util import connection as urllib3_connection

from tests.billing.payments.servers import HOST, SECRET_KEY, WEBHOOK_SECRET, run_stripe
from tests.operator_site.conftest import operator, site
from tests.provisioning.conftest import region

__all__ = ["operator", "region", "site"]


def pytest_itemcollected(item):
    if "stripe_servers" in item.fixturenames:
        item.add_marker("servers")


@pytest.fixture(scope="session")
def stripe_servers():
    with run_stripe() as server:
        yield server


@pytest.fixture(autouse=True)
def allowed_addresses(monkeypatch):
    """Fail the test before the library looks up or connects to any address that is not in the returned set."""
    allowed, connect = set(), urllib3_connection.create_connection

    def guard(address, *arguments, **options):
        if address not in allowed:
            pytest.fail(f"Stripe's library was about to reach {address}.")
        return connect(address, *arguments, **options)

    monkeypatch.setattr(urllib3_connection, "create_connection", guard)
    monkeypatch.setenv("no_proxy", "*")
    return allowed


@pytest.fixture
def stripe(stripe_servers, allowed_addresses, settings):
    """Turn payments on, with an empty account at Stripe."""
    stripe_servers.reset()
    allowed_addresses.add((HOST, stripe_servers.server_port))
    settings.STRIPE = {"secret_key": SECRET_KEY, "webhook_secret": WEBHOOK_SECRET, "api_url": stripe_servers.url}
    yield stripe_servers
    assert stripe_servers.invalid_requests == []
