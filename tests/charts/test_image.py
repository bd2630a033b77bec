"""The engine image used in tests matches engine/Containerfile."""

from __future__ import annotations

import re

import pytest

from embedded.setup import CHECKOUT
from testbed.engine_image import CONTAINERFILE, HOME, LICENCES, LOCK, SOURCE, WHEELS, read_instructions, read_recipe
from tests.charts.installations import POD, Installation

LIST_WHEELS = """
from importlib.metadata import distributions
for wheel in distributions(): print(f"{wheel.name.lower().replace('_', '-')}=={wheel.version}")
"""


def test_containerfile_and_testbed_copy_the_same_files() -> None:
    lock, source, *licences = (str(path.relative_to(CHECKOUT)) for path in (LOCK, SOURCE, *LICENCES))
    assert read_instructions("COPY") == [
        f"{lock} /tmp/",
        f"{source} {HOME}/{SOURCE.name}",
        f"{' '.join(licences)} {HOME}/",
        f"--from=build {WHEELS} {WHEELS}",
        f"--from=build {HOME} {HOME}",
    ]
    in_context = re.findall(r"^!(.+)", CONTAINERFILE.with_suffix(".dockerignore").read_text(), re.MULTILINE)
    assert set(in_context) == {lock, source, *licences}


def test_containerfile_installs_only_listed_packages() -> None:
    system, _pip, wheels, _compile = read_instructions("RUN")
    assert "--no-install-recommends ${PACKAGES} && rm" in system
    assert wheels.startswith("pip install --no-deps --require-hashes")
    assert wheels.endswith(f"--target {WHEELS} -r /tmp/{LOCK.name}")


@pytest.mark.kubernetes
def test_running_pod_matches_the_containerfile(tenant: Installation) -> None:
    recipe = read_recipe()

    def run(*command: str) -> list[str]:
        return tenant.namespace.in_pod(POD, *command).split()

    assert f"VERSION_CODENAME={recipe.suite}" in run("cat", "/etc/os-release")
    assert set(recipe.packages) <= set(run("dpkg-query", "--show"))
    assert set(run("python3", "-c", LIST_WHEELS)) == set(re.findall(r"^\S+==\S+", LOCK.read_text(), re.MULTILINE))
    assert run("printenv", *recipe.variables) == list(recipe.variables.values())
    assert run("sh", "-c", "id -u; id -g") == recipe.user.split(":")
