"""A node's part in the connectors: their default, the models for the view, and a warning while they are off."""

from __future__ import annotations

from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Any, Final

from flowplane_engine.languages.bpmn.http_settings import REST_TYPE, WEBHOOK_TYPE
from flowplane_engine.languages.bpmn.warnings import ModelWarning, WarningCode
from flowplane_engine.node.gateway.calls.deployments import deploy_processes, deploy_resources
from flowplane_engine.node.gateway.warnings import add_warnings
from flowplane_engine.protocol.connectors import OFF_BY_DEFAULT, Models
from flowplane_engine.support.files import write_durably

if TYPE_CHECKING:
    from collections.abc import Callable

    from flowplane_engine.node.gateway.commands import Commands
    from flowplane_engine.node.gateway.grpc_messages.deployments import DeployedModels
    from flowplane_engine.node.partitions.node import Node
    from flowplane_engine.node.settings import Settings
    from flowplane_engine.protocol.connectors import ReadModels
    from flowplane_engine.support.replies import Reply

_PAGE_BYTES: Final = 512 * 1024
SWITCHED_OFF: Final = ModelWarning(
    "",
    WarningCode.CONNECTORS_OFF,
    "The cluster's connectors are switched off, so REST connectors wait for a worker, and no webhook is open. "
    "Switch them on at the page Connectors, or with PATCH /view/v1/connectors.",
)


class ConnectorDefault:
    """Whether the connectors run until a person chooses.

    Design: docs/design/view-features.md#connectors
    """

    def __init__(self, node: Node, settings: Settings) -> None:
        self._node = node
        self._file = settings.data / OFF_BY_DEFAULT
        self._is_wanted = settings.runs_connectors
        self._is_marked = self._file.exists()

    @property
    def is_marked(self) -> bool:
        """Whether the connectors are marked as off by default, as in a copy or a cluster from before 1.7.0.

        A node with a new folder learns that from the other nodes.
        """
        if self._is_marked:
            return True
        return any(report and report.keeps_connector_jobs for report in self._node.list_peer_views().values())

    @property
    def is_on(self) -> bool:
        """Whether the connectors are on by default."""
        return self._is_wanted and not self.is_marked

    def remember(self) -> None:
        """Store the mark in this node's folder if another node has reported it."""
        if not self._is_marked and self.is_marked:
            with suppress(OSError):
                write_durably(self._file, b"")
                self._is_marked = True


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


def uses_connectors(file: bytes) -> bool:
    """Return whether a file names one of the cluster's own connectors."""
    return REST_TYPE.encode() in file or WEBHOOK_TYPE.encode() in file


def warn_while_off(commands: Commands, is_on: Callable[[], bool]) -> Commands:
    """Return commands whose deployments warn while the connectors are off. The core does not know that setting."""

    def warn(files: list[tuple[str, bytes]], response: DeployedModels) -> DeployedModels:
        names = [name for name, file in files if uses_connectors(file)]
        if names and not is_on():
            add_warnings(response, ((name, SWITCHED_OFF) for name in names))
        return response

    def deploy_and_warn(deploy: Callable[[Any], Reply[Any]], request: Any) -> Reply[DeployedModels]:
        return deploy(request).convert(partial(warn, request.files))

    return commands.wrap({deploy_resources: deploy_and_warn, deploy_processes: deploy_and_warn})
