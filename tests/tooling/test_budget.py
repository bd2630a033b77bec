"""The summary of a test run."""

from __future__ import annotations

from tests.budget import describe_reports, describe_time

REPORT = """<testsuites><testsuite tests="3" time="90">
<testcase classname="tests.test_quick" name="test_a" time="40"><failure/></testcase>
<testcase classname="tests.test_slow" name="test_b" time="25"/>
<testcase classname="tests.test_slow.TestContract" name="test_c" time="25"/>
</testsuite></testsuites>"""


def test_summary_lists_the_slowest_files_and_failures(tmp_path):
    (tmp_path / "engine.xml").write_text(REPORT)
    assert list(describe_reports(tmp_path.iterdir())) == [
        "The slowest files:",
        "    50 s  tests/test_slow.py (engine)",
        "    40 s  tests/test_quick.py (engine)",
        "engine: 3 tests in 1.5 minutes",
        "  FAILED tests/test_quick.py::test_a",
    ]


def test_summary_reports_an_exceeded_budget():
    assert "OVER" not in describe_time("make test", 900, 15)
    assert "OVER" in describe_time("make test", 901, 15)
