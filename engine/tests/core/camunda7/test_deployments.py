"""Which files are read as Camunda 7, and what is refused or warned about."""

import pytest
from flowplane_engine.core.rejections import CommandRejected
from flowplane_engine.languages.bpmn.dialects import READ_AS_CAMUNDA8, DialectChoice
from flowplane_engine.previews.preview import Previewer
from tests.core.camunda7.build import Camunda7, decisions, external, flow, line, listener, node, parameters, table, tag
from tests.core.scenario import Scenario
from tests.languages.bpmn import build as camunda8

REVIEW = line(node("userTask", "review", c_assignee="ada"))
SCRIPT = tag("c:script", "1", scriptFormat="groovy")
REFUSED = {
    "calls a bean": node("serviceTask", "it", c_expression="${mailer.send(execution)}"),
    "runs the Java code 'a.B'": external("it", tag("c:executionListener", event="end", **{"class": "a.B"})),
    "a script in a listener": external("it", tag("c:executionListener", SCRIPT, event="end")),
    "a script in an input parameter": external("it", parameters({"x": tag("c:list", SCRIPT)})),
    "let a worker call the service": node("serviceTask", "it", tag("c:connector")),
    "use a subprocess": node("transaction", "it", node("startEvent", "inner")),
    "CMMN": node("callActivity", "it", c_caseRef="claim"),
    "write one in decisionRefVersion": node(
        "businessRuleTask", "it", c_decisionRef="d", c_decisionRefBinding="version", c_decisionRefVersion="1.0"
    ),
    "has no version's number": node("callActivity", "it", calledElement="p", c_calledElementBinding="version"),
    "camunda:novelty": external("it", c_novelty="1"),
    "camunda:assignee": external("it", c_assignee="ada"),
    "camunda:formData where": external("it", tag("c:formData", tag("c:formField", id="a", type="long"))),
    "listener for 'timeout'": node("userTask", "it", listener("timeout", "1", "task")),
    "removeVariable": external("it", listener("end", "execution.removeVariable('x')")),
    "from 0 to 100": node("userTask", "it", c_priority="500"),
    "give it a named message": node("receiveTask", "it"),
    "32 bits": external("it", c_taskPriority="9999999999"),
    "outside an error definition": external("it", parameters({}, {"x": "${externalTask.errorMessage}"})),
    "decisionResult": node("businessRuleTask", "it", parameters({}, {"x": "${decisionResult}"}), c_decisionRef="d"),
}


def report(files):
    previewer = Previewer(files, DialectChoice.CAMUNDA7)
    previewer.read(())
    return previewer.result["files"]


@pytest.mark.parametrize("text", REFUSED)
def test_what_cannot_run_is_refused_with_its_elements_name(text):
    (file,) = report({"a.bpmn": line(REFUSED[text].replace('id="it"', 'id="it" name="Do it"'))})
    (error,) = file["errors"]
    assert error["element_id"] == "it"
    assert "'Do it'" in error["message"]
    assert text in error["message"]


@pytest.mark.parametrize(
    "condition", [tag("conditionExpression", "x", language="groovy"), tag("conditionExpression", "x")]
)
def test_a_condition_must_be_juel(condition):
    (file,) = report({"a.bpmn": line(beside=flow("start", "a", condition) + external("a"))})
    assert [error["element_id"] for error in file["errors"]] == ["start-a"]


def test_a_refused_file_still_names_the_workers_that_it_needs():
    delegate = node("serviceTask", "charge", c_class="a.Charge")
    (file,) = report({"a.bpmn": line(delegate, REFUSED["calls a bean"])})
    assert [error["element_id"] for error in file["errors"]] == ["it"]
    assert [(warning["element_id"], warning["code"]) for warning in file["warnings"]] == [("charge", "NEEDS_WORKER")]


def test_a_task_with_a_loop_marker_runs_once_with_a_warning():
    marker = tag("standardLoopCharacteristics", tag("loopCondition", "${true}"))
    scenario = Camunda7(line(external("a", marker), external("b")))
    (warning,) = scenario.deployed[0].warnings
    assert warning[:2] == ("a", "IGNORED_SETTING")
    scenario.start()
    scenario.complete("a")
    assert scenario.jobs() == ["b"]


def test_all_problems_of_all_files_are_reported_at_once():
    many = line(*(node("serviceTask", f"task{number}", tag("c:connector")) for number in range(60)))
    files = {"a.bpmn": many, "b.bpmn": many} | {f"{number}.cmmn": b"<definitions/>" for number in range(98)}
    assert [len(file["errors"]) for file in report(files)] == [60, 60] + [1] * 98
    scenario = Scenario()
    with pytest.raises(CommandRejected) as refusal:
        scenario.do(scenario.engine.deploy, list(files.items()), choice=DialectChoice.DETECT)
    assert (refusal.value.message.count("connector"), refusal.value.message.count("CMMN")) == (120, 98)
    assert not scenario.log


