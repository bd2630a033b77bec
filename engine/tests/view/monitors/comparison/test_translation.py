"""Each construct of BPMN allows the cases that it should, and no others."""

import pytest
from tests.view.monitors.comparison.models import definitions, element, event, find_deviations, flows, model

LOOP = "<standardLoopCharacteristics/>"
CONDITION = "<conditionExpression>large</conditionExpression>"
PARALLEL = flows("start1 and a end1, and b c end2")
THROWING = flows("start1 a xor b end1, xor failed", event("endEvent", "failed", "error"))
CANCELING = flows("stop x", event("startEvent", "stop", "message"))
ASKING = flows("ask x", event("startEvent", "ask", "message", isInterrupting="false"))
POOLS = definitions(
    '<collaboration><participant id="bank"/><messageFlow sourceRef="bank" targetRef="a"/>'
    '<messageFlow sourceRef="a" targetRef="start2"/><messageFlow sourceRef="x" targetRef="b"/></collaboration>'
    + element("process", "shop", flows("start1 xor a b end1, xor c end1", element("receiveTask", "b")))
    + element("process", "carrier", flows("start2 x y end2"))
)

CONSTRUCTS = {
    "sequence": (model("start a b c end"), {"a b c": "", "a c": "-b", "a b b c": "+b", "a b x c": "+x", "a": "-b -c"}),
    "wrong order": (model("start a b c d end"), {"a b c d": "", "d a b c": "+d"}),
    "running": (
        model("start a b c d end"),
        {"a...": "", "a b c...": "", "a c...": "-b", "a b c d...": "", "a a...": "+a"},
    ),
    "no start or end": (model("a b"), {"a b": "", "b": "-a"}),
    "choice": (model("start xor a c end, xor b d end"), {"a c": "", "b d": "", "a c b": "+b"}),
    "parallel": (
        model("start and1 a and2 c end, and1 b and2"),
        {"a b c": "", "b a c": "", "a c": "-b", "b...": "", "b c...": "-a"},
    ),
    "fork without gateway": (model("start a b end1, a c end2"), {"a c b": "", "a b": "-c"}),
    "event-based gateway": (
        model(
            "start wait paid a end, wait late b end",
            element("eventBasedGateway", "wait"),
            event("intermediateCatchEvent", "paid", "message"),
            event("intermediateCatchEvent", "late", "timer"),
        ),
        {"paid a": "", "b": "", "a": "-paid"},
    ),
    "loop": (model("start a b xor c end, xor a"), {"a b a b c": "", "a b a c": "-b"}),
    "repeated task": (model("start a b end", element("task", "a", LOOP)), {"a a a b": "", "b": "-a"}),
    "same name twice": (
        model("start xor a m1 end, xor b m2 end", '<task id="m1" name="mail"/><task id="m2" name="mail"/>'),
        {"a mail": "", "b mail": "", "b": "-mail"},
    ),
    "never seen": (model("start a b c end", element("manualTask", "b")), {"a": "-c"}),
    "conditional flows": (
        model(
            "start a, b, c, d",
            element("task", "a", default="else"),
            *(f'<sequenceFlow id="if-{it}" sourceRef="a" targetRef="{it}">{CONDITION}</sequenceFlow>' for it in "bc"),
            '<sequenceFlow id="else" sourceRef="a" targetRef="d"/>',
        ),
        {"a b": "", "a c b": "", "a d": "", "a b c d": "+d"},
    ),
    "links": (
        model(
            "start a go, on b end",
            element("intermediateThrowEvent", "go", '<linkEventDefinition name="Next"/>'),
            element("intermediateCatchEvent", "on", '<linkEventDefinition name="next"/>'),
        ),
        {"a b": "", "a": "-b"},
    ),
    "subprocess": (
        model("start sub d end", element("subProcess", "sub", PARALLEL)),
        {"b a c d": "", "a b d": "-c", "b...": ""},
    ),
    "repeated subprocess": (
        model("start sub end", element("subProcess", "sub", LOOP + flows("a b"))),
        {"a b a b": "", "a b a": "-b"},
    ),
    "boundary event": (
        model("start a b end, late c end", event("boundaryEvent", "late", "timer", attachedToRef="a")),
        {"a b": "", "c": "", "a c": "", "b": "-a"},
    ),
    "non-interrupting boundary event": (
        model(
            "start a b end, late c end",
            event("boundaryEvent", "late", "timer", attachedToRef="a", cancelActivity="false"),
        ),
        {"a b": "", "c c c c a b c": "", "c a": "-b"},
    ),
    "interrupted subprocess": (
        model(
            "start sub d end, late x end",
            element("subProcess", "sub", flows("start2 inner", element("subProcess", "inner", PARALLEL))),
            event("boundaryEvent", "late", "message", attachedToRef="sub"),
        ),
        {"a b c d": "", "b late x": "", "b late x a": "+a"},
    ),
    "thrown error": (
        model(
            "start sub c end, caught x end",
            element("subProcess", "sub", THROWING),
            event("boundaryEvent", "caught", "error", attachedToRef="sub"),
        ),
        {"a b c": "", "a x": "", "x": "-a", "a c": "-b"},
    ),
    "terminate": (
        model("start and a b end, and c stop", event("endEvent", "stop", "terminate")),
        {"a c stop": "", "c stop": "", "a c stop b": "+b"},
    ),
    "event subprocess": (
        model("start a b end", element("subProcess", "sub", CANCELING, triggeredByEvent="true")),
        {"a b": "", "a stop x": "", "stop x a": "+a"},
    ),
    "non-interrupting event subprocess": (
        model("start a b end", element("subProcess", "sub", ASKING, triggeredByEvent="true")),
        {"a ask b x": "", "ask x a": "-b"},
    ),
    "compensation": (
        model(
            "start a xor b end, xor undo c end",
            event("boundaryEvent", "undoable", "compensate", attachedToRef="a"),
            element("task", "refund", isForCompensation="true"),
            element("intermediateThrowEvent", "undo", '<compensateEventDefinition activityRef="a"/>'),
            '<association sourceRef="undoable" targetRef="refund"/>',
        ),
        {"a b": "", "a refund c": "", "a c": "-refund"},
    ),
    "pools": (POOLS, {"a x b y": "", "a x y b": "", "c": "", "a b": "-x -y", "a x...": "", "c y": "+y"}),
}


@pytest.mark.parametrize(("content", "expected"), CONSTRUCTS.values(), ids=CONSTRUCTS)
def test_cases_deviate_only_where_they_leave_the_model(content, expected):
    assert find_deviations(content, expected) == expected
