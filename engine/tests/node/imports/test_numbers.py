"""A binding to a number selects the same file as in a real Camunda 7.24.0, or the import is refused."""

import json

import pytest
from tests.core.camunda7.build import chain, decisions, external, line, model, node, table, tag
from tests.node.rest.client import result_of

pytestmark = pytest.mark.servers

WAIT = node("userTask", "wait")


def form(title):
    return {"a.form": json.dumps({"id": "check", "title": title})}


def fill(number, kind="userTask"):
    return node(kind, "fill", c_formRef="check", c_formRefBinding="version", c_formRefVersion=number)


def show_form(api):
    """Return the title of the form that a new instance shows, or None."""
    (task,) = api.ids("task", processInstanceId=api.start("process"))
    response = api.send("GET", f"task/{task}/deployed-form")
    return None if response.status_code == 404 else response.json()["title"]


@pytest.fixture
def with_gap(engines):
    """The source has the versions 1, 3 and 4 of a form, with the titles a, c and d."""
    deployments = [engines.theirs.deploy_files(form(title))["id"] for title in "abcd"]
    result_of(engines.theirs.send("DELETE", f"deployment/{deployments[1]}"))
    return engines


@pytest.mark.parametrize(("number", "title"), [("2", None), ("3", "c"), ("4", "d")])
def test_an_open_task_tells_the_number(with_gap, number, title):
    with_gap.theirs.deploy(line(fill(number)))
    expected = show_form(with_gap.theirs)

    with_gap.move()

    assert show_form(with_gap.ours) == expected == title


def test_a_start_event_tells_the_number(with_gap):
    with_gap.theirs.deploy(model(chain(fill("3", "startEvent"), WAIT)))

    with_gap.move()

    assert with_gap.ours.get("process-definition/key/process/deployed-start-form")["title"] == "c"


UNKNOWN = {
    "no task": line(fill("3")),
    "computed": line(fill("${wanted}")),
    "computed at the start": model(chain(fill("${wanted}", "startEvent"), WAIT)),
    "only triggered starts": model(
        chain(node("startEvent", "paid", tag("messageEventDefinition", messageRef="message")), fill("3")),
        node("startEvent", "alarmed", tag("signalEventDefinition", signalRef="signal")),
    ),
}


@pytest.mark.parametrize("case", UNKNOWN)
def test_an_unknown_number_stops_the_import_before_it_begins(with_gap, case):
    with_gap.theirs.deploy(UNKNOWN[case])

    report = with_gap.run("stage", code=6)

    (problem,) = report["problems"]
    assert "--form-versions check=1-3" in problem
    assert report["phase"] is None


@pytest.mark.parametrize("number", ["3", "${1 + 2}"])
def test_the_user_gives_the_numbers(with_gap, number):
    with_gap.theirs.deploy(line(fill(number)))

    with_gap.move("--form-versions", "check=1,3-4")

    assert show_form(with_gap.ours) == "c"


@pytest.mark.parametrize(
    ("given", "code", "text"),
    [
        ("check=1-3", 6, "another file as version 3"),
        ("check=1-4", 6, "The source has 3"),
        ("other=1", 6, "The source has 0"),
        ("check=4-1", 2, "must look like"),
        ("1,3,4", 2, "must look like"),
    ],
)
def test_wrong_numbers_are_refused(with_gap, given, code, text):
    with_gap.theirs.deploy(line(fill("3")))
    with_gap.theirs.start("process")

    assert text in str(with_gap.run("check", "--form-versions", given, code=code))


def test_a_form_that_the_cluster_has_numbered_differently_is_refused(with_gap):
    with_gap.theirs.deploy(line(fill("3")))
    for title in "xy":
        with_gap.ours.deploy_files(form(title))

    (problem,) = with_gap.run("check", "--form-versions", "check=1,3,4", code=6)["problems"]

    assert "numbered its versions differently" in problem


@pytest.mark.parametrize("order", [("process", "other"), ("other", "process")], ids="-".join)
def test_the_forms_of_another_imports_processes_count_too(engines, order):
    for title in "ab":
        engines.theirs.deploy_files(form(title) | {"a.bpmn": line(WAIT, process_id="other")})
    engines.theirs.deploy_files(form("c") | {"a.bpmn": line(fill("2"))})
    engines.theirs.start("process")

    for key in order:
        engines.move("--process", key)
        engines.run("finish")

    assert show_form(engines.ours) == "b"


def test_a_later_import_brings_a_form_that_was_changed_back(engines):
    for title in "ab":
        engines.theirs.deploy_files(
            form(title) | {"a.bpmn": line(node("userTask", "fill", c_formRef="check", c_formRefBinding="latest"))}
        )
    engines.move()
    engines.run("finish")
    engines.theirs.deploy_files(form("a"))

    engines.move()

    assert show_form(engines.ours) == "a"


@pytest.mark.parametrize(
    "caller",
    [
        node(
            "callActivity", "it", calledElement="child", c_calledElementBinding="version", c_calledElementVersion="${n}"
        ),
        node("callActivity", "it", calledElement="${id}", c_calledElementBinding="version", c_calledElementVersion="1"),
        node(
            "businessRuleTask", "it", c_decisionRef="fee", c_decisionRefBinding="version", c_decisionRefVersion="${n}"
        ),
    ],
    ids=["computed number", "computed id", "decision"],
)
def test_a_number_that_the_source_has_used_again_is_refused(engines, caller):
    def deploy(fee):
        rules = decisions(table("fee", "1", {"fee": "integer"}, [["-", fee]]))
        return engines.theirs.deploy_files({"a.bpmn": line(external(f"of-{fee}"), process_id="child"), "a.dmn": rules})

    first = deploy("1")
    engines.move()
    engines.run("finish")
    result_of(engines.theirs.send("DELETE", f"deployment/{first['id']}"))
    deploy("2")
    deploy("3")
    engines.theirs.deploy(line(caller))

    (problem,) = engines.run("check", code=6)["problems"]

    assert "bound to this version" in problem
    assert "The cluster has other versions" in problem
