"""Builds the workloads' models and variables. A step is an element's XML without its id, which `sequence` adds."""

from __future__ import annotations

import re
from collections.abc import Sequence
from itertools import pairwise
from typing import Any
from xml.sax.saxutils import escape, quoteattr

# It waits until the time in the variable `due`.
TIMER = (
    "<intermediateCatchEvent><timerEventDefinition><timeDate>=date and time(due)</timeDate></timerEventDefinition>"
    "</intermediateCatchEvent>"
)


def sequence(prefix: str, *steps: str) -> str:
    """Connect steps between a start event and an end event."""
    elements = {f"{prefix}{number}": it for number, it in enumerate(("<startEvent/>", *steps, "<endEvent/>"))}
    nodes = [re.sub(r"^<\w+", rf'\g<0> id="{name}"', xml) for name, xml in elements.items()]
    flows = [
        f'<sequenceFlow id="to-{end}" sourceRef="{start}" targetRef="{end}"/>' for start, end in pairwise(elements)
    ]
    return "".join(nodes + flows)


def process(process_id: str, *steps: str, messages: str = "", is_camunda7: bool = False) -> str:
    """Return a BPMN file whose process runs the steps one after the other."""
    namespace = 'xmlns:zeebe="http://camunda.org/schema/zeebe/1.0"'
    settings = ""
    if is_camunda7:
        namespace = 'xmlns:camunda="http://camunda.org/schema/1.0/bpmn"'
        settings = 'camunda:historyTimeToLive="P30D"'
    return (
        f'<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" {namespace} '
        f'targetNamespace="http://example.com/benchmark">{messages}'
        f'<process id="{process_id}" isExecutable="true" {settings}>{sequence("step", *steps)}</process></definitions>'
    )


def step(tag: str, extensions: str, content: str = "") -> str:
    """Return an element with extensions."""
    return f"<{tag}><extensionElements>{extensions}</extensionElements>{content}</{tag}>"


def service_task(job_type: str, mappings: str = "") -> str:
    """Return a task for a worker."""
    if mappings:
        mappings = f"<zeebe:ioMapping>{mappings}</zeebe:ioMapping>"
    return step("serviceTask", f'<zeebe:taskDefinition type="{job_type}"/>{mappings}')


def script_task(expression: str, loop: str = "") -> str:
    """Return a task that sets the variable `result`."""
    return step("scriptTask", f'<zeebe:script expression={quoteattr(f"={expression}")} resultVariable="result"/>', loop)


def rule_task(decision_id: str, loop: str = "") -> str:
    """Return a task that sets the variable `decided`."""
    return step(
        "businessRuleTask", f'<zeebe:calledDecision decisionId="{decision_id}" resultVariable="decided"/>', loop
    )


def call(process_id: str, loop: str = "") -> str:
    """Return a call activity that passes on all variables, and takes none back."""
    called = f'<zeebe:calledElement processId="{process_id}" propagateAllChildVariables="false"/>'
    return step("callActivity", called, loop)


def for_each_item(collection: str) -> str:
    """Return a parallel loop that sets the variable `item`."""
    loop = f'<zeebe:loopCharacteristics inputCollection="={collection}" inputElement="item"/>'
    return step("multiInstanceLoopCharacteristics", loop)


def decision_table(decision_id: str, inputs: Sequence[str], rules: Sequence[Sequence[str]], settings: str = "") -> str:
    """Return a DMN file with a table whose result is the number of the only matching rule, from 0."""
    content = [f'<input id="{name}"><inputExpression><text>{name}</text></inputExpression></input>' for name in inputs]
    content.append('<output id="number" name="number"/>')
    for number, cells in enumerate(rules):
        entries = "".join(f"<inputEntry><text>{escape(cell)}</text></inputEntry>" for cell in cells)
        content.append(f'<rule id="rule{number}">{entries}<outputEntry><text>{number}</text></outputEntry></rule>')
    return (
        f'<definitions xmlns="https://www.omg.org/spec/DMN/20191111/MODEL/" id="{decision_id}-file" '
        f'name="{decision_id}" namespace="http://example.com/benchmark">'
        f'<decision id="{decision_id}" name="{decision_id}" {settings}>'
        f"<decisionTable>{''.join(content)}</decisionTable>"
        "</decision></definitions>"
    )


def make_lines(count: int, order: int = 0) -> list[dict[str, Any]]:
    """Return an order's lines, of about 100 bytes each. They differ between orders, as real ones do."""
    return [
        {
            "id": order * count + number,
            "sku": f"SKU-{number:06}",
            "name": f"Spare part no. {number}",
            "price": number % 80 + 0.25,
            "quantity": number % 9,
            "open": number % 3 > 0,
        }
        for number in range(count)
    ]


def make_order(kilobytes: int, order: int = 0) -> dict[str, Any]:
    """Return 20 variables of about this size. The list `lines` has most of it."""
    notes = {f"note{number}": f"text {number} of {order}" for number in range(17)}
    return {"orderId": f"order-{order}", "amount": 120, **notes, "lines": make_lines(kilobytes * 11 - 5, order)}
