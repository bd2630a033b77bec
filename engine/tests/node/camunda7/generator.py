"""Generates Camunda 7 models, and the variables that clients send to them.

No result may depend on the order in which parallel paths run or are interrupted. So each such path begins with a wait,
and where several can be interrupted together, their ends only count. No expression fails.
"""

import re
from itertools import count
from random import Random
from typing import NamedTuple

from tests.core.camunda7.build import chain, flow, listener, model, node, parameters, tag
from tests.node.camunda7.client import AS_JSON, EACH_TYPE, typed

TOPIC = "walk"
# These variables have any type, and scopes hide them from each other.
NAMES = "a", "b", "c"
_VALUES = [
    *EACH_TYPE.values(),
    *(typed(kind, None) for kind in ("String", "Long", "Date", "Boolean")),
    typed("Long", 2**60 + 1),
    typed("Double", -0.25),
    typed("String", ""),
    typed("Object", '{"k":1}', objectTypeName="java.util.HashMap", **AS_JSON),
]
_SOURCES = *NAMES, *NAMES, "n", "n + 1", "n / 2", "n gt 1", "log", "execution.getVariable('extra')"
COUNT = "execution.setVariable('count', count + 1)"


def draw_variables(random, share=0.3):
    variables = {name: random.choice(_VALUES) for name in (*NAMES, "extra")}
    variables["n"] = typed(random.choice(["Short", "Integer", "Long"]), random.randrange(4))
    return {name: value for name, value in variables.items() if random.random() < share}


def draw_start_variables(random):
    """`log` shows the order of listeners, and `path` tells the items of multi-instance activities apart."""
    variables = draw_variables(random, 1)
    del variables["extra"]
    texts = dict.fromkeys(("log", "path"), typed("String", ""))
    return variables | texts | {"count": typed("Long", 0), "items": EACH_TYPE["names"]}


class Place(NamedTuple):
    depth: int
    is_parallel: bool = False

    def inside(self, *, is_parallel=False):
        return Place(self.depth - 1, self.is_parallel or is_parallel)


class Block(NamedTuple):
    """Elements with one way in and one way out."""

    first: str
    last: str
    xml: str


def block_of(xml):
    element_id = re.search(' id="(.*?)"', xml)[1]
    return Block(element_id, element_id, xml)


