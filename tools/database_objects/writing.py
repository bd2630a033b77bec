"""Plans the migrations that bring a database in line with the definitions."""

from __future__ import annotations

from pathlib import Path

import psycopg
from django.db.migrations.loader import MigrationLoader

from tools.database_objects.catalogue import Database, Objects, read_objects, write_script
from tools.database_objects.definitions import APPS, DefinitionError, app_of

_HEADER = "-- Written by `make migrations`. The current definitions are in {app}/models/database/.\n\n"
_MIGRATION = '''"""Applies the changed definitions in {app}/models/database/."""

from __future__ import annotations

from django.db import migrations

from tenants.migrations._scripts import run_scripts


class Migration(migrations.Migration):
    dependencies = [
{dependencies}
    ]

    operations = [run_scripts(__file__)]
'''


def plan_migrations(database: Database, defined: Objects, name: str) -> dict[Path, str]:
    """Return the files of a migration for each app whose definitions have changed. Each is tried, and undone."""
    graph = MigrationLoader(None).graph
    files = {}
    dependencies = []
    with database.transaction(force_rollback=True):
        for app in APPS:
            [(_, latest)] = graph.leaf_nodes(app)
            before = _read_objects_of(database, app)
            after = {key: item for key, item in defined.items() if app_of(item.subject) == app}
            dependencies.append((app, latest))
            if before == after:
                continue
            forward, reverse = write_script(before, after), write_script(after, before)
            for script, expected in ((forward, after), (reverse, before), (forward, after)):
                _try_script(database, app, script, expected)
            path = Path(app, "migrations", f"{int(latest.partition('_')[0]) + 1:04}_{name}.py")
            listed = "\n".join(f'        ("{label}", "{migration}"),' for label, migration in dependencies)
            files[path] = _MIGRATION.format(app=app, dependencies=listed)
            files[path.with_suffix(".sql")] = _HEADER.format(app=app) + forward
            files[path.with_suffix(".reverse.sql")] = _HEADER.format(app=app) + reverse
            dependencies[-1] = (app, path.stem)
    return files


def _read_objects_of(database: Database, app: str) -> Objects:
    return {key: item for key, item in read_objects(database).items() if app_of(item.subject) == app}


def _try_script(database: Database, app: str, script: str, expected: Objects) -> None:
    try:
        database.execute(script)
    except psycopg.Error as error:
        raise DefinitionError(
            f"PostgreSQL refuses the migration of {app}: {error.diag.message_primary}. "
            "A function with another result or other names for its parameters needs a new name."
        ) from error
    if _read_objects_of(database, app) != expected:
        raise DefinitionError(f"The migration of {app} would not have the defined result. Write it by hand.")
