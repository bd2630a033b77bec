"""A replay says what recorded instances would do with other files, and says so when it cannot know."""

import json

import pytest
from flowplane_engine.core.commands.external_tasks import ExternalAction, ExternalWork
from flowplane_engine.core.records.requests import ClusterVariable
from flowplane_engine.languages.bpmn.assignments import ATTRIBUTE_NAMES
from flowplane_engine.languages.bpmn.dialects import DialectChoice
from flowplane_engine.languages.juel.methods import METHODS
from flowplane_engine.view.history.projection import Projection
from flowplane_engine.view.history.tables.migrations import migrate
from tests.core.camunda7 import build as camunda7
from tests.languages.bpmn.build import (
    boundary,
    call,
    catch,
    end,
    error,
    exclusive,
    flow,
    loop,
    message,
    process,
    receive_task,
    script_task,
    service_task,
    start,
    task,
    timer,
    user_task,
    when,
)
from tests.languages.dmn.build import DISCOUNT, decision_task
from tests.view.connectors.parts import webhook
from tests.view.playing.claims import claim
from tests.view.playing.scenario import PlayScenario

SCORES = (10, 71, 80, 85, 86, 99)


def finish(scenario, **results):
    """Complete every job, each after a second."""
    while jobs := scenario.jobs():
        scenario.wait(1)
        scenario.complete(jobs[0], results.get(jobs[0]))


def record(*files, scores=SCORES, process_id="process", **variables):
    scenario = PlayScenario(*files)
    scenario.started = []
    for score in scores:
        scenario.started.append(scenario.start({"total": score, **variables}, process_id, business_id=f"C-{score}"))
        finish(scenario, score={"score": score, "rating": 100 - score})
    return scenario


def verdicts(scenario, *files, **body):
    predictions = scenario.predict(*files, **body)
    return [predictions[key].verdict for key in sorted(predictions)]


def only(scenario, *files, **body):
    (prediction,) = scenario.predict(*files, **body).values()
    return prediction


def test_a_changed_threshold_reroutes_the_instances_between_both_values():
    scenario = record(claim())
    before = scenario.engine.snapshot(), scenario.database.total_changes

    replay = scenario.replay(claim("=risk > 85"))

    assert replay["summary"] == '3 of 6 would take another path at "Check risk".'
    assert [replay[f"{it}_count"] for it in ("same_path", "other_path", "new_incident", "cannot_tell")] == [3, 3, 0, 0]
    (finding,) = replay["findings"]
    assert (finding["element_id"], finding["next_element_id"]) == ("check", "merge")
    assert [it["business_key"] for it in finding["samples"]] == ["C-85", "C-80", "C-71"]
    assert (scenario.engine.snapshot(), scenario.database.total_changes) == before


@pytest.mark.parametrize("last", [task("note"), service_task("pay")], ids=["at once", "before a job"])
def test_a_loop_that_ends_earlier_takes_another_path_at_its_gateway(last):
    def repeating(rounds):
        count = service_task("try", outputs={"total": "=total + 1"})
        again = ["again", when(f"=total < {rounds}"), "try"]
        return process(start(), count, exclusive("again", default="out"), flow("out"), last, end(), again)

    scenario = record(repeating(3), scores=(0, 1, 2))

    (finding,) = scenario.replay(repeating(1))["findings"]

    assert (finding["verdict"], finding["count"]) == ("other_path", 2)
    assert (finding["element_id"], finding["next_element_id"]) == ("again", last.id)


def test_the_same_choices_in_another_order_are_another_path():
    def alternating(first):
        count = script_task("count", "=total + 1", "total")
        left = [exclusive("side", default="other"), when(f"=total = {first}"), task("left"), exclusive("merge")]
        beside = ["side", flow("other"), task("right"), "merge"], ["again", when("=total < 2"), "count"]
        return process(start(), count, *left, exclusive("again", default="out"), flow("out"), end(), *beside)

    prediction = only(record(alternating(1), scores=(0,)), alternating(2))

    assert (prediction.verdict, prediction.element_id, prediction.next_element_id) == ("other_path", "side", "right")


