"""The pytest plugin: its mocks, and that each assertion can fail and then says where the instance is."""

import re
import runpy
import subprocess
import sys
import tomllib
from importlib import import_module
from unittest.mock import patch

import pytest
from tests.languages.bpmn import build as b
from tests.node.process import ROOT
from tests.testing.models import VARIABLES, write_models


def test_a_claim_from_start_to_end(engine):
    engine.throw_error("pay", "DECLINED")
    payments = engine.complete_jobs("pay", lambda variables: {"paid": variables["amount"]})
    failures = engine.fail_jobs("pay", times=2)
    claim = engine.start("claim", VARIABLES)

    assert claim.complete_user_task("approve", {"note": "ü" * 9000})["assignee"] == "ada"
    claim.assert_waiting_at("wait")
    with patch.object(engine, "timeout", 0), pytest.raises(AssertionError, match="messages: sent with key '7'"):
        claim.assert_completed()
    engine.publish("sent", "7")
    claim.assert_completed()

    assert (len(failures.calls), len(payments.calls)) == (2, 1)
    assert claim.path == ["start", "rate", "pay", "approve", "wait", "end"]
    claim.assert_variables(paid=140, note="ü" * 9000)
    claim.assert_no_incidents()


@pytest.mark.parametrize("native", [True, False])
def test_both_kinds_of_user_task_are_completed(flowplane, tmp_path, native):
    (tmp_path / "a.bpmn").write_bytes(b.process(b.start(), b.user_task("sign", native=native, loop=b.loop("=[1, 2]"))))
    flowplane.deploy(tmp_path / "a.bpmn")
    other, instance = flowplane.start("process"), flowplane.start("process")

    instance.complete_user_task("sign")
    instance.complete_user_task("sign", {"signed": True})

    instance.assert_completed()
    instance.assert_variables(signed=True)
    assert instance.path.count("sign") == 2
    other.assert_waiting_at("sign")


@pytest.mark.parametrize("items", [[], "no list"])
def test_a_multi_instance_activity_without_items_is_reached(flowplane, tmp_path, items):
    (tmp_path / "a.bpmn").write_bytes(b.process(b.start(), b.user_task("sign", loop=b.loop("=items"))))
    flowplane.deploy(tmp_path / "a.bpmn")
    instance = flowplane.start("process", {"items": items})

    with pytest.raises(AssertionError, match="not to reach sign"):
        instance.assert_not_reached("sign")
    if items:
        instance.assert_waiting_at("sign")


def test_a_deployment_returns_its_warnings(flowplane, tmp_path):
    for job_type, warned in (("post", []), ("io.camunda:slack:1", ["post"])):
        (tmp_path / "a.bpmn").write_bytes(b.process(b.start(), b.service_task("post", job_type)))

        assert [it["elementId"] for it in flowplane.deploy(tmp_path / "a.bpmn")] == warned


def test_the_entry_point_names_the_module_with_the_fixtures():
    (module,) = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["entry-points"]["pytest11"].values()

    assert {"flowplane", "flowplane_url"} <= set(vars(import_module(module)))


def test_each_assertion_can_fail(engine):
    engine.fail_jobs("pay", "No money")
    claim = engine.start("claim", VARIABLES)
    claim.assert_incident("pay", "No money")
    # Nothing changes from here on, so a failure need not wait.
    engine.timeout = 0

    for check in (
        claim.assert_completed,
        claim.assert_no_incidents,
        lambda: claim.assert_waiting_at("rate"),
        lambda: claim.assert_path("pay", "rate"),
        lambda: claim.assert_not_reached("end", "pay"),
        lambda: claim.assert_variables(missing=None),
        lambda: claim.assert_incident("pay", "No time"),
        lambda: claim.complete_user_task("approve"),
    ):
        with pytest.raises(AssertionError, match=r"(?s)start > rate > pay\n  waiting at: pay.*No money.*total=150"):
            check()
    with pytest.raises(ValueError, match="or gateway aprove"):
        claim.assert_not_reached("aprove")
    with pytest.raises(AssertionError, match=r"have one: \['claim'\]"):
        engine.find_instance("clam")
    engine.complete_jobs("pay", lambda variables: variables["missing"])
    with pytest.raises(KeyError):
        engine.start("claim", VARIABLES)


def test_other_suites_import_nothing_of_the_engine_on_any_system():
    program = (
        "import sys, pytest; sys.platform = 'darwin'; before = set(sys.modules);"
        "import flowplane_engine.pytest_plugin; print(len(set(sys.modules) - before))"
    )

    assert subprocess.check_output([sys.executable, "-c", program], cwd=ROOT) == b"2\n"


def test_the_manuals_example_passes(flowplane, tmp_path, monkeypatch):
    (example,) = re.findall(r"```python\n(.*?)```", (ROOT.parent / "docs/build/testing.md").read_text(), re.S)
    (tmp_path / "example.py").write_text(example)
    write_models(tmp_path)
    monkeypatch.chdir(tmp_path)

    runpy.run_path("example.py")["test_claim_expires"](flowplane)
