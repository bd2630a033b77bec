"""Finds the values that a model expects from the platform, and that this engine does not give it."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Any, Final

from flowplane_engine.languages.bpmn import document
from flowplane_engine.languages.bpmn.agent_providers import AGENT_TYPES
from flowplane_engine.languages.bpmn.connector_expressions import list_secrets
from flowplane_engine.languages.bpmn.http_settings import REST_TYPE, WEBHOOK_TYPE
from flowplane_engine.languages.bpmn.problems import shorten
from flowplane_engine.languages.bpmn.warnings import WarningCode
from flowplane_engine.languages.juel.own_classes import are_declared, find_classes

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping

    from flowplane_engine.languages.bpmn.document import XmlElement
    from flowplane_engine.languages.bpmn.warnings import ModelWarning

# Patterns, unlike the parser, also work for a decision table's tests and for expressions with a mistake.
_STRING_OR_COMMENT: Final = re.compile(r'"(?:[^"\\]|\\.)*"?|//[^\n]*|/\*.*?(?:\*/|\Z)', re.DOTALL)
_PATH: Final = re.compile(r"\w+(?:\s*\.\s*\w+)*")
_QUOTED_PATH: Final = re.compile(r"(?:\w+|`[^`]*`)(?:\s*\.\s*(?:\w+|`[^`]*`))*")
_READ_VARIABLE: Final = re.compile(r" reads camunda\.vars(\S*), which is null because ")
_MAX_PATH_LENGTH: Final = 300
_OWN_NAME: Final = re.compile(r"\b(camunda|secrets)\s*(?::|\bin\b)")
_OTHER_PLACEHOLDER: Final = re.compile(r"\{\{\s*camunda\.(?:secrets|vars)\.[\w.-]+\s*\}\}")
_USE_PLACEHOLDER: Final = 'write "{{secrets.NAME}}" in the input of a connector'
_REASONS: Final = {
    "camunda.vars.": "the cluster has no such variable yet: create it before it is needed",
    "camunda.secrets.": f"expressions cannot read secrets: {_USE_PLACEHOLDER}",
    "camunda.processInstance.": "an instance has only a key and a businessId",
}
_INSTANCE_PATHS: Final = (
    "camunda.processInstance",
    "camunda.processInstance.key",
    "camunda.processInstance.businessId",
)
_CONVERSATION: Final = re.compile(r"\w*[aA]gent\.context\.conversation\b")
_NO_CONVERSATION: Final = (
    "which is null after the built-in agent: its messages are in context.messages, each with a role and a text"
)
_TRIGGER_PARTS: Final = ("condition", "timeCycle", "timeDate", "timeDuration")
_CONNECTOR_REASONS: Final = _REASONS | {"secrets.": f"a secret is not a variable: {_USE_PLACEHOLDER}"}
# Their results become workflow data, or go to a webhook's caller.
_WITHOUT_SECRETS: Final = re.compile(
    r"(inbound\.)?(result|error|correlationKey|messageId|response|responseBody|auth\.jwt\.permissions)Expression"
)


def list_missing_names(expression: str, *, is_connector: bool = False, has_instance: bool = True) -> Iterator[str]:
    """Describe the platform's names that a FEEL text reads. Each text follows the element's name."""
    if "camunda" not in expression and "conversation" not in expression and not is_connector:
        return
    code = _STRING_OR_COMMENT.sub('""', expression)
    own_names = set(_OWN_NAME.findall(code.replace("`", "")))
    for written in _QUOTED_PATH.findall(code):
        path = "".join(written.replace("`", "").split())
        if _CONVERSATION.match(path):
            yield f"reads {shorten(path, _MAX_PATH_LENGTH)}, {_NO_CONVERSATION}"
        if path in _INSTANCE_PATHS:
            if not has_instance and "camunda" not in own_names:
                yield f"reads {path}, which is null because this expression is evaluated outside of any instance"
            continue
        for start, reason in (_CONNECTOR_REASONS if is_connector else _REASONS).items():
            if f"{path}.".startswith(start) and "." in path and path.partition(".")[0] not in own_names:
                yield f"reads {shorten(path, _MAX_PATH_LENGTH)}, which is null because {reason}"


def drop_provided(
    warnings: Iterable[ModelWarning], platform: Mapping[str, Any] | None, zone: str
) -> list[ModelWarning]:
    """Leave out the warnings about a zone or variables that the cluster has. A file's reader does not know them."""
    if zone:
        warnings = (warning for warning in warnings if warning.code is not WarningCode.NO_TIME_ZONE)
    if platform is None:
        return list(warnings)
    if are_declared(find_classes(platform)):
        warnings = (warning for warning in warnings if warning.code is not WarningCode.UNDECLARED_CLASSES)
    scopes = {"", *(f".{scope}" for scope in platform["vars"])}
    paths = tuple(f".{scope}.{name}." for scope, values in platform["vars"].items() for name in values)

    def is_provided(warning: ModelWarning) -> bool:
        found = _READ_VARIABLE.search(warning.message)
        return found is not None and (found[1] in scopes or f"{found[1]}.".startswith(paths))

    return [warning for warning in warnings if not is_provided(warning)]


