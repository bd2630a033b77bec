"""A node's part in the connectors: their default, the models for the view, and a warning while they are off."""

from __future__ import annotations

from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Any, Final

from flowplane_engine.languages.bpmn.agent_providers import AGENT_TYPES
from flowplane_engine.languages.bpmn.http_settings import REST_TYPE, WEBHOOK_TYPE
from flowplane_engine.languages.bpmn.warnings import ModelWarning, WarningCode
from flowplane_engine.node.gateway.calls.deployments import deploy_processes, deploy_resources
from flowplane_engine.node.gateway.warnings import add_warnings
from flowplane_engine.protocol.connectors import AGENTS_OFF_BY_DEFAULT, OFF_BY_DEFAULT, Models
from flowplane_engine.support.files import write_durably

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from flowplane_engine.node.gateway.commands import Commands
    from flowplane_engine.node.gateway.grpc_messages.deployments import DeployedModels
    from flowplane_engine.node.partitions.node import Node
    from flowplane_engine.node.settings import Settings
    from flowplane_engine.protocol.connectors import ReadModels
    from flowplane_engine.protocol.roles import ViewReport
    from flowplane_engine.support.replies import Reply

_PAGE_BYTES: Final = 512 * 1024
_SWITCHED_OFF: Final = ModelWarning(
    "",
    WarningCode.CONNECTORS_OFF,
    "The cluster's connectors are switched off, so REST connectors wait for a worker, and no webhook is open. "
    "Switch them on at the page Connectors, or with PATCH /view/v1/connectors.",
)
_AGENTS_OFF: Final = ModelWarning(
    "",
    WarningCode.CONNECTORS_OFF,
    "The cluster's own AI agent is switched off, so agents wait for a worker. "
    "Switch it on at the page Connectors, or with is_enabled and runs_agents in PATCH /view/v1/connectors.",
)
_WARNINGS: Final = {REST_TYPE: _SWITCHED_OFF, WEBHOOK_TYPE: _SWITCHED_OFF} | dict.fromkeys(AGENT_TYPES, _AGENTS_OFF)


class _Mark:
    """A file in the data folder. A node with a new folder learns of it from the other nodes."""

    def __init__(self, node: Node, file: Path, is_reported: Callable[[ViewReport], bool]) -> None:
        self._node = node
        self._file = file
        self._is_reported = is_reported
        self._is_stored = file.exists()

    @property
    def is_set(self) -> bool:
        """Whether this node or another one has the file."""
        return self._is_stored or any(it and self._is_reported(it) for it in self._node.list_peer_views().values())

    def remember(self) -> None:
        """Store the mark in this node's folder if another node has reported it."""
        if not self._is_stored and self.is_set:
            with suppress(OSError):
                write_durably(self._file, b"")
                self._is_stored = True


class ConnectorDefault:
    """Whether the connectors run until a person chooses.

    Attributes:
        connectors_off: marks a copy, or a cluster from before 1.7.0.
        agents_off: marks a cluster from before 1.10.0.

    Design: docs/design/view-features.md#connectors
    """

    def __init__(self, node: Node, settings: Settings) -> None:
        self._is_wanted = settings.runs_connectors
        self.connectors_off = _Mark(node, settings.data / OFF_BY_DEFAULT, lambda it: it.keeps_connector_jobs)
        self.agents_off = _Mark(node, settings.data / AGENTS_OFF_BY_DEFAULT, lambda it: it.keeps_agent_jobs)

    @property
    def is_on(self) -> bool:
        """Whether the connectors are on by default."""
        return self._is_wanted and not self.connectors_off.is_set

    @property
    def runs_agents(self) -> bool:
        """Whether the connectors include the agents by default."""
        return not self.agents_off.is_set

    def remember(self) -> None:
        """Store the marks that other nodes have reported."""
        self.connectors_off.remember()
        self.agents_off.remember()


def stamp_models(node: Node) -> tuple[int, int]:
    """Return numbers that change with each deployment and deletion."""
    states = node.list_states()
    return sum(len(state.processes) for state in states), len(states[0].catalogue.deleted)


def read_models(node: Node, request: ReadModels) -> Models:
    """Answer the view. A deleted version stays on each partition that has instances of it."""
    states = node.list_states()
    versions = {}
    for state in states:
        for version in state.processes.list_packed():
            versions[version.key] = version
    deleted = [key for key in versions if key in states[0].catalogue.deleted]
    models = Models(stamp_models(node), list(versions), deleted, [])
    size = 0
    for key in versions.keys() - request.known:
        models.files.append((key, versions[key].process_id, versions[key].xml))
        size += len(versions[key].xml)
        if size > _PAGE_BYTES:
            break
    return models


def list_off_warnings(file: bytes, runs_connector: Callable[[str], bool]) -> list[ModelWarning]:
    """Return the warnings for a file that names one of the cluster's own connectors while that is off."""
    found = [it for name, it in _WARNINGS.items() if name.encode() in file and not runs_connector(name)]
    return list(dict.fromkeys(found))


def warn_while_off(commands: Commands, runs_connector: Callable[[str], bool]) -> Commands:
    """Return commands whose deployments warn while the connectors are off. The core does not know that setting."""

    def warn(files: list[tuple[str, bytes]], response: DeployedModels) -> DeployedModels:
        if found := [(name, it) for name, file in files for it in list_off_warnings(file, runs_connector)]:
            add_warnings(response, found)
        return response

    def deploy_and_warn(deploy: Callable[[Any], Reply[Any]], request: Any) -> Reply[DeployedModels]:
        return deploy(request).convert(partial(warn, request.files))

    return commands.wrap({deploy_resources: deploy_and_warn, deploy_processes: deploy_and_warn})
