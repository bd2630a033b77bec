"""Finds what the definitions describe, and how a database differs from that."""

from __future__ import annotations

import difflib
from collections.abc import Iterator, Mapping
from importlib import import_module

import psycopg
from django.conf import settings

from embedded.database import superuser_address
from embedded.home import Home, locate
from embedded.setup import CHECKOUT
from tenants.models.database.row_security import SYSTEM_POLICY
from tools.database_objects.catalogue import FUNCTION, Database, Objects, read_objects, write_script

# An app may use the objects of those before it.
APPS = ("tenants", "billing", "provisioning")


class DefinitionError(Exception):
    """The definitions cannot be created, or no migration can be written for them."""


def connect() -> Database:
    """Connect to the test bench's database, with the role that runs migrations."""
    address = superuser_address(Home(settings.HOME_DIR.parent, locate().cache))
    database = psycopg.connect(address, dbname=settings.DATABASES["default"]["NAME"], autocommit=True)
    database.execute("SET ROLE flowplane_owner")
    return database


def read_definitions() -> dict[str, str]:
    """Return the SQL of each file of definitions by its path, in the order in which they are created."""
    scripts = {}
    for app in APPS:
        for path in sorted((CHECKOUT / app / "models/database").glob("*.sql")):
            scripts[str(path.relative_to(CHECKOUT))] = path.read_text(encoding="utf-8")
        statements = []
        for table, policies in import_module(f"{app}.models.database.policies").POLICIES.items():
            statements.append(f"ALTER TABLE {table} ENABLE ROW LEVEL SECURITY")
            statements += [policy.to_sql(table) for policy in (SYSTEM_POLICY, *policies)]
        scripts[f"{app}/models/database/policies.py"] = ";\n".join(statements)
    return scripts


def read_defined_objects(database: Database, definitions: Mapping[str, str]) -> Objects:
    """Return the objects that the definitions create on the database's tables. The database stays as it is."""
    with database.transaction(force_rollback=True):
        database.execute(write_script(read_objects(database), {}))
        for path, script in definitions.items():
            _create(database, path, script)
        return read_objects(database)


def _create(database: Database, path: str, script: str) -> None:
    before = read_objects(database)
    try:
        database.execute(script)
    except psycopg.Error as error:
        raise DefinitionError(f"PostgreSQL refuses {path}: {error}") from error
    app = path.partition("/")[0]
    for key, item in read_objects(database).items():
        if key in before and before[key] != item:
            raise DefinitionError(f"{path} changes the {key}, which another file defines. Keep one definition.")
        if key not in before and app_of(item.subject) != app:
            whose = "its name" if item.kind == FUNCTION else "its table's name"
            raise DefinitionError(f"{path} defines the {key}, but {whose} does not begin with `{app}_`.")


def app_of(subject: str) -> str:
    """Return the app that a function or table belongs to. Libraries' tables are about accounts, as `tenants` is."""
    prefix = subject.partition("_")[0]
    return prefix if prefix in APPS else APPS[0]


def describe_differences(migrated: Objects, defined: Objects) -> Iterator[str]:
    """Yield a message for each object that is not the same on both sides."""
    for key, item in (migrated | defined).items():
        if key not in defined:
            yield f"Migrations create the {key}, but {app_of(item.subject)}/models/database/ does not define it."
        elif key not in migrated:
            yield f"No migration creates the {key}."
        elif migrated[key] != item:
            old, new = migrated[key].create.splitlines(), item.create.splitlines()
            lines = difflib.unified_diff(old, new, "migrations", "definition", lineterm="", n=1)
            yield "\n".join([f"The {key} differs from its definition:", *lines])