class Generator:
    """`files` has a process with the id `process`, and those that it calls. `must_complete` has ids of tasks."""

    def __init__(self, seed):
        self._random = Random(seed)
        self._numbers = count()
        self._messages = []
        self.files = []
        self.must_complete = set()
        self._add_process("process", Place(1 + seed % 3))

    def _name(self, kind):
        return f"{kind}{next(self._numbers)}"

    def _maybe(self, share=0.3):
        return self._random.random() < share

    def _element(self, kind, *content, **attributes):
        return block_of(node(kind, self._name(kind), *content, **attributes))

    def _add_process(self, process_id, place):
        content = model(*self._listeners(place), self._scope(place, is_process=True), process_id=process_id)
        self.files.append(content.replace(b"<process ", f"{''.join(self._messages)}<process ".encode()))

    # Settings ---------------------------------------------------------------------------------------------------------

    def _source(self):
        return self._random.choice(_SOURCES)

    def _value(self):
        constants = "", "text ${n}", tag("c:list", tag("c:value", "x")), tag("c:map", tag("c:entry", "x", key="k"))
        return self._random.choice(constants) if self._maybe(0.2) else f"${{{self._source()}}}"

    def _change(self):
        if self._maybe(0.6):
            return f"execution.setVariable('log', log.concat('{self._name(' ')}'))"
        return f"execution.setVariable('{self._random.choice(NAMES)}', {self._source()})"

    def _listeners(self, place):
        listeners = listener("start", self._change()), listener("end", COUNT if place.is_parallel else self._change())
        return [part for part in listeners if self._maybe(0.4)]

    def _settings(self, place):
        inputs = {name: self._value() for name in NAMES if self._maybe()}
        outputs = {name: self._value() for name in (*NAMES, "extra") if self._maybe()}
        if place.is_parallel:
            outputs = {"count": "${count + 100}"}
        return [*self._listeners(place), parameters(inputs, outputs) if self._maybe(0.6) else ""]

    def _condition(self):
        return f"${{n {self._random.choice(['==', '!=', 'gt', 'le'])} {self._random.randrange(3)}}}"

    def _message(self):
        name = self._name("message")
        self._messages.append(tag("message", id=name, name=f"{name}${{path}}"))
        return name

    def _on_message(self):
        return tag("messageEventDefinition", messageRef=self._message())

    def _trigger(self, *, has_escalations, has_messages=True):
        """Return an event's definition, and whether it interrupts."""
        if has_messages and self._maybe(0.4):
            return self._on_message(), self._maybe(0.5)
        if has_escalations and self._maybe():
            return tag("escalationEventDefinition", c_escalationCodeVariable="code"), True
        code = {"errorRef": "error"} if self._maybe(0.5) else {}
        return tag("errorEventDefinition", c_errorCodeVariable="code", c_errorMessageVariable="why", **code), True

    # Paths and scopes -------------------------------------------------------------------------------------------------

    def _connect(self, first, *others):
        for other in others:
            take = listener("take", self._change()) if self._maybe(0.15) else ""
            first = Block(first.first, other.last, first.xml + other.xml + flow(first.last, other.first, take))
        return first

    def _list_kinds(self, place):
        kinds = [self._external, self._external, self._user_task, self._expression, self._receive]
        if place.depth > 0:
            kinds += [self._subprocess, self._call, self._loop, self._gateways] * 2 + [self._race]
        return kinds

    def _path(self, place):
        kinds = self._list_kinds(place)
        return self._connect(*(self._random.choice(kinds)(place) for _ in range(self._random.randint(1, 2))))

    def _wait(self, *content):
        return self._element("serviceTask", *content, c_type="external", c_topic=TOPIC)

    def _end(self, place, share=0.3):
        definitions = (
            tag("errorEventDefinition", errorRef="error"),
            tag("escalationEventDefinition", escalationRef="escalation"),
            tag("terminateEventDefinition"),
        )
        definition = self._random.choice(definitions) if self._maybe(share) else ""
        return self._element("endEvent", definition, *self._listeners(place))

    def _scope(self, place, *, is_process=False):
        start = self._element("startEvent", *self._listeners(place))
        xml = self._connect(start, self._path(place), self._wait(), self._end(place)).xml
        if self._maybe():
            # Camunda 7 would compute the name of a message before a process has its variables.
            definition, interrupts = self._trigger(has_escalations=True, has_messages=not is_process)
            inner = Place(0, place.is_parallel or not interrupts)
            start = self._element(
                "startEvent", definition, *self._listeners(inner), isInterrupting=str(interrupts).lower()
            )
            handler = self._connect(start, self._path(inner), self._end(inner, 0))
            xml += self._element("subProcess", *self._listeners(inner), handler.xml, triggeredByEvent="true").xml
        return xml

    def _guard(self, activity, place, *, has_escalations=False):
        """Sometimes add a boundary event."""
        if self._maybe(0.5):
            return activity
        definition, interrupts = self._trigger(has_escalations=has_escalations)
        inner = Place(0, place.is_parallel or not interrupts)
        attributes = {"attachedToRef": activity.first, "cancelActivity": str(interrupts).lower()}
        event = self._element("boundaryEvent", definition, *self._listeners(inner), **attributes)
        handler = self._connect(event, self._wait())
        if not interrupts:
            return activity._replace(xml=activity.xml + self._connect(handler, self._end(inner)).xml)
        merged = self._connect(activity, self._element("exclusiveGateway"))
        return merged._replace(xml=merged.xml + handler.xml + flow(handler.last, merged.last))

    # Activities and gateways ------------------------------------------------------------------------------------------

    def _external(self, place):
        local = listener("start", f"execution.setVariableLocal('b', {self._source()})") if self._maybe() else ""
        return self._guard(self._wait(local, *self._settings(place)), place)

    def _user_task(self, place):
        listeners = [listener(event, self._change(), "task") for event in ("create", "complete") if self._maybe()]
        attributes = {"name": "Check ${n}", "c_assignee": "user${n}", "c_priority": "${n}"}
        return self._guard(self._element("userTask", *listeners, *self._settings(place), **attributes), place)

    def _expression(self, place):
        attributes = {"c_expression": f"${{{self._source()}}}", "c_resultVariable": self._random.choice(NAMES)}
        return self._element("serviceTask", *self._settings(place), **attributes)

    def _receive(self, place):
        if self._maybe(0.5):
            return self._element("intermediateCatchEvent", self._on_message(), *self._settings(place))
        return self._guard(self._element("receiveTask", *self._settings(place), messageRef=self._message()), place)

    def _subprocess(self, place):
        subprocess = self._element("subProcess", *self._settings(place), self._scope(place.inside()))
        return self._guard(subprocess, place, has_escalations=True)

    def _transfer(self, kind, target, **attributes):
        if self._maybe(0.5):
            return tag(kind, source=self._random.choice([*NAMES, "extra"]), target=target, **attributes)
        return tag(kind, sourceExpression=f"${{{self._source()}}}", target=target, **attributes)

    def _call(self, place):
        called = self._name("called")
        self._add_process(called, Place(place.depth - 1))
        mappings = [tag("c:in", source=name, target=name) for name in ("n", "log", "path", "count", "items")]
        mappings += [self._transfer("c:in", name) for name in NAMES]
        if self._maybe():
            mappings = [tag("c:in", variables="all")]
        if self._maybe():
            mappings.append(tag("c:in", businessKey="key ${n}"))
        # The counters of a loop that come back from a call would change that loop in Camunda 7.
        if self._maybe() and 'variables="all"' not in mappings[0]:
            mappings.append(tag("c:out", variables="all"))
        mappings += [self._transfer("c:out", name, local=str(self._maybe()).lower()) for name in NAMES if self._maybe()]
        call = self._element("callActivity", *mappings, *self._settings(place), calledElement=called)
        return self._guard(call, place, has_escalations=True)

    def _loop(self, place):
        is_sequential = self._maybe(0.5)
        inner = place.inside(is_parallel=not is_sequential)
        attributes = {"isSequential": str(is_sequential).lower()}
        parts = []
        if self._maybe(0.5):
            parts.append(tag("loopCardinality", "${n}"))
        else:
            attributes |= {"c_collection": "${items}", "c_elementVariable": self._random.choice(["item", "a"])}
        if self._maybe(0.4):
            parts.append(tag("completionCondition", "${nrOfCompletedInstances ge n}"))
        content = [tag("multiInstanceLoopCharacteristics", *parts, **attributes)]
        inputs = parameters({"path": "${path}/${loopCounter}"})
        content += self._listeners(inner) if is_sequential else [listener("end", COUNT)]
        if self._maybe():
            return self._guard(self._wait(inputs, *content), place)
        if self._maybe():
            # In Camunda 7, the inputs of a user task do not see its loopCounter.
            return self._guard(self._element("userTask", parameters({"own": "${n}"}), *content), place)
        start = self._element("startEvent")
        path = self._connect(self._wait(), self._path(inner), self._end(inner))
        subprocess = self._element("subProcess", inputs, *content, chain(start.xml, path.xml))
        return self._guard(subprocess, place, has_escalations=True)

    def _gateways(self, place):
        kind = self._random.choice(["exclusiveGateway", "parallelGateway", "inclusiveGateway"])
        inner = place.inside(is_parallel=kind != "exclusiveGateway")
        split = self._name("split")
        join = self._element(kind, *self._listeners(inner))
        paths = [self._connect(self._wait(), self._path(inner)) for _ in range(2)]
        if kind == "parallelGateway":
            xml = node(kind, split, *self._listeners(place)) + "".join(flow(split, path.first) for path in paths)
        else:
            xml = node(kind, split, *self._listeners(place), default=f"{split}-{join.first}") + flow(split, join.first)
            xml += "".join(flow(split, path.first, condition=self._condition()) for path in paths)
        xml += "".join(path.xml + flow(path.last, join.first) for path in paths)
        if kind == "inclusiveGateway":
            # In Camunda 7, the join would wait forever for a path that an uncaught error has ended.
            self.must_complete.update(re.findall(r"serviceTask\d+", xml))
        return Block(split, join.last, xml + join.xml)

    def _race(self, place):
        gateway = self._element("eventBasedGateway", *self._listeners(place))
        merge = self._element("exclusiveGateway")
        xml = gateway.xml + merge.xml
        for _ in range(2):
            event = self._element("intermediateCatchEvent", self._on_message(), *self._listeners(place))
            xml += event.xml + flow(gateway.last, event.first) + flow(event.last, merge.first)
        return Block(gateway.first, merge.last, xml)
