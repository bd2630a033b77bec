"""Load the product into this process, with its settings."""

from __future__ import annotations

import contextlib
import importlib
import os
import sys
from typing import TYPE_CHECKING

from flowplane import ROOT
from flowplane.command.errors import CommandFailed

if TYPE_CHECKING:
    from collections.abc import Iterator

SETTINGS_PAGE = "docs/reference/settings.md"


def has_settings() -> bool:
    """Return whether the environment describes an installation. The demo's variables alone do not."""
    return any(os.environ.get(f"FLOWPLANE_DATABASE_URL{suffix}") for suffix in ("", "_FILE"))


def asks_for_help(arguments: list[str]) -> bool:
    return not {"--help", "-h"}.isdisjoint(arguments)


def import_config() -> None:
    """Import the package `config`. Its Celery app puts the working directory first on the path, which is undone."""
    search_path = list(sys.path)
    importlib.import_module("config")
    sys.path[:] = search_path


@contextlib.contextmanager
def loaded(advice: str = "To try Flowplane without settings, run `flowplane demo`.") -> Iterator[None]:
    """Read the settings, and report bad ones or an unusable database in the block without a traceback.

    Args:
        advice: added to the message if the environment has no settings.
    """
    from django.conf import settings
    from django.core.exceptions import ImproperlyConfigured
    from django.db import OperationalError, ProgrammingError

    os.environ.setdefault("DJANGO_SETTINGS_MODULE", "config.settings")
    try:
        import_config()
        # Django would swallow a settings error, and then report Flowplane's commands as unknown.
        _ = settings.INSTALLED_APPS
        yield
    except ImproperlyConfigured as error:
        where = f"\n{ROOT / SETTINGS_PAGE if (ROOT / 'docs').is_dir() else SETTINGS_PAGE} lists the settings. {advice}"
        raise CommandFailed(f"{error}{'' if has_settings() else where}") from error
    except OperationalError as error:
        raise CommandFailed(
            f"The database cannot be used: {_first_line(error)}. Check the server and FLOWPLANE_DATABASE_URL."
        ) from error
    except ProgrammingError as error:
        raise CommandFailed(
            f"The database refused a statement: {_first_line(error)}. Check the role in FLOWPLANE_DATABASE_URL, and "
            "that `flowplane database migrate` has run as flowplane_owner."
        ) from error


def _first_line(error: Exception) -> str:
    # Later lines may quote a row.
    return str(error).partition("\n")[0].rstrip(".")