def test_a_changed_mapping_gets_the_workers_whole_result_and_a_failing_one_is_a_new_incident():
    scenario = record(claim())
    by_rating = claim(first=service_task("score", outputs={"risk": "=rating"}))
    checked = claim(first=service_task("score", outputs={"risk": "=assert(score - 10, score < 86)"}))

    assert verdicts(scenario, by_rating) == ["other_path"] * 6
    summary = scenario.replay(checked)["summary"]
    assert summary == '2 of 6 would take another path at "Check risk", and 2 would get an incident at "score".'


def test_a_changed_decision_replays_the_instances_that_have_evaluated_it_in_a_called_process():
    called = claim("=result > 0", decision_task("rate", "discount"), "called")
    scenario = record(DISCOUNT, called, process(start(), call("claim", "called"), end()), scores=(50, 120, 200))
    scenario.do(scenario.engine.deploy, [("other.bpmn", process(start(), end(), process_id="other"))])
    scenario.start(process_id="other")

    replay = scenario.replay(DISCOUNT.replace(b"100", b"150"))

    assert (replay["instance_count"], replay["other_path_count"]) == (3, 1)
    assert [(it["process_id"], it["samples"][0]["instance_key"]) for it in replay["findings"]] == [
        ("called", str(scenario.started[1]))
    ]


def test_a_changed_rule_and_output_parameter_of_camunda_7_are_replayed_with_their_types():
    def make_files(limit, factor):
        table = camunda7.table(
            "risk", "points", {"high": "boolean"}, [[f"< {limit}", "false"], [f">= {limit}", "true"]]
        )
        outputs = camunda7.parameters(outputs={"points": f"${{score * {factor}}}", "day": "${since.getTime()}"})
        rule = {"c_decisionRef": "risk", "c_resultVariable": "high", "c_mapDecisionResult": "singleEntry"}
        model = camunda7.line(
            camunda7.external("score", outputs, camunda7.listener("end", "execution.setVariable('seen', true)")),
            camunda7.node("businessRuleTask", "rate", **rule),
            camunda7.node("exclusiveGateway", "check", default="check-paid"),
            beside=camunda7.node("endEvent", "paid")
            + camunda7.node("endEvent", "refused")
            + camunda7.flow("check", "paid")
            + camunda7.flow("check", "refused", condition="${high}"),
        )
        return camunda7.decisions(table), model

    scenario = PlayScenario()
    scenario.do(scenario.engine.deploy, list(zip("ab", make_files(70, 1), strict=True)), choice=DialectChoice.CAMUNDA7)
    for score in (30, 40, 80):
        scenario.start()
        scenario.wait(1)
        result = camunda7.typed({"score": score, "since": ("2030-01-01T00:00:00.000+0000", "Date")})
        scenario.do(scenario.engine.complete_job, scenario.all_jobs()[0].key, result)

    assert verdicts(scenario, make_files(90, 1)[0], dialect="camunda7") == ["same_path", "same_path", "other_path"]
    assert verdicts(scenario, make_files(70, 2)[1], dialect="camunda7") == ["same_path", "other_path", "same_path"]


def start_camunda7(model, business_id=""):
    scenario = PlayScenario()
    scenario.do(scenario.engine.deploy, [("model.bpmn", model)], choice=DialectChoice.CAMUNDA7)
    key = scenario.start(business_id=business_id)
    scenario.wait(1)
    return scenario, key


def choose_in_camunda7(condition, *steps):
    ends = camunda7.node("endEvent", "yes") + camunda7.node("endEvent", "no")
    flows = camunda7.flow("check", "no") + camunda7.flow("check", "yes", condition=condition)
    return camunda7.line(*steps, camunda7.node("exclusiveGateway", "check", default="check-no"), beside=ends + flows)


