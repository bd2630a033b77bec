"""Builds a placeholder's StatefulSet from the chart's PodTemplate. Pure.

The chart's admission policy accepts only what this module adds to that template.
"""

from __future__ import annotations

import json
from hashlib import sha256

from provisioning.backends.kubernetes.objects.kinds import POD_TEMPLATE, STATEFUL_SET, Object, labels, meta, name_in
from provisioning.backends.kubernetes.objects.names import DIGEST, HEADROOM, PLACE, PLACEHOLDER, priority_class_of
from provisioning.backends.kubernetes.objects.places import require_terms
from provisioning.backends.kubernetes.waker.headroom.plan import SLOT_CLAIM, HeadroomSettings, Placeholder


def build_stateful_set(placeholder: Placeholder, template: Object, settings: HeadroomSettings) -> Object:
    """Return the StatefulSet, with a digest of itself. Kubernetes deletes it and its claim with the template."""
    pod = template["template"]
    own = {PLACEHOLDER: placeholder.name}
    spec = {
        "serviceName": HEADROOM,
        "replicas": 0 if placeholder.is_yielding else 1,
        # With OrderedReady, a pod without a machine would never get another size.
        "podManagementPolicy": "Parallel",
        "revisionHistoryLimit": 0,
        "persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Delete", "whenScaled": "Retain"},
        "selector": {"matchLabels": own},
        "template": {
            "metadata": {"labels": {**labels(pod), **own}, "annotations": meta(pod).get("annotations") or {}},
            "spec": _build_pod_spec(placeholder, pod["spec"], settings),
        },
        "volumeClaimTemplates": [_build_claim(placeholder, settings)] if placeholder.has_disk else [],
    }
    owner = {"apiVersion": "v1", "kind": POD_TEMPLATE.name, "name": name_in(template), "uid": meta(template)["uid"]}
    digest = sha256(json.dumps([spec, owner], sort_keys=True).encode()).hexdigest()[:32]
    return {
        "apiVersion": STATEFUL_SET.group_version,
        "kind": STATEFUL_SET.name,
        "metadata": {
            "name": placeholder.name,
            "labels": labels(pod),
            "annotations": {DIGEST: digest, PLACE: placeholder.group.place.text},
            "ownerReferences": [owner],
        },
        "spec": spec,
    }


def _build_pod_spec(placeholder: Placeholder, common: Object, settings: HeadroomSettings) -> Object:
    container = common["containers"][0]
    requests = {"memory": f"{placeholder.size.memory_mib}Mi", "cpu": f"{placeholder.size.cpu_millis}m"}
    limits = {name: requests[name] for name in container["resources"]["limits"]}
    # A small wake evicts a small placeholder, and leaves the room for the largest sleeper whole.
    purpose = HEADROOM if placeholder.number else f"{HEADROOM}-largest"
    spec = {
        **common,
        **json.loads(placeholder.group.scheduling),
        "priorityClassName": priority_class_of(settings.namespace, purpose),
        "containers": [{**container, "resources": {"requests": requests, "limits": limits}}],
    }
    return require_terms(spec, placeholder.group.place.terms)


def _build_claim(placeholder: Placeholder, settings: HeadroomSettings) -> Object:
    """The disk is never mounted. Only a pod with a disk holds one of its machine's slots."""
    return {
        "metadata": {"name": SLOT_CLAIM},
        "spec": {
            "accessModes": ["ReadWriteOnce"],
            "storageClassName": placeholder.group.slot_class,
            "resources": {"requests": {"storage": f"{settings.disk_mib}Mi"}},
        },
    }
