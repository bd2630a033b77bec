"""Helpers to read the objects that the Flowplane chart renders, and the permissions that it must grant."""

from __future__ import annotations

from collections.abc import Iterator

from tests.charts.cases import Object


def pods(objects: list[Object]) -> Iterator[tuple[str, Object]]:
    """Yield the component label and spec of each pod template."""
    for obj in objects:
        if obj["kind"] in ("StatefulSet", "Deployment", "Job"):
            template = obj["spec"]["template"]
            yield template["metadata"]["labels"]["app.kubernetes.io/component"], template["spec"]


def pod(objects: list[Object], component: str) -> Object:
    return dict(pods(objects))[component]


def containers(spec: Object) -> list[Object]:
    return [*spec.get("initContainers", []), *spec["containers"]]


def secrets(spec: Object) -> dict[str, set[str]]:
    """Return the keys that a pod can read from each Secret."""
    keys: dict[str, set[str]] = {}
    for volume in spec["volumes"]:
        sources = [source.get("secret") for source in volume.get("projected", {}).get("sources", [])]
        for source in filter(None, sources):
            keys.setdefault(source["name"], set()).update(item["key"] for item in source["items"])
    return keys


# The permissions that the Kubernetes backend's calls need, listed separately so that an unused grant fails a test.
READ_BY_WATCH = {
    "namespaces", "pods", "persistentvolumeclaims", "serviceaccounts", "resourcequotas", "limitranges",
    "networkpolicies", "secrets", "configmaps", "services", "statefulsets", "poddisruptionbudgets",
}  # fmt: skip
APPLIED = READ_BY_WATCH - {"namespaces", "pods", "persistentvolumeclaims"}
REPLACED = {"resourcequotas", "limitranges", "networkpolicies", "poddisruptionbudgets"}
FORMER_ENGINE_RESOURCES = {"deployments", "jobs"}
USED_PERMISSIONS = {
    **{key: {"list", "create", "patch", "delete"} for key in APPLIED},
    **{key: {"list", "create", "patch", "update", "delete"} for key in REPLACED},
    "namespaces": {"get", "list", "create", "patch", "delete"},
    "configmaps": {"get", "list", "create", "patch", "delete"},
    "secrets": {"get", "list", "create", "patch", "delete"},
    "statefulsets": {"get", "list", "create", "patch", "delete"},
    "persistentvolumeclaims": {"list", "patch", "delete"},
    "persistentvolumes": {"get", "list", "patch"},
    "pods": {"list", "patch", "delete"},
    "pods/proxy": {"get", "create"},
    "events": {"list"},
    **{key: {"list", "delete"} for key in FORMER_ENGINE_RESOURCES},
}
