"""A preview changes nothing, and says what the deployment and the migrations then do."""

import json
from contextlib import suppress

import pytest
from flowplane_engine.core.rejections import CommandRejected
from flowplane_engine.core.state.formats import LATEST_FORMAT
from flowplane_engine.previews.instances import MigrationCheck
from flowplane_engine.previews.preview import Previewer
from tests.core.paging import Stores, page_out
from tests.core.scenario import Scenario
from tests.core.versions import child, deploy, form, name_files, rule
from tests.languages.bpmn import build as b


def preview(scenario, *files, max_format=LATEST_FORMAT):
    engine = scenario.engine
    before = engine.snapshot(), set(engine.state.instances)
    previewer = Previewer({f"{number}{name}": it for number, (name, it) in enumerate(name_files(*files))})
    previewer.read(())
    previewer.plan(engine, max_format)
    list(MigrationCheck(engine, previewer.targets).run())
    previewer.compare()
    assert (engine.snapshot(), set(engine.state.instances)) == before
    assert not engine.events
    return previewer.result


def models(result):
    return [it for file in result["files"] for it in file["models"]]


def changes(before, after):
    deploy(scenario := Scenario(), before)
    (model,) = models(preview(scenario, after))
    assert (model["latest_version"], model["version"], model["has_more_changes"]) == (1, 2, False)
    return {
        f"{it['change']} {it['name']}": [tuple(found.values()) for found in it["properties"]]
        for it in model["changes"]
        if it["kind"] != "sequence flow"
    }


def caller(binding):
    return b.process(b.start(), b.call("call", "child")).replace(b"processId=", f"{binding} processId=".encode())


def table(*rules, label="Amount"):
    rows = "".join(
        f'<rule id="{it}"><inputEntry><text>{test}</text></inputEntry><outputEntry><text>1</text></outputEntry></rule>'
        for it, test in rules
    )
    return f"""<definitions xmlns="https://www.omg.org/spec/DMN/20191111/MODEL/" id="file"><decision id="fee">
        <decisionTable><input id="in" label="{label}"><inputExpression><text>amount</text></inputExpression></input>
        <output name="fee"/>{rows}</decisionTable></decision></definitions>""".encode()


def test_changes_of_a_process_name_the_element_and_the_property():
    before = b.process(b.start(), b.service_task("pay"), b.catch("wait", b.message("paid", "=a")), b.task("x"), b.end())
    steps = b.service_task("pay", "charge"), b.catch("wait", b.message("paid", "=b")), b.task("y")
    assert changes(before, b.process(b.start(), *steps, b.end(event=b.terminate()))) == {
        "removed x": [],
        "changed pay": [("task definition: type", "pay", "charge")],
        "changed wait": [("message: subscription: correlation key", "=a", "=b")],
        "added y": [],
        "changed end": [("terminate event definition", None, "yes")],
    }
    assert changes(before, before.decode().replace("><", ">\r\n<").encode("utf-16")) == {}


def test_a_long_value_shows_where_it_differs():
    files = (b.process(b.start(), b.service_task("pay", "x" * 500 + it)) for it in "ab")
    assert changes(*files) == {"changed pay": [("task definition: type", f"…{'x' * 40}a", f"…{'x' * 40}b")]}


def test_changes_of_a_table_name_rules_cells_and_their_order():
    assert changes(table(("a", 1), ("b", 2), ("c", 3)), table(("d", 4), ("b", 5), ("a", 1), label="Sum")) == {
        "removed 3 in fee": [("Amount", "3", None), ("fee", "1", None)],
        "changed fee": [("order of rules", "1, 2", "2, 1")],
        "changed Sum in fee": [("label", "Amount", "Sum")],
        "added 1 in fee": [("Sum", None, "4"), ("fee", None, "1")],
        "changed 2 in fee": [("Sum", "2", "5")],
    }


def test_changes_of_a_form_name_its_fields_at_any_depth():
    def make(*fields):
        return json.dumps({"id": "form", "components": [{"id": "group", "components": fields}]}).encode()

    after = make({"key": "zip", "validate": {"required": True}}, {"label": "\ud800", "components": [1]})
    assert changes(make({"key": "zip"}, {"key": "fax"}), after) == {
        "removed fax": [],
        "changed zip": [("validate: required", None, "true")],
        "added ?": [],
    }


