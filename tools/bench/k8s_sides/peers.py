"""The baselines of `tools.bench.k8s`: Helm, kubectl, a bare client and a kopf operator."""

from __future__ import annotations

import json
import os
import subprocess
import sys
import time
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any
from uuid import UUID, uuid4

from joserfc.jwk import ECKey

from embedded.setup import CHECKOUT
from provisioning.backends.engine.tls import KeyPair, ensure_key_pair, load_authority
from provisioning.backends.kubernetes.apply import finalize, names_in_certificate
from provisioning.backends.kubernetes.charts import Charts, ClusterSecrets, RenderInput
from provisioning.backends.kubernetes.client.api import Api
from provisioning.backends.kubernetes.fence import namespace_for
from provisioning.backends.kubernetes.objects.kinds import Kind
from provisioning.backends.kubernetes.objects.names import CLUSTER, ENGINE, MANAGED_BY, MANAGER, namespace_of
from provisioning.backends.kubernetes.settings import KubernetesSettings
from provisioning.backends.kubernetes.workload import Workload
from provisioning.domain.catalogue import SIZES
from provisioning.domain.releases import CURRENT_RELEASE
from provisioning.domain.spec import DesiredCluster, DesiredRelease, DesiredSize, Lifecycle
from tools.bench.k8s_sides.bare import TEMPLATE_ID
from tools.bench.k8s_sides.metrics import BARE, HELM, KOPF, AuditLog, cpu_seconds, peak_mb
from tools.bench.support.child import Child

# A real key: an engine does not start without one.
JWKS = json.dumps({"keys": [ECKey.generate_key().as_dict(private=False)]})
TEMPLATE_VARIABLE = "BENCH_TEMPLATE"
GROUP, VERSION, PLURAL = "bench.flowplane.dev", "v1", "engineclusters"
RESOURCE = Kind("EngineCluster", PLURAL, f"{GROUP}/{VERSION}", is_namespaced=False)
DEFINITION = {
    "apiVersion": "apiextensions.k8s.io/v1",
    "kind": "CustomResourceDefinition",
    "metadata": {"name": f"{PLURAL}.{GROUP}"},
    "spec": {
        "group": GROUP,
        "scope": "Cluster",
        "names": {"plural": PLURAL, "singular": "enginecluster", "kind": RESOURCE.name},
        "versions": [
            {
                "name": VERSION,
                "served": True,
                "storage": True,
                "schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}},
            }
        ],
    },
}


@dataclass(frozen=True, slots=True)
class ProvisionResult:
    """A side's cost of provisioning some tenants. CPU covers only the client."""

    tenants: tuple[str, ...]
    seconds: float
    cpu_seconds: float
    peak_mb: float = 0.0
    details: Mapping[str, float] = field(default_factory=dict)

    @property
    def per_second(self) -> float:
        return len(self.tenants) / self.seconds


def desired_small(cluster_id: UUID, domain: str) -> DesiredCluster:
    """Return the desired state of a cluster of the smallest size."""
    size = next(entry for entry in SIZES if entry.slug == "small")
    return DesiredCluster(
        cluster_id=cluster_id,
        spec_generation=1,
        lifecycle=Lifecycle.RUNNING,
        release=DesiredRelease(CURRENT_RELEASE),
        size=DesiredSize(
            size.nodes, size.partitions, size.replication_factor, size.memory_mib, size.heap_mib, size.disk_mib
        ),
        audience=f"{cluster_id}/1",
        host_name=f"{cluster_id}.{domain}",
    )


def _secrets(region: KubernetesSettings, desired: DesiredCluster) -> ClusterSecrets:
    authority = load_authority(region.ca_cert, region.ca_key)
    return ClusterSecrets(ensure_key_pair(KeyPair(b"", b""), authority, names_in_certificate(desired)), JWKS)


def write_template(region: KubernetesSettings, domain: str, path: Path) -> None:
    """Write one tenant's objects as the product applies them, but with labels that it does not watch."""
    desired = desired_small(TEMPLATE_ID, domain)
    rendered = Charts(region).render(RenderInput(desired, 1), _secrets(region, desired))
    text = json.dumps([namespace_for(desired, 1), *finalize(rendered, Workload(), starts=1)])
    text = text.replace(f'"{MANAGED_BY}": "{MANAGER}"', f'"{MANAGED_BY}": "bare"').replace(CLUSTER, f"{GROUP}/tenant")
    path.write_text(text, encoding="utf-8")


