"""A helper for tests that commit their transactions."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from django.db import transaction

from tests.conftest import set_role


def committed(action: Callable[[], Any]) -> Any:
    """Run the action in its own transaction, under the system role."""
    with transaction.atomic():
        set_role("flowplane_system")
        return action()
