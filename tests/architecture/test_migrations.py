"""Every migration leaves the previous release working: expand now, contract one release later.

`migration_rules` checks all migrations after the baseline. Each rule is tested here with a migration that violates it.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from functools import cache
from typing import Any

import pytest
from django.apps.registry import Apps
from django.contrib.postgres.functions import RandomUUID
from django.contrib.postgres.operations import (
    AddConstraintNotValid,
    AddIndexConcurrently,
    RemoveIndexConcurrently,
    ValidateConstraint,
)
from django.db import connections, migrations, models
from django.db.backends.base.base import BaseDatabaseWrapper
from django.db.backends.base.schema import BaseDatabaseSchemaEditor
from django.db.migrations.loader import MigrationLoader
from django.db.migrations.operations.base import Operation
from django.db.migrations.state import ProjectState
from django.db.models import Q
from django.db.models.functions import Now

from embedded.setup import CHECKOUT
from provisioning.models import Cluster
from tests.architecture.migration_rules import BASELINE, EXCLUDED_CHECKS, PROJECT_APPS, RULES, Analyser, lint_migration
from tests.architecture.migration_sql import statements

pytestmark = [pytest.mark.product, pytest.mark.django_db]


@pytest.fixture
def database() -> Iterator[BaseDatabaseWrapper]:
    """Open a separate connection. The test's own is in a transaction, which rules out concurrent index builds."""
    database = connections.create_connection("default")
    yield database
    database.close()


@pytest.fixture(scope="module")
def loader() -> MigrationLoader:
    """Load all migrations from disk, without a database."""
    return MigrationLoader(None)


def migrations_after_baseline() -> list[tuple[str, str]]:
    """Return the project's migrations that may be applied while the previous release is running."""
    known = MigrationLoader(None).graph.nodes
    return sorted(key for key in known if key[0] in PROJECT_APPS and key not in BASELINE)


def test_baseline_migrations_exist(loader: MigrationLoader) -> None:
    assert loader.disk_migrations.keys() >= BASELINE


def test_every_migration_leaves_the_previous_release_working(
    loader: MigrationLoader, database: BaseDatabaseWrapper
) -> None:
    violations = [
        message
        for key in migrations_after_baseline()
        for message in lint_migration(loader.disk_migrations[key], loader.project_state(key, at_end=False), database)
    ]
    assert not violations, "\n\n".join(["These migrations would break the running release:", *violations])


@cache
def latest_state() -> ProjectState:
    """Return the models after all migrations. The linter changes only copies of them."""
    return MigrationLoader(None).project_state()


def lint(database: BaseDatabaseWrapper, *operations: Operation, **attributes: Any) -> list[str]:
    """Return the linter's messages for a provisioning migration with these operations."""
    migration_class = type("Migration", (migrations.Migration,), {"operations": list(operations), **attributes})
    return lint_migration(migration_class("0099_throwaway", "provisioning"), latest_state(), database)


def codes(messages: list[str]) -> set[str]:
    """Return the rule codes that the messages name."""
    return {match[1] for message in messages if (match := re.search(r'exceptions = \{"(\w+)', message))}


def add(field: models.Field[Any, Any], model: str = "cluster") -> Operation:
    return migrations.AddField(model, "extra", field)


def alter(name: str, field: models.Field[Any, Any], model: str = "cluster") -> Operation:
    return migrations.AlterField(model, name, field)


def sql(text: str, reverse: str | None = migrations.RunSQL.noop) -> Operation:
    return migrations.RunSQL(text, reverse)


def fill(apps: Apps, schema_editor: BaseDatabaseSchemaEditor) -> None:
    raise AssertionError("the linter must not run the migration")


def fill_current_model(apps: Apps, schema_editor: BaseDatabaseSchemaEditor) -> None:
    Cluster.objects.update(failures=0)


def data(function: Any = fill, reverse: Any = migrations.RunPython.noop) -> Operation:
    return migrations.RunPython(function, reverse)


INDEX = models.Index(fields=["name"], name="cluster_by_name")
UNIQUE = models.UniqueConstraint(fields=["name"], name="cluster_name_unique")
CHECK = models.CheckConstraint(condition=Q(failures__gte=0), name="cluster_failures")
FOREIGN_KEY = "FOREIGN KEY (id) REFERENCES provisioning_cluster"