@pytest.mark.parametrize("product", [b"camunda", b"operaton", b"cibseven"])
def test_a_file_that_was_refused_before_needs_no_dialect(product):
    scenario = Scenario(line(external("charge")).replace(b"camunda", product))
    scenario.start()
    assert (scenario.jobs(), scenario.engine.state.format) == (["charge"], 6)


def test_a_file_that_deployed_before_keeps_its_meaning_until_a_dialect_is_named():
    scenario = Camunda7(camunda8.process(camunda8.start(), camunda8.service_task("a", "a")))
    (before,) = scenario.deploy(REVIEW, choice=DialectChoice.IF_REFUSED)
    assert before.warnings[0].message == READ_AS_CAMUNDA8
    assert scenario.engine.state.format < 6
    (after,) = scenario.deploy(REVIEW, choice=DialectChoice.DETECT)
    assert (after.is_new, after.warnings, scenario.deploy(REVIEW)[0].is_new) == (True, [], False)
    scenario.restore_from_snapshot()
    scenario.start(version=2)
    scenario.start(version=3)
    assert [b"ada" in job.headers for job in scenario.all_jobs()] == [False, True]


def test_a_decision_keeps_its_dialect_and_may_use_juel():
    file = decisions(table("d", "x", {"a": "string"}, [("-", "x + 1")]))
    scenario = Camunda7(file.replace(b"<outputEntry>", b'<outputEntry expressionLanguage="juel">'))
    scenario.deploy(file, choice=DialectChoice.DETECT)
    scenario.restore_from_snapshot()
    keys = scenario.engine.state.resources.decisions
    assert [scenario.engine.evaluate_decision("", key, b'{"x": 1}')[1].result for key in keys] == ["2", 2]


def test_all_nodes_must_read_the_dialect():
    with pytest.raises(CommandRejected, match=r"Models of Camunda 7 need release 1\.8\.0"):
        Scenario().engine.deploy([("a.bpmn", line(external("a")))], 5)


def test_settings_without_effect_get_one_warning_for_each_reason():
    file = line(external("a", c_asyncBefore="true"), external("b", c_asyncAfter="true"), c_historyTimeToLive="5")
    history, flags = Camunda7(file).deployed[0].warnings
    assert "historyTimeToLive without effect" in history.message
    assert "asyncBefore, asyncAfter without effect" in flags.message


def test_a_name_that_may_be_a_bean_gets_one_warning():
    first = external(
        "a", parameters({"url": "${settings.url}", "id": "${execution.businessKey}"}, {"order": "${plain}"})
    )
    second = external("b", parameters({"port": "${settings.get('port')}", "total": "${order.total}"}))
    (warning,) = [it for it in Camunda7(line(first, second)).deployed[0].warnings if it.code == "POSSIBLE_BEAN"]
    assert warning.element_id == "a"
    assert "'settings'" in warning.message


@pytest.mark.parametrize(("prefix", "choice"), [(b"camunda", ""), (b"camunda", "detect"), (b"activiti", "camunda7")])
def test_the_namespace_of_early_modellers_is_read(prefix, choice):
    file = line(external("charge")).replace(b"camunda.org/schema/1.0", b"activiti.org")
    file = file.replace(b"xmlns:c", b"xmlns:" + prefix).replace(b" c:", b" %b:" % prefix)
    scenario = Camunda7(REVIEW)
    scenario.deploy(file, choice=DialectChoice(choice))
    scenario.restore_from_snapshot()
    scenario.start()
    assert scenario.jobs() == ["charge"]


def test_files_that_share_their_id_get_new_versions_only_if_they_change():
    first, second, changed = (decisions(table(it[0], "x", {"a": "long"}, [("-", it[1])])) for it in ("a1", "b1", "a2"))
    scenario = Camunda7(first, second)

    deployed = scenario.deploy(first, second) + scenario.deploy(changed, second)

    versions = [(it.model.decisions[0].id, it.model.decisions[0].version) for it in deployed]
    assert versions == [("a", 1), ("b", 1), ("a", 2), ("b", 1)]


@pytest.mark.parametrize(
    "file",
    [
        line(node("endEvent", "end", tag("errorEventDefinition", errorRef="UNDECLARED"))),
        line(node("intermediateCatchEvent", "wait", tag("timerEventDefinition", tag("timeDuration", "R3/PT1H")))),
        decisions(table("d", "x", {"a": "long"}, [("x > 1", "1")])).replace(
            b" id", b' expressionLanguage="juel" id', 1
        ),
    ],
    ids=["error", "timer", "decision"],
)
def test_what_release_1_8_would_misread_needs_all_nodes_upgraded(file):
    with pytest.raises(CommandRejected, match=r"need release 1\.9\.0"):
        Scenario().engine.deploy([("file", file)], 6, choice=DialectChoice.CAMUNDA7)