@pytest.mark.parametrize(
    ("changes", "read", "expected"),
    [
        ({"assignee": "ada"}, "task.assignee", "'ada'"),
        ({"assignee": ""}, "empty task.assignee", "true"),
        ({"priority": "80"}, "task.priority", "80"),
        ({"dueDate": "1970-01-01T00:00:01.000Z"}, "task.dueDate.getTime()", "1000"),
        ({"name": "Urgent"}, "task.name", "'Urgent'"),
    ],
    ids=["assigned", "released", "priority", "due date", "renamed"],
)
def test_a_listener_of_camunda_7_sees_a_task_as_people_have_left_it(changes, read, expected):
    note = camunda7.listener("complete", f"execution.setVariable('seen', {read})", "task")
    approve = camunda7.node("userTask", "approve", note, c_assignee="bob")
    scenario, _ = start_camunda7(choose_in_camunda7("${true}", approve))
    (open_task,) = scenario.all_jobs()
    scenario.do(scenario.engine.change_user_task, open_task.key, changes)
    scenario.wait(1)
    scenario.do(scenario.engine.complete_user_task, open_task.key)

    assert verdicts(scenario, choose_in_camunda7(f"${{seen == {expected}}}", approve)) == ["same_path"]
    assert verdicts(scenario, choose_in_camunda7(f"${{seen != {expected}}}", approve)) == ["other_path"]


TASK_CHANGES = {
    "assignee": "ada",
    "candidateGroups": '["sales"]',
    "candidateUsers": '["ada"]',
    "dueDate": "2030-01-01T00:00:00.000Z",
    "followUpDate": "2030-01-02T00:00:00.000Z",
    "priority": "80",
    "name": "Urgent",
    "description": "Call first.",
}
NO_CLIENT_CHANGES = {"creationDate", "formKey", "externalReference"}


@pytest.mark.parametrize("attribute", sorted(ATTRIBUTE_NAMES - NO_CLIENT_CHANGES))
def test_all_that_a_listener_can_read_of_a_changed_task_is_replayed(attribute):
    """A new attribute needs an entry above. A new getter is read without one."""
    getters = {name for (name, count), owners in METHODS.items() if "task" in owners and not count}
    getters -= {"getExecution", "getId", "getExecutionId", "getProcessInstanceId", "getProcessDefinitionId"}
    reads = [f"execution.setVariable('{name}', task.{name}())" for name in sorted(getters)]
    listeners = "".join(camunda7.listener("complete", it, "task") for it in reads)

    approve = camunda7.node("userTask", "approve", listeners)
    texts = "|".join(f"${{{name}}}" for name in sorted(getters))

    def run_task(*steps):
        scenario, _ = start_camunda7(camunda7.line(*steps))
        (open_task,) = scenario.all_jobs()
        scenario.do(scenario.engine.change_user_task, open_task.key, {attribute: TASK_CHANGES[attribute]})
        scenario.wait(1)
        scenario.do(scenario.engine.complete_user_task, open_task.key)
        return scenario

    really_run = run_task(approve, camunda7.external("after", camunda7.parameters(inputs={"seen": texts})))
    seen = json.loads(really_run.engine.job_variables(really_run.all_jobs()[0]))["seen"]
    recorded = run_task(camunda7.node("userTask", "approve"), camunda7.node("task", "after"))
    check = camunda7.parameters(inputs={"seen": texts}, outputs={"same": f"${{seen == '{seen}' ? 1 : missing}}"})

    prediction = only(recorded, camunda7.line(approve, camunda7.node("task", "after", check)), dialect="camunda7")

    assert (prediction.verdict, prediction.message) == ("same_path", "")


@pytest.mark.parametrize("variables", [b"{}", b'{"seen": true}'], ids=["alone", "beside others"])
def test_the_local_variables_of_an_external_task_are_replayed(variables):
    score = camunda7.external("score", camunda7.parameters(outputs={"risk": "${points}"}))
    scenario, _ = start_camunda7(choose_in_camunda7("${risk > 5}", score))
    (job,) = scenario.do(scenario.engine.activate_jobs, "score", 1, 60_000, "scorer")
    work = ExternalWork(ExternalAction.COMPLETE, "scorer", variables, local_variables=b'{"points": 7}')
    scenario.do(scenario.engine.work_on_external_task, job.key, work)

    assert verdicts(scenario, choose_in_camunda7("${risk > 6}", score)) == ["same_path"]
    assert verdicts(scenario, choose_in_camunda7("${risk > 7}", score)) == ["other_path"]
    assert verdicts(scenario, choose_in_camunda7("${points > 6}", score)) == ["new_incident"]


