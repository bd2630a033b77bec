"""CI leaves the Kubernetes tests out only when they have passed on the same content."""

from __future__ import annotations

import shutil

import pytest

from embedded.setup import CHECKOUT
from tests.kubernetes_tier import COVERED, FULL, SMOKE, covered_files, run_tier

MARKER = "kubernetes"
FILES = {
    "charts/values.yaml": "",
    "requirements/runtime.txt": "",
    "tests/conftest.py": "import tools.people",
    "tests/pods/test_pods.py": f"from tests import helper\npytestmark = pytest.mark.{MARKER}",
    "tests/helper.py": "def late():\n    from .deep import thing",
    "tests/deep.py": "",
    "tools/__init__.py": "",
    "tools/people.py": "",
}


@pytest.fixture
def root(tmp_path, monkeypatch):
    monkeypatch.delenv("PYTEST_ADDOPTS", raising=False)
    for name, text in FILES.items():
        append(tmp_path / "checkout" / name, text)
    return tmp_path / "checkout"


def append(path, text="\n"):
    path.parent.mkdir(parents=True, exist_ok=True)
    with path.open("a") as file:
        file.write(text)


def selected(root, *, status=0, meanwhile="true", if_changed=True):
    """Run a stub instead of pytest, and return the marker expression that it received."""
    selection = root.parent / "selection"
    command = ["sh", "-c", f'printf %s "$2" >{selection}; {meanwhile}; exit {status}', "pytest"]
    assert run_tier(command, root, root.parent / "stamps", if_changed=if_changed) == status
    return selection.read_text()


def test_after_a_green_run_any_clone_runs_the_smoke_test_until_a_run_fails(root):
    assert selected(root) == FULL
    assert selected(shutil.copytree(root, root.with_name("clone"))) == SMOKE
    assert selected(root, status=1) == SMOKE
    assert selected(root, status=1, if_changed=False) == FULL
    assert selected(root) == FULL


@pytest.mark.parametrize("name", [*FILES, "charts/new.yaml", "tests/pods/conftest.py"])
def test_a_change_to_a_listed_or_imported_file_runs_them_all(root, name):
    selected(root)
    append(root / name)
    assert selected(root) == FULL


@pytest.mark.parametrize("name", ["README.md", "tests/test_other.py", "tools/other.py", "testbed/__pycache__/a.pyc"])
def test_unrelated_change_runs_only_the_smoke_test(root, name):
    selected(root)
    append(root / name)
    assert selected(root) == SMOKE


@pytest.mark.parametrize("variable", ["PYTEST_ADDOPTS", "FLOWPLANE_TEST_KUBECONFIG"])
def test_partial_run_or_other_cluster_is_not_recorded(root, monkeypatch, variable):
    monkeypatch.setenv(variable, "something")
    selected(root)
    monkeypatch.delenv(variable)
    assert selected(root) == FULL


def test_run_with_a_concurrent_edit_is_not_recorded(root):
    selected(root, meanwhile=f"echo >>{root}/charts/values.yaml")
    assert not (root.parent / "stamps").exists()


def test_covered_files_match_the_checkout():
    assert [name for name in COVERED if not (CHECKOUT / name).exists()] == []
    found = {str(path.relative_to(CHECKOUT)) for path in covered_files(CHECKOUT)}
    assert {"tests/provisioning/backends/faults/proxy.py", "tests/factories.py", "testbed/box/go.sum"} <= found
