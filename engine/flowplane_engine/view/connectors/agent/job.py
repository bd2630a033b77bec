"""Does one job of an agent: it calls the chat model at most once, and activates tools or ends the subprocess.

Nothing is kept between two jobs. One command stores an answer and activates its tools, and a job can be completed only
once. So a lost job repeats the call of the chat model, but never a tool.

Design: docs/design/view-features.md#agents
"""

from __future__ import annotations

import re
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Final

import msgspec

from flowplane_engine.core.records.attachment_rows import REFERENCE_MARK
from flowplane_engine.languages.bpmn.agent_providers import PROVIDERS
from flowplane_engine.languages.bpmn.agent_settings import (
    CONTEXT_VARIABLE,
    OWN_VARIABLES,
    RESPONSE_VARIABLE,
    RESULT_COUNT_HEADER,
    RESULTS_VARIABLE,
    RUNNING_HEADER,
)
from flowplane_engine.languages.feel import EvaluationError, decode_json
from flowplane_engine.view.connectors.agent.chat import Answer, make_chat_request, read_answer
from flowplane_engine.view.connectors.agent.conversation import Conversation, Message, ToolCall
from flowplane_engine.view.connectors.agent.errors import AgentErrorCode, AgentFailed
from flowplane_engine.view.connectors.agent.inputs import (
    MAX_MODEL_CALLS,
    VARIABLES,
    AgentInputs,
    read_conversation,
    read_inputs,
    read_path,
    read_results,
)
from flowplane_engine.view.connectors.agent.server import ChatServerSettings
from flowplane_engine.view.connectors.agent.tools import (
    MAX_CALLS_PER_ANSWER,
    CallRefused,
    Tool,
    plan_activation,
    read_tools,
)
from flowplane_engine.view.connectors.content import read_context, to_text
from flowplane_engine.view.connectors.errors import RestCallFailed, Unusable
from flowplane_engine.view.connectors.jobs import ConnectorJob, Failure, JobReport

if TYPE_CHECKING:
    from flowplane_engine.protocol.types import Json
    from flowplane_engine.view.connectors.rest_client import RestClient
    from flowplane_engine.view.connectors.vault import Vault
    from flowplane_engine.view.node_client.client import NodeClient

_CALL_ID: Final = re.compile(r"[\w.:-]{1,200}", re.ASCII)
# Chat models put this around JSON, even if they are told not to.
_CODE_FENCE: Final = re.compile(r"\A```(?:json)?|```\Z")
_NO_RESULT: Final = "The tool has finished, and has returned no result."
_CANCELLED: Final = "The tool was cancelled before it had a result."
_ONLY_REFERENCE: Final = "\nThis result has only the reference of a document. You cannot read its content."
_NO_PAYLOAD: Final = "An event has occurred in the process."


