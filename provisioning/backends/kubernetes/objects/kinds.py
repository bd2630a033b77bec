"""Object kinds and their API paths. The table is fixed, so API discovery is never needed."""

from __future__ import annotations

import base64
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any
from urllib.parse import quote

from provisioning.backends.kubernetes.objects.values import value_at

# An object as raw JSON. Decoding into classes takes 19 times as long.
Object = Mapping[str, Any]


@dataclass(frozen=True, slots=True)
class Kind:
    """A kind of object."""

    name: str
    plural: str
    group_version: str
    is_namespaced: bool = True

    def path(self, namespace: str = "", name: str = "") -> str:
        """Return the API path for all objects of this kind, those in a namespace, or a single one."""
        root = "api" if "/" not in self.group_version else "apis"
        within = f"/namespaces/{quote(namespace, safe='')}" if namespace and self.is_namespaced else ""
        single = f"/{quote(name, safe='')}" if name else ""
        return f"/{root}/{self.group_version}{within}/{self.plural}{single}"


NAMESPACE = Kind("Namespace", "namespaces", "v1", is_namespaced=False)
POD = Kind("Pod", "pods", "v1")
POD_TEMPLATE = Kind("PodTemplate", "podtemplates", "v1")
EVENT = Kind("Event", "events", "v1")
CLAIM = Kind("PersistentVolumeClaim", "persistentvolumeclaims", "v1")
VOLUME = Kind("PersistentVolume", "persistentvolumes", "v1", is_namespaced=False)
SERVICE_ACCOUNT = Kind("ServiceAccount", "serviceaccounts", "v1")
QUOTA = Kind("ResourceQuota", "resourcequotas", "v1")
LIMITS = Kind("LimitRange", "limitranges", "v1")
NETWORK_POLICY = Kind("NetworkPolicy", "networkpolicies", "networking.k8s.io/v1")
SECRET = Kind("Secret", "secrets", "v1")
CONFIG_MAP = Kind("ConfigMap", "configmaps", "v1")
SERVICE = Kind("Service", "services", "v1")
STATEFUL_SET = Kind("StatefulSet", "statefulsets", "apps/v1")
DISRUPTION_BUDGET = Kind("PodDisruptionBudget", "poddisruptionbudgets", "policy/v1")
INGRESS = Kind("Ingress", "ingresses", "networking.k8s.io/v1")
TLS_ROUTE = Kind("TLSRoute", "tlsroutes", "gateway.networking.k8s.io/v1")
SERVICE_MONITOR = Kind("ServiceMonitor", "servicemonitors", "monitoring.coreos.com/v1")
# Of all clusters, only those of former engines have these.
JOB = Kind("Job", "jobs", "batch/v1")
DEPLOYMENT = Kind("Deployment", "deployments", "apps/v1")

# The kinds that every cluster has, in apply order. A pod's dependencies come first.
OWNED = (SERVICE_ACCOUNT, QUOTA, LIMITS, NETWORK_POLICY, SECRET, CONFIG_MAP, SERVICE, STATEFUL_SET)
# Any added field changes what a policy object means: a narrower pod selector leaves other pods unprotected. These kinds
# are therefore compared in full and replaced.
POLICY_KINDS = frozenset({QUOTA.name, LIMITS.name, NETWORK_POLICY.name, DISRUPTION_BUDGET.name})
# The kinds that change together with the pods. A repair leaves them alone while a restart is pending.
WORKLOAD_KINDS = frozenset({STATEFUL_SET.name, QUOTA.name, LIMITS.name})
# The kinds that a region's values can enable.
OPTIONAL = (INGRESS, TLS_ROUTE, SERVICE_MONITOR)
# Only replicated clusters have a budget. It comes first, so that none of their pods runs without it.
_ORDER = {kind.name: number for number, kind in enumerate((DISRUPTION_BUDGET, *OWNED, *OPTIONAL))}
_BY_NAME = {kind.name: kind for kind in (NAMESPACE, DISRUPTION_BUDGET, *OWNED, *OPTIONAL)}


def kind_of(rendered: Object) -> Kind:
    """Return the kind of a rendered object, in the version in which it was rendered.

    Raises:
        KeyError: the engine chart has no such kind.
    """
    known = _BY_NAME[rendered["kind"]]
    return Kind(known.name, known.plural, str(rendered["apiVersion"]), known.is_namespaced)


def kinds_in(values: Mapping[str, Any]) -> tuple[Kind, ...]:
    """Return the kinds that a region's clusters can have, given its chart values."""
    return (*OWNED, DISRUPTION_BUDGET, *(kind for kind, is_enabled in _optional_in(values).items() if is_enabled))


def unused_kinds_in(values: Mapping[str, Any]) -> tuple[Kind, ...]:
    """Return the disabled optional kinds. Clusters may still have such objects from earlier values."""
    return tuple(kind for kind, is_enabled in _optional_in(values).items() if not is_enabled)


def _optional_in(values: Mapping[str, Any]) -> Mapping[Kind, bool]:
    edge = value_at(values, "edge.kind")
    route_version = str(value_at(values, "edge.tlsRoute.apiVersion") or TLS_ROUTE.group_version)
    return {
        INGRESS: edge == "ingress",
        Kind(TLS_ROUTE.name, TLS_ROUTE.plural, route_version): edge == "tlsRoute",
        SERVICE_MONITOR: bool(value_at(values, "monitoring.serviceMonitor.enabled")),
    }


def apply_order(rendered: Object) -> tuple[int, str]:
    """Return the sort key that puts a cluster's objects in apply order."""
    return _ORDER[rendered["kind"]], str(rendered["metadata"]["name"])


def meta(obj: Object) -> Mapping[str, Any]:
    """Return an object's metadata."""
    return obj.get("metadata") or {}


def name_in(obj: Object) -> str:
    return str(meta(obj).get("name", ""))


def secret_entry(secret: Object | None, key: str) -> bytes:
    """Return an entry of a Secret, or nothing if it is missing or unreadable."""
    try:
        return base64.b64decode(((secret or {}).get("data") or {}).get(key) or "")
    except ValueError, TypeError:
        return b""


def labels(obj: Object) -> Mapping[str, str]:
    return meta(obj).get("labels") or {}


def time_in(obj: Object, annotation: str) -> int | None:
    """Return the Unix seconds in an annotation, or None if it is missing or has something else."""
    text = annotations_in(obj).get(annotation, "")
    return int(text) if text.isdecimal() and len(text) < 15 else None


def annotations_in(obj: Object) -> Mapping[str, str]:
    return meta(obj).get("annotations") or {}
