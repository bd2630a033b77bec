"""Read a region's values for the chart. They may have any shape until Helm has checked them."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

RETIRED_INGRESS = (
    "edge.ingress.className is not set, so engines fall back to ingress-nginx, which is retired and gets no security "
    "fixes. Name your controller's class, or use edge.kind tlsRoute."
)


def value_at(values: object, path: str, default: Any = None) -> Any:
    """Return the value at a path such as "edge.kind"."""
    for name in path.split("."):
        if not isinstance(values, Mapping) or name not in values:
            return default
        values = values[name]
    return values


def is_set(values: object, path: str) -> bool:
    """Return whether the path exists, even if its value is null."""
    return value_at(values, path, ...) is not ...


def uses_retired_ingress(values: object) -> bool:
    """Return whether the region relies on the chart's previous default ingress class."""
    return value_at(values, "edge.kind") == "ingress" and not value_at(values, "edge.ingress.className")
