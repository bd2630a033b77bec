"""Writes the requests of OpenAI's chat API, and reads its responses. Nothing in a response is trusted."""

from __future__ import annotations

import re
from http import HTTPStatus
from typing import TYPE_CHECKING, Any, Final, NamedTuple

import msgspec

from flowplane_engine.languages.feel import EvaluationError, decode_json, encode_json, type_name
from flowplane_engine.view.connectors import content
from flowplane_engine.view.connectors.agent.conversation import Message, TokenUsage, ToolCall
from flowplane_engine.view.connectors.agent.errors import AgentErrorCode, AgentFailed
from flowplane_engine.view.connectors.agent.inputs import read_path
from flowplane_engine.view.connectors.agent.tools import decode_arguments
from flowplane_engine.view.connectors.content import to_text
from flowplane_engine.view.connectors.errors import Unusable
from flowplane_engine.view.connectors.rest_request import MAX_SECONDS, OutgoingRequest, read_target

if TYPE_CHECKING:
    from flowplane_engine.protocol.types import Json
    from flowplane_engine.view.connectors.agent.inputs import AgentInputs
    from flowplane_engine.view.connectors.agent.server import ChatServerSettings
    from flowplane_engine.view.connectors.agent.tools import Tool
    from flowplane_engine.view.connectors.vault import Vault
    from flowplane_engine.view.outbound.http_client import Response

_PATH: Final = "/chat/completions"
_DEFAULT_SECONDS: Final = 180.0
_NUMBERS: Final = ("max_completion_tokens", "temperature", "top_p")
# What the template writes if nobody has chosen an effort.
_DEFAULT_EFFORT: Final = "modelDefault"
_TRANSIENT: Final = (HTTPStatus.REQUEST_TIMEOUT, HTTPStatus.TOO_MANY_REQUESTS)
_MAX_REASON_LENGTH: Final = 500
_MAX_NAME_LENGTH: Final = 200
_MAX_TOKEN_COUNT: Final = 10**9


class _Function(msgspec.Struct):
    name: str | None = None
    # Some servers send an object, and not its text.
    arguments: str | dict[str, Any] | None = None


class _Call(msgspec.Struct):
    function: _Function = msgspec.field(default_factory=_Function)
    id: str | None = None
    extra_content: Any = None


class _Part(msgspec.Struct):
    text: str = ""


class _Reply(msgspec.Struct):
    content: str | list[_Part] | None = None
    refusal: str | None = None
    reasoning_content: str | None = None
    tool_calls: list[_Call] | None = None


class _Choice(msgspec.Struct):
    message: _Reply = msgspec.field(default_factory=_Reply)
    finish_reason: str | None = None


class _Usage(msgspec.Struct):
    prompt_tokens: int | None = None
    completion_tokens: int | None = None


class _Completion(msgspec.Struct):
    choices: list[_Choice]
    usage: _Usage | None = None


class Answer(NamedTuple):
    """The chat model's message, and why it has ended, such as "stop" or "length"."""

    message: Message
    usage: TokenUsage
    finish_reason: str


def make_chat_request(
    server: ChatServerSettings, inputs: AgentInputs, messages: list[Message], tools: dict[str, Tool]
) -> OutgoingRequest:
    """Return the request for the next answer. Raises `Unusable`."""
    address, _, query = server.require_text("endpoint").partition("?")
    url = address.rstrip("/").removesuffix(_PATH) + _PATH + (f"?{query}" if query else "")
    headers = {"content-type": "application/json", "accept": "application/json", "accept-encoding": "gzip"}
    if key := to_text(server.read("api_key")).strip():
        headers |= content.read_headers({"authorization": f"Bearer {key}"})
    headers |= content.read_headers(server.read("headers"))
    body = encode_json(_write_body(server, inputs, messages, tools))
    request = OutgoingRequest("POST", read_target(url), headers, body)
    request.add_query(server.read_context("query"))
    timeout_ms = content.read_duration(server.read("timeout"), server.name_target("timeout"))
    request.read_seconds = min(timeout_ms / 1000 if timeout_ms > 0 else _DEFAULT_SECONDS, MAX_SECONDS)
    return request


