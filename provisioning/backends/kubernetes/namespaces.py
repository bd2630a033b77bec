"""The labels and annotations that a region's values add to each cluster's namespace."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any
from uuid import UUID

from provisioning.backends.kubernetes.fence import labels_for
from provisioning.backends.kubernetes.objects.names import FENCING_TOKEN, FORMER_STOPPED, MANIFEST, REMOVING
from provisioning.backends.kubernetes.objects.values import value_at


def extra_metadata(values: Mapping[str, Any], cluster_id: UUID) -> dict[str, dict[str, str]]:
    """Return the extra labels and annotations from validated values. They never override Flowplane's own."""
    reserved = {*labels_for(cluster_id), MANIFEST, FENCING_TOKEN, FORMER_STOPPED, REMOVING}

    def collect(*paths: str) -> dict[str, str]:
        entries = (entry for path in paths for entry in (value_at(values, path) or {}).items())
        return {name: value for name, value in entries if name not in reserved}

    return {
        "labels": collect("commonLabels", "namespace.labels"),
        "annotations": collect("commonAnnotations", "namespace.annotations"),
    }
