"""Business rule tasks, and the versions of decisions and forms."""

import json

import pytest
from flowplane_engine.core.commands.recovery import repeat_requests
from flowplane_engine.core.engine import CommandRejected
from tests.core.partitions import Partitions
from tests.core.scenario import Scenario
from tests.languages.bpmn.build import element, end, process, service_task, start, tag
from tests.languages.dmn.build import DISCOUNT, decision, decision_task, decisions, literal, table

ORDER = process(start(), decision_task("rate", "discount", "percent"), service_task("pay"), end())
FORM = ("address.form", b'{"id": "address", "components": []}')


def deploy(scenario, *files):
    named = [file if isinstance(file, tuple) else ("model.dmn", file) for file in files]
    return [deployed.model for deployed in scenario.do(scenario.engine.deploy, named)]


def test_a_task_stores_the_result_of_the_latest_version():
    scenario = Scenario(ORDER, DISCOUNT)
    scenario.start({"total": 150})
    deploy(scenario, decisions(decision("discount", literal("total / 10"))))
    scenario.restore_from_snapshot()
    scenario.start({"total": 150})

    assert [scenario.complete("pay")["percent"] for _ in range(2)] == [10, 15]


def test_a_decision_sees_input_mappings_and_output_mappings_see_its_result():
    task = decision_task("rate", "=which", inputs={"total": "=order.sum"}, outputs={"price": "=order.sum - result"})
    scenario = Scenario(process(start(), task, end()), DISCOUNT)

    key = scenario.start({"order": {"sum": 200}, "which": "discount"})

    assert scenario.results[key] == {"order": {"sum": 200}, "which": "discount", "price": 190}


def test_a_missing_or_failing_decision_is_an_incident_that_can_be_resolved():
    scenario = Scenario(ORDER)
    key = scenario.start({"total": "150"})
    assert scenario.problems() == ["No decision with the id 'discount' is deployed."]
    deploy(scenario, DISCOUNT)
    scenario.resolve()
    assert "rule 1: '< 100' cannot be compared with a string" in scenario.problems()[0]
    scenario.do(scenario.engine.set_variables, key, b'{"total": 150}', is_local=False)

    scenario.resolve()

    assert scenario.complete("pay")["percent"] == 10


@pytest.mark.product
def test_many_evaluations_of_a_large_table_let_other_commands_in_between():
    # No index can serve these conditions.
    rules = [[f"? - {number} = 0", "1"] for number in range(2000)]
    again = [decision_task(f"rate-{number}", "large") for number in range(100)]
    large = decisions(decision("large", table(["x"], ["y"], *rules)))
    # Each check reads the table twice more.
    scenario = Scenario(process(start(), *again, end()), large, checks_each_command=False)

    key = scenario.start({"x": 1})

    assert key not in scenario.results
    scenario.check()
    while key not in scenario.results:
        scenario.wait(1)
    scenario.check()


def test_only_a_changed_file_gets_a_new_version():
    scenario, other = Scenario(), decisions(decision("discount", literal("1")), file_id="other")

    files = [deploy(scenario, file)[0] for file in (DISCOUNT, DISCOUNT, other, DISCOUNT)]

    assert [(file.version, file.decisions[0].version) for file in files] == [(1, 1), (1, 1), (1, 2), (2, 3)]
    assert len({key for file in files for key in (file.key, file.decisions[0].key)}) == 6
    assert scenario.engine.evaluate_decision("", files[2].decisions[0].key, b"{}")[1].result == 1


@pytest.mark.parametrize(
    ("files", "problem"),
    [
        (
            [DISCOUNT, decisions(decision("discount", literal("1")), file_id="other")],
            "Two decisions .* id: discount .in .+ and ",
        ),
        ([DISCOUNT, FORM, FORM], "Two forms .*form and .*form"),
        ([("a.dmn", DISCOUNT), ("b.dmn", DISCOUNT)], "Two DMN files .*in a.dmn and b.dmn"),
        ([DISCOUNT, ("a.form", b"{\n,")], r"a.form cannot be deployed:\nThe form is not valid JSON in UTF-8 \(line 2"),
        ([DISCOUNT, ("a.FORM", b"[]")], "The form has no id"),
    ],
)
def test_a_refused_deployment_changes_nothing(files, problem):
    scenario = Scenario()

    with pytest.raises(CommandRejected, match=problem):
        deploy(scenario, *files)

    assert (scenario.log, scenario.engine.state.format) == ([], 1)


@pytest.mark.parametrize("file", [("a.dmn", DISCOUNT), ("a.bpmn", ORDER), FORM])
def test_the_format_rises_with_the_first_use_and_only_if_all_nodes_read_it(file):
    scenario = Scenario(process(start(), end(), process_id="plain"))
    with pytest.raises(CommandRejected, match="on all nodes"):
        scenario.do(scenario.engine.deploy, [file], 2)
    assert scenario.engine.state.format == 1

    deploy(scenario, file)

    assert scenario.engine.state.format == 3


def test_a_user_task_names_the_latest_version_of_its_form():
    task = element("userTask", "ask", extensions=tag("zeebe:formDefinition", formId="address"))
    scenario = Scenario(process(start(), task, end()))
    scenario.start()
    forms = [deploy(scenario, (FORM[0], content))[0] for content in (FORM[1], b"\xef\xbb\xbf" + FORM[1])]
    scenario.start()

    headers = [json.loads(job.headers) for job in scenario.all_jobs()]

    assert [form.version for form in forms] == [1, 2]
    assert headers == [{}, {"io.camunda.zeebe:formKey": str(forms[1].key)}]


def test_every_partition_has_the_decisions_and_can_get_them_again():
    cluster = Partitions(ORDER, DISCOUNT)
    cluster.crash(3)
    cluster.do(3, "recover", 1, 99, repeat_requests(cluster.leaders[1].state, 3))

    for partition in cluster.ids:
        cluster.start(partition, {"total": 100})

    assert [variables["percent"] for _, variables in cluster.jobs("pay")] == [10] * 3
    assert len(cluster.leaders[3].state.resources.decisions) == 1
