"""Run the Kubernetes tests, and note in FLOWPLANE_CACHE on which content of the files that they cover they passed."""

from __future__ import annotations

import argparse
import ast
import os
import subprocess
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path

from embedded.environment import TEST_KUBECONFIG
from embedded.files import digest, write_whole
from embedded.home import locate, prepare_cache
from embedded.processes import passed_on
from embedded.setup import CHECKOUT

WHOLE = "kubernetes and not chaos"
SMOKE = "kubernetes and smoke"
# What the tests read, start, or have Django load by name. The tests themselves and all imports are found.
COVERED = (
    *("Makefile", "pyproject.toml", "requirements", "package-lock.json", "manage.py"),
    *("charts", "docs/region-rights.yaml", "testbed", "embedded/__main__.py"),
    *("billing", "common", "config", "provisioning", "tenants"),
    *("tests/charts", "tests/kubernetes_tier.py", "tests/parallel.py"),
    # Of the engine, what a pod has to do with. Processes run the same everywhere, and the smoke test runs one.
    *("engine/Containerfile", "engine/Containerfile.dockerignore", "engine/pyproject.toml"),
    *(f"engine/flowplane_engine/{name}.py" for name in ("__init__", "__main__", "children", "files")),
    *(f"engine/flowplane_engine/{name}" for name in ("backup", "gateway", "log", "node", "rpc")),
)


def covered_files(root: Path) -> set[Path]:
    """Return the listed files, the tests marked `kubernetes` with their conftest files, and all that these import."""
    waiting = [path for name in COVERED for path in (root / name, *(root / name).rglob("*"))]
    for test in (root / "tests").rglob("*.py"):
        if "mark.kubernetes" in test.read_text():
            waiting += [test, *(root / folder / "conftest.py" for folder in test.relative_to(root).parents)]
    found: set[Path] = set()
    while waiting:
        path = waiting.pop()
        if path not in found and path.is_file() and "__pycache__" not in path.parts:
            found.add(path)
            if path.suffix == ".py":
                waiting += imported_by(path, root)
    return found


def imported_by(path: Path, root: Path) -> Iterator[Path]:
    """Yield each file that an import in this one may mean, whether it exists or not."""
    for node in ast.walk(ast.parse(path.read_bytes(), path)):
        if isinstance(node, ast.Import):
            base, names = root, [alias.name for alias in node.names]
        elif isinstance(node, ast.ImportFrom):
            base = path.parents[node.level - 1] if node.level else root
            names = [f"{node.module or ''}.{alias.name}" for alias in node.names]
        else:
            continue
        for name in names:
            folder = base
            for part in name.split("."):
                yield from (folder / f"{part}.py", folder / part / "__init__.py")
                folder /= part


def content_digest(root: Path) -> str:
    """Return a digest of the covered files' names and contents, which is the same in every clone."""
    files = sorted(covered_files(root))
    return digest(*(part for path in files for part in (bytes(path.relative_to(root)), path.read_bytes())))


def run_tier(pytest: Sequence[str], root: Path, notes: Path, *, if_changed: bool) -> int:
    """Run this pytest command on the tier or its smoke test, and return its exit status."""
    note = notes / content_digest(root)
    if if_changed and note.exists():
        print(f"The Kubernetes tests have passed on these files ({note}), so only the smoke test runs.", flush=True)
        return run([*pytest, "-m", SMOKE])
    note.unlink(missing_ok=True)
    status = run([*pytest, "-m", WHOLE])
    # Options may leave tests out, another cluster says nothing about ours, and an edit meanwhile was half tested.
    is_usual = not os.environ.get("PYTEST_ADDOPTS") and not os.environ.get(TEST_KUBECONFIG)
    if status == 0 and is_usual and content_digest(root) == note.name:
        notes.mkdir(exist_ok=True)
        write_whole(note, "")
    return status


def run(command: Sequence[str]) -> int:
    with subprocess.Popen(command) as child, passed_on(child):
        return child.wait()


def main() -> int:
    parser = argparse.ArgumentParser(prog="tests.kubernetes_tier", description=__doc__)
    parser.add_argument("--if-changed", action="store_true", help="run only the smoke test if there is such a note")
    parser.add_argument("pytest", nargs="+", metavar="-- COMMAND", help="runs pytest on a Kubernetes; `-m` is added")
    options = parser.parse_args()
    home = locate()
    prepare_cache(home)
    return run_tier(options.pytest, CHECKOUT, home.cache / "kubernetes-passed", if_changed=options.if_changed)


if __name__ == "__main__":
    sys.exit(main())
