"""The conversations of an instance's AI agents. A chat model has written parts of them, so all of it stays text."""

from __future__ import annotations

from console.workflows.page import Json, ViewPage

_SPEAKERS = {"system": "Instructions", "user": "Prompt", "event": "Event", "assistant": "Chat model", "tool": "Result"}


def read_conversations(page: ViewPage, instance: Json, step: Json | None) -> Json:
    """Return each agent's latest conversation, or that of the selected agent."""
    if not instance.get("has_conversations"):
        return {"items": []}
    scope = step["key"] if step and step["element_kind"] == "adHocSubProcess" else None
    found = page.query_part("instances", instance["key"], "conversations", scope=scope)
    for conversation in found["items"]:
        for number, message in enumerate(conversation["messages"], conversation["omitted_messages"]):
            message["speaker"] = _SPEAKERS.get(message["role"], message["role"])
            # A refresh keeps an open message by its id.
            message["id"] = f"message-{conversation['scope_key']}-{number}"
    return found
