"""Run the measurements that the arguments name."""

from __future__ import annotations

import os
from collections.abc import Callable, Mapping
from pathlib import Path

from provisioning.backends.kubernetes.objects.kinds import NAMESPACE
from tools.bench.k8s import options_parser
from tools.bench.k8s_inside.burst import burst, fair
from tools.bench.k8s_inside.context import BenchContext
from tools.bench.k8s_inside.fleet import fleet
from tools.bench.k8s_inside.tenant import healthy, single_tenant
from tools.bench.k8s_sides import product as k8s_product
from tools.bench.k8s_sides.metrics import (
    REGIONS,
    AuditLog,
    audit_logs,
    planes,
    testbed_home,
)
from tools.bench.k8s_sides.peers import (
    write_template,
)
from tools.bench.k8s_sides.product import (
    Product,
)
from tools.bench.support.parts import Parts


def main() -> None:
    """Measure the figure that the arguments name."""
    options = options_parser().parse_args()
    (figure,) = options.figure
    folder, domain = k8s_product.kubeconfigs(), "engines.test"
    k8s_product.make_regions(options.regions, domain)
    for region in REGIONS[: options.regions]:  # the first request of a benchmark account creates the audit log
        k8s_product.unthrottled_api(folder / f"{region}.yaml").find(NAMESPACE)
    audit = AuditLog(*audit_logs())
    apis = [k8s_product.unthrottled_api(plane / "admin.kubeconfig") for plane in planes(testbed_home())]
    product = Product(audit, apis, Path(os.environ["BENCH_LOGS"]), options.workers)
    write_template(k8s_product.region_settings(), domain, folder / "template.json")
    parts = Parts()
    with product.running():
        FIGURES[figure](BenchContext(options, product, audit, folder, domain, parts))
    parts.exit_if_failed()


FIGURES: Mapping[str, Callable[[BenchContext], None]] = {
    "one": single_tenant,
    "healthy": healthy,
    "burst": burst,
    "fleet": fleet,
    "fair": fair,
}

if __name__ == "__main__":
    main()
