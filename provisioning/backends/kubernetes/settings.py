"""What the Kubernetes backend must be told about a region."""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import yaml

from common.errors import Permanent
from provisioning.backends.engine.store import BackupStore
from provisioning.backends.kubernetes.names import SYSTEM
from provisioning.backends.kubernetes.values import value_at
from provisioning.errors import ReleaseUnavailable

# The default of earlier releases of Flowplane, which installations may still name. It is not our engine.
_FORMER_IMAGE = "camunda/zeebe"
_OWN_NAMESPACE = Path("/var/run/secrets/kubernetes.io/serviceaccount/namespace")


@dataclass(frozen=True, slots=True)
class Budget:
    """How much a process may ask of one region's API server.

    Attributes:
        per_second, burst: requests. A first start is some twenty; the server's own fairness does the rest.
        at_once: requests that are under way at the same time, watches not counted.
    """

    per_second: float = 50.0
    burst: int = 100
    at_once: int = 8


@dataclass(frozen=True, slots=True)
class KubernetesSettings:
    """One region that is a Kubernetes cluster.

    Attributes:
        region: its slug.
        kubeconfig: how to reach it; None inside a pod of it, by the pod's own account.
        chart: the folder of charts/engine-cluster.
        helm: the program that renders it.
        ca_cert, ca_key: the installation's certificate authority (PEM), which signs the engines' certificates.
        image: repository of the engine's image, without a tag; "": there is none, and no engine can be started.
        tags: release -> tag, where a tag is not just the release.
        values: what else the chart is told (scheduling, storage, edge, network policy): a region's own.
        endpoint_port: the port under which the edge leads clients to an engine's gRPC.
        store: where backups go; None when the region has no place for them.
        budget: what one process may ask.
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
    store: BackupStore | None = None
    budget: Budget = Budget()

    def explain_missing_image(self) -> str:
        """Return a sentence if the region has no name for the engine's image, else ""."""
        image = str(value_at(self.values, "image.repository", self.image) or "")
        if image and not f"/{image}".endswith(f"/{_FORMER_IMAGE}"):
            return ""
        former = f" {_FORMER_IMAGE} is the former engine's." if image else ""
        return (
            f"The region “{self.region}” has no image of the engine.{former} An operator names one in "
            "FLOWPLANE_ENGINE_IMAGE, or as image.repository in the region's values."
        )

    def require_image(self) -> None:
        """Raise `ReleaseUnavailable` unless the region has a name for the engine's image."""
        if missing := self.explain_missing_image():
            raise ReleaseUnavailable(missing)

    @property
    def edge(self) -> str:
        """How clients outside reach engines: the chart's `edge.kind`."""
        return str(value_at(self.values, "edge.kind", "none"))

    @property
    def source_namespaces(self) -> tuple[str, ...]:
        """Where the Secrets and ConfigMaps that engines' pods name are copied from, in order."""
        is_inside = self.kubeconfig is None and _OWN_NAMESPACE.exists()
        return (_OWN_NAMESPACE.read_text().strip(), SYSTEM) if is_inside else (SYSTEM,)


def read_values(path: Path | None) -> Mapping[str, Any]:
    """Return a region's own values for the chart; a region without such a file has none.

    Raises:
        Permanent: the file cannot be read, or holds something else.
    """
    if path is None or not path.exists():
        return {}
    try:
        # Helm is given JSON, and reads what looks like a date as text.
        values = json.loads(json.dumps(yaml.safe_load(path.read_text()), default=str))
    except (OSError, TypeError, ValueError, yaml.YAMLError) as error:
        raise Permanent(_UNREADABLE, internal=repr(error)[:500]) from error
    if not isinstance(values, dict):
        raise Permanent(_UNREADABLE, internal=str(path))
    return values


_UNREADABLE = "The values for this region's chart cannot be read. Correct its file in FLOWPLANE_REGION_VALUES_DIR."
