"""Reads the variables of an agent's job, which the model's input mappings have set."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final

from flowplane_engine.languages.bpmn.agent_settings import (
    CONTEXT_VARIABLE,
    ELEMENTS_VARIABLE,
    INPUT_VARIABLES,
    RESULTS_VARIABLE,
    STORAGE,
)
from flowplane_engine.languages.feel import encode_json
from flowplane_engine.view.connectors.agent.conversation import Conversation, decode_conversation
from flowplane_engine.view.connectors.content import is_true, read_context, to_text
from flowplane_engine.view.connectors.errors import Unusable

if TYPE_CHECKING:
    from flowplane_engine.languages.bpmn.agent_providers import Provider
    from flowplane_engine.protocol.types import Json

VARIABLES: Final = (*INPUT_VARIABLES, RESULTS_VARIABLE, ELEMENTS_VARIABLE)
MAX_MODEL_CALLS: Final = 1000
_DEFAULT_MODEL_CALLS: Final = 10
_DEFAULT_WINDOW_SIZE: Final = 20
_WAITING: Final = "WAIT_FOR_TOOL_CALL_RESULTS"
_INTERRUPTING: Final = "INTERRUPT_TOOL_CALLS"


@dataclass(frozen=True, slots=True)
class AgentInputs:
    """The settings below `data`. `wants_json` asks the server for JSON, and `tries_json` only reads its text so."""

    system_prompt: str
    user_prompt: str
    window_size: int
    max_model_calls: int
    events_cancel_tools: bool
    wants_json: bool
    tries_json: bool
    schema: Json
    schema_name: str
    includes_message: bool
    includes_context: bool


def read_path(values: Json, path: str) -> Any:
    """Return a nested setting, or None."""
    value: Any = values
    for name in path.split("."):
        value = value.get(name) if isinstance(value, dict) else None
    return value


def read_inputs(variables: Json, provider: Provider) -> AgentInputs:
    """Return an agent's settings. Raises `Unusable`."""
    for target, supported in provider.list_choices().items():
        _read_choice(variables, target, supported)
    _read_choice(variables, "data.memory.storage.type", STORAGE)
    if read_path(variables, "data.userPrompt.documents"):
        raise Unusable("The built-in agent cannot send documents. Put their text into the prompt.")
    return AgentInputs(
        system_prompt=to_text(read_path(variables, "data.systemPrompt.prompt")),
        user_prompt=to_text(read_path(variables, "data.userPrompt.prompt")),
        window_size=_read_count(variables, "data.memory.contextWindowSize", _DEFAULT_WINDOW_SIZE),
        max_model_calls=_read_count(variables, "data.limits.maxModelCalls", _DEFAULT_MODEL_CALLS),
        events_cancel_tools=_read_choice(variables, "data.events.behavior", _WAITING, _INTERRUPTING) == _INTERRUPTING,
        wants_json=_read_choice(variables, "data.response.format.type", "text", "json") == "json",
        tries_json=is_true(read_path(variables, "data.response.format.parseJson")),
        schema=read_context(read_path(variables, "data.response.format.schema"), "data.response.format.schema"),
        schema_name=to_text(read_path(variables, "data.response.format.schemaName")) or "Response",
        includes_message=is_true(read_path(variables, "data.response.includeAssistantMessage")),
        includes_context=is_true(read_path(variables, "data.response.includeAgentContext")),
    )


def read_conversation(variables: Json) -> Conversation:
    """Return the conversation so far, or a new one. Raises `Unusable`."""
    if not variables.get(CONTEXT_VARIABLE):
        return Conversation("flowplane-1")
    conversation = decode_conversation(encode_json(variables[CONTEXT_VARIABLE]))
    if conversation is None:
        raise Unusable(f"The variable {CONTEXT_VARIABLE} is not a conversation of the built-in agent.")
    return conversation


def read_results(variables: Json) -> list[Json]:
    """Return what the tools and events have returned since the agent has last activated tools. Raises `Unusable`."""
    results = variables.get(RESULTS_VARIABLE)
    if not isinstance(results, list) or not all(isinstance(it, dict) for it in results):
        raise Unusable(f"The variable {RESULTS_VARIABLE} must be a list of contexts, with an id and a content each.")
    return results


def _read_choice(variables: Json, path: str, *supported: str) -> str:
    """The first value is the default."""
    value = to_text(read_path(variables, path)) or supported[0]
    if value not in supported:
        raise Unusable(f"The built-in agent needs {' or '.join(supported)} as {path}, not {value[:100]!r}.")
    return value


def _read_count(variables: Json, path: str, default: int) -> int:
    with suppress(ValueError):
        if (count := int(to_text(read_path(variables, path)) or default)) > 0:
            return count
    raise Unusable(f"The value of {path} must be a whole number above 0.")