@pytest.mark.parametrize(
    ("file", "element_id"),
    [
        (b.process(b.start(), b.service_task("pay", "=1 +")), "pay"),
        (b.process(b.start(event=b.message("=unknown"))), "start"),
        (caller('bindingType="deployment"'), "call"),
    ],
    ids=["file", "start event", "binding"],
)
def test_an_error_is_that_of_the_deployment_and_has_its_element_and_a_diagram(file, element_id):
    result = preview(scenario := Scenario(), file, b"{")

    (error,), (of_form,) = (it["errors"] for it in result["files"])
    assert (result["is_valid"], error["element_id"], of_form["element_id"]) == (False, element_id, "")
    assert element_id in [it.id for it in models(result)[0]["diagram"]["shapes"]]
    with pytest.raises(CommandRejected) as refusal:
        deploy(scenario, file)
    assert error["message"] in refusal.value.message


def test_errors_of_the_whole_deployment():
    assert "same id" in preview(Scenario(), child("a"), child("b"))["errors"][0]
    assert "after the upgrade" in preview(Scenario(), rule("a"), max_format=1)["errors"][0]


def test_what_a_model_would_not_find_or_would_replace_is_a_warning():
    def warned(*files):
        return [it["element_id"] for it in preview(scenario, *files)["files"][0]["warnings"]]

    decide = b.extension(b.tag("zeebe:calledDecision", decisionId="rule", resultVariable="result"))
    steps = b.user_task("ask", True, form={"formId": "form"}), b.element("businessRuleTask", "decide", content=decide)
    scenario, file = Scenario(), b.process(b.start(), b.call("call", "child"), b.call("any", "=name"), *steps)
    assert warned(file) == ["call", "ask", "decide"]
    deploy(scenario, child("a"), rule("a"))
    assert warned(file, form("a")) == []
    tagged = caller('bindingType="versionTag" versionTag="2"')
    assert (warned(tagged), warned(tagged, child("b", "2"))) == (["call"], [])
    assert warned(rule("a", file_id="other")) == ["rule"]


def test_versions_are_those_of_the_deployment():
    scenario, bound = Scenario(), caller('bindingType="deployment"')
    deploy(scenario, bound, child("a"), form("a"))
    files = bound, child("b"), form("a"), rule("a")

    announced = [it["version"] for it in models(preview(scenario, *files))]

    assert announced == [it.version for it in deploy(scenario, *files)] == [2, 2, 1, 1]


@pytest.mark.parametrize("make", [child, rule, form])
def test_a_preview_holds_until_another_version_arrives_and_a_repeat_does_nothing(make):
    def confirm(name, shown):
        return scenario.do(scenario.engine.deploy, name_files(make(name)), preview_id=shown["preview_id"])[0].is_new

    scenario = Scenario()
    first, second = (preview(scenario, make(it)) for it in "ab")
    deploy(scenario, b.process(b.start()))
    with pytest.raises(CommandRejected, match="Since the preview"):
        confirm("b", first)
    assert [confirm("a", first), confirm("a", first)] == [True, False]
    with pytest.raises(CommandRejected, match="Since the preview"):
        confirm("b", second)


@pytest.mark.parametrize("is_paged", [False, True])
def test_as_many_instances_migrate_as_announced(tmp_path, is_paged):
    def make(second, *more):
        return b.process(b.start(), b.service_task("pay"), b.service_task(second), *more, process_id="child")

    scenario = Scenario(make("ship"), caller(""), checks_each_command=False)
    for variables in ({}, {}, {}, {"order": "a"}):
        scenario.start(variables, "child")
    scenario.start({"order": "b"})
    scenario.complete("pay")
    keys = [job.owner.process_instance.key for job in scenario.all_jobs()]
    file = make("send", [b.boundary("stop", "pay", b.message("stop", "=order"))])
    with Stores(tmp_path) as stores:
        if is_paged:
            page_out(stores.attach(scenario.engine).state)

        found = models(preview(scenario, file))[0]["migration"]

        assert (found["checked_count"], found["migratable_count"]) == (5, 2)
        assert [it["count"] for it in found["obstacles"]] == [1, 2]
        (target,) = deploy(scenario, file)
        for obstacle in found["obstacles"]:
            with pytest.raises(CommandRejected) as refusal:
                scenario.do(scenario.engine.migrate_instance, int(obstacle["instance_key"]), target.key, {})
            assert refusal.value.message == obstacle["reason"]
        for key in keys:
            with suppress(CommandRejected):
                scenario.do(scenario.engine.migrate_instance, key, target.key, {})
        left = models(preview(scenario, file))[0]["migration"]
        assert (left["checked_count"], left["migratable_count"]) == (3, 0)
