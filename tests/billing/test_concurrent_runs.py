"""A small version of `make bench NAME=billing`, with real processes."""

import os

import pytest
from django.conf import settings

from billing.services.invoicing.invoices import BATCH
from embedded.home import Home, locate
from tools.bench.billing_inside.invoice_run import compare_runs

pytestmark = pytest.mark.faults


def test_three_runs_with_a_kill_write_the_same_invoices_as_one(django_db_setup):
    home, count = Home(settings.HOME_DIR.parent, locate().cache), BATCH + 20
    address = os.environ["FLOWPLANE_DATABASE_URL"].replace("flowplane_app", "flowplane_system")
    alone, killed = compare_runs(home, {**os.environ, "FLOWPLANE_DATABASE_URL": address}, organizations=count)
    assert (killed.invoices, killed.in_sequence) == (count, count)
    assert killed.lines > 5 * count
    assert killed.digest == alone.digest
