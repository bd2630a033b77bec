"""Models with a diagram, for test runs in the editor."""

import json
import re
from itertools import pairwise
from xml.sax.saxutils import escape

LONG = 2**63 + 1
_NAMESPACES = {
    "zeebe": "http://camunda.org/schema/zeebe/1.0",
    "camunda": "http://camunda.org/schema/1.0/bpmn",
}


def write_chain(process_id, steps, *, beside="", flows=(), definitions="", prefix="zeebe"):
    """Return a process whose steps follow each other. `beside` has boundary events, and `flows` conditions by id."""
    ids = [re.search(r' id="(\w+)"', step)[1] for step in steps]
    boxes = {}
    for index, (step, step_id) in enumerate(zip(steps, ids, strict=True)):
        width, height = (36, 36) if re.match(r"<\w+(Event|Gateway)", step) else (100, 80)
        boxes[step_id] = (140 * index + 100 - width // 2, 100 - height // 2, width, height)
    for event_id, host in re.findall(r'id="(\w+)"[^>]* attachedToRef="(\w+)"', beside):
        boxes[event_id] = (boxes[host][0] + 50, 122, 36, 36)
    drawn = [
        f'<di:BPMNShape id="{name}_di" bpmnElement="{name}"><dc:Bounds x="{x}" y="{y}" width="{w}" height="{h}"/>'
        "</di:BPMNShape>"
        for name, (x, y, w, h) in boxes.items()
    ]
    written = []
    for source, target in pairwise(ids):
        content = dict(flows).get(f"to_{target}", "")
        attributes = f'id="to_{target}" sourceRef="{source}" targetRef="{target}"'
        written.append(f"<sequenceFlow {attributes}>{content}</sequenceFlow>")
        ends = (boxes[source][0] + boxes[source][2], boxes[target][0])
        points = "".join(f'<dd:waypoint x="{x}" y="100"/>' for x in ends)
        drawn.append(f'<di:BPMNEdge id="to_{target}_di" bpmnElement="to_{target}">{points}</di:BPMNEdge>')
    return f"""<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" id="file" targetNamespace="tests"
        xmlns:{prefix}="{_NAMESPACES[prefix]}" xmlns:di="http://www.omg.org/spec/BPMN/20100524/DI"
        xmlns:dc="http://www.omg.org/spec/DD/20100524/DC" xmlns:dd="http://www.omg.org/spec/DD/20100524/DI"
        xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance">{definitions}
      <process id="{process_id}" isExecutable="true">{"".join(steps)}{beside}{"".join(written)}</process>
      <di:BPMNDiagram id="diagram"><di:BPMNPlane id="plane" bpmnElement="{process_id}">{"".join(drawn)}</di:BPMNPlane>
      </di:BPMNDiagram></definitions>"""


def write_step(kind, step_id, name, extensions="", content=""):
    extended = extensions and f"<extensionElements>{extensions}</extensionElements>"
    return f'<{kind} id="{step_id}" name="{escape(name)}">{extended}{content}</{kind}>'


def write_job(step_id, name, job_type, extensions=""):
    return write_step("serviceTask", step_id, name, f'<zeebe:taskDefinition type="{job_type}"/>{extensions}')


def write_timer(step_id, name, duration):
    time = f'<timeDuration xsi:type="tFormalExpression">{duration}</timeDuration>'
    timer = f"<timerEventDefinition>{time}</timerEventDefinition>"
    return write_step("intermediateCatchEvent", step_id, name, content=timer)


def write_call(step_id, name, process_id):
    called = f'<zeebe:calledElement processId="{process_id}" propagateAllChildVariables="true"/>'
    return write_step("callActivity", step_id, name, called)


def write_condition(expression):
    return f'<conditionExpression xsi:type="tFormalExpression">{escape(expression)}</conditionExpression>'


def write_form(form_id, label, key):
    field = {"type": "textfield", "id": "field", "key": key, "label": label, "validate": {"required": True}}
    return json.dumps({"id": form_id, "type": "default", "components": [field]})


START = write_step("startEvent", "start", "Order placed")
END = write_step("endEvent", "end", "Done")
REVIEW_FORM = write_form("run_review", "Remark", "remark")
# It waits for a job, a form, a message and a timer. The plain task does nothing.
ORDER = write_chain(
    "run_order",
    [
        START,
        write_job("charge", "Charge <b>card</b>", "charge"),
        write_step("task", "pack", "Pack"),
        write_step("userTask", "review", "Review", '<zeebe:userTask/><zeebe:formDefinition formId="run_review"/>'),
        write_step("intermediateCatchEvent", "shipped", "Shipped", content='<messageEventDefinition messageRef="m"/>'),
        write_timer("pause", "Two days", "P2D"),
        END,
    ],
    beside="""<boundaryEvent id="declined" name="Declined" attachedToRef="charge">
      <errorEventDefinition errorRef="e"/></boundaryEvent>""",
    definitions="""<error id="e" errorCode="DECLINED"/><message id="m" name="shipped">
      <extensionElements><zeebe:subscription correlationKey="=order"/></extensionElements></message>""",
)