@pytest.mark.parametrize(
    ("language", "script", "expected"),
    [
        ("groovy", "return total > 5;", "${total > 5}"),
        ("JavaScript", "state !== 'a===b'", "${state != 'a===b'}"),
        ("groovy", 'execution.getVariable("ok") == true', '${execution.getVariable("ok") == true}'),
        ("groovy", 'name == "$other"', ""),
        ("groovy", "name == 'a' + other", ""),
        ("groovy", "state == Status.OPEN", ""),
        ("groovy", "def a = 1; a", ""),
        ("groovy", "execution.setVariable('a', 1)", ""),
        ("javascript", "items.length > 0", ""),
        ("javascript", "a === undefined", ""),
        ("python", "ok == True", ""),
        ("groovy", "", ""),
    ],
)
def test_the_report_suggests_an_expression_for_a_simple_script(language, script, expected):
    condition = tag("conditionExpression", script, language=language)

    (file,) = report({"a.bpmn": line(beside=flow("start", "a", condition) + external("a"))})

    (error,) = file["errors"]
    assert error["message"].partition("Try ")[2].partition(", and test it")[0] == expected


@pytest.mark.parametrize(
    ("holder", "script"),
    [
        (tag("c:taskListener", "{}", event="create"), "task.setAssignee(owner)"),
        (tag("c:executionListener", "{}", event="end"), "execution.setVariable('a', 1)"),
        (parameters({"x": "{}"}), "total * 2"),
    ],
)
def test_listeners_and_parameters_get_suggestions_too(holder, script):
    task = node("userTask", "it", holder.format(tag("c:script", script, scriptFormat="javascript")))

    (file,) = report({"a.bpmn": line(task)})

    assert f"Try ${{{script}}}" in file["errors"][0]["message"]


def test_the_report_only_warns_of_what_engine_rest_stores():
    sketch = REVIEW.replace(b'isExecutable="true"', b'isExecutable="false"')
    previewer = Previewer({"sketch.bpmn": sketch, "unnamed.form": b"{}"}, DialectChoice.CAMUNDA7)
    previewer.read(())

    previewer.check_separately(Scenario().engine)

    assert previewer.result["is_valid"]
    assert [file["warnings"][0]["code"] for file in previewer.result["files"]] == ["NOT_EXECUTABLE", "INVALID_FORM"]


ROLE = tag("potentialOwner", tag("resourceAssignmentExpression", tag("formalExpression", "sales")))
ERROR_DEFINITION = tag("c:errorEventDefinition", errorRef="error", expression="${true}")


@pytest.mark.parametrize(
    "element", [node("userTask", "it", ROLE), external("it", ERROR_DEFINITION)], ids=["role", "error"]
)
def test_roles_and_error_definitions_need_the_release_that_reads_them(element):
    scenario = Camunda7(line(external("a")))

    with pytest.raises(CommandRejected, match=r"tasks need release 1\.9\.0"):
        scenario.do(scenario.engine.deploy, [("a.bpmn", line(element))], max_format=6, choice=DialectChoice.CAMUNDA7)


def test_candidates_with_both_kinds_of_expressions_need_the_release_that_reads_them():
    scenario = Camunda7(line(external("a")))
    file = line(node("userTask", "it", c_candidateGroups="${a},#{a}"))

    with pytest.raises(CommandRejected, match=r"Candidates .* need release 1\.9\.0"):
        scenario.do(scenario.engine.deploy, [("a.bpmn", file)], max_format=6, choice=DialectChoice.CAMUNDA7)


def test_typed_variables_need_the_release_that_reads_them():
    scenario = Camunda7(line(external("a")))
    file = line(external("it", parameters({"copy": "${execution.getVariableTyped('scan')}"})))

    with pytest.raises(CommandRejected, match=r"getVariableTyped need release 1\.10\.0"):
        scenario.do(scenario.engine.deploy, [("a.bpmn", file)], max_format=7, choice=DialectChoice.CAMUNDA7)


IGNORED = {
    "an empty role": node("userTask", "it", tag("humanPerformer")),
    "the role of a service task": external("it", ROLE),
    "an empty error definition": external("it", tag("c:errorEventDefinition", errorRef="error")),
    "the error definition of an expression": node("serviceTask", "it", ERROR_DEFINITION, c_expression="${1}"),
}


@pytest.mark.parametrize("case", IGNORED)
def test_what_camunda_7_ignores_gets_a_warning(case):
    (deployed,) = Camunda7(line(IGNORED[case])).deployed

    assert [warning[:2] for warning in deployed.warnings] == [("it", "IGNORED_SETTING")]
