"""Other projects' definitions of the kinds that our charts make objects of, so that a real API server judges these too.

They come out of Go modules, by version and sum as the programs do, but apart from them: another version of these
compiles nothing anew. No controller comes with them: that a route leads anywhere is not shown.
"""

from __future__ import annotations

import json
from dataclasses import dataclass
from pathlib import Path

from embedded.errors import SetupError
from testbed.shelf import keep
from testbed.toolchain import run_go


@dataclass(frozen=True)
class Source:
    """Files of a module; `sum` is what go.sum would say of the module."""

    module: str
    version: str
    sum: str
    files: tuple[str, ...]


SOURCES = (
    Source(
        "sigs.k8s.io/gateway-api",
        "v1.6.3",  # the last one that this Go can unpack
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
        SetupError: Go's words, or a module is not the one that we know.
    """
    return keep(cache, "definitions", [repr(SOURCES).encode()], _fetch)


def _fetch(folder: Path) -> None:
    for source in SOURCES:
        wanted = f"{source.module}@{source.version}"
        found = json.loads(run_go(folder, "mod", "download", "-json", wanted))
        if found["Sum"] != source.sum:
            raise SetupError(f"{wanted} has the sum {found['Sum']}, and we know {source.sum}.")
        for name in source.files:
            file = Path(found["Dir"], name)
            (folder / file.name).write_bytes(file.read_bytes())