@pytest.mark.parametrize(
    ("value", "later", "read", "verdict"),
    [
        (("2030-01-01T00:00:00.000+0000", "Date"), "'never'", "since.getTime()", "same_path"),
        ("never", "dateTime().toDate()", "since.length()", "same_path"),
    ],
    ids=["was a date", "has become a date"],
)
def test_a_value_of_camunda_7_does_not_get_the_type_of_a_later_one(value, later, read, verdict):
    def replacing(*settings):
        replace = camunda7.node("task", "replace", camunda7.listener("end", f"execution.setVariable('since', {later})"))
        return camunda7.line(camunda7.external("score", *settings), replace)

    scenario, _ = start_camunda7(replacing())
    scenario.do(scenario.engine.complete_job, scenario.all_jobs()[0].key, camunda7.typed({"since": value}))

    assert verdicts(scenario, replacing(camunda7.parameters(outputs={"number": f"${{{read}}}"}))) == [verdict]


LONGS = "Object:java.util.ArrayList<java.lang.Long>"
STRINGS = "Object:java.util.ArrayList<java.lang.String>"
UUID = "123e4567-e89b-42d3-a456-426614174000"


def make_replacing(before="true", after="true"):
    """Return a model whose first worker sets variables that the second one replaces. Each check may fail."""

    def check(element_id, condition):
        return camunda7.node("task", element_id, camunda7.listener("end", f"({condition}) ? 1 : missing"))

    copy = camunda7.node("task", "copy", camunda7.parameters(outputs={"copied": "${id}"}))
    first = camunda7.external("first")
    return camunda7.line(first, copy, check("before", before), camunda7.external("second"), check("after", after))


def record_replacing(value, later):
    scenario, _ = start_camunda7(make_replacing())
    complete_replacing(scenario, value, later)
    return scenario


def complete_replacing(scenario, value, later):
    for variables in ({"id": value, "blocked": ([7], LONGS), "seven": (7, "Long")}, {"id": later}):
        scenario.do(scenario.engine.complete_job, scenario.all_jobs()[0].key, camunda7.typed(variables))
        scenario.wait(1)


@pytest.mark.parametrize(
    ("value", "later", "condition"),
    [
        ((7, "Long"), "none", "blocked.contains(id)"),
        (7, (8, "Long"), "!blocked.contains(id)"),
        (([7], LONGS), (["a"], STRINGS), "id.contains(seven)"),
        ((7, "Long"), "none", "blocked.contains(copied)"),
        ((7, "Long"), "none", "id == 7 and blocked.contains(id)"),
        ((7, "Long"), "none", "id == 7 and blocked.contains(execution.getVariable('id'))"),
        ((7, "Long"), "none", "blocked.contains(execution.getVariableTyped('id').value)"),
        ("open", ({"a": 1}, "Json"), "id.length() == 4"),
        ((UUID, "Object:java.util.UUID"), "none", f"!id.equals('{UUID}')"),
        ((7, "Object:java.math.BigDecimal"), "none", "id / 2 == 4"),
        ((0.1, "Object:java.math.BigDecimal"), 2.5, "id + id + id == id * 3 and id * 3 < 0.30000000000000004"),
    ],
)
def test_a_replaced_value_has_the_type_that_it_had(value, later, condition):
    scenario = record_replacing(value, later)

    assert verdicts(scenario, make_replacing(before=condition)) == ["same_path"]
    assert verdicts(scenario, make_replacing(before=f"!({condition})")) == ["new_incident"]


