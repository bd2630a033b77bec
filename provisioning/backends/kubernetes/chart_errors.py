"""Explain where a value that the chart rejects comes from, so that an operator knows what to correct."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

import yaml

from common.errors import Permanent
from provisioning.backends.kubernetes.objects.values import is_set, value_at
from provisioning.backends.kubernetes.settings import KubernetesSettings

_REGION = (
    "this region's values. Correct its file in FLOWPLANE_REGION_VALUES_DIR (region.values in Flowplane's chart); "
    "`flowplane manage check_regions` names the value."
)
_SIZE = "this cluster's size. An operator has to correct it in the catalogue, or offer another."
_RELEASE = "this cluster's release. An operator must make it unavailable in the catalogue and offer another."
# The source of each value, unless the region overrides it.
_SOURCES = {
    "size.memoryMiB": f"the memory of {_SIZE}",
    "size.diskMiB": f"the disk of {_SIZE}",
    "release.version": _RELEASE,
    "image.tag": _RELEASE,
    "image.repository": "the engine's image. Correct FLOWPLANE_ENGINE_IMAGE.",
    "backupStore.endpoint": "the backup store's address. Correct FLOWPLANE_BACKUP_S3_ENDPOINT.",
    "backupStore.bucket": "the backup store's bucket. Correct FLOWPLANE_BACKUP_S3_BUCKET.",
    "backupStore.region": "the backup store's region. Correct FLOWPLANE_BACKUP_S3_REGION.",
}


class ChartRefused(Permanent):
    """Nothing can be rendered. `internal` has the exact reason, which may quote the region's values."""


def explain_helm_error(stderr: str, values: Mapping[str, Any]) -> ChartRefused:
    """Return the error for Helm's output. `values` are the region's own values."""
    if not re.search("specifications of the schema|execution error|[.]Values[.]", stderr):
        return ChartRefused("Helm cannot render the chart. Check FLOWPLANE_CHART and FLOWPLANE_HELM.", internal=stderr)
    # Helm writes a path with dots or with slashes, depending on its version.
    dotted = stderr.replace("/", ".")
    source = next((text for path, text in _SOURCES.items() if path in dotted and not is_set(values, path)), _REGION)
    return ChartRefused(f"The chart rejects {source}", internal=stderr)


def refuse_reserved_values(settings: KubernetesSettings) -> None:
    """Raise `ChartRefused` if the region sets a value that Flowplane must set per cluster."""
    file = settings.chart / "set-by-flowplane.yaml"
    # A custom chart may not have this file.
    reserved = yaml.safe_load(file.read_bytes()) if file.exists() else {}
    for path, allowed in reserved.items():
        if value_at(settings.values, path) not in (None, allowed):
            reason = f"{path}: Flowplane sets this for each cluster. Remove it."
            raise ChartRefused(f"The chart rejects {_REGION}", internal=reason)