def _write_body(
    server: ChatServerSettings, inputs: AgentInputs, messages: list[Message], tools: dict[str, Tool]
) -> Json:
    body = dict(server.read_context("body"))
    # The response is read as a whole, and only the subprocess declares tools.
    for name in ("stream", "stream_options", "tools"):
        body.pop(name, None)
    for name in _NUMBERS:
        if text := to_text(server.read(name)):
            body[name] = _read_number(text, server.name_target(name))
    if (effort := to_text(server.read("effort"))) not in ("", _DEFAULT_EFFORT):
        body["reasoning_effort"] = effort
    body["model"] = server.require_text("model")
    body["messages"] = [_write_message(it) for it in messages]
    if tools:
        body["tools"] = [
            {"type": "function", "function": {"name": name, "description": it.description, "parameters": it.schema}}
            for name, it in tools.items()
        ]
    if inputs.wants_json and inputs.schema:
        schema = {"name": inputs.schema_name, "schema": inputs.schema}
        body["response_format"] = {"type": "json_schema", "json_schema": schema}
    elif inputs.wants_json:
        body["response_format"] = {"type": "json_object"}
    return body


def _read_number(text: str, target: str) -> Any:
    try:
        number = decode_json(text.encode())
    except EvaluationError:
        number = None
    if type_name(number) != "number":
        raise Unusable(f"The value of {target} must be a number.")
    return number


def _write_message(message: Message) -> Json:
    written: Json = {"role": "user" if message.role == "event" else message.role, "content": message.text}
    if message.role == "tool":
        written["tool_call_id"] = message.tool_call_id
    if message.tool_calls:
        written["content"] = message.text or None
        written["tool_calls"] = [_write_call(it) for it in message.tool_calls]
    if message.reasoning:
        written["reasoning_content"] = message.reasoning
    return written


def _write_call(call: ToolCall) -> Json:
    """Servers refuse a conversation with a malformed call, even if their own chat model has written it."""
    name = re.sub(r"[^\w-]", "_", call.name, flags=re.ASCII)[:64] if call.refusal else call.name
    arguments = call.arguments if decode_arguments(call.arguments) else "{}"
    written: Json = {"id": call.id, "type": "function", "function": {"name": name or "_", "arguments": arguments}}
    if call.extra_content is not None:
        written["extra_content"] = call.extra_content
    return written


def read_answer(response: Response, vault: Vault, tool_names: set[str]) -> Answer:
    """Return the answer without secrets. The ids of its calls may be empty or repeated. Raises `AgentFailed`."""
    vault.hide_all()
    if response.status != HTTPStatus.OK:
        is_retryable = response.status in _TRANSIENT or response.status >= HTTPStatus.INTERNAL_SERVER_ERROR
        text = f"The chat model's server responded with {response.status}. {_read_reason(response, vault)}"
        raise AgentFailed(AgentErrorCode.MODEL_CALL, text.strip(), is_retryable=is_retryable)
    try:
        completion = msgspec.json.decode(response.body, type=_Completion)
        choice = completion.choices[0]
    except msgspec.DecodeError, UnicodeError, RecursionError, IndexError:
        text = f"The chat model's server gave no answer in the format of OpenAI's API. {_read_reason(response, vault)}"
        raise AgentFailed(AgentErrorCode.MODEL_CALL, text.strip(), is_retryable=True) from None
    reply = choice.message
    if isinstance(reply.content, list):
        text = "".join(it.text for it in reply.content)
    else:
        text = reply.content or reply.refusal or ""
    counted = completion.usage or _Usage()
    usage = TokenUsage(_read_count(counted.prompt_tokens), _read_count(counted.completion_tokens))
    calls = [_read_call(it, vault, tool_names) for it in reply.tool_calls or ()]
    reasoning = vault.mask(reply.reasoning_content or "") if calls else ""
    message = Message("assistant", vault.mask(text), calls, reasoning=reasoning, token_usage=usage)
    return Answer(message, usage, vault.mask(choice.finish_reason or "stop")[:_MAX_NAME_LENGTH])


def _read_count(count: int | None) -> int:
    return min(max(count or 0, 0), _MAX_TOKEN_COUNT)


def _read_call(call: _Call, vault: Vault, tool_names: set[str]) -> ToolCall:
    name = call.function.name or ""
    if name not in tool_names:
        name = vault.mask(name)[:_MAX_NAME_LENGTH]
    given = call.function.arguments
    text = msgspec.json.encode(given).decode() if isinstance(given, dict) else given or ""
    # The values are masked, because the text may spell a secret with escapes.
    arguments = decode_arguments(text)
    text = vault.mask(text) if arguments is None else encode_json(vault.mask(arguments)).decode()
    return ToolCall(vault.mask(call.id or ""), name, text, extra_content=vault.mask(call.extra_content))


def _read_reason(response: Response, vault: Vault) -> str:
    """Return the server's own words. They are masked first, because a part of a secret would not be recognized."""
    body = vault.mask(content.decode_body(response.body, ""), "error")
    if isinstance(body, dict):
        body = read_path(body, "error.message") or body
    return " ".join(to_text(body)[:_MAX_REASON_LENGTH].split())
