"""The wheel's dependencies follow requirements/embedded.in and its lock."""

from __future__ import annotations

import re
import tomllib

import pytest
from django.conf import settings
from packaging.requirements import Requirement
from packaging.version import Version

from embedded.setup import CHECKOUT
from flowplane.packaging.front_end import ICONS_FOLDER, STATIC_FOLDERS

PROJECT = tomllib.loads((CHECKOUT / "pyproject.toml").read_text())["project"]
DECLARED = {requirement.name.lower(): requirement for requirement in map(Requirement, PROJECT["dependencies"])}
LOCKED = dict(re.findall(r"^([\w.-]+)==(\S+)", (CHECKOUT / "requirements/embedded.txt").read_text(), re.MULTILINE))
# A checkout's virtual environment comes with pip.
ONLY_IN_THE_WHEEL = {"pip"}
# Their major version is the year, and the newest list of authorities, time zones or VAT rates is the best.
UNBOUNDED = {"certifi", "eu-vat-rates-data", "tzdata"}


def read_requirements(name: str) -> list[Requirement]:
    found = []
    for line in (CHECKOUT / "requirements" / name).read_text().splitlines():
        if text := line.partition("#")[0].strip():
            found += read_requirements(text.removeprefix("-r ")) if text.startswith("-r ") else [Requirement(text)]
    return found


def test_pyproject_lists_what_the_demo_requires() -> None:
    required = {requirement.name.lower(): requirement.extras for requirement in read_requirements("embedded.in")}
    assert {name: DECLARED[name].extras for name in DECLARED.keys() - ONLY_IN_THE_WHEEL} == required


@pytest.mark.parametrize("name", sorted(DECLARED.keys() - ONLY_IN_THE_WHEEL))
def test_bounds_admit_the_locked_version_and_no_other_major_version(name: str) -> None:
    bounds, locked = DECLARED[name].specifier, Version(LOCKED[name])
    # Before 1.0, the second number counts as the major version.
    prefix, major = ("", locked.major) if locked.major else ("0.", locked.minor)
    assert locked in bounds
    assert f"{prefix}{major - 1}.999" not in bounds
    assert name in UNBOUNDED or f"{prefix}{major + 1}" not in bounds


def test_the_build_knows_every_folder_of_front_end_files() -> None:
    modules = settings.FRONTEND_DIR / "node_modules"
    assert {prefix: modules / folder for prefix, folder in STATIC_FOLDERS.items()} == dict(settings.STATICFILES_DIRS)
    assert modules / ICONS_FOLDER == settings.ICONS_DIR
