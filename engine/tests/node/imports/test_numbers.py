"""A binding to a number selects the same file as in a real Camunda 7.24.0, whatever the cluster has already."""

import json
from uuid import uuid4

import pytest
from tests.core.camunda7.build import chain, decisions, external, line, model, node, table, tag
from tests.node.camunda7.client import values
from tests.node.rest.client import result_of

pytestmark = pytest.mark.servers

WAIT = node("userTask", "wait")


def form(title, form_id="check"):
    return {"a.form": json.dumps({"id": form_id, "title": title})}


def fill(number, kind="userTask", form_id="check"):
    return node(kind, "fill", c_formRef=form_id, c_formRefBinding="version", c_formRefVersion=number)


def show_form(api, key="process"):
    """Return the title of the form that a new instance shows, or None."""
    (task,) = api.ids("task", processInstanceId=api.start(key))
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


def list_warnings(report, text):
    return [it["message"] for it in report["warnings"] if text in it["message"]]


@pytest.mark.parametrize(("number", "title"), [("1", "a"), ("3", "c"), ("${2 + 2}", "d")])
def test_a_binding_finds_its_form_although_the_cluster_has_used_the_number(with_gap, number, title):
    with_gap.theirs.deploy(line(fill(number)))
    for own in "wxyz":
        with_gap.ours.deploy_files(form(own))

    with_gap.move("--form-versions", "check=1,3,4")

    assert show_form(with_gap.ours) == title


@pytest.fixture
def form_id():
    """A cluster does not use the numbers of deleted versions again, so only a new form begins at 1."""
    return f"form-{uuid4()}"


@pytest.fixture
def with_collision(engines, form_id):
    """An imported process is bound to the source's version 2, which is b. The cluster's own version 2 is y."""
    for api, titles in ((engines.ours, "xy"), (engines.theirs, "ab")):
        for title in titles:
            api.deploy_files(form(title, form_id))
    engines.theirs.deploy(line(fill("2", form_id=form_id)))
    engines.move("--form-versions", f"{form_id}=1-2")
    engines.run("finish")
    return engines.ours


def test_later_versions_of_an_imported_process_keep_the_sources_numbers(with_collision, form_id):
    for last in ("wait", "edited"):
        with_collision.deploy(line(fill("2", form_id=form_id), node("userTask", last)))

    assert show_form(with_collision) == "b"


def test_they_keep_them_after_the_imported_version_is_deleted(with_collision, form_id):
    (imported,) = with_collision.get("process-definition", key="process")
    with_collision.deploy(line(fill("2", form_id=form_id), WAIT))

    result_of(with_collision.send("DELETE", f"deployment/{imported['deploymentId']}"))

    assert show_form(with_collision) == "b"


def test_their_tasks_name_the_sources_number(with_collision, form_id):
    with_collision.deploy(line(fill("${'2'}", form_id=form_id), WAIT))

    (task,) = with_collision.get("task", processInstanceId=with_collision.start("process"))

    assert task["camundaFormRef"]["version"] == 2


def test_they_find_a_later_form_by_the_clusters_number(with_collision, form_id):
    # The cluster has two own versions and two imported ones.
    with_collision.deploy_files(form("later", form_id) | {"a.bpmn": line(fill("5", form_id=form_id))})

    assert show_form(with_collision) == "later"


def test_another_process_uses_the_clusters_numbers(with_collision, form_id):
    with_collision.deploy(line(fill("2", form_id=form_id), process_id="other"))

    assert show_form(with_collision, "other") == "y"


def test_a_later_import_leaves_a_version_alone_that_is_bound_to_the_clusters_own_form(engines, form_id):
    first, second = (fill(number, form_id=form_id) for number in "12")
    engines.theirs.deploy_files(form("a", form_id) | {"a.bpmn": line(first)})
    engines.move("--form-versions", f"{form_id}=1")
    engines.run("finish")
    engines.ours.deploy_files(form("edited", form_id) | {"a.bpmn": line(second)})
    engines.theirs.deploy_files(form("b", form_id) | {"a.bpmn": line(second, process_id="other")})

    engines.move("--process", "other", "--form-versions", f"{form_id}=1-2")

    assert show_form(engines.ours) == "edited"
    assert show_form(engines.ours, "other") == "b"


