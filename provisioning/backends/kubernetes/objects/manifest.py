"""The cluster manifest: identity and desired state, stored on the namespace in case the database row is lost."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any

from provisioning.backends.kubernetes.objects.kinds import Object, annotations_in
from provisioning.backends.kubernetes.objects.names import FORMER_STOPPED, MANIFEST
from provisioning.domain.releases import is_managed
from provisioning.domain.spec import DesiredCluster


def encode_manifest(desired: DesiredCluster) -> str:
    """Return a cluster's manifest as the value of the namespace annotation."""
    manifest = {**desired.manifest, "spec_generation": desired.spec_generation, "audience": desired.audience}
    return json.dumps(manifest, sort_keys=True)


def manifest_in(namespace: Object) -> Mapping[str, Any]:
    """Return the manifest on a namespace, or {} if it is missing or unreadable."""
    try:
        manifest = json.loads(annotations_in(namespace).get(MANIFEST, ""))
    except ValueError:
        return {}
    return manifest if isinstance(manifest, dict) else {}


def unmanaged_release(namespace: Object) -> str:
    """Return the release of the namespace's former engine, or "" if it has none or the owner has stopped it."""
    release = str(manifest_in(namespace).get("release", ""))
    return "" if is_managed(release) or FORMER_STOPPED in annotations_in(namespace) else release
