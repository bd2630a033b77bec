"""Lint rules that keep migrations compatible with the previous release while it is running.

django-migration-linter checks SQL and data functions, and the checks here cover what it misses. It is given single
statements from `migration_sql`. On its own it reads line by line and only knows the table named in that line. It can
also only exempt a whole migration, with an operation that production would have to import.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from itertools import groupby
from typing import Any

from django.db import models
from django.db.backends.base.base import BaseDatabaseWrapper
from django.db.migrations import AlterField, Migration, RemoveField, RunPython, RunSQL, SeparateDatabaseAndState
from django.db.migrations.state import ProjectState
from django_migration_linter import MigrationLinter
from django_migration_linter.sql_analyser.base import Check, CheckMode, CheckType, has_not_null_column
from django_migration_linter.sql_analyser.postgresql import PostgresqlAnalyser

from tests.architecture.migration_sql import Part, Statement, parts_of

PROJECT_APPS = ("tenants", "billing", "provisioning")
# These run only on a new database. The released migrations that they replace were checked, and no longer change.
BASELINE = frozenset(
    {
        ("tenants", "0001_initial"),
        ("tenants", "0002_row_level_security"),
        ("tenants", "0003_squashed_0029"),
        ("billing", "0001_squashed_0017"),
        ("provisioning", "0001_squashed_0054"),
    }
)

# Operators fill these tables by hand, so locks on them are brief. Any other table may be large.
SMALL_TABLES = frozenset(
    {
        "billing_plan",
        "provisioning_channel",
        "provisioning_channel_releases",
        "provisioning_plantype",
        "provisioning_region",
        "provisioning_release",
    }
)
# Rules that only matter on large tables.
SLOW = frozenset({"CREATE_INDEX", "DROP_INDEX", "REINDEX", "ADD_UNIQUE", "ADD_CONSTRAINT", "REWRITE", "VALIDATE"})

# The first duplicates CREATE_INDEX. The others are style checks.
EXCLUDED_CHECKS = ("CREATE_INDEX_EXCLUSIVE", "RUNPYTHON_ARGS_NAMING_CONVENTION", "RUNPYTHON_MODEL_VARIABLE_NAME")

# Code -> (problem, remedy).
RULES = {
    "ADD_CONSTRAINT": (
        "checks every row while writes are blocked",
        "Add it with AddConstraintNotValid (a foreign key: RunSQL with NOT VALID); validate it in the next migration.",
    ),
    "ADD_UNIQUE": (
        "builds its index while reads and writes are blocked",
        "Build a unique index concurrently (atomic = False), then ADD CONSTRAINT ... UNIQUE USING INDEX.",
    ),
    "ALTER_COLUMN": (
        "changes the column's type: the table is rewritten or locked, and the previous release expects the old one",
        "Add a new column, write both, fill it in a separate migration, and drop the old one a release later.",
    ),
    "BACKFILL": (
        "changes data and schema in one migration, so the schema locks are held until the backfill finishes",
        "Split it: the schema first, the data in the next migration, in batches if the table is large.",
    ),
    "CREATE_INDEX": (
        "builds an index while writes are blocked",
        "Use AddIndexConcurrently in a migration with atomic = False; a foreign key gets db_index=False first.",
    ),
    "DROP_COLUMN": (
        "drops a column that the previous release reads and writes",
        "Remove it from the model first (state_operations only); drop it one release later, with an exception.",
    ),
    "DROP_DEFAULT": (
        "drops a default that the previous release relies on when it inserts",
        "Keep the default until no running release leaves the column out.",
    ),
    "DROP_INDEX": (
        "waits for a lock that blocks all other queries",
        "Use RemoveIndexConcurrently in a migration with atomic = False.",
    ),
    "DROP_TABLE": (
        "drops a table that the previous release reads and writes",
        "Remove the model first (state_operations only); drop the table one release later, with an exception.",
    ),
    "FORGOTTEN_COLUMN": (
        "removes a field from the model although inserts still need a value for its column",
        "Give it null=True or a db_default in an AlterField among the database_operations.",
    ),
    "HIDDEN": (
        "hides its statements in a DO block, where they cannot be checked",
        "Write them as separate statements.",
    ),
    "NOT_NULL": (
        "rejects rows that the previous release inserts, or reads the whole table under a lock",
        "A new column gets null=True or a db_default. An old one: a CHECK (... IS NOT NULL) added NOT VALID, "
        "validated in the next migration, and SET NOT NULL after it, with an exception.",
    ),
    "REINDEX": ("locks the table", "Use REINDEX ... CONCURRENTLY in a migration with atomic = False."),
    "RENAME_COLUMN": (
        "renames a column that the previous release uses",
        "Keep the column with db_column, or add a new one, write both, and drop the old one a release later.",
    ),
    "RENAME_TABLE": ("renames a table that the previous release uses", "Keep the table's name with db_table."),
    "REWRITE": (
        "computes a value for every row while reads and writes are blocked",
        "Add the column empty, fill it in a separate migration, and set the default in an AlterField.",
    ),
    "RUNPYTHON_MODEL_IMPORT": (
        "imports the current model instead of its historical version",
        "Use apps.get_model(app, name).",
    ),
    "RUNPYTHON_REVERSIBLE": ("is not reversible", "Give reverse_code; RunPython.noop if there is nothing to undo."),
    "RUNSQL_REVERSIBLE": ("is not reversible", "Give reverse_sql; RunSQL.noop if there is nothing to undo."),
    "VALIDATE": (
        "adds a constraint and validates it in one transaction, so that the lock is held while every row is read",
        "Validate it in the next migration.",
    ),
}

_DATA = re.compile(r"(?:WITH .* )?(?:INSERT|UPDATE|DELETE|MERGE|COPY)\b")
_SCHEMA = re.compile(r"(?:ALTER|CREATE|DROP|REINDEX)\b")
# A new column's own CHECK is allowed: PostgreSQL 16 reads a million rows for it in 0.2 s. Its UNIQUE builds an
# index meanwhile, and a value that differs by row rewrites the table: 6 s for the same million.
_NEW_COLUMN_UNIQUE = re.compile(r".* ADD COLUMN .*\bUNIQUE\b")
_NEW_COLUMN_COMPUTED = re.compile(
    r".* ADD COLUMN .*(?:\bGENERATED\b|SERIAL\b|(?:gen_random_uuid|uuid\w*|random|clock_timestamp|nextval) \()",
    re.IGNORECASE,
)
_CHECKED_AT_ONCE = re.compile(r".* ADD (?:CONSTRAINT \S+ )?(?:CHECK|FOREIGN KEY)\b(?!.*\bNOT VALID)")
_INDEXED_AT_ONCE = re.compile(r".* ADD (?:CONSTRAINT \S+ )?(?:UNIQUE|PRIMARY KEY|EXCLUDE)\b(?!.*\bUSING INDEX)")


def _line(code: str, predicate: Callable[[str], Any]) -> Check:
    return Check(code, lambda sql, **_: predicate(sql), code, CheckMode.ONE_LINER, CheckType.ERROR)


def _group(code: str, predicate: Callable[[list[str]], Any]) -> Check:
    return Check(code, lambda sql, **_: predicate(sql), code, CheckMode.TRANSACTION, CheckType.ERROR)


class Analyser(PostgresqlAnalyser):
    """The library's checks, extended and partly overridden. Checks one operation on one column at a time."""

    migration_checks = [
        *PostgresqlAnalyser.migration_checks,
        _line("ADD_CONSTRAINT", _CHECKED_AT_ONCE.match),
        _line("ADD_UNIQUE", lambda sql: _INDEXED_AT_ONCE.match(sql) or _NEW_COLUMN_UNIQUE.match(sql)),
        _line("HIDDEN", lambda sql: sql.startswith("DO ")),
        _line("REWRITE", _NEW_COLUMN_COMPUTED.match),
        _group("DROP_DEFAULT", lambda sql: _has(sql, "DROP DEFAULT") and not _has(sql, " ADD COLUMN ")),
        _group("NOT_NULL", lambda sql: has_not_null_column(sql) or _has(sql, " SET NOT NULL")),
    ]