def test_the_dry_run_says_that_the_cluster_numbers_a_bound_form_differently(with_gap):
    with_gap.theirs.deploy(line(fill("3")))
    with_gap.ours.deploy_files(form("x"))

    report = with_gap.run("check", "--form-versions", "check=1,3,4")

    assert len(list_warnings(report, "may get other numbers in the cluster")) == 1


def test_a_task_names_the_number_that_its_expression_gives(with_gap):
    with_gap.theirs.deploy(line(fill("${'3'}")))
    instance = with_gap.theirs.start("process")
    for own in "wxyz":
        with_gap.ours.deploy_files(form(own))
    (expected,) = with_gap.theirs.get("task", processInstanceId=instance)

    with_gap.move("--form-versions", "check=1,3,4")

    (task,) = with_gap.ours.get("task", processInstanceId=instance)
    assert task["camundaFormRef"] == expected["camundaFormRef"]


@pytest.mark.parametrize("number", ["2", "${1 + 1}"])
def test_the_dry_run_says_that_the_source_lacks_a_bound_version(with_gap, number):
    with_gap.theirs.deploy(line(fill(number)))

    report = with_gap.run("check", "--form-versions", "check=1,3,4")

    assert len(list_warnings(report, "has no version 2 of the form")) == 1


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

    report = engines.run("check")
    engines.move()

    assert len(list_warnings(report, "The source's becomes the latest")) == 1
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


def test_a_number_that_the_source_lacks_is_refused(with_gap):
    with_gap.theirs.deploy(line(fill("2")))
    with_gap.theirs.start("process")

    (problem,) = with_gap.run("check", "--form-versions", "check=1-3", code=6)["problems"]

    assert "has no version 2" in problem


@pytest.mark.parametrize("number", ["${'2'}", "${'3'}"])
def test_counted_numbers_are_not_suggested_once_a_gap_shows(with_gap, number):
    with_gap.theirs.deploy(line(fill(number)))
    with_gap.theirs.start("process")

    (problem,) = with_gap.run("check", code=6)["problems"]

    assert "have a gap" in problem
    assert "check=1-3" not in problem


LATEST = node("userTask", "fill", c_formRef="check", c_formRefBinding="latest")


def test_a_binding_that_is_added_after_a_first_import_finds_its_form(with_gap):
    with_gap.theirs.deploy(line(LATEST, process_id="other"))
    with_gap.move("--process", "other")
    with_gap.run("finish")
    with_gap.theirs.deploy(line(fill("3")))
    with_gap.theirs.start("process")

    with_gap.move("--process", "process")

    assert show_form(with_gap.ours) == "c"
    assert show_form(with_gap.ours, "other") == "d"


def test_a_later_import_leaves_the_numbers_of_an_earlier_one_alone(engines):
    first = engines.theirs.deploy_files(form("a"))
    engines.theirs.deploy(line(fill("1")))
    engines.move("--form-versions", "check=1")
    engines.run("finish")
    # The source uses the number of its latest version again once that is deleted.
    result_of(engines.theirs.send("DELETE", f"deployment/{first['id']}"))
    engines.theirs.deploy_files(form("b"))
    engines.theirs.deploy(line(fill("1"), process_id="other"))

    engines.move("--process", "other", "--form-versions", "check=1")

    assert show_form(engines.ours) == "a"
    assert show_form(engines.ours, "other") == "b"


def list_latest_forms(api):
    versions = api.get(api.url.replace("engine-rest", "view/v1/resources"), kind="form", versions="latest")
    return [it["resource_key"] for it in versions["items"]]


@pytest.fixture
def with_edit(engines):
    """One application has moved, and its form was edited in the cluster. The other goes on deploying that form."""
    engines.theirs.deploy_files(form("a") | {"a.bpmn": line(LATEST)})
    engines.move("--process", "process")
    engines.run("finish")
    engines.ours.deploy_files(form("edited"))
    for title in "aab":
        engines.theirs.deploy_files(form(title) | {"a.bpmn": line(fill("4"), process_id="other")})
    engines.theirs.start("other")
    return engines


def test_a_later_import_keeps_a_form_that_was_edited_in_the_cluster(with_edit):
    with_edit.move("--process", "other")

    assert show_form(with_edit.ours) == "edited"
    assert show_form(with_edit.ours, "other") == "b"


def test_the_list_of_versions_has_that_form_as_the_latest(with_edit):
    (edited,) = list_latest_forms(with_edit.ours)

    with_edit.move("--process", "other")

    assert list_latest_forms(with_edit.ours) == [edited]


