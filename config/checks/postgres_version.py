"""Hooks for `manage.py migrate` that handle PostgreSQL 14, where Django silently omits NULLS NOT DISTINCT."""

from __future__ import annotations

import logging
from typing import Any

from django.apps import AppConfig
from django.apps.registry import Apps
from django.core.management import CommandError
from django.db import IntegrityError, connection
from django.db.models import UniqueConstraint

logger = logging.getLogger(__name__)

# Before 15 the schema `public` of a new database also belongs to the administrator, so a restore would fail.
OLDEST_MAJOR = 15


def server_major() -> int:
    """Return the major version of the configured server."""
    return int(connection.get_database_version()[0])


def refuse_old_server(**_: Any) -> None:
    """Stop before the first migration."""
    if (major := server_major()) < OLDEST_MAJOR:
        raise CommandError(
            f"The server is PostgreSQL {major}, and Flowplane needs {OLDEST_MAJOR} or newer. Nothing was changed. "
            "Upgrade the server, then migrate again."
        )


def add_missing_constraints(sender: AppConfig, apps: Apps | None = None, **_: Any) -> None:
    """Give a database created on PostgreSQL 14 the unique constraints that its migrations left out."""
    expected = [
        (model, constraint)
        for model in (apps.get_models() if apps else ())
        if model._meta.app_label == sender.label
        for constraint in model._meta.constraints
        if isinstance(constraint, UniqueConstraint) and constraint.nulls_distinct is False
    ]
    for model, constraint in expected:
        with connection.cursor() as cursor:
            if constraint.name in connection.introspection.get_constraints(cursor, model._meta.db_table):
                continue
        try:
            with connection.schema_editor() as editor:
                editor.add_constraint(model, constraint)
        except IntegrityError:
            logger.warning(
                "%s has several rows with the same %s. Make them unique, then migrate again to add %s.",
                model._meta.db_table,
                ", ".join(constraint.fields) or "key",
                constraint.name,
            )
