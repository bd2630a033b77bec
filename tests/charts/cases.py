"""Test values and rendering helpers for the engine chart. `python -m tests.charts.cases` writes the golden files."""

from __future__ import annotations

import difflib
import json
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import cache
from pathlib import Path
from typing import Any
from uuid import UUID

import yaml

from provisioning.backends.kubernetes.charts import Charts, RenderInput
from provisioning.backends.kubernetes.settings import KubernetesSettings
from provisioning.domain.catalogue import CHANNELS, SIZES, SizeEntry
from provisioning.domain.spec import DesiredCluster, DesiredRelease, DesiredSize, Lifecycle
from tools.testbed.steps import FRUGAL_GO

CHART = Path(__file__).parents[2] / "charts" / "engine-cluster"
GOLDEN = Path(__file__).with_name("golden")
GOLDEN_SIZES = GOLDEN / "plans"
CLUSTER_ID = "0c0ffee0-0000-4000-8000-000000000001"
NAMESPACE = f"fp-{CLUSTER_ID}"
IMAGE = "registry.example/engine"
Object = dict[str, Any]
Values = dict[str, Any]

EDGE = [{"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "flowplane-edge"}}}]
MINIMAL: Values = {
    "cluster": {
        "id": CLUSTER_ID,
        "hostName": f"{CLUSTER_ID}.region.example",
        "audience": "0c0ffee0/1",
    },
    "release": {"version": "1.2.0"},
    "image": {"repository": IMAGE},
    "tls": {
        "certificate": "-----BEGIN CERTIFICATE-----\nc2VlbQ==\n-----END CERTIFICATE-----\n",
        "key": "-----BEGIN PRIVATE KEY-----\nc2VlbQ==\n-----END PRIVATE KEY-----\n",
    },
    "tokenKeys": {"jwks": '{"keys": [{"kty": "RSA", "kid": "one", "n": "AQ", "e": "AQAB"}]}'},
    "networkPolicy": {"clientsFrom": EDGE},
}


def merged(base: Mapping[str, Any], overrides: Mapping[str, Any]) -> Values:
    """Return `base` deep-merged with `overrides`, as Helm merges values."""
    result = dict(base)
    for name, value in overrides.items():
        are_mappings = isinstance(value, Mapping) and isinstance(result.get(name), Mapping)
        result[name] = merged(result[name], value) if are_mappings else value
    return result


def minimal(**overrides: Any) -> Values:
    """Return the values of the smallest cluster, with overrides."""
    return merged(MINIMAL, overrides)


STORE = {
    "enabled": True,
    "endpoint": "https://store.example:9000",
    "bucket": "engine-backups",
    "accessKey": "access",
    "secretKey": "secret",
    "network": {"cidr": "198.51.100.7/32", "port": 9000},
}
MANAGED = minimal(
    release={"version": "1.2.1"},
    size={"memoryMiB": 1024, "diskMiB": 2048, "cpuMillis": 1000},
    backupStore=STORE,
    archiveIntervalSeconds=60,
    scheduling={
        "nodeSelector": {"flowplane.dev/engines": "true"},
        "tolerations": [{"key": "flowplane.dev/engines", "operator": "Exists", "effect": "NoSchedule"}],
        "priorityClassName": "engines",
    },
    storage={"className": "encrypted"},
    updateStrategy="OnDelete",
    digest="0123456789abcdef",
    dataEpoch="2",
    restoreFrom="another-cluster/1790000000",
    managedBy="flowplane",
    namespace={
        "create": True,
        "labels": {"flowplane.dev/region": "north"},
        "annotations": {"flowplane.dev/epoch": "7"},
    },
    card={"organization": "org", "cluster_name": 'Orders: "north" & <south>'},
)
ROUTE = {"gateway": "edge", "gatewayNamespace": "flowplane-edge", "grpcListener": "grpc"}
BALANCER = {
    "annotations": {"balancer.example/host": "{{ .Values.cluster.hostName }}"},
    "className": "example.org/balancer",
    "sourceRanges": ["203.0.113.0/24"],
    "trafficPolicy": "Local",
}
# Ids like those that OpenShift assigns. No image has such an account.
ARBITRARY_USER = {"runAsUser": 1000680000, "runAsGroup": 0, "fsGroup": 1000680000}
SCRAPER = [{"namespaceSelector": {}, "podSelector": {"matchLabels": {"app": "prometheus"}}}]
REPLICATED = minimal(size={"brokers": 5, "partitions": 3, "replicationFactor": 3}, clusterSecret={"value": "s" * 32})

# The golden files of these cases store only the diff against MINIMAL's output.
VARIANTS: dict[str, Values] = {
    "replicated": REPLICATED,
    "suspended": minimal(replicas=0),
    "retained": minimal(storage={"retained": {"claims": 3, "mebibytes": 13824}}),
    "edge-tls-route": minimal(edge={"kind": "tlsRoute", "tlsRoute": ROUTE}),
    "edge-ingress": minimal(edge={"kind": "ingress"}),
    "edge-load-balancer": minimal(edge={"kind": "loadBalancer", "loadBalancer": BALANCER}),
    "edge-node-port": minimal(edge={"kind": "nodePort", "nodePort": {"grpc": 30500}}),
    "observed": minimal(
        networkPolicy={"managementFrom": SCRAPER},
        monitoring={"serviceMonitor": {"enabled": True, "labels": {"release": "monitoring"}}},
        image={"digest": "sha256:" + "ab" * 32, "pullSecrets": ["registry"], "pullPolicy": "Always"},
    ),
    "by-hand": minimal(
        tls={"existingSecret": "my-tls", "certificate": "", "key": ""},
        tokenKeys={"existingConfigMap": "my-keys", "jwks": ""},
        backupStore={**STORE, "existingSecret": "my-store", "basePath": "mine", "pathStyle": False},
        networkPolicy={"enabled": False},
    ),
}
ALL: dict[str, Values] = {"minimal": MINIMAL, "managed": MANAGED} | VARIANTS


def run_helm(helm: str, *arguments: str, values: Values | None = None) -> subprocess.CompletedProcess[str]:
    """Run Helm with values on its standard input."""
    flags = ("--values", "-") if values is not None else ()
    return subprocess.run(
        [helm, *arguments, *flags],
        env=os.environ | FRUGAL_GO,
        input=json.dumps(values),
        capture_output=True,
        text=True,
        check=False,
        timeout=60,
    )


def render(
    helm: str, values: Values, *, chart: Path = CHART, release: str = "orders", namespace: str = NAMESPACE
) -> list[Object]:
    """Return the rendered objects."""
    result = run_helm(helm, "template", release, str(chart), "--namespace", namespace, values=values)
    assert result.returncode == 0, result.stderr
    return [obj for obj in yaml.load_all(result.stdout, Loader=yaml.CSafeLoader) if obj]


@cache
def render_case(helm: str, name: str) -> list[Object]:
    """Return the objects of a case in `ALL`. Tests share them, and must not change them."""
    return render(helm, ALL[name])


def find_ignored_values(helm: str, chart: Path, values: Values) -> list[str]:
    """Return the values that Helm's notes report as ignored."""
    result = run_helm(helm, "install", "--dry-run=client", "notes", str(chart), values=values)
    assert result.returncode == 0, result.stderr
    warning = re.search(r"^WARNING: these values are ignored.*: (.*)\.$", result.stdout, re.MULTILINE)
    return warning[1].split(", ") if warning else []


def get_object(objects: list[Object], kind: str, name: str) -> Object:
    """Return the only object with this kind and name."""
    (obj,) = (obj for obj in objects if (obj["kind"], obj["metadata"]["name"]) == (kind, name))
    return obj


def render_size(helm: str, entry: SizeEntry) -> list[Object]:
    """Return the objects that Flowplane renders for a new cluster of this size, in a region without custom values."""
    desired = DesiredCluster(
        cluster_id=UUID(CLUSTER_ID),
        spec_generation=1,
        lifecycle=Lifecycle.RUNNING,
        release=DesiredRelease(CHANNELS[0].default_release),
        size=DesiredSize(
            entry.nodes,
            entry.partitions,
            entry.replication_factor,
            entry.memory_mib,
            entry.heap_mib,
            entry.disk_mib,
            entry.cpu_millis,
            entry.cells,
        ),
        audience="",
        host_name="",
    )
    region = KubernetesSettings("north", None, CHART, Path("ca.pem"), Path("ca.key"), helm, IMAGE)
    return [dict(obj) for obj in Charts(region).render_placeholders(RenderInput(desired, entry.nodes))]


def assert_matches_golden(texts: Iterable[tuple[Path, str]], writer: str) -> None:
    """Assert that the golden files are exactly `texts`. `writer` is the module that regenerates them."""
    rendered = dict(texts)
    golden = {path: path.read_text() for folder in {path.parent for path in rendered} for path in folder.glob("*.*")}
    assert {str(path): text for path, text in golden.items()} == {str(path): text for path, text in rendered.items()}, (
        f"Run `python -m {writer}` to regenerate the golden files, and review the diff"
    )


def golden_texts(helm: str) -> Iterator[tuple[Path, str]]:
    """Yield the path and expected content of each golden file."""
    yield GOLDEN / "managed.yaml", to_text(render_case(helm, "managed"))
    plain = render_case(helm, "minimal")
    for name in VARIANTS:
        yield GOLDEN / f"{name}.diff", to_diff(plain, render_case(helm, name))
    first, *others = SIZES
    smallest = render_size(helm, first)
    for entry in others:
        yield GOLDEN_SIZES / f"{entry.slug}.diff", to_diff(smallest, render_size(helm, entry))
    yield GOLDEN_SIZES / f"{first.slug}.yaml", to_text(smallest)


def to_text(objects: list[Object]) -> str:
    """Return the objects as YAML."""
    return yaml.safe_dump_all(objects, sort_keys=False, width=120, allow_unicode=True)


def to_diff(baseline: Sequence[Object], objects: Sequence[Object]) -> str:
    """Return one line per removed (-) or added (+) value, with its path."""
    lines = difflib.unified_diff(_lines(baseline), _lines(objects), n=0, lineterm="")
    return "".join(f"{line}\n" for line in list(lines)[2:] if not line.startswith("@@"))


def _lines(objects: Sequence[Object]) -> list[str]:
    return [line for obj in objects for line in _flatten(obj, f"{obj['kind']}/{obj['metadata']['name']} ")]


def _flatten(part: Any, path: str) -> Iterator[str]:
    if isinstance(part, dict) and part:
        for name, value in part.items():
            yield from _flatten(value, f"{path}.{name}")
    elif isinstance(part, list) and part:
        for index, value in enumerate(part):
            name = value.get("name", index) if isinstance(value, dict) else index
            yield from _flatten(value, f"{path}[{name}]")
    else:
        yield f"{path}: {json.dumps(part, ensure_ascii=False)}"


def write_golden_files(texts: Callable[[str], Iterable[tuple[Path, str]]]) -> int:
    """Regenerate the golden files, delete obsolete ones, and return the exit status."""
    helm = shutil.which("helm")
    if helm is None:
        print("There is no helm on PATH. `python -m tools.testbed build` builds one.", file=sys.stderr)
        return 1
    rendered = dict(texts(helm))
    for folder in {path.parent for path in rendered}:
        folder.mkdir(exist_ok=True)
        for path in folder.glob("*.*"):
            path.unlink()
    for path, text in rendered.items():
        path.write_text(text)
    return 0


if __name__ == "__main__":
    sys.exit(write_golden_files(golden_texts))