def test_deleting_that_form_makes_the_sources_the_latest(with_edit):
    (edited,) = list_latest_forms(with_edit.ours)
    with_edit.move("--process", "other")

    result_of(with_edit.ours.send("POST", with_edit.ours.url.replace("engine-rest", f"v2/resources/{edited}/deletion")))

    assert show_form(with_edit.ours) == "b"


def test_an_earlier_imports_process_finds_the_versions_that_a_later_one_brings(engines):
    engines.theirs.deploy_files(form("a") | {"a.bpmn": line(fill("2"))})
    engines.move("--form-versions", "check=1")
    engines.run("finish")
    engines.ours.deploy_files(form("edited"))
    engines.theirs.deploy_files(form("b"))

    engines.move("--form-versions", "check=1-2")

    assert show_form(engines.ours) == "b"


def test_a_number_never_selects_another_version_of_the_source(with_gap):
    with_gap.theirs.deploy(line(fill("2")))
    with_gap.ours.deploy_files(form("x"))

    with_gap.move("--form-versions", "check=1,3,4")

    assert show_form(with_gap.ours) is None


def test_that_form_also_stays_the_latest_while_the_import_is_open(with_edit):
    with_edit.run("stage", "--process", "other")

    assert show_form(with_edit.ours) == "edited"


def test_an_abort_leaves_the_versions_of_that_form_as_they_were(with_edit):
    before = with_edit.ours.ids("deployment")
    with_edit.run("stage", "--process", "other")

    with_edit.run("abort")

    assert with_edit.ours.ids("deployment") == before
    assert show_form(with_edit.ours) == "edited"


def test_a_commit_stops_if_a_new_binding_disproves_the_staged_numbers(with_gap):
    with_gap.theirs.deploy(line(WAIT, process_id="other"))
    with_gap.run("stage")
    with_gap.theirs.deploy(line(fill("3")))
    with_gap.theirs.start("process")

    (problem,) = with_gap.run("commit", code=6)["problems"]

    assert "with other numbers than a process needs" in problem


def test_an_instance_whose_tasks_the_source_cannot_list_is_refused_by_name(with_gap):
    with_gap.theirs.deploy(line(fill("${wanted}")))
    with_gap.theirs.start("process", variables=values(wanted="3"))
    broken = with_gap.theirs.start("process", variables=values(wanted=3))

    report = with_gap.run("check", "--form-versions", "check=1,3,4", code=6)

    (refused,) = report["refused"]
    assert refused["id"] == broken
    assert "store that value as a String" in refused["reason"]
    assert report["instance_count"] == 1


def test_a_commit_that_needs_numbers_advises_to_stage_anew(with_gap):
    with_gap.theirs.deploy(line(WAIT))
    with_gap.run("stage")
    with_gap.theirs.deploy(line(fill("3")))

    (problem,) = with_gap.run("commit", code=6)["problems"]

    assert "`flowctl import abort`, and then give the option to `flowctl import stage`" in problem


@pytest.mark.parametrize(
    ("in_cluster", "in_source", "effects", "latest"),
    [
        ("ax", "aaa", ["It stays the latest"], "x"),
        ("abc", "xb", ["It stays the latest"], "c"),
        ("ax", "a", ["It stays the latest"], "x"),
        ("abc", "bcb", ["It stays the latest"], "c"),
        ("ab", "ab", [], "b"),
        ("", "ab", [], "b"),
    ],
)
def test_the_dry_run_says_which_form_will_be_the_latest(engines, in_cluster, in_source, effects, latest, form_id):
    for api, titles in ((engines.ours, in_cluster), (engines.theirs, in_source)):
        for title in titles:
            api.deploy_files(form(title, form_id))
    link = {"c_formRef": form_id, "c_formRefBinding": "latest"}
    engines.theirs.deploy(line(node("userTask", "fill", **link)))

    warnings = engines.run("check")["warnings"]
    engines.move()

    assert [it["message"].split(". ")[1] for it in warnings if "differs" in it["message"]] == effects
    assert show_form(engines.ours) == latest


def test_the_dry_run_names_a_form_that_the_cluster_cannot_read(engines):
    engines.theirs.deploy_files(form(float("nan")) | {"a.bpmn": line(WAIT)})

    warnings = engines.run("check")["warnings"]

    assert [it["examples"] for it in warnings if "no valid form" in it["message"]] == [["a.form"]]
