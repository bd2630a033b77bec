"""A deployment below /v2 can name its dialect."""

from tests.core.camunda7.build import line, node
from tests.node.rest.client import assert_refused, result_of


def test_the_dialect_decides_how_a_file_is_read(rest):
    files = [("resources", ("a.bpmn", line(node("userTask", "ask", name="Ask ${who}", c_assignee="${who}"))))]
    assert_refused(rest.http.post("deployments", files=files, data={"dialect": "7"}), 400, "The dialect must be")
    assert result_of(rest.http.post("deployments", files=files))["warnings"][0]["code"] == "OTHER_PRODUCT"
    assert "warnings" not in result_of(rest.http.post("deployments", files=files, data={"dialect": "detect"}))
    rest.start(who="ada")
    assert [task["assignee"] for task in rest.find_tasks(name="Ask ada")] == ["ada"]