class AgentJob(ConnectorJob):
    """Only the provider's settings get secrets, so neither the chat model nor the conversation has one."""

    variable_names = VARIABLES
    # What a failed job stores, so that an answer counts even if it was of no use.
    _counted: Conversation | None = None

    @property
    def url_path(self) -> tuple[str, ...]:
        """Where the job's variables have the endpoint."""
        provider = PROVIDERS[self._job.type]
        return "provider", provider.name, *provider.paths["endpoint"].split(".")

    async def _work(self, client: RestClient, node: NodeClient, back_off_ms: int) -> JobReport:
        try:
            if self._element.fault:
                raise Unusable(f"The agent cannot run, because it {self._element.fault}.")
            report = await self._take_turn(client)
        except Unusable as cause:
            report = self._report_failure(Failure.of_model(cause), {}, back_off_ms)
        except AgentFailed as cause:
            failure = Failure.with_code(cause.code.value, str(cause), is_retryable=cause.is_retryable)
            report = self._report_failure(failure, {}, back_off_ms)
        if report.action == "failure" and self._counted is not None:
            report.body["variables"].setdefault(CONTEXT_VARIABLE, self._counted.encode())
        return report

    def _handle_error(self, response: Json, variables: Json, error: Json | None) -> JobReport | None:
        """The expression may pass on what the chat model has said, so it cannot set the agent's own variables."""
        report = super()._handle_error(response, variables, error)
        if report is not None and report.action != "error":
            fixed = OWN_VARIABLES - {RESPONSE_VARIABLE}
            report.body["variables"] = {name: it for name, it in report.body["variables"].items() if name not in fixed}
        return report

    def _complete(self, variables: Json) -> JobReport:
        """End the subprocess, with whatever still runs in it."""
        return _make_completion(variables, isCompletionConditionFulfilled=True, isCancelRemainingInstances=True)

    async def _take_turn(self, client: RestClient) -> JobReport:
        variables = decode_json(bytes(self._job.variables))
        inputs = read_inputs(variables, PROVIDERS[self._job.type])
        tools = read_tools(variables)
        results = read_results(variables)
        # The engine keeps the later results for the next job, which it makes as soon as this one is completed.
        count = int(self._headers.get(RESULT_COUNT_HEADER, len(results)))
        if len(results) < count:
            # A person has removed some, so the engine could not tell which are new.
            return _make_completion({})
        stored = read_conversation(variables)
        if stored.scope_key != self._job.element_instance_key and not self._element.may_continue:
            # This is the variable of an outer scope, such as another agent.
            stored = Conversation("flowplane-1")
        conversation = msgspec.structs.replace(stored, messages=list(stored.messages))
        if conversation.scope_key != self._job.element_instance_key:
            self._add_prompt(conversation, inputs)
        may_wait = self._headers.get(RUNNING_HEADER) != "false"
        if not _add_results(conversation, results[:count], inputs, may_wait=may_wait):
            # The engine makes a new job when the next tool ends.
            return _make_completion({})
        _check_calls(conversation, inputs)
        conversation.set_system_prompt(inputs.system_prompt)
        conversation.shorten(inputs.window_size)
        answer = await self._ask(client, variables, inputs, conversation, tools)
        conversation.metrics = conversation.metrics.add_call(answer.usage)
        self._counted = msgspec.structs.replace(stored, metrics=conversation.metrics)
        _check_answer(answer)
        _name_calls(answer.message.tool_calls, conversation)
        elements = self._plan_activations(answer.message.tool_calls, tools)
        conversation.messages.append(answer.message)
        conversation.shorten(inputs.window_size)
        if answer.message.tool_calls and not elements:
            # After a completion that activates nothing, no further job would come. This uses no retry.
            message = "The chat model has made no valid tool call. It is told so, and asked again."
            return JobReport.fail(message, max(self._job.retries, 1), 0, {CONTEXT_VARIABLE: conversation.encode()})
        must_cancel = conversation.must_cancel
        conversation.must_cancel = False
        conversation.read_results = 0
        written: Json = {CONTEXT_VARIABLE: conversation.encode(), RESULTS_VARIABLE: []}
        if elements:
            return _make_completion(written, activateElements=elements, isCancelRemainingInstances=must_cancel)
        response = _describe_response(answer, conversation, inputs, self._vault)
        written[RESPONSE_VARIABLE] = response
        # The output collection leaves the subprocess, and later steps may decide by it.
        written[RESULTS_VARIABLE] = results[:count]
        return self._handle_error(response, {}, None) or _make_completion(
            written, isCompletionConditionFulfilled=True, isCancelRemainingInstances=must_cancel
        )

    def _add_prompt(self, conversation: Conversation, inputs: AgentInputs) -> None:
        if not inputs.user_prompt.strip():
            raise AgentFailed(AgentErrorCode.NO_PROMPT, "The agent has no prompt: data.userPrompt.prompt is empty.")
        # An earlier element instance may have been interrupted.
        _close_calls(conversation, {})
        conversation.messages.append(Message("user", inputs.user_prompt))
        conversation.scope_key = self._job.element_instance_key
        conversation.read_results = 0
        conversation.must_cancel = False

    async def _ask(
        self,
        client: RestClient,
        variables: Json,
        inputs: AgentInputs,
        conversation: Conversation,
        tools: dict[str, Tool],
    ) -> Answer:
        provider = PROVIDERS[self._job.type]
        target = f"provider.{provider.name}"
        settings = read_context(read_path(variables, target), target)
        filled = self._vault.fill(settings, self._element.places, ("provider", provider.name))
        server = ChatServerSettings(provider, filled)
        request = make_chat_request(server, inputs, conversation.select_window(inputs.window_size), tools)
        try:
            response = await client.call(request, {"followRedirects": False}, self._vault)
        except RestCallFailed as cause:
            message = f"The chat model gave no answer. {self._vault.mask(str(cause), 'error')}"
            raise AgentFailed(AgentErrorCode.MODEL_CALL, message, is_retryable=cause.is_retryable) from None
        self._retry_after_ms = round(response.retry_after_seconds * 1000)
        return read_answer(response, self._vault, set(tools))

    def _plan_activations(self, calls: list[ToolCall], tools: dict[str, Tool]) -> list[Json]:
        """Return the elements to activate, and give each other call its refusal."""
        elements = []
        for call in calls[:MAX_CALLS_PER_ANSWER]:
            try:
                elements.append(plan_activation(call, tools, self._secrets.keys()))
            except CallRefused as refusal:
                call.refusal = str(refusal)
        for call in calls[MAX_CALLS_PER_ANSWER:]:
            call.refusal = f"One answer can call at most {MAX_CALLS_PER_ANSWER} tools."
        return elements


