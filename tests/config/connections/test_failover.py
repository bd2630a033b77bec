"""A database that falls silent costs a timeout, and the next request reaches its successor."""

from contextlib import closing

import pytest
from django.db import OperationalError
from django.db.utils import ConnectionHandler

from config.connections.database import read_database_url
from config.connections.postgresql import base
from tests.config.connections.failover import Failover

pytestmark = pytest.mark.timeout(120, func_only=True)


@pytest.fixture
def failover():
    return Failover()


@pytest.fixture
def connection(failover, relay, home, django_db_blocker):
    port = relay(home.postgres / ".s.PGSQL.5432", failover.accept)
    database = read_database_url(f"postgresql://flowplane_app@127.0.0.1:{port}/flowplane?sslmode=disable")
    with django_db_blocker.unblock(), closing(ConnectionHandler({"default": database})["default"]) as opened:
        opened.ensure_connection()
        yield opened


def select_one(connection):
    with connection.cursor() as cursor:
        return cursor.execute("SELECT 1").fetchone()[0]


@pytest.mark.faults
def test_tcp_gives_up_on_a_lost_machine(connection, failover):
    failover.lose_machine()
    with pytest.raises(OperationalError, match="timed out"):
        select_one(connection)


def test_a_request_replaces_a_silent_connection(connection, failover, monkeypatch):
    monkeypatch.setattr(base, "HEALTH_CHECK_SECONDS", 0.2)
    failover.lose_server_behind_proxy()
    connection.close_if_unusable_or_obsolete()
    assert select_one(connection) == 1
    assert len(failover.clients) == 2


def test_a_statement_under_way_fails_and_the_next_request_works(connection, failover, monkeypatch):
    failover.lose_server_behind_proxy()
    with monkeypatch.context() as patch:
        patch.setitem(base.STATEMENT_SECONDS, "flowplane_app", 0.2)
        with pytest.raises(OperationalError, match="has not responded"):
            select_one(connection)
    connection.close_if_unusable_or_obsolete()
    assert select_one(connection) == 1