# Unsafe migrations, with the rules that reject them.
BAD: list[tuple[str, set[str], list[Operation]]] = [
    ("a column that old code does not fill", {"NOT_NULL"}, [add(models.IntegerField(default=0))]),
    ("the same in SQL", {"NOT_NULL"}, [sql("alter table provisioning_cluster add extra int\nnot null")]),
    (
        "the same with a safe column",
        {"NOT_NULL"},
        [sql("ALTER TABLE provisioning_cluster ADD a int NOT NULL, ADD b int DEFAULT 0 NOT NULL")],
    ),
    (
        "a column that becomes NOT NULL",
        {"NOT_NULL"},
        [sql("alter table tenants_user alter last_login set not null")],
    ),
    (
        "the same with a default, which also fills it",
        {"NOT_NULL", "BACKFILL"},
        [alter("start_after", models.DateTimeField(db_default=Now()))],
    ),
    ("a dropped default", {"DROP_DEFAULT"}, [alter("due_at", models.DateTimeField(null=True))]),
    ("a dropped column", {"DROP_COLUMN"}, [migrations.RemoveField("cluster", "was_healthy")]),
    ("the same in SQL", {"DROP_COLUMN"}, [sql("alter table provisioning_cluster drop was_healthy")]),
    ("a dropped column of a small table", {"DROP_COLUMN"}, [migrations.RemoveField("release", "serves_rest")]),
    ("a dropped table", {"DROP_TABLE"}, [migrations.DeleteModel("OperationStep")]),
    ("a renamed column", {"RENAME_COLUMN"}, [migrations.RenameField("cluster", "name", "title")]),
    ("the same in SQL", {"RENAME_COLUMN"}, [sql("alter table provisioning_cluster rename name to title")]),
    ("a renamed table", {"RENAME_TABLE"}, [migrations.AlterModelTable("cluster", "engines")]),
    ("another type", {"ALTER_COLUMN"}, [alter("failures", models.BigIntegerField(default=0))]),
    ("a shorter column", {"ALTER_COLUMN"}, [alter("endpoint_grpc", models.CharField(max_length=20, blank=True))]),
    ("the same in SQL", {"ALTER_COLUMN"}, [sql("alter table provisioning_cluster alter failures type bigint")]),
    ("an index", {"CREATE_INDEX"}, [migrations.AddIndex("cluster", INDEX)]),
    ("an index in SQL", {"CREATE_INDEX"}, [sql("create index extra\n  on tenants_auditevent(action)")]),
    ("a key with its index", {"CREATE_INDEX"}, [add(models.ForeignKey("region", models.PROTECT, null=True))]),
    ("a unique column", {"ADD_UNIQUE", "CREATE_INDEX"}, [add(models.CharField(max_length=9, null=True, unique=True))]),
    ("a dropped index", {"DROP_INDEX"}, [migrations.RemoveIndex("cluster", "cluster_newest_first")]),
    ("a rebuilt index", {"REINDEX"}, [sql("reindex table provisioning_cluster")]),
    ("a unique constraint", {"ADD_UNIQUE"}, [migrations.AddConstraint("cluster", UNIQUE)]),
    ("a checked constraint", {"ADD_CONSTRAINT"}, [migrations.AddConstraint("cluster", CHECK)]),
    ("a key in SQL", {"ADD_CONSTRAINT"}, [sql(f"ALTER TABLE provisioning_operationstep ADD {FOREIGN_KEY}")]),
    ("a value for every row", {"REWRITE"}, [add(models.UUIDField(db_default=RandomUUID()))]),
    (
        "a lock held for validation",
        {"VALIDATE"},
        [AddConstraintNotValid("cluster", CHECK), ValidateConstraint("cluster", "cluster_failures")],
    ),
    ("a function without reverse", {"RUNPYTHON_REVERSIBLE"}, [data(reverse=None)]),
    ("a function with the current model", {"RUNPYTHON_MODEL_IMPORT"}, [data(fill_current_model)]),
    ("a script without reverse", {"RUNSQL_REVERSIBLE"}, [sql("UPDATE provisioning_cluster SET failures = 0", None)]),
    ("a function with a schema change", {"BACKFILL"}, [add(models.IntegerField(null=True)), data()]),
    (
        "a script with a schema change",
        {"BACKFILL"},
        [add(models.IntegerField(null=True)), sql("update provisioning_cluster set extra = 1")],
    ),
    (
        "a function inside SeparateDatabaseAndState",
        {"RUNPYTHON_REVERSIBLE"},
        [migrations.SeparateDatabaseAndState([data(reverse=None)], [])],
    ),
    ("a hidden statement", {"HIDDEN"}, [sql("do $$ begin drop table provisioning_cluster; end $$")]),
    (
        "a required column removed from the model only",
        {"FORGOTTEN_COLUMN"},
        [migrations.SeparateDatabaseAndState([], [migrations.RemoveField("cluster", "was_healthy")])],
    ),
]


@pytest.mark.parametrize(("expected", "operations"), [pytest.param(*case[1:], id=case[0]) for case in BAD])
def test_unsafe_migration_is_rejected(
    database: BaseDatabaseWrapper, expected: set[str], operations: list[Operation]
) -> None:
    messages = lint(database, *operations)
    assert codes(messages) == expected, messages
    assert all(message.startswith("provisioning.0099_throwaway: ") for message in messages)


