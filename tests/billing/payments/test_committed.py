"""With real transactions: several clock processes at once, and no transaction open during a call to Stripe."""

from concurrent.futures import ThreadPoolExecutor
from threading import Barrier

import pytest
from django.db import connection
from django.test import Client
from stripe import RequestsClient

from billing.models import Payer, Payment
from billing.services.collecting.collection import LEASE
from billing.services.collecting.receivables import take_in_invoices
from billing.services.invoicing.numbers import lock_invoices
from tenants.auth import ORGANIZATION_KEY
from tenants.db_time import database_now
from tenants.roles import Role
from tests.billing.payments.steps import APRIL, PAYS, issue, list_taken, run_clock
from tests.factories import make_organization, make_person

CLOCKS = 4


def use_role(role):
    with connection.cursor() as cursor:
        cursor.execute(f"SET ROLE {role}")


@pytest.fixture
def owner(django_db_setup, django_db_blocker):
    with django_db_blocker.unblock():
        use_role("flowplane_system")
        yield make_person(make_organization(), role=Role.OWNER)
        connection.close()


@pytest.fixture
def open_transactions(monkeypatch):
    """For each call to Stripe, whether its thread was in a transaction."""
    request, found = RequestsClient.request, []

    def note(*arguments, **options):
        found.append(connection.in_atomic_block)
        return request(*arguments, **options)

    monkeypatch.setattr(RequestsClient, "request", note)
    return found


def enter_card(stripe, owner):
    client = Client()
    client.force_login(owner.user)
    session = client.session
    session[ORGANIZATION_KEY] = str(owner.organization.pk)
    session.save()
    use_role("NONE")
    assert client.post("/payment/card").status_code == 200
    use_role("flowplane_system")
    stripe.attach_card(Payer.objects.get().customer_id, PAYS)


def test_clocks_that_all_work_on_one_organization_charge_each_invoice_once(stripe, owner, open_transactions):
    enter_card(stripe, owner)
    invoices, start = [issue(owner), issue(owner, APRIL)], Barrier(CLOCKS)

    def run(number):
        use_role("flowplane_system")
        start.wait()
        try:
            run_clock((number + 1) * 2 * LEASE)  # each takes over the claims of those before it
        finally:
            connection.close()

    with ThreadPoolExecutor(CLOCKS) as pool:
        list(pool.map(run, range(CLOCKS)))

    assert sorted(list_taken(stripe)) == sorted(invoice.total for invoice in invoices)
    assert list(Payment.objects.values_list("outcome", flat=True)) == ["succeeded"] * 2
    assert set(open_transactions) == {False}


def test_a_clock_does_not_wait_for_an_invoice_run(owner):
    issue(owner)

    def take_in():
        use_role("flowplane_system")
        try:
            return take_in_invoices(now=database_now())
        finally:
            connection.close()

    with ThreadPoolExecutor(1) as pool:
        with lock_invoices():
            assert pool.submit(take_in).result(timeout=20) == 0
        assert pool.submit(take_in).result() == 1
