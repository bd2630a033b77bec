"""Convert Kubernetes' quantities, such as "2Gi" and "200m", to whole numbers. They are rounded up."""

from __future__ import annotations

import math
from decimal import Decimal

from kubernetes.utils import parse_quantity


def to_mib(quantity: str) -> int:
    return math.ceil(_parse(quantity) / 2**20)


def to_millicores(quantity: str) -> int:
    return math.ceil(_parse(quantity) * 1000)


def _parse(quantity: str) -> Decimal:
    amount: Decimal = parse_quantity(quantity)  # type: ignore[no-untyped-call]
    return amount
