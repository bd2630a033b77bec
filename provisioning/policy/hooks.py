"""Lets a pure declaration name code that reads the database or acts on a region."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from pkgutil import resolve_name
from typing import Any


@dataclass(frozen=True, slots=True)
class Hook:
    """A function of `provisioning`, such as "services.cluster.disks:check_retry".

    It is looked up by name, because its module imports the layers that call it. A test resolves every hook.
    """

    name: str

    def resolve(self) -> Callable[..., Any]:
        """Import the function."""
        function: Callable[..., Any] = resolve_name(f"provisioning.{self.name}")
        return function

    def __call__(self, *arguments: object, **keywords: object) -> Any:
        """Call the function."""
        return self.resolve()(*arguments, **keywords)
