"""Every place that names a version agrees with its source; docs/develop/releasing.md has the release process."""

from __future__ import annotations

import re
from pathlib import Path

import pytest
import yaml

from common import __version__
from embedded.setup import CHECKOUT
from provisioning.domain.releases import CURRENT_RELEASE
from tests.engine_releases import LATER_RELEASE
from tools.testbed import engine_image, product
from tools.testbed.recipe import VERSION_LABEL, read_recipe


def find_all(pattern: str, name: str | Path) -> list[str]:
    return re.findall(pattern, (CHECKOUT / name).read_text(), re.MULTILINE)


def read_chart(name: str) -> dict[str, str]:
    return yaml.safe_load((CHECKOUT / "charts" / name / "Chart.yaml").read_text())


(ENGINE_VERSION,) = find_all(r'^__version__ = "(.+)"', "engine/flowplane_engine/__init__.py")


def test_catalogue_and_testbed_have_the_engines_version() -> None:
    assert CURRENT_RELEASE == ENGINE_VERSION
    assert engine_image.RELEASES == (ENGINE_VERSION, LATER_RELEASE)


def test_chart_installs_this_version_by_default() -> None:
    chart = read_chart("flowplane")
    assert (chart["version"], chart["appVersion"]) == (__version__, __version__)


@pytest.mark.parametrize(
    ("containerfile", "version"),
    [(product.CONTAINERFILE, __version__), (engine_image.CONTAINERFILE, ENGINE_VERSION)],
    ids=["flowplane", "engine"],
)
def test_image_is_labelled_and_tagged_with_its_version(containerfile: Path, version: str) -> None:
    assert read_recipe(containerfile).image.labels[VERSION_LABEL] == version
    assert find_all(r"--tag \S+:(\S+)", containerfile) == [version]


def test_changelog_starts_with_this_version() -> None:
    versions = find_all(r"^## (?!Unreleased$)(.+)", "CHANGELOG.md")
    assert versions[0] == __version__
    assert versions == sorted(set(versions), key=lambda version: [*map(int, version.split("."))], reverse=True)


def test_changelog_names_the_engine_and_chart_of_this_version() -> None:
    parts = find_all(r"^Includes the engine (\S+) and the chart `engine-cluster` (\S+)\.", "CHANGELOG.md")
    assert parts[0] == (ENGINE_VERSION, read_chart("engine-cluster")["version"])
