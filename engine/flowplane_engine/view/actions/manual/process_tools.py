"""The processes that offer themselves to AI assistants, by a message start event with a tool's name."""

import json
from typing import Annotated, Final, TypedDict

from flowplane_engine.protocol.routes.declaration import Router, Since, Spread
from flowplane_engine.protocol.types import about
from flowplane_engine.view.queries.request import ViewRequest
from flowplane_engine.view.queries.searches.definitions import IS_LATEST

MAX_TOOLS: Final = 100
_MAX_PROPERTIES: Final = 10
_MAX_TEXT_LENGTH: Final = 1000
_PREFIX: Final = "io.camunda.tool:"
_MESSAGE_STARTS: Final = f"""
SELECT d.process_id, d.key, d.version, s.element_id, start_message, tool_properties
FROM step_details sd INDEXED BY message_starts CROSS JOIN steps s ON s.id = sd.id
    CROSS JOIN definitions d ON d.key = s.definition
WHERE start_message IS NOT NULL AND {IS_LATEST} ORDER BY d.process_id, s.element_id"""

route = Router[ViewRequest](Since("1.10.0", "lists no processes as tools"), spread=Spread.FIRST_CELL, may_scan=True)


class ProcessTool(TypedDict):
    """An MCP start event in the latest version of a process."""

    name: Annotated[str, about("The event's property `io.camunda.tool:name`.")]
    properties: Annotated[
        dict[str, str], about("Its other properties that begin with `io.camunda.tool:`, without that.")
    ]
    process_id: Annotated[str, about("The process's id in its model.")]
    definition_key: Annotated[str, about("The key of the process's version.")]
    version: Annotated[int, about("The number of the process's version.")]
    element_id: Annotated[str, about("The event's id in its model.")]
    message_name: Annotated[str, about("Publish this message to start the process.")]
    other_process_ids: Annotated[list[str], about("The other processes that the same message starts.")]


class ProcessTools(TypedDict):
    """The first tools, in the order of their processes' ids."""

    items: Annotated[list[ProcessTool], about(f"At most {MAX_TOOLS} tools.")]
    total: Annotated[int, about("The number of all tools.")]


@route("GET", "process-tools")
def list_process_tools(request: ViewRequest) -> ProcessTools:
    """List the processes that are tools for AI assistants."""
    rows = request.database.execute(_MESSAGE_STARTS).fetchall()
    started: dict[str, list[str]] = {}
    for process_id, *_, message_name, _ in rows:
        started.setdefault(message_name, []).append(process_id)
    tools: list[ProcessTool] = []
    for process_id, key, version, element_id, message_name, stored in rows:
        properties = {
            name.removeprefix(_PREFIX)[:_MAX_TEXT_LENGTH]: value[:_MAX_TEXT_LENGTH]
            for name, value in json.loads(stored or "{}").items()
        }
        if name := properties.pop("name", "").strip():
            tools.append(
                {
                    "name": name,
                    "properties": dict(list(properties.items())[:_MAX_PROPERTIES]),
                    "process_id": process_id,
                    "definition_key": str(key),
                    "version": version,
                    "element_id": element_id,
                    "message_name": message_name,
                    "other_process_ids": [it for it in started[message_name] if it != process_id],
                }
            )
    return {"items": tools[:MAX_TOOLS], "total": len(tools)}
