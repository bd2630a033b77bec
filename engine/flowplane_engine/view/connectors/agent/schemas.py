"""The conversations of agents, as the API shows them. All their texts are untrusted."""

from typing import Annotated, Literal, TypedDict

from flowplane_engine.protocol.types import Input, Key, about


class ConversationQuery(Input, kw_only=True):
    """Which of an instance's conversations are wanted."""

    scope: Annotated[Key, about("The key of one agent's element instance. By default, each agent's latest.")] | None = (
        None
    )


class AgentToolCall(TypedDict):
    """A tool that the chat model has asked for."""

    name: Annotated[str, about("The id of the tool's element, unless the chat model has made it up.")]
    arguments: Annotated[str, about("The first 10,000 characters of what the chat model has written, usually JSON.")]
    refusal: Annotated[str | None, about("Why the tool was not activated.")]


class AgentMessage(TypedDict):
    """A prompt, an answer, or the result of a tool or an event."""

    role: Annotated[Literal["system", "user", "event", "assistant", "tool"], about("Whose message it is.")]
    text: Annotated[str, about("The first 10,000 characters.")]
    is_cut_off: Annotated[bool, about("Whether the text or some arguments are longer.")]
    tool_name: Annotated[str | None, about("The tool whose result this is.")]
    tool_calls: Annotated[list[AgentToolCall], about("The tools that this answer asks for.")]
    input_tokens: Annotated[int | None, about("For an answer, the tokens that the chat model has read.")]
    output_tokens: Annotated[int | None, about("For an answer, the tokens that the chat model has written.")]


class AgentConversation(TypedDict):
    """A conversation, up to the latest answer of its chat model."""

    scope_key: Annotated[str, about("The key of the agent's element instance.")]
    element_id: Annotated[str, about("The agent's id in its model.")]
    element_name: Annotated[str, about("The agent's name in its model.")]
    is_open: Annotated[bool, about("Whether the agent is still active.")]
    model_calls: Annotated[int, about("The answers of the chat model in the whole conversation.")]
    input_tokens: Annotated[int, about("The tokens that it has read for them, as its server has counted.")]
    output_tokens: Annotated[int, about("The tokens that it has written.")]
    omitted_messages: Annotated[int, about("The number of earlier messages that are not listed.")]
    messages: Annotated[list[AgentMessage], about("The last 200, the oldest first.")]


class AgentConversations(TypedDict):
    """The conversations of one instance."""

    items: Annotated[list[AgentConversation], about("Those of the last five agents, in the order of their starts.")]
