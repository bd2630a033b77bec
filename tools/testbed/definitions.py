"""Third-party CRDs for the kinds that the charts render, so that a real API server validates those too.

They come from Go modules pinned by version and checksum. They are cached separately, so updating them recompiles
nothing. No controllers are installed, so tests do not show that a route carries traffic.
"""

from __future__ import annotations

import json
from dataclasses import dataclass
from pathlib import Path

from embedded.errors import SetupError
from tools.testbed.cache import build_cached
from tools.testbed.toolchain import run_go


@dataclass(frozen=True)
class Source:
    """Files from a Go module. `sum` is the module's go.sum checksum."""

    module: str
    version: str
    sum: str
    files: tuple[str, ...]


SOURCES = (
    Source(
        "sigs.k8s.io/gateway-api",
        "v1.6.3",  # the latest version that this Go can unpack
        "h1:lKpJa5bGlraC/QeACvCpsHLdmO6y0iKfzVl6gzaFEYc=",
        tuple(f"config/crd/standard/gateway.networking.k8s.io_{kind}.yaml" for kind in ("tlsroutes", "httproutes")),
    ),
    Source(
        "github.com/prometheus-operator/prometheus-operator",
        "v0.85.0",
        "h1:M5xLCLEoaW2IJfnuCwFzzpL+jSVQu3KGT84Pye+fW8s=",
        tuple(
            f"example/prometheus-operator-crd/monitoring.coreos.com_{kind}.yaml"
            for kind in ("servicemonitors", "prometheusrules")
        ),
    ),
)


def provide(cache: Path) -> Path:
    """Return the folder of the definitions, downloaded the first time (12 MB).

    Raises:
        SetupError: Go failed, or a checksum does not match.
    """
    return build_cached(cache, "definitions", [repr(SOURCES).encode()], _fetch)


def _fetch(folder: Path) -> None:
    for source in SOURCES:
        module = f"{source.module}@{source.version}"
        download = json.loads(run_go(folder, "mod", "download", "-json", module))
        if download["Sum"] != source.sum:
            raise SetupError(f"{module} has checksum {download['Sum']}, expected {source.sum}.")
        for name in source.files:
            file = Path(download["Dir"], name)
            (folder / file.name).write_bytes(file.read_bytes())
