"""CI leaves the Kubernetes tests out only when they have passed on the same content."""

from __future__ import annotations

import shutil

import pytest

from embedded.setup import CHECKOUT
from tests.kubernetes_tier import COVERED, SMOKE, WHOLE, covered_files, run_tier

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
    """Run a script in pytest's place, and return which tests it was asked for."""
    asked = root.parent / "asked"
    command = ["sh", "-c", f'printf %s "$2" >{asked}; {meanwhile}; exit {status}', "pytest"]
    assert run_tier(command, root, root.parent / "notes", if_changed=if_changed) == status
    return asked.read_text()


def test_after_a_green_run_any_clone_runs_the_smoke_test_until_a_run_fails(root):
    assert selected(root) == WHOLE
    assert selected(shutil.copytree(root, root.with_name("clone"))) == SMOKE
    assert selected(root, status=1) == SMOKE
    assert selected(root, status=1, if_changed=False) == WHOLE
    assert selected(root) == WHOLE


@pytest.mark.parametrize("name", [*FILES, "charts/new.yaml", "tests/pods/conftest.py"])
def test_a_change_to_a_listed_or_imported_file_runs_them_all(root, name):
    selected(root)
    append(root / name)
    assert selected(root) == WHOLE


@pytest.mark.parametrize("name", ["README.md", "tests/test_other.py", "tools/other.py", "testbed/__pycache__/a.pyc"])
def test_another_change_does_not(root, name):
    selected(root)
    append(root / name)
    assert selected(root) == SMOKE


@pytest.mark.parametrize("variable", ["PYTEST_ADDOPTS", "FLOWPLANE_TEST_KUBECONFIG"])
def test_a_part_of_the_tests_or_another_cluster_is_not_noted(root, monkeypatch, variable):
    monkeypatch.setenv(variable, "something")
    selected(root)
    monkeypatch.delenv(variable)
    assert selected(root) == WHOLE


def test_a_run_during_which_a_file_changed_is_not_noted(root):
    selected(root, meanwhile=f"echo >>{root}/charts/values.yaml")
    assert not (root.parent / "notes").exists()


def test_the_list_fits_this_checkout():
    assert [name for name in COVERED if not (CHECKOUT / name).exists()] == []
    found = {str(path.relative_to(CHECKOUT)) for path in covered_files(CHECKOUT)}
    assert {"tests/provisioning/backends/faults/proxy.py", "tests/factories.py", "testbed/box/go.sum"} <= found
