"""Every place that names a version agrees with its source; docs/develop/releasing.md has the release process."""

from __future__ import annotations

import re
import subprocess
from pathlib import Path

import pytest
import yaml

from common import __version__
from embedded.setup import CHECKOUT
from provisioning.domain.releases import CURRENT_RELEASE, version_order
from tests.engine_releases import LAST_COMMITS, LATER_RELEASE
from tests.released.commits import RELEASED_COMMITS, RELEASED_VERSIONS
from tests.tooling.recipe import read_recipe
from tools.release.versions import read_version
from tools.testbed import engine_image, product
from tools.testbed.buildah import VERSION_LABEL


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


def read_changelog() -> list[tuple[str, str, str]]:
    """Return the versions of Flowplane, the engine and its chart in each section, the newest first."""
    pattern = r"^## (\S+).*\n\nIncludes the engine (\S+) and the chart `engine-cluster` (\S+)\."
    return re.findall(pattern, (CHECKOUT / "CHANGELOG.md").read_text(), re.MULTILINE)


def is_release_commit() -> bool:
    """Return whether no commit follows the one that removed "(unreleased)". A copy without history has none."""
    command = ["git", "show", "--format=", "HEAD", "--", "CHANGELOG.md"]
    last_change = subprocess.run(command, cwd=CHECKOUT, capture_output=True, text=True, check=False)
    command = ["git", "diff", "HEAD", "--", "CHANGELOG.md"]
    uncommitted = subprocess.run(command, cwd=CHECKOUT, capture_output=True, text=True, check=False)
    return last_change.returncode != 0 or f"\n+## {__version__}\n" in last_change.stdout + uncommitted.stdout


def test_changelog_starts_with_these_versions_and_lists_every_release() -> None:
    headings = find_all(r"^## (.+)", "CHANGELOG.md")
    assert headings[0] == f"{__version__} (unreleased)" or (headings[0] == __version__ and is_release_commit())
    assert headings[1:] == sorted(RELEASED_COMMITS, key=version_order, reverse=True)
    assert read_changelog()[0] == (__version__, ENGINE_VERSION, read_chart("engine-cluster")["version"])


@pytest.mark.parametrize(
    ("column", "version"),
    [
        (0, __version__),
        (0, read_chart("flowplane")["version"]),
        (1, ENGINE_VERSION),
        (2, read_chart("engine-cluster")["version"]),
    ],
    ids=["flowplane", "its chart", "engine", "the engine's chart"],
)
def test_version_is_later_than_the_last_released(column: int, version: str) -> None:
    """Otherwise two different builds would share an image's tag, and the migration Job would not run again."""
    last_released = max(RELEASED_COMMITS, key=version_order)
    (released,) = (section for section in read_changelog() if section[0] == last_released)
    assert version_order(version) > version_order(released[column])


@pytest.mark.parametrize("part", ["client", "provider"])
def test_client_and_provider_are_later_than_the_last_released(part: str) -> None:
    """Otherwise pip would keep the installed client, and Terraform would refuse the provider's new checksum."""
    released = RELEASED_VERSIONS[max(RELEASED_COMMITS, key=version_order)]
    assert version_order(read_version(part)) > version_order(released[part])


def test_the_last_released_engine_is_recorded_for_the_upgrade_tests() -> None:
    flowplane, engine, _chart = read_changelog()[1]
    assert LAST_COMMITS[engine] == RELEASED_COMMITS[flowplane]
    assert (CHECKOUT / f"engine/tests/formats/release-{engine}.tar.xz").exists()
