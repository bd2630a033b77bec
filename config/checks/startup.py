"""Startup checks of every process: the engine image, and settings and region values that have no effect."""

from __future__ import annotations

import logging
import re
from contextlib import suppress
from pathlib import Path
from typing import Any

import yaml
from django.conf import settings
from django.core.exceptions import ImproperlyConfigured

from provisioning.backends.kubernetes.objects.values import RETIRED_INGRESS, is_set, uses_retired_ingress

logger = logging.getLogger(__name__)

_IMAGE_ADVICE = "Build engine/Containerfile and name its repository there; see docs/admin/kubernetes.md."
# As in the chart: only a registry's port may follow a colon.
_REPOSITORY = re.compile(r"([^/:@]+(:[0-9]+)?/)?[^/:@]+(/[^/:@]+)*")


def check_engine_image() -> None:
    """Check that each configured Kubernetes region has an engine image.

    Raises:
        ImproperlyConfigured: the former engine's image is named, or a name to which no tag can be appended.
    """
    regions: dict[str, Any] = {
        file.name: None for file in _list_regions(settings.KUBECONFIG_DIR)
    } | _read_region_values()
    for file, values in regions.items():
        override = values["image"] if is_set(values, "image") and isinstance(values["image"], dict) else {}
        source = f"image.repository in {file}" if "repository" in override else "FLOWPLANE_ENGINE_IMAGE"
        image = override.get("repository", settings.ENGINE_IMAGE or settings.FORMER_ENGINE_IMAGE)
        if f"/{image}".endswith("/camunda/zeebe"):
            raise ImproperlyConfigured(f"{source} names {image}, the former engine's image. {_IMAGE_ADVICE}")
        if image and isinstance(image, str) and not _REPOSITORY.fullmatch(image):
            raise ImproperlyConfigured(
                f"{source} must be a repository such as registry.example/name, without a scheme, tag or digest. "
                "Each cluster's release is its tag."
            )
        if not image:
            logger.warning("%s is not set, so no engine can start in %s. %s", source, Path(file).stem, _IMAGE_ADVICE)
        if override.get("tag") or override.get("digest"):
            logger.warning(
                "image.tag or image.digest in %s pins one image for all releases. Remove it if it is the former "
                "engine's, and before clusters are upgraded.",
                file,
            )


def warn_of_settings_without_effect() -> None:
    """Log one warning for all obsolete settings and region values, and one per region with a retired default."""
    names = list(settings.SETTINGS_WITHOUT_EFFECT)
    if settings.FORMER_ENGINE_IMAGE:
        names.append(f"FLOWPLANE_ENGINE_IMAGE={settings.FORMER_ENGINE_IMAGE}")
    for file, values in _read_region_values().items():
        paths = _read_yaml(settings.CHART / "without-effect.yaml") or ()
        names += [f"{path} in {file}" for path in paths if is_set(values, path)]
        if uses_retired_ingress(values):
            logger.warning("%s: %s", file, RETIRED_INGRESS)
    if names:
        logger.warning("These settings have no effect any more and can be removed: %s.", ", ".join(names))


def _read_region_values() -> dict[str, Any]:
    return {file.name: _read_yaml(file) for file in _list_regions(settings.REGION_VALUES_DIR)}


def _read_yaml(file: Path) -> Any:
    # A region reports an unreadable file itself, and the other regions must keep working.
    with suppress(OSError, ValueError, yaml.YAMLError):
        return yaml.safe_load(file.read_bytes())
    return None


def _list_regions(folder: Path | None) -> list[Path]:
    return sorted(folder.glob("*.yaml")) if folder else []
