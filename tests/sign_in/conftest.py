"""Fixtures for the sign-in tests. Their requests really commit, as the web process's database role."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any

import pytest
from django.core.cache import cache
from django.db import connection

from config.env import Environment
from config.sign_in import read_sign_in_settings
from tests.sign_in.identity_provider import IdentityProvider, running_provider


def pytest_itemcollected(item):
    if "provider" in item.fixturenames:
        item.add_marker("servers")


@pytest.fixture
def database(django_db_setup: None, django_db_blocker: Any) -> Iterator[None]:
    """Allow commits. Rows outlive the test, so each test uses its own addresses."""
    with django_db_blocker.unblock():
        yield
        cache.clear()
        connection.close()


@pytest.fixture
def configure(settings: Any) -> Callable[..., None]:
    """Return a function that applies sign-in variables, named without their prefix."""

    def apply(**variables: str) -> None:
        env = Environment({f"FLOWPLANE_{name}": value for name, value in variables.items()})
        settings.SIGN_IN = read_sign_in_settings(env)
        env.refuse_unknown()

    return apply


@pytest.fixture(scope="session")
def provider(tmp_path_factory: pytest.TempPathFactory) -> Iterator[IdentityProvider]:
    """A real OpenID Connect provider."""
    with running_provider(tmp_path_factory.mktemp("provider")) as running:
        yield running
