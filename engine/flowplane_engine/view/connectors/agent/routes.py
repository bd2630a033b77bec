"""Shows the conversations in an instance's variables."""

from __future__ import annotations

from typing import Final

from flowplane_engine.languages.bpmn.agent_settings import CONTEXT_VARIABLE
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import Router, Since, Spread
from flowplane_engine.view.connectors.agent import schemas
from flowplane_engine.view.connectors.agent.conversation import Message, decode_conversation
from flowplane_engine.view.history.tables.shared_variables import INNER_VARIABLES
from flowplane_engine.view.queries.instance import find_instance
from flowplane_engine.view.queries.request import ViewRequest
from flowplane_engine.view.queries.searches.variables import SELECT_WHOLE_VALUE

_MAX_CONVERSATIONS: Final = 5
_MAX_MESSAGES: Final = 200
_MAX_TEXT_LENGTH: Final = 10_000
# Each entry into an agent has the conversation so far, so the latest one has all of it.
_SCOPES: Final = f"""
SELECT max(v.scope) AS latest, s.element_id, s.name, e.ended_at IS NULL
FROM {INNER_VARIABLES} v CROSS JOIN elements e ON e.key = v.scope CROSS JOIN steps s ON s.id = e.step
WHERE v.instance = ?1 AND +v.name = ?2 AND s.kind = 'adHocSubProcess' AND (?3 IS NULL OR v.scope = ?3)
GROUP BY s.element_id ORDER BY latest DESC LIMIT {_MAX_CONVERSATIONS}"""

route = Router[ViewRequest](Since("1.10.0", "runs no AI agents"), spread=Spread.BY_KEY)


@route("GET", "instances/{instance_key}/conversations", may_scan=True, needs=Scope.READ_VARIABLES)
def list_conversations(request: ViewRequest, query: schemas.ConversationQuery) -> schemas.AgentConversations:
    """List the conversations of an instance's AI agents, with their token counts."""
    find_instance(request)
    database = request.database
    items: list[schemas.AgentConversation] = []
    scopes = database.execute(_SCOPES, (request.key, CONTEXT_VARIABLE, query.scope)).fetchall()
    for scope, element_id, name, is_open in reversed(scopes):
        value, _ = database.execute(SELECT_WHOLE_VALUE, (request.key, scope, CONTEXT_VARIABLE)).fetchone()
        conversation = decode_conversation(value)
        if conversation is None:
            continue
        shown = conversation.messages[-_MAX_MESSAGES:]
        items.append(
            {
                "scope_key": str(scope),
                "element_id": element_id,
                "element_name": name or element_id,
                "is_open": bool(is_open),
                "model_calls": conversation.metrics.model_calls,
                "input_tokens": conversation.metrics.token_usage.input_token_count,
                "output_tokens": conversation.metrics.token_usage.output_token_count,
                "omitted_messages": conversation.dropped_messages + len(conversation.messages) - len(shown),
                "messages": [_describe_message(it) for it in shown],
            }
        )
    return {"items": items}


def _describe_message(message: Message) -> schemas.AgentMessage:
    usage = message.token_usage
    texts = [message.text, *(it.arguments for it in message.tool_calls)]
    return {
        "role": message.role,
        "text": message.text[:_MAX_TEXT_LENGTH],
        "is_cut_off": any(len(it) > _MAX_TEXT_LENGTH for it in texts),
        "tool_name": message.tool_name or None,
        "tool_calls": [
            {"name": it.name, "arguments": it.arguments[:_MAX_TEXT_LENGTH], "refusal": it.refusal or None}
            for it in message.tool_calls
        ],
        "input_tokens": usage.input_token_count if usage else None,
        "output_tokens": usage.output_token_count if usage else None,
    }