def _has(statements: Iterable[str], fragment: str) -> bool:
    return any(fragment in statement for statement in statements)


@dataclass(frozen=True, order=True)
class Finding:
    """A rule violation, with the table, column or function that it concerns."""

    code: str
    where: str

    @property
    def key(self) -> str:
        """The key for this finding in a migration's `exceptions`."""
        return f"{self.code} {self.where}".strip()

    @property
    def message(self) -> str:
        """The problem, the remedy, and how to declare an exception."""
        problem, remedy = RULES[self.code]
        return (
            f"{self.where or 'it'} {problem}. {remedy} If it is safe anyway, give the reason in the migration: "
            f'exceptions = {{"{self.key}": "..."}}; see docs/develop/migrations.md.'
        )


def lint_migration(migration: Migration, state: ProjectState, connection: BaseDatabaseWrapper) -> list[str]:
    """Return a message for each violation. `state` is the model state before the migration."""
    found = set(_findings(migration, parts_of(migration, state, connection)))
    exceptions: Mapping[str, str] = getattr(migration, "exceptions", {})
    messages = [finding.message for finding in sorted(found) if finding.key not in exceptions]
    messages += [
        f"the exception “{key}” matches nothing in this migration. Remove it."
        for key in exceptions.keys() - {finding.key for finding in found}
    ]
    messages += [
        f"the exception “{key}” has no reason. Say which release stopped needing it, or why it blocks no queries."
        for key, reason in exceptions.items()
        if len(reason.split()) < 4
    ]
    return [f"{migration.app_label}.{migration.name}: {message}" for message in messages]