GOOD: list[tuple[str, list[Operation]]] = [
    ("a nullable column", [add(models.IntegerField(null=True))]),
    ("a column with a database default", [add(models.PositiveIntegerField(db_default=0))]),
    ("a key without index", [add(models.ForeignKey("region", models.PROTECT, null=True, db_index=False))]),
    ("a longer column", [alter("endpoint_grpc", models.CharField(max_length=400, blank=True))]),
    ("an unlimited column", [alter("endpoint_grpc", models.TextField(blank=True))]),
    ("a column that becomes nullable", [alter("failures", models.PositiveIntegerField(null=True))]),
    ("another choice", [alter("stage", models.CharField(max_length=8, choices=[("dev", "dev")]))]),
    (
        "an index of a small table",
        [migrations.AddIndex("region", models.Index(fields=["name"], name="region_by_name"))],
    ),
    ("a constraint validated later", [AddConstraintNotValid("cluster", CHECK)]),
    (
        "a key validated later",
        [sql(f"ALTER TABLE provisioning_operationstep ADD CONSTRAINT x {FOREIGN_KEY} NOT VALID")],
    ),
    ("a constraint over an index", [sql("ALTER TABLE tenants_user ADD CONSTRAINT x UNIQUE USING INDEX y")]),
    ("data alone", [data(), sql("UPDATE provisioning_cluster SET failures = 0 WHERE failures > 9")]),
    ("grants", [sql("GRANT SELECT ON provisioning_cluster TO flowplane_app")]),
    (
        "a new table with constraints, indexes and rows",
        [
            migrations.CreateModel(
                "Extra",
                [
                    ("id", models.BigAutoField(primary_key=True)),
                    ("number", models.PositiveIntegerField()),
                    ("cluster", models.ForeignKey("provisioning.cluster", models.PROTECT, related_name="+")),
                ],
            ),
            migrations.AddConstraint("extra", models.UniqueConstraint(fields=["number"], name="extra_number_once")),
            migrations.AddIndex("extra", models.Index(fields=["number"], name="extra_number")),
            sql("INSERT INTO provisioning_extra (number) SELECT 1 WHERE false"),
        ],
    ),
    (
        "a column with a default removed from the model only",
        [
            migrations.SeparateDatabaseAndState(
                [alter("was_healthy", models.BooleanField(default=False, db_default=False))],
                [migrations.RemoveField("cluster", "was_healthy")],
            )
        ],
    ),
]


@pytest.mark.parametrize("operations", [pytest.param(case[1], id=case[0]) for case in GOOD])
def test_safe_migration_is_accepted(database: BaseDatabaseWrapper, operations: list[Operation]) -> None:
    assert lint(database, *operations) == []


def test_non_blocking_operations_are_accepted_outside_a_transaction(database: BaseDatabaseWrapper) -> None:
    for operation in (
        AddIndexConcurrently("cluster", INDEX),
        RemoveIndexConcurrently("cluster", "cluster_newest_first"),
    ):
        assert lint(database, operation, atomic=False) == []
    validated = [AddConstraintNotValid("cluster", CHECK), ValidateConstraint("cluster", CHECK.name)]
    assert lint(database, *validated, atomic=False) == []


REMOVAL = migrations.RemoveField("cluster", "was_healthy")
KEY = "DROP_COLUMN provisioning_cluster.was_healthy"


def test_exception_allows_only_the_named_violation(database: BaseDatabaseWrapper) -> None:
    exceptions = {KEY: "Release 0.3 was the last one to read it."}
    assert lint(database, REMOVAL, exceptions=exceptions) == []
    others = lint(database, REMOVAL, migrations.RemoveField("cluster", "observed_at"), exceptions=exceptions)
    assert ['"DROP_COLUMN provisioning_cluster.seen_at"' in message for message in others] == [True]


def test_unjustified_or_unused_exception_is_rejected(database: BaseDatabaseWrapper) -> None:
    (message,) = lint(database, REMOVAL, exceptions={KEY: "it is fine"})
    assert "has no reason" in message
    (message,) = lint(database, data(), exceptions={KEY: "Release 0.3 was the last one to read it."})
    assert "matches nothing in this migration" in message


def test_every_rule_has_a_remedy_a_test_and_documentation() -> None:
    enabled = {check.code for check in Analyser(EXCLUDED_CHECKS).migration_checks} - set(EXCLUDED_CHECKS)
    assert enabled <= RULES.keys()
    assert {code for _, expected, _ in BAD for code in expected} == RULES.keys()
    assert all(remedy.endswith(".") for _, remedy in RULES.values())
    page = (CHECKOUT / "docs/develop/migrations.md").read_text(encoding="utf-8")
    assert [code for code in RULES if f"`{code}`" not in page] == []


def test_script_is_split_into_single_actions() -> None:
    script = """
        -- it's a comment; with a semicolon
        ALTER TABLE ONLY public.one ADD a text DEFAULT 'x;, NOT NULL', ADD CHECK (b IN (1, 2)), DROP IF EXISTS c;
        create unique index concurrently two_x on "two"(x, y);
        DO $body$ BEGIN DROP TABLE three; END $body$;
    """
    assert [(statement.text, statement.where) for statement in statements(script)] == [
        ("ALTER TABLE ONLY public.one ADD COLUMN a text DEFAULT ''", "one.a"),
        ("ALTER TABLE ONLY public.one ADD CHECK (b IN (1, 2))", "one"),
        ("ALTER TABLE ONLY public.one DROP COLUMN IF EXISTS c", "one.c"),
        ('CREATE UNIQUE INDEX CONCURRENTLY two_x ON "two" (x, y)', "two"),
        ("DO ''", ""),
    ]
