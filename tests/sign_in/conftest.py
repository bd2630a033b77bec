"""Fixtures for the sign-in tests. Their requests really commit, as the web process's database role."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest
from django.core.cache import cache
from django.db import connection


@pytest.fixture
def database(django_db_setup: None, django_db_blocker: Any) -> Iterator[None]:
    """Allow commits. Rows outlive the test, so each test uses its own addresses."""
    with django_db_blocker.unblock():
        yield
        cache.clear()
        connection.close()
