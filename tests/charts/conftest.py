"""Shared fixtures for the chart tests."""

from __future__ import annotations

import shutil
from collections.abc import Iterator

import pytest

from tests.charts.installations import Installation, prepare_installation
from tests.kubernetes import Kubernetes
from tests.provisioning.backends.tokens import Issuer


@pytest.fixture(scope="session")
def helm() -> str:
    """The path of the Helm binary."""
    path = shutil.which("helm")
    if path is None:
        pytest.fail("There is no helm on PATH. `make test-kubernetes` provides one.", pytrace=False)
    return path


@pytest.fixture(scope="package")
def tenant(kubernetes: Kubernetes, helm: str) -> Iterator[Installation]:
    """An engine that Helm installed on the real node. Tests share it and must leave it serving."""
    with prepare_installation(kubernetes, helm, Issuer()) as installation:
        installation.apply()
        installation.wait()
        yield installation