class HelmSide:
    """`helm install --create-namespace` of the chart with the values that the product renders it with."""

    name = HELM

    def __init__(self, region: KubernetesSettings, domain: str, folder: Path) -> None:
        self._region, self._domain, self._folder = region, domain, folder
        self._secrets = _secrets(region, desired_small(TEMPLATE_ID, domain))
        self._charts = Charts(region)

    def provision(self, count: int) -> ProvisionResult:
        """Install `count` tenants in sequence."""
        tenants, seconds, used = [], 0.0, 0.0
        for _ in range(count):
            cluster_id = uuid4()
            argv = self._argv(cluster_id)
            started = time.monotonic()
            pid = os.posix_spawn(argv[0], argv, os.environ, file_actions=_QUIET)
            _, status, usage = os.wait4(pid, 0)
            seconds += time.monotonic() - started
            if status:
                raise RuntimeError(f"{' '.join(argv)} exited with {os.waitstatus_to_exitcode(status)}")
            used += usage.ru_utime + usage.ru_stime
            tenants.append(namespace_of(cluster_id))
        return ProvisionResult(tuple(tenants), seconds, used, usage.ru_maxrss * 1024 / 1e6)

    def _argv(self, cluster_id: UUID) -> list[str]:
        values = self._folder / f"{cluster_id}.values.json"
        values.write_text(json.dumps(self._values(cluster_id)), encoding="utf-8")
        namespace = ["--namespace", namespace_of(cluster_id), "--create-namespace"]
        kubeconfig = ["--kubeconfig", str(self._folder / f"{HELM}.yaml")]
        chart = ["install", "engine", str(self._region.chart), "--values", str(values)]
        return [self._region.helm, *chart, *namespace, *kubeconfig]

    def _values(self, cluster_id: UUID) -> dict[str, Any]:
        desired = desired_small(cluster_id, self._domain)
        return {
            **self._charts.values(RenderInput(desired, 1)),
            "cluster": {"id": str(cluster_id), "hostName": desired.host_name, "audience": desired.audience},
            "digest": desired.digest,
            "tls": {"certificate": self._secrets.pair.chain.decode(), "key": self._secrets.pair.key.decode()},
            "tokenKeys": {"jwks": JWKS},
            "managedBy": "",
        }


_QUIET = [(os.POSIX_SPAWN_OPEN, 1, os.devnull, os.O_WRONLY, 0)]


class BareSide:
    """The bare client, run as a new process for each block."""

    name = BARE

    def __init__(self, folder: Path, template: Path) -> None:
        self._argv = [sys.executable, "-m", "tools.bench.k8s_sides.bare", str(folder / f"{BARE}.yaml"), str(template)]

    def provision(self, count: int) -> ProvisionResult:
        """Create `count` tenants with eight threads."""
        result = subprocess.run([*self._argv, str(count)], cwd=CHECKOUT, capture_output=True, text=True, check=False)
        if result.returncode:
            raise RuntimeError(result.stderr[-3000:])
        usage = json.loads(result.stdout)
        tenants = tuple(f"fp-{tenant}" for tenant in usage["tenants"])
        return ProvisionResult(tenants, usage["seconds"], usage["cpu_seconds"], usage["peak_mb"])


class KubectlSide:
    """`kubectl apply` of a tenant's rendered manifests, and `kubectl wait` until its engine is ready."""

    def __init__(self, folder: Path, template: Path) -> None:
        self._folder, self._template = folder, template.read_text(encoding="utf-8")
        self._kubectl = ["kubectl", "--kubeconfig", str(folder / f"{BARE}.yaml")]

    def start(self) -> ProvisionResult:
        """Apply one tenant and wait until its StatefulSet is ready."""
        tenant = str(uuid4())
        manifests = self._folder / f"{tenant}.manifests.json"
        items = json.loads(self._template.replace(str(TEMPLATE_ID), tenant))
        manifests.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": items}), encoding="utf-8")
        namespace = f"fp-{tenant}"
        started = time.monotonic()
        self._run("apply", "--filename", str(manifests))
        # `rollout status` does not support the OnDelete update strategy that these StatefulSets use.
        ready = "jsonpath={.status.readyReplicas}=1"
        self._run("--namespace", namespace, "wait", f"statefulset/{ENGINE}", f"--for={ready}", "--timeout=600s")
        return ProvisionResult((namespace,), time.monotonic() - started, 0.0)

    def delete(self, result: ProvisionResult) -> None:
        """Delete the tenant and wait until it is gone."""
        self._run("delete", "namespace", *result.tenants)

    def _run(self, *arguments: str) -> None:
        subprocess.run([*self._kubectl, *arguments], check=True, stdout=subprocess.DEVNULL)


class KopfSide:
    """A long-running kopf operator. Each tenant is a custom resource."""

    name = KOPF

    def __init__(self, api: Api, audit: AuditLog, folder: Path, template: Path) -> None:
        self._api, self._audit = api, audit
        argv = [
            sys.executable,
            "-m",
            "kopf",
            "run",
            "-m",
            "tools.bench.k8s_sides.kopf_operator",
            "--standalone",
            "--all-namespaces",
        ]
        variables = {"KUBECONFIG": str(folder / f"{KOPF}.yaml"), TEMPLATE_VARIABLE: str(template)}
        self._operator = Child([*argv, "--quiet"], folder / "kopf.log", {**os.environ, **variables})

    def provision(self, count: int) -> ProvisionResult:
        """Create `count` resources and wait until the operator has applied them all."""
        ids = [str(uuid4()) for _ in range(count)]
        offset, used = self._audit.offset(), cpu_seconds([self._operator.pid])
        started = time.time()
        for tenant in ids:
            self._api.create(RESOURCE, "", {**_RESOURCE, "metadata": {"name": tenant}})
        applied = self._audit.await_applied(offset, KOPF, {f"fp-{tenant}" for tenant in ids})
        usage = cpu_seconds([self._operator.pid]) - used
        return ProvisionResult(tuple(applied), max(applied.values()) - started, usage, peak_mb(self._operator.pid))

    def stop(self) -> None:
        self._operator.stop()


_RESOURCE = {"apiVersion": f"{GROUP}/{VERSION}", "kind": RESOURCE.name, "spec": {}}
