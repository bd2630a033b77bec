"""The engine's BPMN elements, options and REST routes, from the tables that it runs on."""

from __future__ import annotations

from collections.abc import Iterator

from flowplane_engine.languages.bpmn.reading import elements, events, listeners
from flowplane_engine.languages.bpmn.warnings import MAX_WARNINGS, WarningCode
from flowplane_engine.node import settings

from tools.manual.markup import code, plain, table

_MEANINGS = {
    "task": "completes at once",
    "manualTask": "completes at once",
    "serviceTask": "creates a job of the type in `zeebe:taskDefinition`",
    "sendTask": "creates a job, like a service task",
    "businessRuleTask": "evaluates [a decision](../build/modelling.md#decisions), or creates a job",
    "userTask": "waits for [a person](../build/engine-rest.md#user-tasks)",
    "scriptTask": "evaluates the FEEL in `zeebe:script`, or creates a job",
    "receiveTask": "waits for a message",
    "callActivity": "runs [a version](../build/modelling.md#versions) of the process in `zeebe:calledElement`",
    "subProcess": "runs its content. With `triggeredByEvent`, it is an event subprocess",
    "adHocSubProcess": "runs [chosen elements](../build/modelling.md#ad-hoc-subprocesses)",
    "exclusiveGateway": "takes the first flow whose condition holds, or the default",
    "inclusiveGateway": "takes every flow whose condition holds, and joins the tokens that can still arrive",
    "parallelGateway": "takes all flows, and joins a token from each",
    "eventBasedGateway": "takes the flow whose event occurs first",
}
_WARNINGS = {
    WarningCode.NEEDS_WORKER: "an outbound connector that the engine does not run",
    WarningCode.NEEDS_RUNTIME: "an inbound connector that the engine does not run",
    WarningCode.MISSING_IN_WORKER: "a JavaScript task of Camunda 7 that uses what the example worker lacks",
    WarningCode.CONNECTORS_OFF: "a REST connector, inbound webhook or AI agent while the cluster does not run it",
    WarningCode.CONNECTOR_SETTING: "a setting with which such a connector cannot run",
    WarningCode.OTHER_PRODUCT: "settings of Flowable or Activiti, or a file for Camunda 7 that is read as Camunda 8",
    WarningCode.UNKNOWN_SETTING: "a `zeebe:` element or attribute that this release does not know",
    WarningCode.IGNORED_SETTING: "a known setting without effect, such as a public start form",
    WarningCode.MISSING_MODEL: "a form that is not deployed; in a preview, also a called process or a decision",
    WarningCode.NO_TIME_ZONE: "a Camunda 7 timer or task date that depends on a time zone, until one is chosen",
    WarningCode.UNDECLARED_CLASSES: "a Camunda 7 model that reads a property, until `JAVA_CLASSES` is set",
    WarningCode.POSSIBLE_BEAN: "a name in a Camunda 7 model that works if it is a variable, but not if it is a bean",
    WarningCode.RUNS_DIFFERENTLY: "an element that [may run differently](camunda7-differences.md) than in Camunda 7",
    WarningCode.MISSING_VALUE: "a null, such as that of a missing cluster variable or a name without backticks",
    WarningCode.UNDOES_LATER_WORK: "only in a preview: a file that was made without the latest version",
    WarningCode.MOVED_DECISION: "only in a preview: a decision that replaces one of another DMN file",
    WarningCode.NOT_EXECUTABLE: "a process that is left out",
    WarningCode.NOT_PORTABLE: "an element that [breaks a rule of Camunda 8](../build/camunda.md#more-lenient-rules)",
    WarningCode.INVALID_FORM: "a form that an earlier release took, although it is not JSON",
    WarningCode.MORE_WARNINGS: "the end of a list that is incomplete",
}
_LISTENERS = {
    "beforeAll": ("multi-instance activities", "before the collection is read", "set local variables"),
    "start": (
        "all but start and boundary events",
        "after input mappings, before expressions and subscriptions; not for a scope that a modification enters",
        "set local variables",
    ),
    "end": ("all but gateways and error end events", "after output mappings", "set variables like an output mapping"),
    "cancel": ("processes", "after all elements have been terminated", "set variables"),
    "creating": ("user tasks", "before the task is open", "correct, except the model's assignee"),
    "assigning": ("user tasks", "for each change of the assignee, and for the model's", "correct or deny"),
    "updating": ("user tasks", "for other attributes, and variables set on the element", "correct or deny"),
    "completing": ("user tasks", "before the result is written", "correct or deny"),
    "canceling": ("user tasks", "when the task is terminated", "correct"),
}


def describe_elements() -> Iterator[str]:
    """Yield the page of BPMN elements."""
    positions = events._ALLOWED
    yield "# BPMN elements"
    yield "[Modelling](../build/modelling.md) explains the details of their behaviour."
    yield "## Activities and gateways"
    yield table(("element", "does"), ((code(k), _MEANINGS[k]) for k in elements.BEHAVIORS if k not in positions))
    yield f"Activities can be multi-instance. Subprocesses nest up to {elements.MAX_NESTED_SUBPROCESSES} deep."
    yield "## Events"
    yield table(
        ("event", *(name.removesuffix("Event").removeprefix("intermediate").lower() for name in positions)),
        (
            (kind or "none", *("✓" if kind in kinds else "" for kinds in positions.values()))
            for kind in sorted(set().union(*positions.values()))
        ),
    )
    yield "Errors and escalations start only event subprocesses. A thrown message is a job for a worker."
    yield "## Listeners"
    event_types = (name for types in listeners.EVENT_TYPES.values() for name in types)
    yield table(("`eventType`", "on", "runs", "can"), ((code(name), *_LISTENERS[name]) for name in event_types))
    yield "Task listeners need `zeebe:userTask`. They can correct the assignee, candidates, dates and priority."
    yield "## Rejected at deployment"
    rejected = [
        "any other activity or gateway, and standard loops",
        *events._NOT_YET_SUPPORTED.values(),
        *elements._UNSUPPORTED_EXTENSIONS.values(),
        *(f"`{name}` other than `{value}`" for name, value in elements._SUPPORTED_VALUES.items()),
    ]
    yield "\n".join(f"- {text}" for text in rejected)
    yield "## Warnings"
    yield (
        f"A REST deployment's response lists up to {MAX_WARNINGS} in `warnings`, if there are any. Each has "
        "`resourceName`, `elementId`, `code` and `message`. In gRPC, the metadata `flowplane-warnings` has the first "
        "ones as the same JSON."
    )
    yield table(("code", "about"), ((code(it), _WARNINGS[it]) for it in WarningCode))


def describe_options() -> Iterator[str]:
    """Yield the page of command-line options."""
    parser = settings._make_parser({})
    yield "# Engine options"
    yield f"[`flowplane-engine`](../admin/engine.md): {parser.description}"
    yield table(
        ("option", "value", "meaning (default)"),
        (
            (code(each.option_strings[-1]), code(each.metavar) if each.metavar else "", plain(each.help % vars(each)))
            for each in parser._actions
            if each.help
        ),
    )