def list_missing_values(owner: XmlElement, parts: Iterable[XmlElement]) -> Iterator[str]:
    """Describe what the settings of one BPMN element ask for in vain. `parts` are its XML elements."""
    job_types = [document.attribute(it, "type") for it in document.extensions(owner, "taskDefinition")]
    is_webhook = document.read_properties(owner).get("inbound.type") == WEBHOOK_TYPE
    is_connector = is_webhook or any(it in job_types for it in (REST_TYPE, *AGENT_TYPES))
    is_trigger = document.kind(owner) == "startEvent" and document.kind(owner.getparent()) == "process"
    for xml in parts:
        setting = (xml.get("key") or xml.get("name", "")) if is_connector and "value" in xml.attrib else ""
        for text in _list_texts(xml):
            # A connector also evaluates its expressions without the "=".
            is_of_connector = setting.endswith(("Expression", "Condition", "Locator"))
            if text.startswith("=") or is_of_connector:
                precedes_instance = is_trigger and document.kind(xml) in _TRIGGER_PARTS
                has_instance = not (is_of_connector or precedes_instance)
                yield from list_missing_names(text, is_connector=is_connector, has_instance=has_instance)
            for placeholder in _OTHER_PLACEHOLDER.findall(text):
                yield f"has the placeholder {shorten(placeholder)}, which stays plain text: {_USE_PLACEHOLDER}"
            if _WITHOUT_SECRETS.fullmatch(setting) and (secret := _find_secret(text)):
                yield f"has a placeholder for the secret {secret} in its {setting}, where it stays plain text"


def list_passed_secrets(process: XmlElement) -> Iterator[tuple[XmlElement, str]]:
    """Yield each call activity that hands a secret's placeholder to its child, with the text of a warning."""
    calls = list(document.descendants(process, "callActivity"))
    if not calls:
        return
    shared = _find_holders(process.iter(f"{document.ZEEBE}output", f"{document.ZEEBE}script"), {})
    visible = {process: shared}
    for call in calls:
        for scope in reversed(list(call.iterancestors())):
            if scope not in visible and (outer := visible.get(scope.getparent())) is not None:
                visible[scope] = outer | _find_holders(document.extensions(scope, "ioMapping", "input"), outer)
        inherited = visible[call.getparent()]
        passed = _find_holders(document.extensions(call, "ioMapping", "input"), inherited)
        called = document.extension(call, "calledElement")
        if not passed and called is not None and document.flag(called, "propagateAllParentVariables", default=True):
            passed = inherited
        if secret := next(iter(passed.values()), ""):
            text = f"passes a placeholder for the secret {secret} to the called process"
            yield call, f"{text}, whose REST connectors send it as plain text: write the placeholder in that process"


def _list_texts(xml: XmlElement) -> list[str]:
    """Leave out labels and notes, which may look like expressions."""
    kind = document.kind(xml)
    if kind in ("documentation", "text"):
        return []
    texts = [value.strip() for name, value in xml.items() if name != "name" or kind in ("message", "signal")]
    return texts if xml.find("*") is not None else [*texts, document.text(xml)]


def _find_holders(mappings: Iterable[XmlElement], known: dict[str, str]) -> dict[str, str]:
    """Return a secret's name for each variable into which these mappings write or copy its placeholder."""
    found: dict[str, str] = {}
    for mapping in mappings:
        text = document.attribute(mapping, "source") or document.attribute(mapping, "expression")
        target = document.attribute(mapping, "target") or document.attribute(mapping, "resultVariable")
        paths = _PATH.findall(_STRING_OR_COMMENT.sub('""', text)) if text.startswith("=") else []
        names = (path.partition(".")[0].strip() for path in paths)
        copied = (found.get(name) or known.get(name) for name in names)
        if secret := _find_secret(text) or next(filter(None, copied), ""):
            found[target.partition(".")[0]] = secret
    return found


def _find_secret(text: str) -> str:
    """In an expression, only a string can hold a placeholder."""
    if text.startswith("="):
        text = " ".join(it for it in _STRING_OR_COMMENT.findall(text) if it.startswith('"'))
    return shorten(next(iter(list_secrets(text)), ""))
