"""`make migrations NAME=...` runs this on a test bench, whose database has all migrations so far."""

from __future__ import annotations

import os
import sys

import django

from embedded.setup import CHECKOUT


def main(name: str) -> None:
    """Say what differs from the definitions, and write the migrations for it."""
    os.environ.setdefault("DJANGO_SETTINGS_MODULE", "config.settings")
    django.setup()
    # These import models.
    from tools.database_objects import catalogue, definitions, writing  # noqa: PLC0415

    with definitions.connect() as database:
        try:
            defined = definitions.read_defined_objects(database, definitions.read_definitions())
            files = writing.plan_migrations(database, defined, name)
        except definitions.DefinitionError as error:
            sys.exit(str(error))
        for difference in definitions.describe_differences(catalogue.read_objects(database), defined):
            print(difference)
    for path, text in files.items():
        (CHECKOUT / path).write_text(text, encoding="utf-8")
        print(f"Wrote {path}")
    if not files:
        print("No function, trigger or policy has changed.")


if __name__ == "__main__":
    main(sys.argv[1])
