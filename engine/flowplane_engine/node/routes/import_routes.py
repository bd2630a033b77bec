"""The routes that `flowctl import` calls. Each can be repeated. No node ever contacts the source.

Design: docs/design/camunda7.md#importing-running-instances
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.node.routes import import_schemas as schemas
from flowplane_engine.node.routes.node_requests import GatewayRequest
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import Process, Router, Since, Spread

if TYPE_CHECKING:
    from flowplane_engine.node.routes.import_steps import ImportSteps

_FIRST: Final = Since("1.9.0", "cannot import from Camunda 7")
_MAX_BODY_BYTES: Final = schemas.MAX_CONTENT_BYTES * 3 // 2

read = Router[GatewayRequest](_FIRST, process=Process.NODE, spread=Spread.OWN_CELL)
change = Router[GatewayRequest](
    _FIRST, process=Process.NODE, spread=Spread.OWN_CELL, needs=Scope.READ, credential_needs=Scope.WRITE_MODELS
)


def _load_steps(request: GatewayRequest, import_id: str = "") -> ImportSteps:
    """Most nodes never import anything, and need no memory for that code."""
    from flowplane_engine.node.routes.import_steps import ImportSteps  # noqa: PLC0415

    return ImportSteps(request, import_id)


@read("GET", "import")
async def get_import(request: GatewayRequest) -> schemas.ImportProgress:
    """Read the progress of an import from Camunda 7."""
    return await _load_steps(request).describe()


@read("GET", "import/instances")
async def list_imported_instances(
    request: GatewayRequest, query: schemas.ImportedInstanceQuery
) -> schemas.ImportedInstancePage:
    """List the instances of an import, with their keys."""
    return await _load_steps(request).list_instances(query)


# The source's note may name every instance as suspended. It must fit into each response with the progress.
@change("POST", "import", max_body_bytes=schemas.MAX_CONTENT_BYTES // 2)
async def open_import(request: GatewayRequest, body: schemas.NewImport) -> schemas.ImportProgress:
    """Begin an import from Camunda 7.

    Use `flowctl import`, which also suspends the source. Returns 409 while the cluster has another import.
    """
    return await _load_steps(request, body.import_id).open(body)


@change("POST", "import/deployments", max_body_bytes=_MAX_BODY_BYTES, has_dry_run=True)
async def import_deployment(request: GatewayRequest, body: schemas.DeploymentImport) -> schemas.ImportedFiles:
    """Import a deployment, without its refused files."""
    return await _load_steps(request, body.import_id).deploy(body)


# An import has thousands of these requests. The trail has its beginning and its commit.
@change("POST", "import/instances", max_body_bytes=_MAX_BODY_BYTES, audit_name=None, has_dry_run=True)
async def stage_instances(request: GatewayRequest, body: schemas.InstanceImport) -> schemas.ImportOutcomes:
    """Stage suspended copies of instances.

    An equal document changes nothing, and a different one replaces the copy.
    """
    return await _load_steps(request, body.import_id).stage(body)


@change("POST", "import/instances/changes")
async def change_imported_instances(
    request: GatewayRequest, body: schemas.ImportedInstanceChange
) -> schemas.ImportOutcomes:
    """Leave instances in the source, or withdraw unchanged ones."""
    return await _load_steps(request, body.import_id).change_instances(body)


@change("POST", "import/commit")
async def commit_import(request: GatewayRequest, body: schemas.ImportCommit) -> schemas.ImportProgress:
    """Commit an import, and release its instances.

    Repeat it until none is staged.
    """
    return await _load_steps(request, body.import_id).commit(body)


@change("POST", "import/abort")
async def abort_import(request: GatewayRequest, body: schemas.ImportStep) -> schemas.ImportProgress:
    """Abort an import, and discard its instances.

    Repeat it until none is staged.
    """
    return await _load_steps(request, body.import_id).abort()


@change("POST", "import/finish")
async def finish_import(request: GatewayRequest, body: schemas.ImportStep) -> schemas.ImportProgress:
    """End the withdrawals of an import, so that the originals can be deleted."""
    return await _load_steps(request, body.import_id).finish()


@change("POST", "import/closure")
async def close_import(request: GatewayRequest, body: schemas.ImportStep) -> schemas.ImportProgress:
    """Forget an import that is finishing or aborted.

    An aborted import's models are deleted. Repeat it until the import is gone.
    """
    return await _load_steps(request, body.import_id).close()
