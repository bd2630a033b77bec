"""Calls that deploy processes."""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.gateway.arguments import DEFAULT_TENANT, check_tenant, invalid_argument
from flowplane_engine.gateway.protocol import gateway

if TYPE_CHECKING:
    from collections.abc import Sequence

    from flowplane_engine.core.engine import DeployedProcess
    from flowplane_engine.node.partition import Partition

# Other kinds of files that modellers deploy together with processes.
UNSUPPORTED_FILES = {
    ".dmn": "a decision (DMN)",
    ".form": "a form",
    ".rpa": "a robot's script (RPA)",
}


class DeploymentCalls:
    """The calls that deploy processes."""

    def __init__(self, partition: Partition) -> None:
        self._partition = partition

    async def deploy_resources(self, request: gateway.DeployResourceRequest) -> gateway.DeployResourceResponse:
        """Deploy files atomically."""
        check_tenant(request.tenantId)
        deployed = await self._deploy([(resource.name, resource.content) for resource in request.resources])
        return gateway.DeployResourceResponse(
            key=_key_of(deployed),
            deployments=[gateway.Deployment(process=_describe(process)) for process in deployed],
            tenantId=DEFAULT_TENANT,
        )

    async def deploy_processes(self, request: gateway.DeployProcessRequest) -> gateway.DeployProcessResponse:
        """Deploy files by the older call, which knows processes only."""
        deployed = await self._deploy([(process.name, process.definition) for process in request.processes])
        return gateway.DeployProcessResponse(key=_key_of(deployed), processes=[_describe(item) for item in deployed])

    async def _deploy(self, files: Sequence[tuple[str, bytes]]) -> list[DeployedProcess]:
        if not files:
            raise invalid_argument("The deployment has no files.")
        for name, _ in files:
            for ending, kind in UNSUPPORTED_FILES.items():
                if name.lower().endswith(ending):
                    raise invalid_argument(f"{name} is {kind}, and this engine runs BPMN processes only.")
        return await self._partition.submit(self._partition.engine.deploy, files)


def _key_of(deployed: Sequence[DeployedProcess]) -> int:
    """Return a key for the deployment, of which nothing is kept but its processes."""
    return max(item.process.key for item in deployed)


def _describe(deployed: DeployedProcess) -> gateway.ProcessMetadata:
    process = deployed.process
    return gateway.ProcessMetadata(
        bpmnProcessId=process.id,
        version=process.version,
        processDefinitionKey=process.key,
        resourceName=deployed.resource_name,
        tenantId=DEFAULT_TENANT,
    )
