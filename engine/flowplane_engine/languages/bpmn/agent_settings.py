"""Finds the settings of an AI agent that the built-in connector cannot carry out."""

from __future__ import annotations

import re
from itertools import islice
from typing import TYPE_CHECKING, Final

from flowplane_engine.languages.bpmn import document
from flowplane_engine.languages.bpmn.agent_providers import AGENT_TYPES, PROVIDERS, Provider
from flowplane_engine.languages.bpmn.connector_expressions import list_secrets
from flowplane_engine.languages.bpmn.http_settings import list_unreadable_headers

if TYPE_CHECKING:
    from collections.abc import Iterator

    from flowplane_engine.languages.bpmn.document import XmlElement

STORAGE: Final = "in-process"
CONTEXT_VARIABLE: Final = "agentContext"
RESULTS_VARIABLE: Final = "toolCallResults"
ELEMENTS_VARIABLE: Final = "adHocSubProcessElements"
RESPONSE_VARIABLE: Final = "agent"
CALL_VARIABLE: Final = "toolCall"
CALL_RESULT_VARIABLE: Final = "toolCallResult"
INPUT_VARIABLES: Final = ("provider", "data", CONTEXT_VARIABLE)
# The response counts, because the next entry into the agent may take its conversation from there.
OWN_VARIABLES: Final = frozenset({*INPUT_VARIABLES, RESULTS_VARIABLE, ELEMENTS_VARIABLE, RESPONSE_VARIABLE})
# The name under which the built-in connectors take jobs.
BUILT_IN_WORKER: Final = "flowplane-connectors"
# The engine's headers of an agent's job: how many results there were at its creation, and whether a tool was running.
RESULT_COUNT_HEADER: Final = "flowplane:resultCount"
RUNNING_HEADER: Final = "flowplane:hasRunningTools"
# An element with this property is a client of MCP or A2A, which stands for the tools of another server.
GATEWAY_PROPERTY: Final = "io.camunda.agenticai.gateway.type"

_CALL_ID: Final = re.compile(r"\btoolCall\s*\.\s*_meta\s*\.\s*id\b")
_PROMPTS: Final = ("data.systemPrompt.prompt", "data.userPrompt.prompt")


def _read_job_type(xml: XmlElement) -> str:
    job = document.extension(xml, "taskDefinition")
    return "" if job is None else document.attribute(job, "type")


def may_be_agent(xml: XmlElement) -> bool:
    """Return whether an ad hoc subprocess can get an agent's job type, perhaps from an expression."""
    job_type = _read_job_type(xml)
    return any(it in job_type for it in AGENT_TYPES) or (job_type.startswith("=") and not find_structural_fault(xml))


def has_input(xml: XmlElement, name: str) -> bool:
    """Return whether an element's input mappings give it a variable of its own."""
    return any(target.partition(".")[0] == name for target in _read_inputs(xml))


def list_inherited_inputs(xml: XmlElement) -> Iterator[str]:
    """Yield the inputs of an agent that the agents inside it take over."""
    for inner in filter(may_be_agent, document.descendants(xml, "adHocSubProcess")):
        sources = " ".join(it for it in _read_inputs(inner).values() if it.startswith("="))
        for name in INPUT_VARIABLES:
            if not has_input(inner, name) or re.search(rf"(?<![\w.]){name}\b(?!\s*:)", sources):
                yield name


def _read_inputs(xml: XmlElement) -> dict[str, str]:
    mappings = document.extensions(xml, "ioMapping", "input")
    return {document.attribute(it, "target"): document.attribute(it, "source") for it in mappings}


def find_structural_fault(xml: XmlElement) -> str:
    """Return why an agent would never get the results of its tools, or "". The text follows "it"."""
    if document.kind(xml) != "adHocSubProcess":
        return "is not an ad hoc subprocess"
    settings = document.extension(xml, "adHoc")
    if settings is None or document.attribute(settings, "outputCollection") != RESULTS_VARIABLE:
        return f"lacks the output collection {RESULTS_VARIABLE}"
    if not _CALL_ID.search(document.attribute(settings, "outputElement")):
        return "lacks the output element ={id: toolCall._meta.id, content: toolCallResult}"
    return ""


def list_unsupported_by_agent(xml: XmlElement) -> Iterator[str]:
    """Yield what an element asks of the agent in vain. Each text follows the element's name."""
    parent = xml.getparent()
    if parent is not None and _read_job_type(parent) in AGENT_TYPES:
        yield from _list_unsupported_in_tool(xml)
    provider = PROVIDERS.get(_read_job_type(xml))
    if provider is None:
        return
    inputs = _read_inputs(xml)
    yield from (f"will get an incident, because it {fault}" for fault in _list_faults(xml, provider, inputs))
    if inputs.get("data.userPrompt.documents", "").strip("= ") not in ("", "[]", "null"):
        yield "gets an incident whenever its prompt has documents, which the built-in agent cannot send"
    for target in _PROMPTS:
        for secret in list_secrets(inputs.get(target, ""))[:1]:
            yield f"has a placeholder for the secret {secret[:100]} in {target}, where it stays plain text"


def _list_unsupported_in_tool(xml: XmlElement) -> Iterator[str]:
    if gateway := document.read_properties(xml).get(GATEWAY_PROPERTY):
        yield f"is not offered to the chat model, because the built-in agent has no MCP or A2A tools ({gateway[:100]})"
    if _read_inputs(xml).get("storeResponse", "").strip("= ") == "true":
        yield "stores its response as a document, but the chat model gets only its reference: return the body instead"


def _list_faults(xml: XmlElement, provider: Provider, inputs: dict[str, str]) -> Iterator[str]:
    if fault := find_structural_fault(xml):
        yield fault
    # After a wrong choice, the other settings belong to that choice.
    yield from islice(_list_provider_faults(provider, inputs), 1)
    storage = inputs.get("data.memory.storage.type", "")
    if _is_other_constant(storage, STORAGE):
        yield f"has the memory {storage[:100]!r}: choose {STORAGE}"
    yield from list_unreadable_headers(xml)


def _list_provider_faults(provider: Provider, inputs: dict[str, str]) -> Iterator[str]:
    name = inputs.get("provider.type", "")
    if _is_other_constant(name, provider.name):
        yield f"has the provider {name[:100]!r}: choose {provider.name}, with that provider's endpoint for OpenAI's API"
    for target, supported in provider.list_choices().items():
        if _is_other_constant(source := inputs.get(target, ""), supported):
            yield f"has {source[:100]!r} as {target}: choose {supported}"
    for target, source in inputs.items():
        if source and target.startswith(provider.prefix) and not provider.knows(target.removeprefix(provider.prefix)):
            yield f"has the setting {target[:200]}, which the built-in agent lacks: remove it"


def _is_other_constant(source: str, supported: str) -> bool:
    return source not in ("", supported) and not source.startswith("=")
