"""Compare a running pod with its Containerfile."""

from __future__ import annotations

import re

from tests.kubernetes import Namespace
from tests.tooling.recipe import Recipe

LIST_WHEELS = """
import re, sys
from importlib.metadata import distributions
for wheel in distributions(path=sys.argv[1:]): print(f"{re.sub('[_.]', '-', wheel.name.lower())}=={wheel.version}")
"""
# A lock file's line without a marker, which applies on every platform.
UNCONDITIONAL = r"^(\S+==\S+) \\$"


def check_pod(namespace: Namespace, pod: str, recipe: Recipe) -> None:
    """Check the Debian release and packages, the wheels, the files and the variables."""

    def run(*command: str) -> list[str]:
        return namespace.in_pod(pod, *command).split()

    assert f"VERSION_CODENAME={recipe.suite}" in run("cat", "/etc/os-release")
    assert set(recipe.packages) <= set(run("dpkg-query", "--show", "--showformat=${Package} "))
    ((folder, lock),) = recipe.locks.items()
    required, locked = (set(re.findall(line, lock.read_text(), re.MULTILINE)) for line in (UNCONDITIONAL, r"^\S+==\S+"))
    assert required <= set(run("python3", "-c", LIST_WHEELS, str(folder))) <= locked
    assert namespace.can(pod, "ls", *map(str, recipe.contents))
    assert run("printenv", *recipe.image.variables) == list(recipe.image.variables.values())
