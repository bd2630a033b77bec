"""A backup of each release's account data is restored whole, and ends with the schema of a new database.

To record a release, use every kind of feature in its demo, and back it up to the public key of `key.py`:
`manage.py installation_backup --to COMMIT.account-data --recipient KEY`. A recording is never made again.
"""

import re

import psycopg
import pytest
from psycopg import sql

from config import archive
from config.connections.database import read_database_url
from config.recovery.postgres_tools import find_tools
from tests.config.installations import PAUSE_COLUMNS, Installation
from tests.released import key
from tests.released.commits import RELEASED_COMMITS, find_account_data
from tools.testbench import Testbench

pytestmark = pytest.mark.product

# A restore ends all logins.
ENDED_TABLES = {"tenants_login"}
CHANGED_COLUMNS = {
    # A restore pauses the clusters, and marks the database as stale.
    "provisioning_cluster": PAUSE_COLUMNS,
    "provisioning_installation": ["set_back_at", "report"],
    # Migrations offer later releases and sizes, give the free plan a limit, and rename models.
    "provisioning_channel": ["default_release_id"],
    "provisioning_release": ["is_offered"],
    "provisioning_plantype": ["is_offered"],
    "billing_plan": ["max_memory_mib"],
    "django_content_type": ["model"],
    "auth_permission": ["name", "codename"],
}


@pytest.fixture(scope="module")
def installation(django_db_blocker):
    """A server whose database `flowplane` is new, so the squashed migrations have created it."""
    bench = Testbench()
    try:
        bench.start_migrated()
        with django_db_blocker.unblock():
            yield Installation(bench)
    finally:
        bench.stop()


@pytest.fixture(scope="module", params=RELEASED_COMMITS.values())
def databases(request, installation, tmp_path_factory):
    """The names of two databases from one backup: one as the release stored it, and one that this code restored."""
    folder = tmp_path_factory.mktemp("secrets")
    identity = folder / "identity"
    identity.write_text(key.identity())
    backup = find_account_data(request.param)
    stored, restored = f"stored_{request.param}", f"restored_{request.param}"

    def address_of(database):
        return f"postgresql://flowplane_owner@/{database}?host={installation.bench.home.postgres}"

    with installation.connect(database="postgres") as connection:
        connection.execute(f"CREATE DATABASE {stored} OWNER flowplane_owner")
    with archive.open_archive(backup, archive.read_private_keys(identity)) as source:
        for name, secret in source.secrets.items():
            (folder / name).write_bytes(secret)
        tools = find_tools(installation.bench.binaries.postgres, server_major=16)
        tools.restore_dump(read_database_url(address_of(stored)), source.dump())

    result = installation.run(
        *("installation_restore", "--from", backup, "--identity", identity),
        DATABASE_URL=address_of(restored),
        MASTER_KEYS_FILE=str(folder / "master_keys"),
        CREDENTIAL_PEPPER_FILE=str(folder / "credential_pepper"),
    )
    assert result.status == 0, result.output
    return stored, restored


def read_statements(installation, database):
    """Return the schema's statements. The order of columns and grants depends on the history, and does not count."""
    without_comments = re.sub(r"^(--.*)?\n", "", installation.schema(database), flags=re.MULTILINE)
    statements = without_comments.split(";\n")
    return {"\n".join(sorted(line.rstrip(",") for line in statement.splitlines())) for statement in statements}


def read_functions(installation, database):
    """Return the functions' definitions, in which the order of the statements does count."""
    query = "SELECT pg_get_functiondef(oid) FROM pg_proc WHERE pronamespace = 'public'::regnamespace ORDER BY 1"
    return installation.query(query, database=database)


def read_rows(connection: psycopg.Connection, table, columns):
    listed = sql.SQL(", ").join(map(sql.Identifier, columns))
    query = sql.SQL("SELECT to_jsonb(chosen)::text FROM (SELECT {} FROM {}) AS chosen")
    return {row for (row,) in connection.execute(query.format(listed, sql.Identifier(table)))}


def test_the_upgraded_schema_equals_that_of_a_new_database(installation, databases):
    _stored, restored = databases

    assert read_statements(installation, restored) == read_statements(installation, "flowplane")
    assert read_functions(installation, restored) == read_functions(installation, "flowplane")


def test_every_stored_row_keeps_its_values(installation, databases):
    stored, restored = databases
    list_columns = (
        "SELECT table_name, array_agg(column_name::text) FROM information_schema.columns"
        " WHERE table_schema = 'public' GROUP BY table_name"
    )
    lost = {}
    with installation.connect(database=stored) as before, installation.connect(database=restored) as after:
        assert before.execute("SELECT FROM provisioning_cluster").rowcount
        for table, columns in before.execute(list_columns).fetchall():
            kept = [column for column in columns if column not in CHANGED_COLUMNS.get(table, ())]
            if table not in ENDED_TABLES and (rows := read_rows(before, table, kept) - read_rows(after, table, kept)):
                lost[table] = rows

    assert not lost, lost
