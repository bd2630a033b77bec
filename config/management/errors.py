"""Report a command's failure to the operator as a short message instead of a traceback."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator

import psycopg
from django.core.management.base import CommandError
from django.db import Error as DjangoDatabaseError

from config.archive import InstallationBackupError


@contextlib.contextmanager
def as_command_error(consequence: str) -> Iterator[None]:
    """Convert backup, operating system and database errors into a `CommandError`.

    Args:
        consequence: describes the state after an operating system or database error.
    """
    try:
        yield
    except InstallationBackupError as error:
        raise CommandError(str(error)) from error
    except OSError as error:
        raise CommandError(f"{consequence} System error: {error}.") from error
    except (DjangoDatabaseError, psycopg.Error) as error:
        # Only the first line: later lines may quote a row.
        raise CommandError(f"{consequence} Database error: {str(error).splitlines()[0]}.") from error
