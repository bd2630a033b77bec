"""The Kubernetes backend's settings for one region."""

from __future__ import annotations

import json
from collections.abc import Mapping
from copy import deepcopy
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

import yaml

from common.errors import Permanent
from provisioning.backends.engine.start_settings import digest_settings
from provisioning.backends.engine.stores.store import BackupStore
from provisioning.backends.kubernetes.objects.names import SYSTEM
from provisioning.backends.kubernetes.objects.values import is_set, value_at
from provisioning.errors import ReleaseUnavailable

# The former engine's image. It was the default in earlier Flowplane releases, so installations may still have it set.
_FORMER_IMAGE = "camunda/zeebe"
_OWN_NAMESPACE = Path("/var/run/secrets/kubernetes.io/serviceaccount/namespace")
# The values that shape an engine's pod. The others reach a running cluster through a repair of its objects.
_POD_VALUES = (
    "backupStore.bucket",
    "backupStore.enabled",
    "backupStore.endpoint",
    "backupStore.existingSecret",
    "backupStore.pathStyle",
    "backupStore.region",
    "backupStore.secretKeys",
    "caBundle",
    "commonAnnotations",
    "commonLabels",
    "extraEnv",
    "extraEnvFrom",
    "extraVolumeMounts",
    "extraVolumes",
    "global",
    "image",
    "lenientProbes",
    "outboundProxy",
    "podAnnotations",
    "podLabels",
    "podSecurityContext",
    "resources",
    "scheduling",
    "size.cpuMillis",
)
_ENGINE_IMAGE = "engineImage"


@dataclass(frozen=True, slots=True)
class RequestBudget:
    """Limits on one process's requests to a region's API server.

    Attributes:
        per_second, burst: the rate limit. A first start takes about twenty requests. The server's own fairness handles
            the rest.
        max_concurrent: the limit on requests in flight, excluding watches.
    """

    per_second: float = 50.0
    burst: int = 100
    max_concurrent: int = 8


@dataclass(frozen=True, slots=True)
class KubernetesSettings:
    """One region that is a Kubernetes cluster.

    Attributes:
        region: the region's slug.
        kubeconfig: the kubeconfig file, or None to use the pod's service account inside the region.
        chart: the path of charts/engine-cluster.
        helm: the Helm executable.
        ca_cert, ca_key: the installation's certificate authority (PEM), which signs the engines' certificates.
        image: the engine's image repository, without a tag. No engine can start without an image.
        tags: image tags by release, for tags that differ from the release's version.
        values: the region's own chart values (scheduling, storage, edge, network policy).
        endpoint_port: the port on which the edge accepts gRPC clients.
        checks_edge: a cluster is available only if this process can connect to it through the edge.
        store: the backup store, or None if the region has none.
        budget: the request limits per process.
        start_digest: a digest of the settings that reach a node only with a new pod.
    """

    region: str
    kubeconfig: Path | None
    chart: Path
    ca_cert: Path
    ca_key: Path
    helm: str = "helm"
    image: str = ""
    tags: Mapping[str, str] = field(default_factory=dict)
    values: Mapping[str, Any] = field(default_factory=dict)
    endpoint_port: int = 443
    checks_edge: bool = False
    store: BackupStore | None = None
    budget: RequestBudget = RequestBudget()
    start_digest: str = field(init=False)

    def __post_init__(self) -> None:
        object.__setattr__(self, "start_digest", digest_settings(self.store, self.pod_values))

    @property
    def pod_values(self) -> dict[str, Any]:
        """The values that shape an engine's pod, by their paths. One that is not set is left out."""
        values = {path: value_at(self.values, path) for path in _POD_VALUES if is_set(self.values, path)}
        return {**values, _ENGINE_IMAGE: self.image}

    def with_pod_values(self, pod_values: Mapping[str, Any]) -> KubernetesSettings:
        """Return these settings with the `pod_values` of others."""
        values = deepcopy(dict(self.values))
        for path in _POD_VALUES:
            if path not in pod_values and not is_set(values, path):
                continue
            *parents, name = path.split(".")
            section = values
            for parent in parents:
                section[parent] = section.get(parent) or {}
                section = section[parent]
            if path in pod_values:
                section[name] = pod_values[path]
            else:
                del section[name]
        return replace(self, values=values, image=pod_values[_ENGINE_IMAGE])

    def explain_missing_image(self) -> str:
        """Return an error message if the region has no engine image configured, otherwise ""."""
        image = str(value_at(self.values, "image.repository", self.image) or "")
        if image and not f"/{image}".endswith(f"/{_FORMER_IMAGE}"):
            return ""
        former = f" {_FORMER_IMAGE} is the former engine's image." if image else ""
        return (
            f"The region “{self.region}” has no image for the engine.{former} An operator must set "
            "FLOWPLANE_ENGINE_IMAGE, or image.repository in the region's values."
        )

    def require_image(self) -> None:
        """Raise `ReleaseUnavailable` if the region has no engine image configured."""
        if missing := self.explain_missing_image():
            raise ReleaseUnavailable(missing)

    @property
    def has_fixed_store_key(self) -> bool:
        """Whether the region's values give all engines one key. That counts only for the shared store."""
        is_named = any(value_at(self.values, f"backupStore.{name}") for name in ("existingSecret", "accessKey"))
        return is_named and (self.store is None or self.store.is_shared)

    @property
    def edge(self) -> str:
        """How external clients reach engines: the chart's `edge.kind`."""
        return str(value_at(self.values, "edge.kind", "none"))

    @property
    def waker_namespace(self) -> str:
        """Where the region's waker runs, or "" if it has none, or clients take another way than past it."""
        return str(value_at(self.values, "sleep.wakerNamespace") or "") if self.edge == "none" else ""

    @property
    def source_namespaces(self) -> tuple[str, ...]:
        """The namespaces that referenced Secrets and ConfigMaps are copied from, in search order."""
        is_inside = self.kubeconfig is None and _OWN_NAMESPACE.exists()
        return (_OWN_NAMESPACE.read_text().strip(), SYSTEM) if is_inside else (SYSTEM,)


def read_values(path: Path | None) -> Mapping[str, Any]:
    """Return a region's chart values, or {} if it has no values file.

    Raises:
        Permanent: the file cannot be read or does not contain a mapping.
    """
    if path is None or not path.exists():
        return {}
    try:
        # Helm receives JSON and treats dates as strings.
        values = json.loads(json.dumps(yaml.safe_load(path.read_text()), default=str))
    except (OSError, TypeError, ValueError, yaml.YAMLError) as error:
        raise Permanent(_UNREADABLE, internal=repr(error)[:500]) from error
    if not isinstance(values, dict):
        raise Permanent(_UNREADABLE, internal=str(path))
    return values


_UNREADABLE = "The values for this region's chart cannot be read. Correct its file in FLOWPLANE_REGION_VALUES_DIR."