def _findings(migration: Migration, parts: list[Part]) -> Iterator[Finding]:
    new = {
        statement.table for part in parts for statement in part.statements if statement.text.startswith("CREATE TABLE ")
    }
    kept = [(part, [statement for statement in part.statements if statement.table not in new]) for part in parts]
    for part, statements in kept:
        yield from _check_data_functions(part)
        yield from _check_removed_fields(part, migration.app_label)
        for finding in _check_sql(statements):
            is_small = finding.code in SLOW and finding.where.split(".")[0] in SMALL_TABLES
            if not is_small and not (finding.code == "ALTER_COLUMN" and _widens(part, migration.app_label)):
                yield finding
    yield from _check_combinations(migration, kept)


def _check_sql(statements: list[Statement]) -> Iterator[Finding]:
    for where, group in groupby(
        sorted(statements, key=lambda statement: statement.where), key=lambda statement: statement.where
    ):
        # The sort is stable, so statements on the same column keep their order.
        analyser = Analyser(EXCLUDED_CHECKS)
        analyser.analyse([statement.text for statement in group])
        yield from (Finding(issue.code, where) for issue in (*analyser.errors, *analyser.warnings))


def _check_data_functions(part: Part) -> Iterator[Finding]:
    operation = part.operation
    if isinstance(operation, RunSQL) and not operation.reversible:
        yield Finding("RUNSQL_REVERSIBLE", "RunSQL")
    if isinstance(operation, RunPython):
        linter = MigrationLinter(no_cache=True, no_output=True, exclude_migration_tests=EXCLUDED_CHECKS)
        errors, _, warnings = linter.lint_runpython(operation)
        name = getattr(operation.code, "__name__", "RunPython")  # a `partial` has none
        yield from (Finding(issue.code, name) for issue in (*errors, *warnings))


def _check_removed_fields(part: Part, app: str) -> Iterator[Finding]:
    """Find required columns that leave the model but stay in the table. New inserts would have no value for them."""
    if not isinstance(part.operation, SeparateDatabaseAndState):
        return
    for operation in part.operation.state_operations:
        if isinstance(operation, RemoveField):
            model = part.before.models[app, operation.model_name_lower]
            field = model.fields.get(operation.name_lower)
            if field is not None and not field.null and not field.has_db_default():
                yield Finding("FORGOTTEN_COLUMN", f"{app}_{operation.model_name_lower}.{operation.name_lower}")


def _widens(part: Part, app: str) -> bool:
    """Return whether the operation only widens a text column, which does not rewrite the table."""
    operation = part.operation
    if not isinstance(operation, AlterField):
        return False
    before = part.before.models[app, operation.model_name_lower].fields[operation.name_lower]
    return _max_length(before) <= _max_length(operation.field) and _max_length(before) > 0


def _max_length(field: models.Field[Any, Any]) -> float:
    """Return the field's maximum length, or 0 if it is not a text field."""
    if isinstance(field, models.TextField):
        return float("inf")
    return float(field.max_length or 0) if isinstance(field, models.CharField) else 0.0


def _check_combinations(migration: Migration, kept: list[tuple[Part, list[Statement]]]) -> Iterator[Finding]:
    statements = [statement.text for _, group in kept for statement in group]
    changes_data = any(isinstance(part.operation, RunPython) for part, _ in kept) or any(map(_DATA.match, statements))
    if changes_data and any(map(_SCHEMA.match, statements)):
        yield Finding("BACKFILL", "")
    if migration.atomic and _has(statements, " NOT VALID") and _has(statements, " VALIDATE CONSTRAINT "):
        yield Finding("VALIDATE", "")
