"""Run the Kubernetes tests. If they pass, record a digest of the files that they cover in FLOWPLANE_CACHE."""

from __future__ import annotations

import argparse
import ast
import os
import subprocess
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path

from embedded.environment import TEST_KUBECONFIG
from embedded.files import digest, write_atomically
from embedded.home import locate, prepare_cache
from embedded.processes import forward_interrupts
from embedded.setup import CHECKOUT

FULL = "kubernetes and not chaos"
SMOKE = "kubernetes and smoke"
# Files that the tests read, execute or load through Django. Test files and imports are discovered automatically.
COVERED = (
    *("Makefile", "pyproject.toml", "requirements", "package-lock.json", "manage.py"),
    *("charts", "docs/region-rights.yaml", "testbed", "embedded/__main__.py"),
    *("billing", "common", "config", "flowplane", "provisioning", "tenants"),
    *("tests/charts", "tests/kubernetes_tier.py", "tests/parallel.py"),
    # Only the parts of the engine that matter in a pod. BPMN runs the same everywhere, and the smoke test covers it.
    *("engine/Containerfile", "engine/Containerfile.dockerignore", "engine/pyproject.toml"),
    *(f"engine/flowplane_engine/{name}.py" for name in ("__init__", "__main__", "children", "files")),
    *(f"engine/flowplane_engine/{name}" for name in ("backup", "gateway", "log", "node", "rpc")),
    "engine/flowplane_engine/view/__main__.py",
)


def covered_files(root: Path) -> set[Path]:
    """Return the listed files, the tests marked `kubernetes` with their conftest files, and all that these import."""
    pending = [path for name in COVERED for path in (root / name, *(root / name).rglob("*"))]
    for test in (root / "tests").rglob("*.py"):
        if "mark.kubernetes" in test.read_text():
            pending += [test, *(root / folder / "conftest.py" for folder in test.relative_to(root).parents)]
    found: set[Path] = set()
    while pending:
        path = pending.pop()
        if path not in found and path.is_file() and "__pycache__" not in path.parts:
            found.add(path)
            if path.suffix == ".py":
                pending += imported_by(path, root)
    return found


def imported_by(path: Path, root: Path) -> Iterator[Path]:
    """Yield every path that this file's imports could refer to, whether or not it exists."""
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


def run_tier(pytest: Sequence[str], root: Path, stamps: Path, *, if_changed: bool) -> int:
    """Run this pytest command on the tier or its smoke test, and return its exit status."""
    stamp = stamps / content_digest(root)
    if if_changed and stamp.exists():
        print(f"The Kubernetes tests have passed on these files ({stamp}), so only the smoke test runs.", flush=True)
        return run([*pytest, "-m", SMOKE])
    stamp.unlink(missing_ok=True)
    status = run([*pytest, "-m", FULL])
    # Record only a standard run: options may deselect tests, another cluster may behave differently, and a file edited
    # during the run was only partly tested.
    is_standard = not os.environ.get("PYTEST_ADDOPTS") and not os.environ.get(TEST_KUBECONFIG)
    if status == 0 and is_standard and content_digest(root) == stamp.name:
        stamps.mkdir(exist_ok=True)
        write_atomically(stamp, "")
    return status


def run(command: Sequence[str]) -> int:
    with subprocess.Popen(command) as child, forward_interrupts(child):
        return child.wait()


def main() -> int:
    parser = argparse.ArgumentParser(prog="tests.kubernetes_tier", description=__doc__)
    parser.add_argument("--if-changed", action="store_true", help="run only the smoke test if these files have passed")
    parser.add_argument("pytest", nargs="+", metavar="-- COMMAND", help="runs pytest on a test cluster; `-m` is added")
    options = parser.parse_args()
    home = locate()
    prepare_cache(home)
    return run_tier(options.pytest, CHECKOUT, home.cache / "kubernetes-passed", if_changed=options.if_changed)


if __name__ == "__main__":
    sys.exit(main())
