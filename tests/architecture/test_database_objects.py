"""A migrated database has exactly the functions, triggers and policies that `models/database/` defines."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from tools.database_objects.catalogue import FUNCTION, Database, Objects, read_objects
from tools.database_objects.definitions import (
    DefinitionError,
    connect,
    describe_differences,
    read_defined_objects,
    read_definitions,
)
from tools.database_objects.writing import plan_migrations

ADVICE = (
    "If the definitions are right, `make migrations NAME=what_changes` writes the migration. "
    "Otherwise, change the definitions. See docs/develop/how-to-add.md#a-database-function-trigger-or-policy."
)
EXTRA = "billing/models/database/extra.sql"
ANSWER = "CREATE FUNCTION billing_answer() RETURNS int LANGUAGE sql AS 'SELECT 42';"


@pytest.fixture
def database(django_db_setup: None) -> Iterator[Database]:
    with connect() as connection, connection.transaction(force_rollback=True):
        yield connection


@pytest.fixture(scope="module")
def defined(django_db_setup: None) -> Objects:
    with connect() as connection:
        return read_defined_objects(connection, read_definitions())


def test_the_migrations_create_what_is_defined(database: Database, defined: Objects) -> None:
    if differences := list(describe_differences(read_objects(database), defined)):
        pytest.fail("\n\n".join([*differences, ADVICE]), pytrace=False)


def test_a_function_with_its_owners_rights_has_a_fixed_search_path(defined: Objects) -> None:
    privileged = [item for item in defined.values() if item.kind == FUNCTION and "SECURITY DEFINER" in item.create]

    assert privileged
    assert [item.name for item in privileged if "SET search_path" not in item.create] == []


@pytest.mark.parametrize(
    ("statement", "message"),
    [
        (ANSWER, "Migrations create the function billing_answer(), but billing/models/database/ does not"),
        ("CREATE POLICY open ON billing_invoice USING (true)", "Migrations create the policy open on billing_invoice"),
        ("DROP FUNCTION billing_choose_plan", "No migration creates the function billing_choose_plan(text)"),
        ("DROP TRIGGER cluster_slept ON provisioning_cluster", "No migration creates the trigger cluster_slept"),
        ("ALTER TABLE tenants_login DISABLE ROW LEVEL SECURITY", "No migration creates the row-level security of"),
        ("ALTER TABLE billing_payment DISABLE TRIGGER post_payment", "The trigger post_payment on billing_payment dif"),
        ("ALTER POLICY tenants_login_seen ON tenants_login USING (true)", "The policy tenants_login_seen on"),
        ("ALTER FUNCTION provisioning_meter SECURITY DEFINER", "The function provisioning_meter(provisioning_cluster)"),
        ("GRANT EXECUTE ON FUNCTION tenants_delete_old_events TO flowplane_app", "The function tenants_delete_old_"),
    ],
)
def test_a_difference_is_reported_and_mended(database: Database, statement: str, message: str) -> None:
    intact = read_objects(database)
    database.execute(statement)

    [difference] = describe_differences(read_objects(database), intact)
    assert difference.startswith(message)

    _, forward, _ = plan_migrations(database, intact, "mend").values()
    database.execute(forward)
    assert read_objects(database) == intact


def test_an_edited_definition_gets_a_migration_with_a_whole_copy(database: Database) -> None:
    database.execute(ANSWER)
    wanted = read_objects(database)
    database.execute("CREATE OR REPLACE FUNCTION billing_answer() RETURNS int LANGUAGE sql AS 'SELECT 41'")

    files = {"".join(Path(path).suffixes): text for path, text in plan_migrations(database, wanted, "answer").items()}

    assert '("tenants", "0' in files[".py"]
    assert '("provisioning", ' not in files[".py"]
    for suffix, answer in ((".sql", 42), (".reverse.sql", 41)):
        database.execute("DROP FUNCTION billing_answer")
        database.execute(files[suffix])
        assert database.execute("SELECT billing_answer()").fetchone() == (answer,)


def test_another_result_needs_a_new_name(database: Database) -> None:
    database.execute(ANSWER)
    wanted = read_objects(database)
    database.execute("DROP FUNCTION billing_answer; " + ANSWER.replace("int", "bigint"))

    with pytest.raises(DefinitionError, match=r"cannot change return type.*needs a new name"):
        plan_migrations(database, wanted, "answer")


@pytest.mark.parametrize(
    ("scripts", "message"),
    [
        ({EXTRA: ANSWER.replace("SELECT", "SELEKT")}, "refuses billing/models/database/extra.sql: syntax error"),
        ({EXTRA: ANSWER.replace("billing_", "")}, "its name does not begin with `billing_`"),
        (
            {"billing/a.sql": ANSWER, EXTRA: ANSWER.replace("CREATE", "CREATE OR REPLACE").replace("42", "41")},
            "Keep one definition",
        ),
    ],
)
def test_a_wrong_definition_names_its_file(database: Database, scripts: dict[str, str], message: str) -> None:
    with pytest.raises(DefinitionError, match=message):
        read_defined_objects(database, scripts)
