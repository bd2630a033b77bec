"""CI leaves a suite out only if it has passed on the same files."""

import pytest

from tests.runner.passes import Passes
from tests.runner.suites import FURTHER, KUBERNETES

ALL = {suite.name for suite in FURTHER}


@pytest.fixture
def checkout(tmp_path, monkeypatch):
    for name in ("PYTEST_ADDOPTS", "FLOWPLANE_TEST_KUBECONFIG"):
        monkeypatch.delenv(name, raising=False)
    write(tmp_path / "checkout/.gitignore", "/build/")
    write(tmp_path / "checkout/manage.py")
    return tmp_path / "checkout"


def write(path, text="new"):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)


def start_run(checkout):
    return Passes(checkout, checkout.with_name("passed"))


def record_all(passes):
    for suite in FURTHER:
        passes.record(suite)


def find_due(checkout):
    return {suite.name for suite in FURTHER if not start_run(checkout).has_passed(suite)}


@pytest.mark.parametrize(
    ("name", "due"),
    [
        ("manage.py", ALL),
        ("engine/flowplane_engine/cluster/leader.py", ALL),
        ("a folder that nobody listed/data.bin", ALL),
        ("charts/flowplane/README.md", ALL),
        ("engine/flowplane_engine/feel/parser.py", ALL - {"kubernetes"}),
        ("docs/run/api.md", ALL),
        ("README.md", {"product"}),
        ("docs/adr/0001.md", set()),
        ("build/report.xml", set()),
    ],
)
def test_a_file_counts_unless_it_is_listed_as_irrelevant(checkout, name, due):
    record_all(start_run(checkout))
    write(checkout / name, "changed")
    assert find_due(checkout) == due


@pytest.mark.parametrize(
    "change",
    [lambda path: path.unlink(), lambda path: path.chmod(0o755), lambda path: path.rename(path.with_stem("other"))],
    ids=["deleted", "executable", "renamed"],
)
def test_more_than_the_content_counts(checkout, change):
    record_all(start_run(checkout))
    change(checkout / "manage.py")
    assert find_due(checkout) == ALL


def test_a_run_during_which_a_file_changed_proves_neither_version(checkout):
    passes = start_run(checkout)
    write(checkout / "manage.py", "changed")
    record_all(passes)
    assert find_due(checkout) == ALL
    write(checkout / "manage.py")
    assert find_due(checkout) == ALL


def test_a_run_with_further_options_is_not_recorded(checkout, monkeypatch):
    monkeypatch.setenv("PYTEST_ADDOPTS", "-k one")
    record_all(start_run(checkout))
    assert find_due(checkout) == ALL


def test_a_run_that_does_not_pass_removes_the_earlier_pass(checkout):
    record_all(start_run(checkout))
    start_run(checkout).forget(KUBERNETES)
    assert find_due(checkout) == {"kubernetes"}
