"""Parts of BPMN models that can be chained and nested."""

from __future__ import annotations

from dataclasses import dataclass, replace
from itertools import pairwise


@dataclass(frozen=True)
class Fragment:
    """Elements with one entry and one exit. `definitions` is the top-level XML that they need."""

    first: str
    last: str
    xml: str
    definitions: str = ""


def element(kind: str, element_id: str, content: str = "", attributes: str = "", definitions: str = "") -> Fragment:
    """Return an element of any kind."""
    return Fragment(element_id, element_id, f'<{kind} id="{element_id}" {attributes}>{content}</{kind}>', definitions)


def service_task(element_id: str, job_type: str, *, is_multi_instance: bool = False) -> Fragment:
    """Return a task for a worker. A multi-instance one repeats for the variable `items`."""
    content = _extend(f'<zeebe:taskDefinition type="{job_type}" retries="5"/>')
    if is_multi_instance:
        loop = _extend('<zeebe:loopCharacteristics inputCollection="=items"/>')
        content += f"<multiInstanceLoopCharacteristics>{loop}</multiInstanceLoopCharacteristics>"
    return element("serviceTask", element_id, content)


def user_task(element_id: str) -> Fragment:
    """Return a task for a person."""
    return element("userTask", element_id, _extend("<zeebe:userTask/>"))


def timer(element_id: str, duration_ms: int) -> Fragment:
    """Return a timer catch event."""
    return element("intermediateCatchEvent", element_id, _define_timer(duration_ms))


def receive_task(element_id: str, name: str) -> Fragment:
    """Return a task that waits for a message with the variable `id` as its correlation key."""
    return element("receiveTask", element_id, "", f'messageRef="message-{name}"', _define_message(name))


def message_event(element_id: str, name: str, kind: str = "intermediateCatchEvent", attributes: str = "") -> Fragment:
    """Return an event that catches a message, like `receive_task`."""
    content = f'<messageEventDefinition messageRef="message-{name}"/>'
    return element(kind, element_id, content, attributes, _define_message(name, has_key=kind != "startEvent"))


def with_timer(activity: Fragment, duration_ms: int, *, interrupts: bool = True) -> Fragment:
    """Attach a boundary timer. An interrupting one rejoins the path, since a join may wait for its token."""
    attributes = f'attachedToRef="{activity.first}" cancelActivity="{str(interrupts).lower()}"'
    event = element("boundaryEvent", f"{activity.first}-late", _define_timer(duration_ms), attributes)
    if not interrupts:
        return _attach(activity, event)
    path = chain(activity, element("exclusiveGateway", f"{activity.first}-merge"))
    return replace(path, xml=path.xml + event.xml + _flow(event.last, path.last))


def with_message(activity: Fragment, name: str) -> Fragment:
    """Attach an interrupting boundary message that leads to an end event."""
    event = message_event(f"{activity.first}-cancelled", name, "boundaryEvent", f'attachedToRef="{activity.first}"')
    return _attach(activity, event)


def skippable(element_id: str) -> Fragment:
    """Return a gateway that ends the token if the variable `skip` is true."""
    onward, end = element("task", f"{element_id}-onward"), element("endEvent", f"{element_id}-end")
    gateway = element("exclusiveGateway", element_id, attributes=f'default="{element_id}--{onward.first}"')
    path = chain(gateway, onward)
    skip = _flow(element_id, end.first, "<conditionExpression>=skip = true</conditionExpression>")
    return replace(path, xml=path.xml + end.xml + skip)


def parallel(element_id: str, *branches: Fragment) -> Fragment:
    """Return branches between a fork and a join. The join has the id."""
    fork, join = element("parallelGateway", f"{element_id}-fork"), element("parallelGateway", element_id)
    xml = "".join(part.xml + _flow(fork.last, part.first) + _flow(part.last, join.first) for part in branches)
    return Fragment(fork.first, join.last, fork.xml + join.xml + xml, "".join(part.definitions for part in branches))


def subprocess(element_id: str, body: Fragment) -> Fragment:
    """Return an embedded subprocess."""
    return element("subProcess", element_id, _enclose(element_id, body).xml, definitions=body.definitions)


def call(element_id: str, process_id: str, body: Fragment) -> Fragment:
    """Return a call activity, and with it the process that it calls."""
    called = _extend(f'<zeebe:calledElement processId="{process_id}"/>')
    return element("callActivity", element_id, called, definitions=_define_process(process_id, body))


def chain(*parts: Fragment) -> Fragment:
    """Return the parts, one after the other."""
    xml = "".join(part.xml for part in parts) + "".join(_flow(a.last, b.first) for a, b in pairwise(parts))
    return Fragment(parts[0].first, parts[-1].last, xml, "".join(part.definitions for part in parts))


def write_file(process_id: str, body: Fragment, start: Fragment | None = None) -> bytes:
    """Return the BPMN file of a process."""
    return (
        '<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" '
        'xmlns:zeebe="http://camunda.org/schema/zeebe/1.0" targetNamespace="http://example.com/benchmark">'
        f"{_define_process(process_id, body, start)}</definitions>"
    ).encode()


def _define_process(process_id: str, body: Fragment, start: Fragment | None = None) -> str:
    whole = _enclose(process_id, body, start)
    return f'<process id="{process_id}" isExecutable="true">{whole.xml}</process>{whole.definitions}'


def _enclose(scope_id: str, body: Fragment, start: Fragment | None = None) -> Fragment:
    return chain(start or element("startEvent", f"{scope_id}-start"), body, element("endEvent", f"{scope_id}-end"))


def _attach(activity: Fragment, event: Fragment) -> Fragment:
    path = chain(event, element("endEvent", f"{event.first}-end"))
    return replace(activity, xml=activity.xml + path.xml, definitions=activity.definitions + path.definitions)


def _define_timer(duration_ms: int) -> str:
    return f"<timerEventDefinition><timeDuration>PT{max(duration_ms // 1000, 1)}S</timeDuration></timerEventDefinition>"


def _define_message(name: str, *, has_key: bool = True) -> str:
    subscription = _extend('<zeebe:subscription correlationKey="=id"/>') if has_key else ""
    return f'<message id="message-{name}" name="{name}">{subscription}</message>'


def _flow(source: str, target: str, content: str = "") -> str:
    return f'<sequenceFlow id="{source}--{target}" sourceRef="{source}" targetRef="{target}">{content}</sequenceFlow>'


def _extend(xml: str) -> str:
    return f"<extensionElements>{xml}</extensionElements>"
