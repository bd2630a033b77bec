"""An agent's conversation, which is all that it remembers between two jobs. It is the variable `agentContext`."""

from __future__ import annotations

from typing import Any, Final, Literal, TypeAlias

import msgspec

from flowplane_engine.view.connectors.agent.errors import AgentErrorCode, AgentFailed

# Each call of the chat model writes the whole conversation to the log.
MAX_CONVERSATION_BYTES: Final = 1024 * 1024

# An event is the result of an event subprocess, or of an element that a person has activated.
Role: TypeAlias = Literal["system", "user", "event", "assistant", "tool"]


class TokenUsage(msgspec.Struct, rename="camel", frozen=True):
    """The tokens that the server has counted."""

    input_token_count: int = 0
    output_token_count: int = 0


class Metrics(msgspec.Struct, rename="camel", frozen=True):
    """The sums of a whole conversation. Models read them by these names."""

    model_calls: int = 0
    token_usage: TokenUsage = TokenUsage()

    def add_call(self, usage: TokenUsage) -> Metrics:
        """Return the sums after one more answer."""
        input_count = self.token_usage.input_token_count + usage.input_token_count
        output_count = self.token_usage.output_token_count + usage.output_token_count
        return Metrics(self.model_calls + 1, TokenUsage(input_count, output_count))


class ToolCall(msgspec.Struct, rename="camel", omit_defaults=True):
    """What the chat model has asked for.

    Attributes:
        arguments: the chat model's text, which may not be JSON.
        refusal: why the tool was not activated. The chat model gets this in place of a result.
        extra_content: what the server wants to get back with the call, such as a signature.
    """

    id: str
    name: str
    arguments: str
    refusal: str = ""
    extra_content: Any = None


class Message(msgspec.Struct, rename="camel", omit_defaults=True):
    """One message. `reasoning` is kept only beside tool calls, where some servers want to get it back."""

    role: Role
    text: str = ""
    tool_calls: list[ToolCall] = []
    tool_call_id: str = ""
    tool_name: str = ""
    reasoning: str = ""
    token_usage: TokenUsage | None = None


class Conversation(msgspec.Struct, rename="camel"):
    """The messages so far.

    Attributes:
        format: tells it from the context of another worker.
        scope_key: the element instance whose prompt was added last. Any other one continues with its own prompt.
        dropped_messages: how many were removed for space.
        read_results: how many of the subprocess's results are in the messages. Only a completion can clear them.
        must_cancel: the messages say that tools were cancelled, which only a completion can do.
    """

    format: Literal["flowplane-1"]
    scope_key: str = ""
    metrics: Metrics = Metrics()
    messages: list[Message] = []
    dropped_messages: int = 0
    read_results: int = 0
    must_cancel: bool = False

    @property
    def open_calls(self) -> list[ToolCall]:
        """The tool calls whose results are not among the messages yet."""
        return self.messages[-1].tool_calls if self.messages else []

    def encode(self) -> msgspec.Raw:
        """Return the variable's value."""
        return msgspec.Raw(msgspec.json.encode(self))

    def set_system_prompt(self, text: str) -> None:
        """Replace the first message. Another agent may have begun the conversation."""
        others = [it for it in self.messages if it.role != "system"]
        self.messages = [Message("system", text), *others] if text else others

    def select_window(self, size: int) -> list[Message]:
        """Return the messages that the chat model gets."""
        groups = self._group()
        return [message for index in self._select_groups(groups, size) for message in groups[index]]

    def shorten(self, window_size: int) -> None:
        """Remove old messages outside the window until the conversation fits its limit. Raises `AgentFailed`."""
        size = len(self.encode())
        if size <= MAX_CONVERSATION_BYTES:
            return
        groups = self._group()
        needed = set(self._select_groups(groups, window_size))
        self.messages = []
        for index, group in enumerate(groups):
            if size > MAX_CONVERSATION_BYTES and index not in needed:
                size -= sum(len(msgspec.json.encode(it)) for it in group)
                self.dropped_messages += len(group)
            else:
                self.messages += group
        if size > MAX_CONVERSATION_BYTES:
            raise AgentFailed(
                AgentErrorCode.TOO_LARGE,
                f"The agent's conversation is too large: its latest messages have {size >> 10:,} kB, "
                f"and the limit is {MAX_CONVERSATION_BYTES >> 10:,} kB.",
            )

    def _group(self) -> list[list[Message]]:
        """Servers refuse a tool's result without its call, and a call without its result."""
        groups: list[list[Message]] = []
        for message in self.messages:
            if message.role == "tool" and groups:
                groups[-1].append(message)
            else:
                groups.append([message])
        return groups

    @staticmethod
    def _select_groups(groups: list[list[Message]], size: int) -> list[int]:
        """The system prompt, the latest prompt and all since the last answer stay, even beyond the size."""
        roles = [group[0].role for group in groups]
        prompt = max((index for index, role in enumerate(roles) if role == "user"), default=0)
        answer = max((index for index, role in enumerate(roles) if role == "assistant"), default=0)
        kept = {prompt, *range(max(prompt, answer), len(groups))}
        kept.update(index for index, role in enumerate(roles) if role == "system")
        room = size - sum(len(groups[index]) for index in kept)
        for index in reversed(range(len(groups))):
            if index not in kept:
                room -= len(groups[index])
                if room < 0:
                    break
                kept.add(index)
        # Many chat models refuse a conversation that begins with an answer.
        first = min((index for index in kept if roles[index] == "user"), default=0)
        return sorted(index for index in kept if index >= first or roles[index] == "system")


def decode_conversation(content: bytes | str) -> Conversation | None:
    """Return the conversation in a variable's JSON, or None if this agent has not written it."""
    try:
        return msgspec.json.decode(content, type=Conversation)
    except msgspec.DecodeError, RecursionError:
        return None