@pytest.mark.parametrize("is_read_again", [False, True])
@pytest.mark.parametrize("writer", ["before the upgrade", "after a rollback"])
def test_an_instance_that_lacks_its_changes_of_types_has_no_verdict(writer, is_read_again):
    # The type changes back, so that the last types do not reveal the missing changes.
    scenario = record_replacing((7, "Long"), "none")
    history = scenario.database
    if writer == "before the upgrade":
        history.execute("DELETE FROM migrations WHERE number = 105")
        migrate(history)
    else:
        history.execute("DELETE FROM type_changes WHERE name = 'id'")
        history.execute("UPDATE type_positions SET position = 1")
    if is_read_again:
        scenario.projection = Projection(history)
        scenario.wait(1)

    prediction = only(scenario, make_replacing(before="blocked.contains(id)"))

    assert (prediction.verdict, "earlier release" in prediction.message) == ("cannot_tell", True)


def test_an_instance_that_starts_after_the_upgrade_has_its_changes_of_types():
    scenario = record_replacing((7, "Long"), "none")
    scenario.database.execute("DELETE FROM migrations WHERE number = 105")
    migrate(scenario.database)
    scenario.projection = Projection(scenario.database)
    scenario.start()
    complete_replacing(scenario, (7, "Long"), "none")

    assert verdicts(scenario, make_replacing(before="blocked.contains(id)")) == ["cannot_tell", "same_path"]


@pytest.mark.parametrize(
    ("value", "later", "before", "after"),
    [
        ((7, "Long"), (8, "Long"), "id < 8 and id + 1 == 8 and copied == 7", "id == 8"),
        ((7, "Long"), 7, "execution.getVariable('id') == 7", "!blocked.contains(id)"),
        (1, (7, "Long"), "id == 1", "blocked.contains(id)"),
        (12.5, 99.5, "id > 12", "id == 99.5"),
        ("open", "paid", "id.startsWith('op')", "id == 'paid'"),
        (False, True, "!id", "id"),
        (([7], LONGS), (["a"], STRINGS), "seven == 7", "id.contains('a')"),
    ],
)
def test_a_replaced_value_has_a_verdict_where_its_type_does_not_matter(value, later, before, after):
    scenario = record_replacing(value, later)

    assert verdicts(scenario, make_replacing(before, after)) == ["same_path"]
    assert verdicts(scenario, make_replacing(f"!({before})", after)) == ["new_incident"]


def record_camunda7(model, business_id=""):
    """Return a scenario with one instance, whose job has given a score and which has then got a message."""
    scenario, key = start_camunda7(model, business_id)
    scenario.complete("score", {"score": 7, "owner": str(key)})
    scenario.wait(1)
    scenario.publish("paid", business_id or str(key))
    return scenario


def await_payment(order="${score}"):
    scored = camunda7.external("score", camunda7.parameters(outputs={"order": order}))
    return camunda7.line(scored, camunda7.node("receiveTask", "paid", messageRef="message"))


@pytest.mark.parametrize("business_id", ["", "C-1"], ids=["without a business key", "with one"])
def test_a_message_of_camunda_7_holds_while_the_variables_that_may_correlate_it_are_the_same(business_id):
    scenario = record_camunda7(await_payment(), business_id)

    assert verdicts(scenario, await_payment("${score + 0}")) == ["same_path"]
    prediction = only(scenario, await_payment("${score + 1}"))
    assert (prediction.verdict, prediction.element_id) == ("cannot_tell", "paid")


@pytest.mark.parametrize("key", ["execution.processInstanceId", "execution.getProcessInstanceId()", "execution.id"])
def test_a_path_by_the_instances_id_in_camunda_7_is_not_predicted(key):
    scenario = record_camunda7(await_payment(), "C-1")

    prediction = only(scenario, await_payment(f"${{owner == {key} ? score : unknown}}"))

    assert (prediction.verdict, "instance's key" in prediction.message) == ("cannot_tell", True)


def test_a_shorter_deadline_is_certain_and_a_longer_one_is_not_known_beyond_the_old_one():
    def waiting(duration):
        late = [boundary("late", "paid", timer(duration), name="Too late"), end("lapsed")]
        return process(start(), receive_task("paid", message("paid", "=1")), end(), late)

    scenario = PlayScenario(waiting("PT60S"))
    for seconds in (10, 40, 61):
        scenario.start()
        scenario.wait(seconds)
        scenario.publish("paid", "1")

    assert verdicts(scenario, waiting("PT30S")) == ["same_path", "other_path", "same_path"]
    assert verdicts(scenario, waiting("PT90S")) == ["same_path", "same_path", "cannot_tell"]
    assert verdicts(scenario, waiting("PT40S"))[1] == "cannot_tell"


