"""The suites share out all tests, and the summary hides no failure."""

import subprocess
from itertools import combinations

import pytest
import yaml

from embedded.setup import CHECKOUT
from tests.runner.__main__ import without_heavy_tools
from tests.runner.parts import ENGINE, PYTEST, Part, _read_progress, plan_stage, run_parts, share_out_files
from tests.runner.stages import list_quick_files, list_slow_files, list_test_files
from tests.runner.suites import FURTHER, QUICK, SUITES, select
from tests.runner.summary import Result, count, describe_end, describe_results, read_result


def test_every_test_is_in_exactly_one_suite_or_marked_chaos():
    names = ["chaos", *(suite.name for suite in FURTHER)]
    for markers in (chosen for size in range(4) for chosen in combinations(names, size)):
        selecting = [suite for suite in SUITES if eval(select([suite]), {name: name in markers for name in names})]
        assert len(selecting) == ("chaos" not in markers)
        assert (selecting == [QUICK]) == (not markers)


@pytest.mark.parametrize(
    ("source", "counted", "named"),
    [
        ("def test_a(): pass", "1 passed, 0 failed", "sample (quick): 1 passed"),
        ("def test_a(): pass\ndef test_b(): assert 0", "1 passed, 1 failed", "test_it.py::test_b"),
        ("import pytest\ndef test_a(): pytest.skip()", "0 passed, 1 failed", "test_it.py::test_a"),
        ("import os\ndef test_a(): os._exit(0)", "0 passed, 1 failed", "FAILED the run itself"),
    ],
    ids=["passed", "failed", "skipped", "crashed"],
)
def test_the_summary_of_a_real_run(tmp_path, monkeypatch, source, counted, named):
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    monkeypatch.delenv("PYTEST_ADDOPTS", raising=False)
    (tmp_path / "test_it.py").write_text(source)
    part = Part("sample", [QUICK], PYTEST, tmp_path, tmp_path)

    results = [read_result(part, *run_parts([part]))]

    assert count(results) == counted
    assert named in "\n".join(describe_results(results))


@pytest.mark.parametrize(
    ("entry", "failures"),
    [
        ("test_it.py", []),
        ("test_it.py::test_long", []),
        ("test_it.py::test_slow", ["test_it.py::test_slow, of which no test ran"]),
    ],
)
def test_a_promise_whose_test_has_left_the_long_suites_fails_the_run(tmp_path, monkeypatch, entry, failures):
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    monkeypatch.delenv("PYTEST_ADDOPTS", raising=False)
    source = "import pytest\n@pytest.mark.product\ndef test_long(): pass\n@pytest.mark.chaos\ndef test_slow(): pass"
    (tmp_path / "test_it.py").write_text(source)
    part = Part("sample", FURTHER, PYTEST, tmp_path, tmp_path, entries=["test_it.py::test_long", entry])

    result = read_result(part, *run_parts([part]))

    assert [failure.removeprefix(f"{tmp_path.name}/") for failure in result.failures] == failures


@pytest.mark.parametrize("folder", [CHECKOUT, ENGINE], ids=["control plane", "engine"])
def test_every_test_file_is_in_exactly_one_share_of_one_stage(folder):
    stages = list_quick_files(), list_slow_files(is_root=False)

    shares = [share for names in stages for share in share_out_files(names, folder, 3)]

    expected = sorted(str(path.relative_to(folder)) for path in (folder / "tests").rglob("test_*.py"))
    assert sorted(name for share in shares for name in share) == expected
    assert all(shares)


@pytest.mark.parametrize("workers", ["0", "1", "auto"])
def test_no_number_of_workers_leaves_out_the_control_plane(monkeypatch, workers):
    monkeypatch.setenv("WORKERS", workers)

    assert any("tests/tooling/test_runner.py" in part.command for part in plan_stage("quick", list_test_files()))


def test_the_workflow_has_a_job_for_every_suite():
    jobs = yaml.safe_load((CHECKOUT / ".github/workflows/test.yml").read_text())["jobs"]

    named = {*jobs, *jobs["suite"]["strategy"]["matrix"]["suite"]}
    assert named >= {"promises", *(suite.name for suite in SUITES)}


def test_an_interrupted_run_names_what_has_failed(tmp_path, monkeypatch, capsys):
    def interrupt(child):
        child.wait()
        raise KeyboardInterrupt

    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    monkeypatch.delenv("PYTEST_ADDOPTS", raising=False)
    monkeypatch.setattr("tests.runner.parts._has_exited", interrupt)
    (tmp_path / "test_it.py").write_text("def test_a(): assert 0\ndef test_b(): raise KeyboardInterrupt")

    with pytest.raises(KeyboardInterrupt):
        run_parts([Part("sample", [QUICK], PYTEST, tmp_path, tmp_path)])

    assert capsys.readouterr().out.startswith("FAILED test_it.py::test_a")


def test_the_progress_counts_the_tests_between_subtests(tmp_path):
    part = Part("sample", [QUICK], PYTEST, tmp_path, tmp_path)
    part.log.write_text("..uuuF. [ 50%]\nuu.")

    assert _read_progress(part) == "4 passed and 1 FAILED"


def test_a_run_ends_with_what_else_there_is_to_run_and_its_result():
    results = [Result(Part("sample", [QUICK], PYTEST), passed=3)]

    lines = list(describe_end(results, {"quick"}, 390))

    assert "make test-slow" in lines[1]
    assert lines[-1] == "3 passed, 0 failed in 6.5 minutes"


def test_the_quick_tests_include_the_demo():
    assert "tests/embedded/test_demo.py" in list_quick_files()


def test_root_repeats_the_quick_tests_that_have_cases_for_root():
    assert "tests/embedded/test_home.py" in list_slow_files(is_root=True)


def test_a_quick_test_cannot_use_a_heavy_tool():
    with without_heavy_tools():
        ended = subprocess.run(["go", "version"], capture_output=True, text=True, check=False)
    assert (ended.returncode, "marker of a suite" in ended.stderr) == (1, True)
