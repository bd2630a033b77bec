"""What a node and its view tell each other for the built-in connectors."""

from __future__ import annotations

from typing import Final

import msgspec

from flowplane_engine.languages.bpmn.agent_providers import AGENT_TYPES
from flowplane_engine.languages.bpmn.http_settings import REST_TYPE, WEBHOOK_TYPE

# In a node's data folder: the cluster is older than the connectors, or a copy. They are off until a person chooses.
OFF_BY_DEFAULT: Final = "connectors-off-by-default"
# The same for agents alone: the cluster is older than they are, so a team's own worker may take their jobs.
AGENTS_OFF_BY_DEFAULT: Final = "agents-off-by-default"
NO_WEBHOOK: Final = "No deployed model has a webhook at this address, or the cluster's connectors are switched off."


def is_run_by_cluster(connector_type: str, *, is_enabled: bool, runs_agents: bool) -> bool:
    """Return whether a cluster with this switch runs the connector of this type itself."""
    if connector_type in AGENT_TYPES:
        return is_enabled and runs_agents
    return is_enabled and connector_type in (REST_TYPE, WEBHOOK_TYPE)


class ReadModels(msgspec.Struct, tag="ReadModels"):
    """Asks for `Models`, with some of those that are not known yet."""

    known: list[int]


class Models(msgspec.Struct):
    """The node's process versions.

    Attributes:
        stamp: as in `Progress.models`.
        deleted: those of the keys that only stay for their running instances.
        files: the key, process id and compressed file of some.
    """

    stamp: tuple[int, int]
    keys: list[int]
    deleted: list[int]
    files: list[tuple[int, str, bytes]]


class InboundResponse(msgspec.Struct):
    """What the caller of a webhook gets: a body, or the `detail` of a problem."""

    status: int
    body: bytes = b""
    headers: dict[str, str] = {}
    detail: str = ""
