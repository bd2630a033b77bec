"""Builds small BPMN files for tests, so that a test shows its model in a few lines.

    process(start(), service_task("pay"), end())

The parts of a path are joined by sequence flows. A list is a path of its own; a text in it names a part of another
path, and `when` gives the next flow a condition:

    process(
        start(), exclusive("choose", default="cheap"), when("=price > 100"), service_task("insure"), end(),
        ["choose", flow("cheap"), service_task("send"), "end"],
        [boundary("late", "insure", timer("PT5M"), interrupting=False), service_task("remind"), end("reminded")],
    )

Events are made by `message`, `signal`, `timer`, `condition`, `error`, `escalation`, `compensation`, `terminate` and
`link`. The same calls give the same file.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from xml.sax.saxutils import escape, quoteattr
from zlib import crc32

from flowplane_engine.core.tables.files import read_models

NAMESPACES = (
    'xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" xmlns:zeebe="http://camunda.org/schema/zeebe/1.0" '
    'targetNamespace="http://example.com/flowplane"'
)


@dataclass
class Part:
    """An element of a process: its XML, and the top-level definitions that it needs."""

    id: str
    xml: str
    definitions: dict[str, str] = field(default_factory=dict)


@dataclass
class Flow:
    """The id and condition of the flow between two parts."""

    id: str = ""
    condition: str | None = None


def read_resource(file):
    """Return the processes of a file, as a deployment reads them."""
    return read_models("model.bpmn", file)


def process(*path, process_id="process", name="", **options):
    """Return a BPMN file with one process."""
    return resource(definition(*path, process_id=process_id, name=name, **options))


def resource(*processes, extra=""):
    """Return a BPMN file with the processes that `definition` made; `extra` is XML to put beside them."""
    shared = {key: xml for part in processes for key, xml in part.definitions.items()}
    content = "".join(part.xml for part in processes) + "".join(shared.values()) + extra
    return f'<?xml version="1.0" encoding="UTF-8"?><definitions {NAMESPACES}>{content}</definitions>'.encode()


def definition(*path, process_id="process", name="", executable=True, **options):
    """Return one process for `resource`."""
    return _scope("process", process_id, path, name=name or process_id, isExecutable=executable, **options)


# ---------------------------------------------------------------- flows


def flow(flow_id="", condition=None):
    """Give the flow between the parts around it an id."""
    return Flow(flow_id, condition)


def when(condition, flow_id=""):
    """Give the flow between the parts around it a condition."""
    return Flow(flow_id, condition)


# ---------------------------------------------------------------- events


def start(element_id="start", event=None, interrupting=True, **options):
    return element("startEvent", element_id, event, isInterrupting=interrupting, **options)


def end(element_id="end", event=None, **options):
    return element("endEvent", element_id, event, **options)


def catch(element_id, event, **options):
    return element("intermediateCatchEvent", element_id, event, **options)


def throw(element_id, event=None, **options):
    return element("intermediateThrowEvent", element_id, event, **options)


def boundary(element_id, activity, event, interrupting=True, undo="", **options):
    """Attach an event to an activity; `undo` is the handler of a compensation event."""
    part = element("boundaryEvent", element_id, event, attachedToRef=activity, cancelActivity=interrupting, **options)
    if undo:
        part.xml += tag("association", id=f"{element_id}-undo", sourceRef=element_id, targetRef=undo)
    return part


def message(name, key=""):
    """`key` is the correlation key."""
    subscription = extension(tag("zeebe:subscription", correlationKey=key)) if key else ""
    return _defined("message", f"{name} {key}", subscription, name=name)


def signal(name):
    return _defined("signal", name, name=name)


def error(code=""):
    return _defined("error", code, errorCode=code) if code else Part("", tag("errorEventDefinition"))


def escalation(code=""):
    return _defined("escalation", code, escalationCode=code) if code else Part("", tag("escalationEventDefinition"))


def compensation(activity=None):
    return Part("", tag("compensateEventDefinition", activityRef=activity))


def terminate():
    return Part("", tag("terminateEventDefinition"))


def link(name):
    return Part("", tag("linkEventDefinition", name=name))


def timer(duration=None, date=None, cycle=None):
    times = {"timeDuration": duration, "timeDate": date, "timeCycle": cycle}
    content = "".join(tag(kind, escape(text)) for kind, text in times.items() if text is not None)
    return Part("", tag("timerEventDefinition", content))


def condition(text, names=None, events=None):
    """`names` and `events` filter the changes of variables."""
    settings = tag("zeebe:conditionalFilter", variableNames=names, variableEvents=events) if names or events else ""
    return Part("", tag("conditionalEventDefinition", extension(settings) + tag("condition", escape(text))))


def _defined(kind, key, content="", **attributes):
    """Return an event whose name or code is in a top-level definition."""
    definition_id = f"{kind}-{crc32(key.encode())}"
    event = tag(f"{kind}EventDefinition", **{f"{kind}Ref": definition_id})
    return Part("", event, {definition_id: tag(kind, content, id=definition_id, **attributes)})


# ---------------------------------------------------------------- activities


def task(element_id, **options):
    return element("task", element_id, **options)


def service_task(element_id, job_type=None, retries=None, kind="serviceTask", **options):
    """Return a task for a worker; its job type is the id if no other is given."""
    job = tag("zeebe:taskDefinition", type=element_id if job_type is None else job_type, retries=retries)
    return element(kind, element_id, extensions=job + options.pop("extensions", ""), **options)


def user_task(element_id, native=False, assignment=None, schedule=None, form=None, priority=None, **options):
    """Return a user task; `assignment`, `schedule` and `form` hold the attributes of its extensions."""
    details = {"assignmentDefinition": assignment, "taskSchedule": schedule, "formDefinition": form}
    details["priorityDefinition"] = priority and {"priority": priority}
    extensions = tag("zeebe:userTask") if native else ""
    extensions += "".join(tag(f"zeebe:{kind}", **values) for kind, values in details.items() if values)
    return element("userTask", element_id, extensions=extensions, **options)


def script_task(element_id, expression, result, **options):
    script = tag("zeebe:script", expression=expression, resultVariable=result)
    return element("scriptTask", element_id, extensions=script, **options)


def receive_task(element_id, event, **options):
    """Return a task that waits for what `message` made."""
    part = element("receiveTask", element_id, messageRef=next(iter(event.definitions)), **options)
    part.definitions.update(event.definitions)
    return part


def call(element_id, process_id, returns_all=None, passes_all=None, business_id=None, **options):
    variables = {"propagateAllChildVariables": returns_all, "propagateAllParentVariables": passes_all}
    called = tag("zeebe:calledElement", processId=process_id, businessId=business_id, **variables)
    return element("callActivity", element_id, extensions=called, **options)


def subprocess(element_id, *path, **options):
    return _scope("subProcess", element_id, path, **options)


def event_subprocess(element_id, *path, **options):
    return _scope("subProcess", element_id, path, triggeredByEvent=True, **options)


def ad_hoc(element_id, *path, active=None, results=None, result=None, until=None, worker="", extensions="", **options):
    """Return an ad hoc subprocess; `active` gives the ids of the elements to activate."""
    extensions += tag("zeebe:adHoc", activeElementsCollection=active, outputCollection=results, outputElement=result)
    extensions += tag("zeebe:taskDefinition", type=worker) if worker else ""
    last = [] if until is None else [[Part("", tag("completionCondition", escape(until)))]]
    return _scope("adHocSubProcess", element_id, (*path, *last), extensions=extensions, **options)


def loop(items, item=None, results=None, result=None, sequential=False, until=None):
    """Make an activity repeat: `service_task("pay", loop=loop("=bills", item="bill"))`."""
    variables = {"inputElement": item, "outputCollection": results, "outputElement": result}
    details = extension(tag("zeebe:loopCharacteristics", inputCollection=items, **variables))
    condition = "" if until is None else tag("completionCondition", escape(until))
    return tag("multiInstanceLoopCharacteristics", details + condition, isSequential=sequential)


# ---------------------------------------------------------------- gateways


def exclusive(element_id, default=None, **options):
    """Return a gateway; `default` is the id of a flow."""
    return element("exclusiveGateway", element_id, default=default, **options)


def inclusive(element_id, default=None, **options):
    return element("inclusiveGateway", element_id, default=default, **options)


def parallel(element_id, **options):
    return element("parallelGateway", element_id, **options)


def event_gateway(element_id, **options):
    return element("eventBasedGateway", element_id, **options)


# ---------------------------------------------------------------- XML


def element(kind, element_id, event=None, content="", **options):
    """Return an element of any kind.

    `inputs` and `outputs` map variables to expressions, `headers` goes to workers, `loop` is made by `loop`,
    `undoes` marks a compensation handler, `extensions` is XML, `listeners` maps event types to job types with
    spaces between them; whatever else is an attribute.
    """
    mappings = "".join(
        tag(f"zeebe:{direction}", source=source, target=target)
        for direction in ("input", "output")
        for target, source in options.pop(f"{direction}s", {}).items()
    )
    headers = "".join(tag("zeebe:header", key=key, value=value) for key, value in options.pop("headers", {}).items())
    extensions = options.pop("extensions", "") + _write_listeners(options.pop("listeners", {}))
    extensions += tag("zeebe:ioMapping", mappings) if mappings else ""
    extensions += tag("zeebe:taskHeaders", headers) if headers else ""
    repeated = options.pop("loop", "")
    if options.pop("undoes", False):
        options["isForCompensation"] = True
    inner = extension(extensions) + content + (event.xml if event else "") + repeated
    return Part(element_id, tag(kind, inner, id=element_id, **options), dict(event.definitions) if event else {})


def _write_listeners(listeners):
    xml = ""
    for event, types in listeners.items():
        kind = "zeebe:taskListener" if event.endswith("ing") else "zeebe:executionListener"
        xml += tag(f"{kind}s", "".join(tag(kind, eventType=event, type=it) for it in types.split(" ")))
    return xml


def extension(xml):
    return tag("extensionElements", xml) if xml else ""


def tag(kind, content="", /, **attributes):
    """Return an XML element; attributes that are None are left out."""
    texts = {key: str(value).lower() if isinstance(value, bool) else value for key, value in attributes.items()}
    written = "".join(f" {key}={quoteattr(str(value))}" for key, value in texts.items() if value is not None)
    return f"<{kind}{written}>{content}</{kind}>"


def _scope(kind, element_id, path, **options):
    paths = [[part for part in path if not isinstance(part, list)], *(part for part in path if isinstance(part, list))]
    parts = [part for branch in paths for part in branch if isinstance(part, Part)]
    content = "".join(part.xml for part in parts) + "".join(_join(branch) for branch in paths)
    scope = element(kind, element_id, content=content, **options)
    for part in parts:
        scope.definitions.update(part.definitions)
    return scope


def _join(path):
    """Return the sequence flows between the parts of a path."""
    xml, source, between = "", None, Flow()
    for part in path:
        if isinstance(part, Flow):
            between = part
            continue
        target = part if isinstance(part, str) else part.id
        if source is not None:
            condition = "" if between.condition is None else tag("conditionExpression", escape(between.condition))
            flow_id = between.id or f"{source}-to-{target}"
            xml += tag("sequenceFlow", condition, id=flow_id, sourceRef=source, targetRef=target)
        source, between = target, Flow()
    return xml


def job_priority(priority):
    """Return the extension that gives a priority to the jobs of a task or of a process."""
    return tag("zeebe:jobPriorityDefinition", priority=priority)
