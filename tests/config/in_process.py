"""Run a management command in the test's process, with another environment. Django's start would take longer."""

from __future__ import annotations

import io
import os
import runpy
from collections.abc import Iterator, Mapping, Sequence
from contextlib import closing, contextmanager
from typing import Any
from unittest.mock import patch

from django.contrib.contenttypes.models import ContentType
from django.core.management import CommandError, call_command
from django.db import connections
from django.db.utils import ConnectionHandler
from django.test import override_settings

from config import settings


def run_command(arguments: Sequence[str], environment: Mapping[str, str]) -> tuple[int, str]:
    """Return the exit status and the output that `manage.py` would give. Database access must be unblocked."""
    with patch.dict(os.environ, environment, clear=True):
        loaded = runpy.run_path(settings.__file__)
    databases = loaded.pop("DATABASES")
    changed = {name: value for name, value in loaded.items() if name.isupper() and value != vars(settings).get(name)}
    output = io.StringIO()
    with override_settings(**changed), _connected_to(databases):
        try:
            call_command(*arguments, stdout=output, stderr=output)
        except CommandError as error:
            return error.returncode, f"{output.getvalue()}CommandError: {error}\n"
        except SystemExit as stop:
            return stop.code or 0, output.getvalue()
    return 0, output.getvalue()


@contextmanager
def _connected_to(databases: dict[str, Any]) -> Iterator[None]:
    own = connections["default"]
    with closing(ConnectionHandler(databases)["default"]) as other:
        connections["default"] = other
        try:
            yield
        finally:
            connections["default"] = own
            ContentType.objects.clear_cache()