def test_a_longer_pause_keeps_the_verdict_while_nothing_can_race():
    def pausing(duration, *beside):
        return process(start(), catch("rest", timer(duration)), service_task("pay"), end(), *beside)

    late = [boundary("late", "pay", timer("PT1H")), end("lapsed")]
    for beside, verdict in (((), "same_path"), ((late,), "cannot_tell")):
        scenario = PlayScenario(pausing("PT5S", *beside))
        scenario.start()
        scenario.wait(5)
        finish(scenario)
        assert verdicts(scenario, pausing("PT50S", *beside)) == [verdict]


@pytest.mark.parametrize(
    ("changed", "reason"),
    [
        (claim(first=service_task("score", "other-worker", outputs={"risk": "=score"})), "other variables"),
        (claim(first=service_task("score", inputs={"strict": "=true"}, outputs={"risk": "=score"})), "other variables"),
        (claim("=risk > 70 and random number() < 2"), "random"),
        (claim().replace(b'"start"', b'"begin"'), ""),
        (process(start(), exclusive("again"), task("spin"), "again"), "20,000 steps"),
    ],
    ids=["other job type", "other input", "chance", "other start", "endless"],
)
def test_what_the_history_cannot_know_gets_no_guess(changed, reason):
    scenario = record(claim(), scores=(80, 90))

    predictions = list(scenario.predict(changed).values())

    assert [it.verdict for it in predictions] == ["cannot_tell" if reason else "other_path"] * 2
    assert reason in predictions[0].message


def test_a_job_whose_own_inputs_differ_gets_no_verdict_even_if_nothing_reads_its_result():
    def paying(**options):
        return process(start(), service_task("pay", **options), end())

    scenario = record(paying(inputs={"amount": "=total"}), scores=(1,))

    assert verdicts(scenario, paying(inputs={"amount": "=total + 0"})) == ["same_path"]
    assert verdicts(scenario, paying(inputs={"amount": "=totl"})) == ["cannot_tell"]
    assert verdicts(scenario, paying(inputs={"amount": "=total"}, headers={"url": "x"})) == ["cannot_tell"]


def test_a_worker_that_sees_another_variable_may_set_one_that_a_later_choice_reads():
    def checking(factor, *last):
        return process(start(), script_task("sum", f"=total * {factor}", "sum"), service_task("check"), *last)

    choice = exclusive("ask", default="no"), when("=flag = true"), end("held"), ["ask", flow("no"), end()]

    for last, verdict in (((end(),), "same_path"), (choice, "cannot_tell")):
        assert verdicts(record(checking(1, *last), scores=(1,)), checking(100, *last)) == [verdict]


def test_another_form_or_start_trigger_gets_no_verdict():
    def asking(name="ordered", form="ask"):
        return process(start("ordered", message(name)), user_task("ask", True, form={"formId": form}), end())

    form = b'{"id": "ask", "components": []}'
    scenario = PlayScenario()
    scenario.do(scenario.engine.deploy, [("a.bpmn", asking()), ("b.form", form)])
    scenario.publish("ordered")
    scenario.wait(1)
    scenario.do(scenario.engine.complete_user_task, scenario.all_jobs()[0].key, b'{"approved": true}')

    assert verdicts(scenario, asking() + b" ", form) == ["same_path"]
    for files in ([asking(), form + b" "], [asking(form="other")], [asking("other")]):
        assert verdicts(scenario, *files) == ["cannot_tell"]


