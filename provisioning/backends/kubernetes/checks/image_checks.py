"""Pods that prove that a region can pull a release's image. They run in a namespace that exists only meanwhile."""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import replace

from common.errors import Temporary
from provisioning.backends.kubernetes.charts import Charts, RenderInput
from provisioning.backends.kubernetes.checks.preflight import SAMPLE
from provisioning.backends.kubernetes.client.api import Api
from provisioning.backends.kubernetes.copies import find_references, read_original
from provisioning.backends.kubernetes.namespaces import extra_metadata
from provisioning.backends.kubernetes.objects.kinds import NAMESPACE, POD, SECRET, STATEFUL_SET, Object, meta
from provisioning.backends.kubernetes.objects.names import ENGINE, MANAGED_BY, MANAGER, POD_SECURITY
from provisioning.backends.kubernetes.objects.places import require_terms
from provisioning.backends.kubernetes.objects.pods import Pod, parse_time
from provisioning.backends.kubernetes.reservation import WAIT_SECONDS
from provisioning.backends.kubernetes.settings import KubernetesSettings
from provisioning.backends.kubernetes.system import digest_of
from provisioning.domain.spec import DesiredRelease

# Flowplane may write only to namespaces with this prefix.
CHECKS = "fp-image-checks"
_CHECK = "flowplane.dev/image-check"
_RESOURCES = {"cpu": "100m", "memory": "128Mi"}
_INHERITED = ("imagePullSecrets", "nodeSelector", "tolerations", "affinity", "securityContext", "runtimeClassName")


def find_unverified(api: Api, charts: Charts, settings: KubernetesSettings, versions: Sequence[str]) -> list[str]:
    """Return the releases whose pod has not started yet. The kubelet keeps trying to pull a missing image."""
    namespace = api.get(NAMESPACE, "", CHECKS)
    if namespace is None and versions:
        namespace = create_check_namespace(api, settings, CHECKS)
    if namespace is None or meta(namespace).get("deletionTimestamp"):
        return list(versions)
    lacking = [version for version in versions if not _has_started(api, charts, settings, version)]
    if not lacking:
        api.delete(NAMESPACE, "", CHECKS, uid=str(meta(namespace)["uid"]))
    elif len(lacking) == len(versions) and _refuses_pods(api, namespace):
        raise Temporary(f"The region refuses the pod that verifies an image. See the events in the namespace {CHECKS}.")
    return lacking


def create_check_namespace(api: Api, settings: KubernetesSettings, name: str) -> Object:
    """Create a namespace with the region's labels that belongs to no cluster."""
    extra = extra_metadata(settings.values, SAMPLE.cluster_id)
    metadata = {**extra, "name": name, "labels": {**extra["labels"], MANAGED_BY: MANAGER, **POD_SECURITY}}
    return api.create(NAMESPACE, "", {"apiVersion": "v1", "kind": NAMESPACE.name, "metadata": metadata})


def _refuses_pods(api: Api, namespace: Object) -> bool:
    age = api.now - parse_time(str(meta(namespace)["creationTimestamp"]))
    return age.total_seconds() > WAIT_SECONDS and not api.find(POD, CHECKS, selector=_CHECK).items


def apply_check(api: Api, settings: KubernetesSettings, namespace: str, wanted: Object) -> tuple[Object, list[Pod]]:
    """Apply a StatefulSet from `build_check` with its pull secrets. Return its metadata and its pods."""
    for reference in find_references([wanted]):
        if original := read_original(api, settings, reference):
            content = {field: original[field] for field in ("apiVersion", "kind", "type", "data") if field in original}
            api.apply(SECRET, namespace, content | {"metadata": {"name": reference.name}})
    applied = meta(api.apply(STATEFUL_SET, namespace, wanted))
    pods = [Pod(found) for found in api.find(POD, namespace, selector=f"{_CHECK}={applied['name']}").items]
    return applied, pods


def _has_started(api: Api, charts: Charts, settings: KubernetesSettings, version: str) -> bool:
    applied, pods = apply_check(api, settings, CHECKS, build_check(charts, version, {"args": ["--version"]}))
    if not any(pod.is_engine_up or pod.last_termination for pod in pods):
        return False
    api.delete(STATEFUL_SET, CHECKS, applied["name"], uid=str(applied["uid"]))
    return True


def build_check(charts: Charts, version: str, program: Object, *, terms: Sequence[Object] = ()) -> Object:
    """Return a StatefulSet, because Flowplane may not create pods. Its pod goes where an engine's would.

    `program` has the container's `command` or `args`. The machine must also match one of the node selector `terms`.
    """
    (rendered,) = charts.render_stateful_sets(RenderInput(replace(SAMPLE, release=DesiredRelease(version))))
    template = rendered["spec"]["template"]
    engine = next(container for container in template["spec"]["containers"] if container["name"] == ENGINE)
    container = {name: engine[name] for name in ("name", "image", "imagePullPolicy", "securityContext")}
    container |= {**program, "resources": {"requests": _RESOURCES, "limits": _RESOURCES}}
    if "livenessProbe" in engine:
        # The region's values ask for probes, so its admission rules may refuse a pod without them.
        container |= {name: engine[name] for name in ("livenessProbe", "readinessProbe", "ports")}
    spec = {name: value for name, value in template["spec"].items() if name in _INHERITED}
    spec |= {"containers": [container], "automountServiceAccountToken": False, "terminationGracePeriodSeconds": 0}
    spec = dict(require_terms(spec, list(terms)))
    # A StatefulSet does not replace a pod that is stuck, so corrected values need another.
    name = f"image-{digest_of(json.dumps([version, spec], sort_keys=True))}"
    # A platform's admission rules may require the region's labels. Flowplane's own would make it a cluster's pod.
    labels = {key: it for key, it in meta(template)["labels"].items() if key != MANAGED_BY and "flowplane" not in key}
    metadata = {"labels": labels | {_CHECK: name}, "annotations": meta(template).get("annotations", {})}
    return {
        "apiVersion": STATEFUL_SET.group_version,
        "kind": STATEFUL_SET.name,
        "metadata": {**metadata, "name": name},
        "spec": {
            "serviceName": name,
            "selector": {"matchLabels": {_CHECK: name}},
            "template": {"metadata": metadata, "spec": spec},
        },
    }
