"""Startup messages about the engine image and about obsolete settings."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest
from django.core.exceptions import ImproperlyConfigured
from django.test import override_settings

from config.checks import startup
from embedded.setup import CHECKOUT

START = "import django; django.setup(); from django.conf import settings; print(f'image=[{settings.ENGINE_IMAGE}]')"


def start(**variables: object) -> subprocess.CompletedProcess[str]:
    overrides = {f"FLOWPLANE_{name}": str(value) for name, value in variables.items()}
    return subprocess.run(
        [sys.executable, "-c", START],
        cwd=CHECKOUT,
        env={**os.environ, **overrides},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        check=False,
    )


def test_former_engine_image_is_refused_with_a_kubernetes_region(tmp_path: Path) -> None:
    (tmp_path / "north.yaml").touch()
    result = start(ENGINE_IMAGE="mirror.example/camunda/zeebe", KUBECONFIG_DIR=tmp_path)
    assert result.returncode != 0
    assert "FLOWPLANE_ENGINE_IMAGE names mirror.example/camunda/zeebe, the former engine's image" in result.stdout


def test_former_engine_image_counts_as_unset_with_local_regions_and_joins_one_warning() -> None:
    result = start(ENGINE_IMAGE="camunda/zeebe", EDGE_REST_PORT=8443, CAMUNDA_LICENSE_KEY="not-for-logs")
    assert result.returncode == 0, result.stdout
    assert "image=[]" in result.stdout
    (warning,) = (line for line in result.stdout.splitlines() if "FLOWPLANE_" in line)
    assert "FLOWPLANE_CAMUNDA_LICENSE_KEY, FLOWPLANE_EDGE_REST_PORT, FLOWPLANE_ENGINE_IMAGE=camunda/zeebe" in warning
    assert "not-for-logs" not in result.stdout


@pytest.mark.parametrize("image", ["", "registry.example/engine"])
def test_missing_image_is_reported(settings, caplog, tmp_path: Path, image: str) -> None:
    (tmp_path / "north.yaml").touch()
    settings.REGION_VALUES_DIR, settings.ENGINE_IMAGE = tmp_path, image
    startup.check_engine_image()
    assert ("FLOWPLANE_ENGINE_IMAGE is not set" in caplog.text) == (not image)


def test_region_values_without_effect_are_in_the_same_warning(settings, caplog, tmp_path: Path) -> None:
    (tmp_path / "broken.yaml").write_text("{")
    (tmp_path / "north.yaml").write_text("{license: {key: secret}, size: {heapMiB: 200, cpuMillis: 50}, edge: null}")
    settings.REGION_VALUES_DIR, settings.SETTINGS_WITHOUT_EFFECT = tmp_path, ["FLOWPLANE_OFFERING"]
    startup.warn_of_settings_without_effect()
    (warning,) = caplog.messages
    assert warning.endswith(": FLOWPLANE_OFFERING, license in north.yaml, size.heapMiB in north.yaml.")


def test_a_regions_own_image_wins_over_the_setting(settings, caplog, tmp_path: Path) -> None:
    settings.REGION_VALUES_DIR, settings.ENGINE_IMAGE = tmp_path, ""
    (tmp_path / "north.yaml").write_text("image: {repository: registry.example/engine}")
    startup.check_engine_image()
    assert caplog.messages == []

    settings.ENGINE_IMAGE = "registry.example/engine"
    (tmp_path / "south.yaml").write_text("image: {repository: camunda/zeebe}")
    with pytest.raises(ImproperlyConfigured, match=r"image\.repository in south\.yaml names camunda/zeebe"):
        startup.check_engine_image()


@pytest.mark.parametrize("image", ["engine:1.2.0", "r.example:5000/e:1", "r.example/e@sha256:0", "https://r/e", "r/e/"])
def test_an_image_that_cannot_take_a_tag_is_refused(settings, tmp_path: Path, image: str) -> None:
    (tmp_path / "north.yaml").touch()
    settings.REGION_VALUES_DIR, settings.ENGINE_IMAGE = tmp_path, image
    with pytest.raises(ImproperlyConfigured, match=r"^FLOWPLANE_ENGINE_IMAGE must be a repository"):
        startup.check_engine_image()

    settings.ENGINE_IMAGE = "registry.example:5000/team/engine"
    startup.check_engine_image()
    (tmp_path / "north.yaml").write_text(f"image: {{repository: '{image}'}}")
    with pytest.raises(ImproperlyConfigured, match=r"^image\.repository in north\.yaml must be a repository"):
        startup.check_engine_image()


@pytest.mark.parametrize("pin", ["tag", "digest"])
def test_a_region_that_pins_one_image_is_warned(settings, caplog, tmp_path: Path, pin: str) -> None:
    settings.REGION_VALUES_DIR = tmp_path
    (tmp_path / "north.yaml").write_text(f"image: {{{pin}: any}}")
    startup.check_engine_image()
    assert "in north.yaml pins one image" in caplog.text


def test_region_that_relies_on_ingress_nginx_is_reported(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    (tmp_path / "north.yaml").write_text("edge: {kind: ingress}")
    (tmp_path / "south.yaml").write_text("edge: {kind: ingress, ingress: {className: haproxy}}")
    with override_settings(REGION_VALUES_DIR=tmp_path):
        startup.warn_of_settings_without_effect()
    assert "north.yaml: edge.ingress.className is not set" in caplog.text
    assert "south" not in caplog.text
