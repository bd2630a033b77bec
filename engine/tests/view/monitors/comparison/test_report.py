"""What a comparison reads, matches, refuses and reports."""

import codecs
from pathlib import Path

import pytest
from flowplane_engine.view.monitors.comparison.job import Cases, Variant
from flowplane_engine.view.monitors.comparison.matching import Matcher
from flowplane_engine.view.monitors.comparison.model import Element, ModelError, read_model
from flowplane_engine.view.monitors.comparison.report import compare
from flowplane_engine.view.monitors.names import Activity
from tests.view.monitors.comparison.models import compare_cases, definitions, element, event, flows, model

ORDER = (Path(__file__).parents[5] / "examples/monitoring/order.bpmn").read_text()
AT_ONCE = "<multiInstanceLoopCharacteristics/>"


def test_result_is_weighted_by_the_cases():
    result = compare_cases(model("start a b xor c end, xor d end"), {"a b c": 6, "a c": 2, "a x c": 1, "a...": 1})

    assert (result["compared_count"], result["running_count"], result["fitting_share"]) == (10, 1, 0.7)
    assert result["fitness"] == pytest.approx(1 - (2 * 1 + 2) / (6 * 6 + 2 * 5 + 6 + 1))
    skipped, unexpected = result["deviations"]
    assert (skipped["sentence"], skipped["case_count"]) == ("“b” was skipped.", 3)
    assert skipped["variants"][0] == {"id": "1", "case_count": 2, "activities": ["a", "c"]}
    assert unexpected["sentence"] == "“x” is not in the model."
    assert result["unknown_activities"] == [{"activity": "x", "name": "x", "case_count": 1}]
    assert result["unseen_elements"] == [{"element": "d", "name": "d"}]


def test_without_cases_there_is_no_share():
    result = compare_cases(model("start a end"), {})

    assert (result["fitting_share"], result["fitness"], result["deviations"]) == (None, None, [])


def test_a_step_that_the_engine_and_an_event_both_report_counts_once():
    steps = [
        Activity("com.example.order-placed", "com.example.order-placed", "event"),
        Activity("orders/Event_1", "Order placed", "startEvent"),
        Activity("orders/Task_1", "Notify customer", "serviceTask"),
        Activity("orders/Event_2", "Customer notified", "endEvent"),
    ]
    content = model("s t", '<startEvent id="s" name="Order placed"/><task id="t" name="Notify the customer"/>')
    cases = Cases({step.id: step for step in steps}, [Variant("1", [step.id for step in steps], 1, True)], 1)

    result = compare(read_model(content), cases)

    assert (result["fitness"], result["unknown_activities"]) == (1, [])
    assert [match["element"] for match in result["matches"]] == ["s", "s", "t"]


@pytest.mark.parametrize(
    ("activity", "expected"),
    [
        ("com.example.order-placed", "Order placed"),
        ("com.example.order.placed.v2", "Order placed"),
        ("OrderPlaced", "Order placed"),
        ("ORDER_PLACED", "Order placed"),
        ("shop:place-order", "Place order"),
        ("shop.parcel.shipped", "Ship the parcels"),
        ("customer-notified", "Notify a customer"),
        ("lager.ware-gepruft", "Ware geprüft"),
        ("注文", "注文"),
        ("com.example.order-replaced", None),
        ("com.example.placed", None),
    ],
)
def test_activities_match_names_as_people_write_them(activity, expected):
    names = ("Order placed", "Place order", "Ship the parcels", "Notify a customer", "Ware geprüft", "注文")
    matcher = Matcher(Element(f"Task_{number}", "task", name) for number, name in enumerate(names))

    assert [found.name for found in matcher.find(activity)] == ([expected] if expected else [])


@pytest.mark.parametrize(
    "content",
    [
        codecs.BOM_UTF8 + ORDER.replace("\n", "\r\n").encode(),
        ORDER.replace("UTF-8", "UTF-16").encode("utf-16"),
        ORDER.replace("bpmn:", "semantic:").replace("xmlns:bpmn=", "xmlns:semantic=").encode(),
        ORDER.replace("Reserve stock", "Reserve&#10;stock ").encode(),
        ORDER.replace("<bpmn:startEvent", "<bpmn:laneSet/><bpmn:dataObject/><!--note--><bpmn:startEvent").encode(),
    ],
    ids=["Windows", "UTF-16", "another prefix", "line break", "other elements"],
)
def test_a_file_is_read_however_it_was_saved(content):
    assert [it.name for it in read_model(content).elements] == [it.name for it in read_model(ORDER.encode()).elements]


@pytest.mark.parametrize(
    ("content", "reason"),
    [
        (b"", "The file is empty"),
        (b"\x89PNG", "not valid XML"),
        (b"<svg/>", "not BPMN 2.0"),
        (definitions("<process id='p'/>"), "no process with a task"),
        (model("a or b", element("inclusiveGateway", "or")), "“or” is an inclusive gateway"),
        (model("sub", element("adHocSubProcess", "sub", flows("a"))), "“sub” is an ad-hoc subprocess"),
        (model("sub", element("subProcess", "sub", AT_ONCE + flows("a"))), "“sub” runs several times at once"),
        (model("a", '<sequenceFlow id="f" sourceRef="a"/>'), "“f” has a loose end"),
        (model("a go", event("intermediateThrowEvent", "go", "link")), "“go” is a link that leads nowhere"),
        (model("a", element("boundaryEvent", "b")), "“b” is a boundary event of nothing"),
        (model("a", element("task", "a") * 2), "“a” has the same id"),
        (model(" ".join(f"t{number}" for number in range(501))), "501 elements"),
        (model("start xor a and end, xor b and"), "No case can reach the model's end"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_what_cannot_be_compared_is_refused_with_the_reason(content, reason):
    with pytest.raises(ModelError, match=reason):
        compare_cases(content, {"a": 1})
