"""Several members work through one queue at the same time, each in a thread with its own connection."""

import re
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import pytest
from django.db import connection
from django.test import Client

from tenants.roles import Role
from tenants.services import groups
from tests.console.pages import page
from tests.factories import make_person
from tests.provisioning.conftest import use_system_role
from tests.provisioning.rows import make_healthy
from tests.views import view_engine

__all__ = ["view_engine"]

pytestmark = [pytest.mark.product, pytest.mark.engine]


@pytest.fixture
def db(django_db_setup, django_db_blocker):
    """The other threads see only committed rows."""
    with django_db_blocker.unblock():
        use_system_role()
        yield
        connection.close()


def test_five_clerks_work_through_200_tasks_at_once_and_never_get_the_same(browser, alice, orders, view_engine):
    view_engine.serve(make_healthy(orders.row))
    tasks = page("view_tasks", orders.row.pk)
    sales = groups.create_group(actor=alice.actor, name="Sales")
    clerks = [make_person(alice.organization, role=Role.TASK_WORKER) for _ in range(5)]
    for clerk in clerks:
        groups.add_to_group(actor=alice.actor, group_id=sales.pk, membership_id=clerk.membership.pk)
    view_engine.add_task(groups=[sales.name])
    for _ in range(199):
        view_engine.start("approvals", groups=[sales.name])
    opened = []

    def work(cookies):
        session = Client()
        session.cookies = cookies
        with closing(connection):
            address = session.post(f"{tasks}/next?list=groups").url
            while found := re.search(r"/tasks/(\d+)", address):
                opened.append(found[1])
                address = session.post(address, {"open_next": ""}).url

    with ThreadPoolExecutor(len(clerks)) as pool:
        list(pool.map(work, [browser(clerk).cookies for clerk in clerks]))

    assert len(opened) == 200
    assert len(set(opened)) == 200
