"""The fake region, for tests of the HTTP endpoints."""

from __future__ import annotations

from tests.provisioning.conftest import region

__all__ = ["region"]
