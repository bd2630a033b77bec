"""The dependencies of all wheels follow their imports and their lock files."""

from __future__ import annotations

import json
import re
import sys
import tomllib
from importlib.metadata import packages_distributions
from itertools import chain

import pytest
from django.conf import settings
from packaging.requirements import Requirement
from packaging.specifiers import SpecifierSet
from packaging.utils import canonicalize_name
from packaging.version import Version

from embedded.setup import CHECKOUT
from flowplane.packaging.front_end import ICONS_FOLDER, STATIC_FOLDERS, used_files
from tests.sources import list_imports
from tools.front_end import LICENCES

# Each project, with its files in requirements/ and its packages.
PROJECTS = {
    ".": (["embedded"], ["billing", "common", "config", "console", "embedded", "flowplane", "provisioning", "tenants"]),
    "engine": (["engine", "log-server", "conformance"], ["flowplane_engine"]),
    "client": (["client"], ["flowplane_client"]),
}
# A checkout's virtual environment comes with pip.
ONLY_IN_THE_WHEEL = {"pip"}
# Their major version is the year, so it says nothing about compatibility.
UNBOUNDED = {"certifi", "eu-vat-rates-data", "regex", "tzdata"}
# We use private names of these, which any minor release may change.
ONE_MINOR_VERSION = {"aiokafka", "django-allauth", "drf-spectacular", "minio", "nats-py", "pyzeebe"}

each_project = pytest.mark.parametrize("project", PROJECTS)


def read_project(project: str) -> dict:
    return tomllib.loads((CHECKOUT / project / "pyproject.toml").read_text())["project"]


def read_declared(project: str) -> dict[str, Requirement]:
    table = read_project(project)
    requirements = map(Requirement, chain(table["dependencies"], *table.get("optional-dependencies", {}).values()))
    return {each.name.lower(): each for each in requirements if each.name not in ONLY_IN_THE_WHEEL}


def read_locked(*names: str) -> dict[str, str]:
    text = "".join((CHECKOUT / "requirements" / f"{name}.txt").read_text() for name in names)
    return dict(re.findall(r"^([\w.-]+)==(\S+)", text, re.MULTILINE))


def read_requirements(name: str) -> list[Requirement]:
    found = []
    for line in (CHECKOUT / "requirements" / name).read_text().splitlines():
        if (text := line.partition("#")[0].strip()) and not text.startswith("-c "):
            found += read_requirements(text.removeprefix("-r ")) if text.startswith("-r ") else [Requirement(text)]
    return found


@each_project
def test_pyproject_lists_what_is_locked(project: str) -> None:
    required = {
        each.name.lower(): each.extras for name in PROJECTS[project][0] for each in read_requirements(f"{name}.in")
    }
    assert {name: each.extras for name, each in read_declared(project).items()} == required


@each_project
def test_every_imported_package_is_declared(project: str) -> None:
    packages, declared = PROJECTS[project][1], read_declared(project).keys()
    sources = {path for package in packages for path in (CHECKOUT / project / package).rglob("*.py")}
    # Only pytest loads its plugin.
    sources -= {CHECKOUT / "engine/flowplane_engine/pytest_plugin/__init__.py"}
    # Only a compilation runs it, with requirements/compiler.txt.
    sources -= {CHECKOUT / "engine/flowplane_engine/compiling/building.py"}
    # The console only offers these for download.
    sources -= set((CHECKOUT / "console/sample_files").glob("*.py"))
    imported = set().union(*map(list_imports, sources)) - {*sys.stdlib_module_names, *packages, "flowplane_shared"}
    wheels = packages_distributions()
    assert {name for name in imported if not declared & {*map(canonicalize_name, wheels.get(name, ()))}} == set()


def test_the_shared_package_needs_only_the_standard_library() -> None:
    imported = set().union(*map(list_imports, (CHECKOUT / "engine/flowplane_shared").rglob("*.py")))
    assert imported - {*sys.stdlib_module_names, "flowplane_shared"} == set()


@each_project
def test_bounds_admit_the_locked_version_and_no_other_major_version(project: str) -> None:
    versions = read_locked(*PROJECTS[project][0])
    for name, requirement in read_declared(project).items():
        bounds, locked = requirement.specifier, Version(versions[name])
        # Before 1.0, the second number counts as the major version.
        is_narrow = name in ONE_MINOR_VERSION or not locked.major
        prefix, number = (f"{locked.major}.", locked.minor) if is_narrow else ("", locked.major)
        assert locked in bounds, name
        assert f"{prefix}{number - 1}.999" not in bounds, name
        assert name in UNBOUNDED or f"{prefix}{number + 1}" not in bounds, name


@each_project
def test_no_later_python_is_refused(project: str) -> None:
    versions = ["3.14.0", "3.15.0", "3.99.0"]
    assert list(SpecifierSet(read_project(project)["requires-python"]).filter(versions)) == versions


@pytest.mark.parametrize("name", ["engine", "log-server", "conformance", "client", "runtime", "embedded"])
def test_the_tests_run_on_the_versions_that_are_shipped(name: str) -> None:
    assert read_locked(name).items() - read_locked("development").items() == set()


def test_the_engine_is_compiled_with_the_mypy_and_the_stubs_that_check_it() -> None:
    compiler = read_locked("compiler")
    assert {"mypy", "setuptools"} <= compiler.keys()
    assert {name for name, _ in compiler.items() - read_locked("development").items()} <= {"setuptools"}


def test_the_build_knows_every_folder_of_front_end_files() -> None:
    modules = settings.FRONTEND_DIR / "node_modules"
    assert {prefix: modules / folder for prefix, folder in STATIC_FOLDERS.items()} == dict(settings.STATICFILES_DIRS)
    assert modules / ICONS_FOLDER == settings.ICONS_DIR


def test_the_image_has_every_front_end_file_that_pages_use() -> None:
    copied = re.findall(r"COPY --from=frontend \S+ node_modules/(\S+)", (CHECKOUT / "Containerfile").read_text())
    assert [it for it in used_files(CHECKOUT) if not it.startswith(tuple(copied))] == []


def test_bundles_are_locked_without_their_dependencies_and_with_their_licences() -> None:
    root, *locked = json.loads((CHECKOUT / "package-lock.json").read_text())["packages"].values()
    assert len(locked) == len(root["dependencies"] | root["devDependencies"]), "run `make lock`"
    for name, version in root["dependencies"].items():
        assert f"  {name} {version}\n" in LICENCES.read_text(), "run `make lock`"
