"""The settings that a Camunda 7 model may have. Any other is refused, so that none is ignored unnoticed."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.languages.bpmn import document
from flowplane_engine.languages.bpmn.camunda7.resource_roles import ROLES, read_role
from flowplane_engine.languages.bpmn.camunda7.suggestions import suggest_expression
from flowplane_engine.languages.bpmn.dialects import CAMUNDA7_NAMESPACES, local_name, read_setting
from flowplane_engine.languages.bpmn.problems import shorten
from flowplane_engine.languages.bpmn.reading.elements import ACTIVITIES, BEHAVIORS
from flowplane_engine.languages.bpmn.reading.events import THROWING
from flowplane_engine.languages.bpmn.warnings import WarningCode

if TYPE_CHECKING:
    from collections.abc import Collection

    from flowplane_engine.languages.bpmn.document import XmlElement
    from flowplane_engine.languages.bpmn.reading.source import Source

_OWNERS: Final = {*BEHAVIORS, "sequenceFlow", "transaction", "complexGateway"}
_SERVICES: Final = ("serviceTask", "sendTask", "businessRuleTask", "messageEventDefinition")
_RESULT: Final = "resultVariable resultVariableName"
_SERVICE: Final = f"type topic taskPriority class delegateExpression expression {_RESULT}"
_FORM: Final = "formKey formRef formRefBinding formRefVersion"
# The attributes that are read, by the element of BPMN that has them.
_ATTRIBUTES: Final = {
    **dict.fromkeys(_SERVICES, _SERVICE),
    "businessRuleTask": (
        f"{_SERVICE} decisionRef decisionRefBinding decisionRefVersion decisionRefVersionTag mapDecisionResult"
    ),
    "callActivity": "calledElementBinding calledElementVersion calledElementVersionTag caseBinding caseVersion",
    "conditionalEventDefinition": "variableName variableEvents",
    "error": "errorMessage",
    "errorEventDefinition": "errorCodeVariable errorMessageVariable",
    "escalationEventDefinition": "escalationCodeVariable",
    "multiInstanceLoopCharacteristics": "collection elementVariable",
    "process": "versionTag taskPriority",
    "scriptTask": f"resource {_RESULT}",
    "startEvent": _FORM,
    "userTask": f"assignee candidateUsers candidateGroups dueDate followUpDate priority {_FORM}",
}
_OF_THE_MODELLER: Final = ("modelerTemplate", "modelerTemplateVersion", "diagramRelationId")
_VALUE_HOLDERS: Final = ("inputParameter", "outputParameter", "list", "entry")
_LISTENERS: Final = ("executionListener", "taskListener")
_TRANSFER: Final = "source sourceExpression target variables local"
# The elements that are read: their attributes, and the elements that may have them (none: all).
_ELEMENTS: Final[dict[str, tuple[str, Collection[str]]]] = {
    "constraint": ("name config", ("validation",)),
    "entry": ("key", ("map",)),
    "errorEventDefinition": ("id errorRef expression", _SERVICES),
    "executionListener": ("event expression class delegateExpression", ("process", *_OWNERS)),
    "expression": ("", ("field",)),
    "field": ("name stringValue expression", (*_SERVICES, *_LISTENERS)),
    "formData": ("", ("userTask", "startEvent")),
    "formField": ("id label type defaultValue datePattern", ("formData",)),
    "in": (f"{_TRANSFER} businessKey", ("callActivity", "signalEventDefinition")),
    "inputOutput": ("", (*ACTIVITIES, *THROWING, "intermediateCatchEvent", "transaction")),
    "inputParameter": ("name", ("inputOutput",)),
    "list": ("", _VALUE_HOLDERS),
    "map": ("", _VALUE_HOLDERS),
    "out": (_TRANSFER, ("callActivity",)),
    "outputParameter": ("name", ("inputOutput",)),
    "properties": ("", ()),
    "property": ("id name value", ("properties",)),
    "script": ("scriptFormat resource", (*_VALUE_HOLDERS, *_LISTENERS)),
    "string": ("", ("field",)),
    "taskListener": ("id event expression class delegateExpression", ("userTask",)),
    "validation": ("", ("formField",)),
    "value": ("id name", ("list", "formField")),
}
# These are accepted with one warning for each process, which gives this reason.
_WITHOUT_EFFECT: Final = {
    **dict.fromkeys(
        ("async", "asyncBefore", "asyncAfter", "exclusive", "jobPriority"),
        "every step is stored, and one that fails becomes an incident",
    ),
    "failedJobRetryTimeCycle": "a worker sets the retries of its task, and any other failure is an incident at once",
    "historyTimeToLive": "the cluster's retention applies",
    **dict.fromkeys(
        ("candidateStarterGroups", "candidateStarterUsers", "potentialStarter", "isStartableInTasklist"),
        "roles and scopes decide who can start a process",
    ),
}
_REFUSED_STANDARD: Final = {
    "transaction": "is not supported: use a subprocess, with error events and compensation in place of cancel events",
    "adHocSubProcess": "is not supported in a Camunda 7 model: use an ordinary subprocess",
    "complexGateway": "is not supported: use an inclusive gateway",
}
_IGNORED_STANDARD: Final = (
    *("assignment", "transformation", "loopDataOutputRef", "outputDataItem", "complexBehaviorDefinition"),
    *("correlationSubscription", "rendering", "performer"),
)
_WAYS_OUT: Final = {
    "connector": "make it an external task, and let a worker call the service",
    "caseRef": "model the CMMN case as a process, and call that",
    "formProperty": "use form fields, or link a form file",
    "businessKey": "send the business key with the request that starts the instance",
    "resource": "write the condition as an expression",
    **dict.fromkeys(("variableMappingClass", "variableMappingDelegateExpression"), "use in and out mappings"),
    **dict.fromkeys(("calledElementTenantId", "decisionRefTenantId"), "remove it, and use a cluster for each tenant"),
}


class SettingsCheck:
    """Checks a process, or a definition beside it, against these lists."""

    def __init__(self, source: Source, root: XmlElement) -> None:
        self._source = source
        self._root = root
        self._without_effect: dict[str, dict[str, None]] = {}

    def run(self) -> None:
        """Report the problems and warnings."""
        for owner in (self._root, *document.descendants(self._root, *_OWNERS)):
            waiting = [(owner, "")]
            for xml, parent in waiting:
                if self._check(owner, xml, parent):
                    holder = parent if document.kind(xml) == "extensionElements" else local_name(xml)
                    waiting += ((child, holder) for child in xml if document.kind(child) not in _OWNERS)
        for reason, names in self._without_effect.items():
            self._warn(self._root, f"uses {', '.join(names)} without effect: {reason}")

    def _check(self, owner: XmlElement, xml: XmlElement, parent: str) -> bool:
        """Check a part of an element, and return whether its children are read."""
        if document.kind(xml):
            self._check_standard(owner, xml)
            return True
        if xml.tag.startswith(CAMUNDA7_NAMESPACES):
            return self._check_extension(owner, xml, parent)
        self._check_other_product(owner, xml.tag)
        return False

    def _check_standard(self, owner: XmlElement, xml: XmlElement) -> None:
        kind = document.kind(xml)
        if kind in _REFUSED_STANDARD:
            self._source.problems.add(owner, _REFUSED_STANDARD[kind])
        elif kind == "standardLoopCharacteristics":
            self._warn(owner, "has a loop marker, but runs once, as it does in Camunda 7: repeat it with a gateway")
        elif kind in _IGNORED_STANDARD or (
            kind in ROLES and not (document.kind(owner) == "userTask" and read_role(xml))
        ):
            self._warn(owner, f"has BPMN's {kind}, which is ignored, as it is in Camunda 7")
        elif kind in ("condition", "conditionExpression") and xml.get("language", "juel").lower() != "juel":
            example = suggest_expression(xml) or " such as ${total > 5}"
            self._source.problems.add(owner, f"has a script as its condition: write an expression{example}")
        allowed = (*_ATTRIBUTES.get(kind, "").split(), *_OF_THE_MODELLER)
        for key, value in xml.items():
            name = key.rpartition("}")[2]
            if not key.startswith(CAMUNDA7_NAMESPACES):
                self._check_other_product(owner, key)
            elif name == "initiator" and value:
                self._warn(owner, f"does not set its initiator {shorten(value)!r}: send that variable with the start")
            elif value.strip() and name not in allowed:
                self._report(owner, name)

    def _check_extension(self, owner: XmlElement, xml: XmlElement, parent: str) -> bool:
        name = local_name(xml)
        if name not in _ELEMENTS:
            self._report(owner, name)
            return False
        attributes, parents = _ELEMENTS[name]
        is_outside_extensions = document.kind(xml.getparent()) not in ("", "extensionElements")
        if (parents and parent not in parents) or is_outside_extensions:
            if len(xml) or xml.attrib:
                self._source.problems.add(owner, f"has camunda:{name} where it is not supported: move or remove it")
            return False
        if parent == "signalEventDefinition":
            attributes = _TRANSFER
        if name == "errorEventDefinition" and not read_setting(xml.getparent().getparent(), "type"):
            self._warn(owner, "is no external task, so its error definitions are ignored, as they are in Camunda 7")
        if name == "field" and read_setting(xml.getparent().getparent(), "type"):
            self._warn(owner, "has fields, which an external task does not get: use extension properties")
        for key, value in xml.items():
            if value.strip() and not key.startswith("{") and key not in attributes.split():
                self._report(owner, key)
        return True

    def _check_other_product(self, owner: XmlElement, qualified_name: str) -> None:
        namespace, _, name = qualified_name.removeprefix("{").rpartition("}")
        product = document.OTHER_PRODUCTS.get(namespace)
        if qualified_name.startswith(document.ZEEBE):
            product = "Camunda 8"
        if product:
            text = f"has the setting {shorten(name)} of {product}: remove it, or use Camunda 7's setting instead"
            self._source.problems.add(owner, text)

    def _report(self, owner: XmlElement, name: str) -> None:
        if name in _WITHOUT_EFFECT:
            self._without_effect.setdefault(_WITHOUT_EFFECT[name], {})[name] = None
        else:
            way_out = _WAYS_OUT.get(name, "remove it")
            self._source.problems.add(owner, f"has camunda:{shorten(name)}, which is not supported: {way_out}")

    def _warn(self, owner: XmlElement, text: str) -> None:
        self._source.warnings.add(owner, WarningCode.IGNORED_SETTING, text)
