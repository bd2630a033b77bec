"""What every process checks as it starts: the engine's image, and settings and region values that do nothing."""

from __future__ import annotations

import logging
from contextlib import suppress
from pathlib import Path

import yaml
from django.conf import settings
from django.core.exceptions import ImproperlyConfigured

logger = logging.getLogger(__name__)

_IMAGE_ADVICE = "Build engine/Containerfile and name its repository there; see docs/kubernetes.md."


def check_engine_image() -> None:
    """Ask for the engine's image where a region on Kubernetes is configured.

    Raises:
        ImproperlyConfigured: the former engine's image is named.
    """
    is_needed = _list_regions(settings.KUBECONFIG_DIR) or _list_regions(settings.REGION_VALUES_DIR)
    if settings.ENGINE_IMAGE or not is_needed:
        return
    if settings.FORMER_ENGINE_IMAGE:
        raise ImproperlyConfigured(
            f"FLOWPLANE_ENGINE_IMAGE names {settings.FORMER_ENGINE_IMAGE}, the former engine's image. {_IMAGE_ADVICE}"
        )
    logger.warning("FLOWPLANE_ENGINE_IMAGE is not set, so no engine can start on Kubernetes. %s", _IMAGE_ADVICE)


def warn_of_settings_without_effect() -> None:
    """Name, in one warning, all settings and region values that do nothing."""
    names = list(settings.SETTINGS_WITHOUT_EFFECT)
    if settings.FORMER_ENGINE_IMAGE:
        names.append(f"FLOWPLANE_ENGINE_IMAGE={settings.FORMER_ENGINE_IMAGE}")
    for file in _list_regions(settings.REGION_VALUES_DIR):
        # The region reports an unreadable file itself, and the other regions must keep working.
        with suppress(OSError, ValueError, yaml.YAMLError):
            values = yaml.safe_load(file.read_bytes())
            paths = yaml.safe_load((settings.CHART / "without-effect.yaml").read_bytes()) or ()
            names += [f"{path} in {file.name}" for path in paths if _is_set(values, path)]
    if names:
        logger.warning("These settings have no effect any more and can be removed: %s.", ", ".join(names))


def _list_regions(folder: Path | None) -> list[Path]:
    return sorted(folder.glob("*.yaml")) if folder else []


def _is_set(values: object, path: str) -> bool:
    for name in path.split("."):
        if not isinstance(values, dict) or name not in values:
            return False
        values = values[name]
    return True