def _make_completion(variables: Json, **result: Any) -> JobReport:
    return JobReport("completion", {"variables": variables, "result": {"type": "adHocSubProcess", **result}})


def _add_results(conversation: Conversation, results: list[Json], inputs: AgentInputs, *, may_wait: bool) -> bool:
    """Add the new results as messages. Return False, and add none, while the agent has to wait for a tool.

    Without `may_wait`, no tool is running any more, so an operator has removed those that have no result.
    """
    awaited = {call.id for call in conversation.open_calls if not call.refusal}
    texts: dict[str, str] = {}
    closed = {it.tool_call_id: it.tool_name for it in conversation.messages if it.role == "tool"}
    events = []
    has_event = False
    for result in results[conversation.read_results :]:
        call_id = to_text(result.get("id"))
        text = to_text(result.get("content"))
        if f'"{REFERENCE_MARK}"' in text:
            text += _ONLY_REFERENCE
        if call_id in awaited:
            texts.setdefault(call_id, text or _NO_RESULT)
        elif call_id in closed:
            # It has ended while the chat model was told of its cancellation, and must not cancel the next tools.
            events.append(Message("event", f"The tool {closed[call_id]} has finished after all. {text}".strip()))
        else:
            events.append(Message("event", text or _NO_PAYLOAD))
            has_event = True
    if may_wait and len(texts) < len(awaited):
        if not (has_event and inputs.events_cancel_tools):
            return False
        conversation.must_cancel = True
    _close_calls(conversation, texts)
    conversation.messages += events
    conversation.read_results = len(results)
    return True


def _close_calls(conversation: Conversation, texts: dict[str, str]) -> None:
    for call in conversation.open_calls:
        text = f"Error: {call.refusal}" if call.refusal else texts.get(call.id, _CANCELLED)
        conversation.messages.append(Message("tool", text, tool_call_id=call.id, tool_name=call.name))


def _check_calls(conversation: Conversation, inputs: AgentInputs) -> None:
    if inputs.max_model_calls <= MAX_MODEL_CALLS:
        limit = inputs.max_model_calls
        source = "its data.limits.maxModelCalls"
    else:
        limit = MAX_MODEL_CALLS
        source = "the most for any conversation"
    if conversation.metrics.model_calls >= limit:
        message = f"The agent has reached its limit of model calls: {limit:,}, which is {source}."
        raise AgentFailed(AgentErrorCode.TOO_MANY_CALLS, message)


def _check_answer(answer: Answer) -> None:
    if answer.finish_reason == "content_filter":
        raise AgentFailed(AgentErrorCode.FILTERED, "The provider's content filter has blocked the chat model's answer.")
    if answer.finish_reason == "length" and not (answer.message.text or answer.message.tool_calls):
        message = "The chat model has used up its tokens before it gave an answer. Raise maxCompletionTokens."
        raise AgentFailed(AgentErrorCode.MODEL_CALL, message)


def _name_calls(calls: list[ToolCall], conversation: Conversation) -> None:
    """Give each call an id of its own. Some servers send none, or the same one in each answer."""
    used = {call.id for message in conversation.messages for call in message.tool_calls}
    number = len(used)
    for call in calls:
        while call.id in used or not _CALL_ID.fullmatch(call.id):
            number += 1
            # Some servers take only nine letters and digits.
            call.id = f"call{number:05}"
        used.add(call.id)


def _describe_response(answer: Answer, conversation: Conversation, inputs: AgentInputs, vault: Vault) -> Json:
    """Return the agent's result, with the members of Camunda's documentation. Raises `AgentFailed`."""
    text = answer.message.text
    response: Json = {} if inputs.wants_json else {"responseText": text}
    if inputs.wants_json or inputs.tries_json:
        with suppress(EvaluationError, RecursionError):
            # The values are masked again, because JSON has several spellings for each.
            response["responseJson"] = vault.mask(decode_json(_CODE_FENCE.sub("", text.strip()).encode()))
    if not response:
        raise AgentFailed(AgentErrorCode.NO_JSON, "The chat model's answer is not valid JSON.", is_retryable=True)
    if inputs.includes_message:
        usage = msgspec.to_builtins(answer.usage)
        usage["totalTokenCount"] = answer.usage.input_token_count + answer.usage.output_token_count
        response["responseMessage"] = {
            "role": "assistant",
            "content": [{"type": "text", "text": text}],
            "metadata": {"framework": {"tokenUsage": usage, "finishReason": answer.finish_reason.upper()}},
        }
    if inputs.includes_context:
        response["context"] = decode_json(bytes(conversation.encode()))
    return response
