"""Helpers to read the objects that the engine chart renders."""

from __future__ import annotations

import re
from decimal import Decimal

from tests.charts.cases import Object

UNITS = {"": Decimal(1), "m": Decimal("0.001"), "Mi": Decimal(2**20), "Gi": Decimal(2**30), "Ti": Decimal(2**40)}


def pod_of(objects: list[Object]) -> Object:
    """Return the chart's only pod template."""
    (template,) = (obj["spec"]["template"] for obj in objects if "template" in obj.get("spec", {}))
    return template


def container_of(objects: list[Object]) -> Object:
    """Return the pod's only container."""
    spec = pod_of(objects)["spec"]
    (container,) = (*spec.get("initContainers", []), *spec["containers"])
    return container


def variables(container: Object) -> dict[str, str]:
    """Return a container's environment variables that have literal values."""
    return {
        entry["name"].removeprefix("FLOWPLANE_ENGINE_"): entry["value"]
        for entry in container["env"]
        if "value" in entry
    }


def amount(quantity: str) -> Decimal:
    number, unit = re.fullmatch(r"(\d+)(\D*)", quantity).groups()  # type: ignore[union-attr]
    return Decimal(number) * UNITS[unit]
