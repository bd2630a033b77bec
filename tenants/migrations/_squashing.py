"""The operations of the squashed migrations, which create a new database's tables in seconds."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from django.db import migrations
from django.db.backends.base.schema import BaseDatabaseSchemaEditor
from django.db.migrations.operations.base import Operation
from django.db.migrations.state import ProjectState


class Additions(Operation):
    """Creates complete models, and adds fields, indexes and constraints to earlier models.

    After each ordinary operation, Django builds the classes of all related models again, which takes far longer than
    the SQL. An addition needs only the final classes, so this operation has them built once.
    """

    reversible = False

    def __init__(self, operations: Sequence[Operation]) -> None:
        self.operations = operations

    def state_forwards(self, app_label: str, state: ProjectState) -> None:
        """Change the models' descriptions. `apps` is a cached property, so its next use builds the classes."""
        vars(state).pop("apps", None)
        for operation in self.operations:
            operation.state_forwards(app_label, state)

    def database_forwards(
        self, app_label: str, schema_editor: BaseDatabaseSchemaEditor, from_state: ProjectState, to_state: ProjectState
    ) -> None:
        """Run each operation's SQL. Django adds foreign keys at the end, so the order of the tables is free."""
        for operation in self.operations:
            operation.database_forwards(app_label, schema_editor, to_state, to_state)

    def describe(self) -> str:
        """Return the line for `migrate --plan`."""
        return f"Create {len(self.operations)} models, fields, indexes and constraints"


def run_script(migration_file: str) -> migrations.RunSQL:
    """Return an operation that runs the SQL file beside a migration."""
    return migrations.RunSQL([Path(migration_file).with_suffix(".sql").read_text(encoding="utf-8")])
