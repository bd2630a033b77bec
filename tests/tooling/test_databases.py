"""A file gets the last file's database only if that file has left nothing in it."""

import pytest
from django.db import connection, transaction

from tenants.models import Organization
from tests.conftest import set_role
from tests.factories import make_organization


@pytest.fixture
def database(shared_database, django_db_blocker):
    with django_db_blocker.unblock():
        shared_database.restore()
        yield shared_database


def query(statement):
    with connection.cursor() as cursor:
        return cursor.execute(statement).fetchone()[0]


@pytest.mark.parametrize("is_committed", [True, False])
def test_the_database_is_copied_again_only_after_a_commit(database, is_committed):
    find_database = "SELECT oid FROM pg_database WHERE datname = current_database()"
    # An earlier file may have used up nearly all transactions that one copy is allowed.
    with transaction.atomic():
        set_role("flowplane_system")
        make_organization()
    database.restore()
    before = query(find_database)
    with transaction.atomic():
        set_role("flowplane_system")
        make_organization()
        transaction.set_rollback(not is_committed)

    database.restore()

    assert (query(find_database) != before) is is_committed
    with transaction.atomic():
        set_role("flowplane_system")
        assert not Organization.objects.exists()


def test_the_role_and_the_settings_of_a_session_are_reset(database):
    with connection.cursor() as cursor:
        cursor.execute("SET ROLE flowplane_system; SET application_name = 'last file'")

    database.restore()

    assert query("SELECT current_user") == "flowplane_app"
    assert query("SHOW application_name") != "last file"