@pytest.mark.parametrize("changed", ["ordered", "paid"], ids=["start event", "intermediate event"])
@pytest.mark.parametrize("setting", ["resultExpression", "activationCondition"])
def test_a_webhook_with_other_settings_gets_no_verdict(changed, setting):
    def listening(**settings):
        first = start("ordered", message("ordered"), extensions=webhook("order", **settings.get("ordered", {})))
        second = catch("paid", message("paid", "=1"), extensions=webhook("payment", **settings.get("paid", {})))
        return process(first, second, end())

    scenario = PlayScenario(listening())
    scenario.publish("ordered")
    scenario.wait(1)
    scenario.publish("paid", "1")

    assert verdicts(scenario, listening() + b" ") == ["same_path"]
    prediction = only(scenario, listening(**{changed: {setting: "=request.body.order"}}))
    assert (prediction.verdict, prediction.element_id) == ("cannot_tell", changed)


def test_a_failure_with_variables_is_replayed_but_not_with_fewer_retries():
    def paying(retries):
        late = [boundary("late", "pay", timer("PT9S")), end("lapsed")]
        return process(start(), service_task("pay", retries=retries), end(), late)

    scenario = PlayScenario(paying(3))
    for seconds in (1, 9):
        scenario.start()
        scenario.do(scenario.engine.fail_job, scenario.take("pay")[0].key, 2, 0, "Down", b'{"error": 503}')
        scenario.wait(seconds)
        finish(scenario, pay={"error": None, "paid": True})

    assert verdicts(scenario, paying(3) + b" ") == ["same_path"] * 2
    assert verdicts(scenario, paying(1)) == ["cannot_tell"] * 2


def test_a_choice_by_a_uuid_gets_hardly_any_verdict():
    scenario = record(claim(), scores=range(40))

    assert verdicts(scenario, claim('=substring(uuid(), 1, 1) < "8"')).count("cannot_tell") > 30


def test_a_new_subscription_may_have_got_a_message_that_nobody_has_recorded():
    scenario = record(process(start(), service_task("pay"), end()), scores=(1,))
    stopped = [boundary("stop", "pay", message("stop", "=total")), end("stopped")]

    prediction = only(scenario, process(start(), service_task("pay"), end(), stopped))

    assert (prediction.verdict, prediction.element_id) == ("cannot_tell", "stop")


def test_an_instance_that_its_own_version_does_not_reproduce_gets_no_verdict():
    scenario = PlayScenario(claim("=risk > camunda.vars.env.limit"))
    scenario.do(scenario.engine.change_cluster_variable, ClusterVariable("limit", value=b"70"))
    for score in (80, 99):
        scenario.start()
        finish(scenario, score={"score": score})
    scenario.activate(scenario.start(), "pay")
    finish(scenario, score={"score": 99})
    scenario.start()
    scenario.do(scenario.engine.throw_error, scenario.all_jobs()[0].key, "UNKNOWN")
    scenario.resolve()
    finish(scenario, score={"score": 99})
    scenario.do(scenario.engine.change_cluster_variable, ClusterVariable("limit", value=b"90"))

    assert verdicts(scenario, claim()) == ["cannot_tell", "same_path", "cannot_tell", "cannot_tell"]


def test_repairs_retries_errors_and_cancellations_are_replayed_and_an_old_incident_is_not_new():
    declined = process(
        start(), service_task("pay"), end(), [boundary("no", "pay", error("NO"), outputs={"why": "=code"}), end("b")]
    )
    scenario = PlayScenario(claim())
    repaired = scenario.start()
    scenario.do(scenario.engine.fail_job, scenario.take("score")[0].key, 0, 0, "Down")
    scenario.wait(1)
    scenario.resolve()
    finish(scenario)
    scenario.wait(1)
    scenario.set(repaired, risk=99)
    scenario.resolve()
    finish(scenario)
    cancelled = scenario.start()
    finish(scenario)
    scenario.do(scenario.engine.cancel_instance, cancelled)

    assert verdicts(scenario, claim() + b" ") == ["same_path", "same_path"]
    assert verdicts(scenario, claim("=risk > 100")) == ["other_path", "same_path"]
    scenario = PlayScenario(declined)
    scenario.start()
    scenario.do(scenario.engine.throw_error, scenario.all_jobs()[0].key, "NO", "", b'{"code": 5}')
    assert verdicts(scenario, declined.replace(b"=code", b"=assert(code, code = 5)")) == ["same_path"]
    assert verdicts(scenario, declined.replace(b'"NO"', b'"OTHER"')) == ["new_incident"]


