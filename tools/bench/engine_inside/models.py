"""The two processes that the load runs: one task, and an order with three."""

from __future__ import annotations

from itertools import pairwise

ONE_TASK = ("work",)
ORDER = ("payment", "stock", "notify")
MESSAGE = "paid"
ORDER_ID = "o-12345"
VARIABLES = '{"orderId":"' + ORDER_ID + '","amount":99.5,"customer":{"name":"Ada","country":"SE"}}'
_MESSAGE = (
    f'<message id="message" name="{MESSAGE}"><extensionElements><zeebe:subscription correlationKey="=orderId"/>'
    "</extensionElements></message>"
)
_DEADLINE = (
    '<boundaryEvent id="late" attachedToRef="receive"><timerEventDefinition><timeDuration>PT1H</timeDuration>'
    "</timerEventDefinition></boundaryEvent>"
)
_TIMER = (
    '<intermediateCatchEvent id="pause"><timerEventDefinition><timeDuration>PT1S</timeDuration></timerEventDefinition>'
    "</intermediateCatchEvent>"
)


def model(
    process_id: str,
    job_types: tuple[str, ...],
    *,
    has_message: bool = False,
    has_deadline: bool = False,
    has_timer: bool = False,
) -> bytes:
    """Return a process with a service task for each job type, one after the other.

    It may first await a message, which may have a deadline, and then a timer of one second.
    """
    steps = ["start", *job_types, "end"]
    tasks = "".join(
        f'<serviceTask id="{job_type}"><extensionElements><zeebe:taskDefinition type="{job_type}"/>'
        "</extensionElements></serviceTask>"
        for job_type in job_types
    )
    if has_timer:
        steps.insert(1, "pause")
        tasks += _TIMER
    if has_message:
        steps.insert(1, "receive")
        tasks += '<receiveTask id="receive" messageRef="message"/>'
    if has_deadline:
        tasks += _DEADLINE
    flows = "".join(
        f'<sequenceFlow id="{source}-{target}" sourceRef="{source}" targetRef="{target}"/>'
        for source, target in pairwise(steps)
    )
    return (
        '<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" '
        'xmlns:zeebe="http://camunda.org/schema/zeebe/1.0" targetNamespace="http://example.com/benchmark">'
        f'<process id="{process_id}" isExecutable="true"><startEvent id="start"/>{tasks}<endEvent id="end"/>{flows}'
        f"</process>{_MESSAGE if has_message else ''}</definitions>"
    ).encode()
