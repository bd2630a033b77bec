"""The processes that are tools for AI assistants."""

from tests.languages.bpmn.build import end, message, process, start, tag
from tests.view.cells.scenario import CellScenario


def model(process_id, message_name, **properties):
    listed = "".join(tag("zeebe:property", name=f"io.camunda.tool:{it}", value=text) for it, text in properties.items())
    event = start("asked", message(message_name), extensions=tag("zeebe:properties", listed))
    return process(event, end(), process_id=process_id)


def test_only_named_start_events_of_the_latest_versions_are_tools(tmp_path):
    scenario = CellScenario(
        tmp_path,
        model("refund", "refund-asked", name="old_name"),
        model("audit", "refund-asked"),
        model("retired", "other", name="retired"),
    )
    for file in model("refund", "refund-asked", name="refund", purpose="Pays back."), model("retired", "other"):
        scenario.do(1, "deploy", [("model.bpmn", file)])
    scenario.settle()

    (tool,) = scenario.compare("process-tools")["items"]

    del tool["definition_key"]
    assert tool == {
        "name": "refund",
        "properties": {"purpose": "Pays back."},
        "process_id": "refund",
        "version": 2,
        "element_id": "asked",
        "message_name": "refund-asked",
        "other_process_ids": ["audit"],
    }