def test_long_values_items_times_and_uuids_are_no_obstacle():
    def packing(items):
        return process(
            start("ordered", message("ordered")),
            script_task("stamp", "=[now(), uuid()]", "stamp"),
            service_task("list"),
            service_task("pack", loop=loop(items, item="item", results="boxes", result="=item")),
            end(),
        )

    scenario = PlayScenario(packing("=items"))
    scenario.publish("ordered", "A-1", {"note": "n" * 100_000})
    finish(scenario, list={"items": ["i" * 200] * 4}, pack={"box": "b" * 500})

    assert verdicts(scenario, packing("=items[true]")) == ["same_path"]
    assert only(scenario, packing("=sublist(items, 1, 3)")).message == 'It would run "pack" less often.'


def test_a_gap_a_deleted_version_and_the_end_of_the_time_are_reported():
    scenario = PlayScenario(claim())
    scenario.is_following = False
    scenario.start()
    scenario.continue_from_snapshot()
    finish(scenario, score={"score": 1})
    assert "lacks a part" in only(scenario, claim("=true")).message

    scenario = record(claim(), scores=(80,))
    assert scenario.replay(claim("=true"), seconds=-1)["is_cut_short"]
    first = scenario.engine.state.latest["process"].key
    scenario.do(scenario.engine.deploy, [("model.bpmn", claim("=false"))])
    assert verdicts(scenario, claim("=true")) == ["same_path"]
    scenario.do(scenario.engine.delete_resource, first)
    assert "no longer deployed" in only(scenario, claim("=true")).message


def test_the_limit_takes_the_last_ended_and_invalid_or_unused_files_replay_nothing():
    scenario = record(claim())

    assert list(scenario.predict(claim("=true"), limit=2)) == scenario.started[:-3:-1]
    assert scenario.replay(claim("=1 +"))["errors"]
    assert scenario.replay(claim(process_id="new"))["summary"].startswith("No ended instance")


def test_a_path_by_the_business_id_is_predicted():
    scenario = record(claim(), scores=(10, 99))

    assert verdicts(scenario, claim('=camunda.processInstance.businessId = "C-10"')) == ["other_path"] * 2
    assert verdicts(scenario, claim('=camunda.processInstance.businessId = "C-99"')) == ["same_path"] * 2


@pytest.mark.parametrize("key", ["camunda.processInstance.key", 'get value(camunda, "processInstance").key'])
def test_a_path_by_the_instances_key_is_not_predicted(key):
    by_key = claim(f"=modulo({key}, 2) = 0")

    assert verdicts(record(claim()), by_key) == ["cannot_tell"] * 6
    assert verdicts(record(by_key), claim()) == ["cannot_tell"] * 6


@pytest.mark.parametrize(("at_start", "late"), [("", "C-1"), (" C-1", "")])
def test_a_path_by_a_late_or_trimmed_business_id_is_not_predicted(at_start, late):
    scenario = PlayScenario(claim())
    key = scenario.start(business_id=at_start)
    scenario.complete("score", {"score": 1})
    if late:
        scenario.do(scenario.engine.assign_business_id, key, late)
    finish(scenario)

    assert verdicts(scenario, claim('=camunda.processInstance.businessId = "C-1"')) == ["cannot_tell"]
    assert verdicts(scenario, claim("=risk > 0")) == ["other_path"]


def test_a_recorded_message_does_not_hold_for_a_called_instance_with_another_business_id():
    called = process(start(), catch("wait", message("paid", '="shop"')), end(), process_id="called")
    scenario = PlayScenario(called, process(start(), call("call", "called"), end()))
    scenario.start(business_id="C-1")
    scenario.do(scenario.engine.publish_message, "paid", "shop", business_id="C-1")

    assert verdicts(scenario, process(start(), call("call", "called", business_id="C-2"), end())) == ["cannot_tell"]
