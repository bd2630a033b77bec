"""The `flowplane` command.

In a checkout, the product's packages lie next to this folder. In the wheel they lie inside it, so that names such as
`config` and `common` stay out of site-packages. Either way they are imported by their top-level names, after the
command has put `ROOT` on the module search path.
"""

from __future__ import annotations

import sys
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Sequence
    from types import ModuleType

_HERE = Path(__file__).resolve().parent
IS_INSTALLED = (_HERE / "common").is_dir()
# The folder of the product's packages, charts and front-end files.
ROOT = _HERE if IS_INSTALLED else _HERE.parent


class _SecondNameGuard:
    """Refuses `flowplane.config` and the like, which would load settings and models a second time."""

    def find_spec(self, name: str, path: Sequence[str] | None, target: ModuleType | None = None) -> None:
        package, _, child = name.partition(".")
        if package == __name__ and child and child.partition(".")[0] not in ("__main__", "command"):
            raise ModuleNotFoundError(
                f"{name} cannot be imported under this name. Put flowplane.ROOT on sys.path and import {child}.",
                name=name,
            )


if IS_INSTALLED:
    sys.meta_path.insert(0, _SecondNameGuard())
