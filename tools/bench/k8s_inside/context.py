"""What every measurement works with."""

from __future__ import annotations

import argparse
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

from provisioning.backends.kubernetes.objects.kinds import NAMESPACE, meta
from tools.bench.k8s_sides.metrics import (
    AuditLog,
)
from tools.bench.k8s_sides.peers import (
    ProvisionResult,
)
from tools.bench.k8s_sides.product import (
    Product,
)
from tools.bench.support.parts import Parts


@dataclass
class BenchContext:
    """The context shared by all figures."""

    options: argparse.Namespace
    product: Product
    audit: AuditLog
    folder: Path
    domain: str
    parts: Parts

    @property
    def template(self) -> Path:
        return self.folder / "template.json"


def run_when_idle(product: Product, provision: Callable[[], ProvisionResult], *, pause: bool = True) -> ProvisionResult:
    """Wait until Flowplane is idle, then run a side. Other sides run with Flowplane's processes paused."""
    product.await_idle()
    product.postpone()
    with ExitStack() as stack:
        if pause:
            stack.enter_context(product.paused())
        return provision()


def list_namespaces(product: Product) -> set[str]:
    return {str(meta(item)["name"]) for item in product.api.find(NAMESPACE, is_metadata_only=True).items}
