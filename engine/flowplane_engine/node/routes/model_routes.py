"""The routes that deploy, read and delete models. A node answers them, because they need its state."""

from __future__ import annotations

import asyncio
from base64 import b64encode
from http import HTTPStatus
from typing import Final, cast

from flowplane_engine.core.records.changes import FileOrigin
from flowplane_engine.core.tables.change_log import find_change
from flowplane_engine.languages.bpmn.dialects import DialectChoice
from flowplane_engine.languages.bpmn.warnings import WarningCode
from flowplane_engine.node.gateway.calls import deletions
from flowplane_engine.node.gateway.calls.deployments import deploy_previewed
from flowplane_engine.node.gateway.catching_up import catch_up
from flowplane_engine.node.gateway.grpc_messages.deployments import ResourceDeletion
from flowplane_engine.node.gateway.own_protocol import DeployedVersions, PreviewedDeployment
from flowplane_engine.node.routes.migration_checks import READER, check_instances
from flowplane_engine.node.routes.node_requests import GatewayRequest
from flowplane_engine.node.view_host.connector_support import list_off_warnings
from flowplane_engine.previews import schemas
from flowplane_engine.previews.bundles import (
    choose_dialect,
    collect_bundle,
    collect_replaced,
    read_deployed,
    runs_as_camunda7,
)
from flowplane_engine.previews.changes import show_text
from flowplane_engine.previews.files import decode_files
from flowplane_engine.previews.preview import Previewer
from flowplane_engine.protocol.refusals import Refused, RpcStatus
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import (
    FIRST_CHANGE_LOG,
    FIRST_RESOURCES,
    Process,
    Router,
    Since,
    Spread,
)

# The settings of all connectors contain this text. In a UTF-16 file, it has zero bytes between its letters.
_CONNECTOR: Final = b"io.camunda:"

# Only the first partition knows all versions that have existed, and numbers the next ones.
route = Router[GatewayRequest](FIRST_RESOURCES, process=Process.NODE, spread=Spread.FIRST_CELL)


@route(
    "POST",
    "deployments",
    needs=Scope.READ,
    max_body_bytes=schemas.MAX_BYTES * 3 // 2,
    credential_needs=Scope.WRITE_MODELS,
    has_dry_run=True,
)
async def deploy_models(
    request: GatewayRequest, body: schemas.NewDeployment
) -> schemas.Deployment | schemas.DeploymentPreview:
    """Deploy BPMN, DMN and form files.

    A dry run lists errors, warnings and changes, and counts the instances that could migrate.
    """
    files = decode_files([(file.name, file.content_base64) for file in body.files], schemas.MAX_BYTES)
    choice = DialectChoice(body.dialect or "")
    if body.dry_run:
        return await _preview(request, files, choice, body)
    if body.separately:
        raise Refused("`separately` needs a dry run. Nothing was deployed.")
    if body.problems_only:
        raise Refused("`problems_only` needs a dry run. Nothing was deployed.")
    preview_id = body.preview_id
    if not preview_id and any(file.base_sha256 for file in body.files):
        # The preview's id makes the deployment fail if another one comes between the two.
        preview_id = await _check_bases(request, files, choice, body)
    call = PreviewedDeployment(list(files.items()), preview_id, choice, body.note.strip(), _read_origins(body))
    try:
        deployed = cast("DeployedVersions", await request.commands.run(deploy_previewed, call))
    except Refused as error:
        # A 503 would leave open whether anything was deployed.
        if error.rpc_status is RpcStatus.RESOURCE_EXHAUSTED:
            raise Refused(error.detail, HTTPStatus.CONFLICT, error.title) from None
        raise
    items: list[schemas.DeployedModel] = [
        {
            "kind": schemas.KINDS[model.kind],
            "id": model.id,
            "name": show_text(model.name or model.id),
            "version": model.version,
            "resource_key": str(model.key),
            "file_name": model.file_name,
            "is_new": model.is_new,
        }
        for model in deployed.items
    ]
    return schemas.Deployment(items=items)


@route("GET", "resources/{resource_key}")
async def get_resource(request: GatewayRequest) -> schemas.ResourceFile:
    """Read the file of a deployed version.

    A process with connectors also needs `workflows:write`, because a webhook's path is a credential.
    """
    key = request.key
    state = (await catch_up(request.node)).engine.state
    name, content = read_deployed(state, key)
    kind, model_id, version = state.catalogue.deployed[key][0]
    _check_may_read(request, schemas.KINDS[kind], content)
    other = state.catalogue.find_latest(kind, model_id, without=key)
    return {
        "kind": schemas.KINDS[kind],
        "id": model_id,
        "version": version,
        "resource_key": str(key),
        "is_latest": key == state.catalogue.find_latest(kind, model_id),
        "latest_other_version": state.catalogue.identify(other)[1] if other else None,
        "file_name": name,
        "is_camunda7": runs_as_camunda7(state, key),
        "content_base64": b64encode(content).decode(),
    }


@route("GET", "resources/{resource_key}/bundle", since=Since("1.8.0", "cannot pass its models to another cluster"))
async def get_bundle(request: GatewayRequest) -> schemas.Bundle:
    """Read the files of a version and of all that it calls.

    These are the versions that an instance would use now. A process with connectors also needs `workflows:write`.
    """
    files, omissions = collect_bundle((await catch_up(request.node)).engine.state, request.key)
    return _describe_bundle(request, files, omissions)


@route("GET", "changes/{change_id}/bundle", since=FIRST_CHANGE_LOG)
async def get_replaced_bundle(request: GatewayRequest) -> schemas.Bundle:
    """Read the files that a deployment has replaced.

    Deploying them undoes it. A process with connectors also needs `workflows:write`.
    """
    state = (await catch_up(request.node)).engine.state
    change = find_change(state.changes, request.key)
    if change is None or not change.versions:
        raise Refused("The change log has no such deployment.", HTTPStatus.NOT_FOUND, "NOT_FOUND")
    return _describe_bundle(request, collect_replaced(state, change), [])


def _describe_bundle(
    request: GatewayRequest, files: dict[bytes, schemas.BundledFile], omissions: list[str]
) -> schemas.Bundle:
    for content, file in files.items():
        _check_may_read(request, file["kind"], content)
    return {"files": list(files.values()), "omissions": omissions, "dialect": choose_dialect(files)}


@route("DELETE", "resources/{resource_key}", credential_needs=Scope.WRITE_MODELS)
async def delete_resource(request: GatewayRequest) -> schemas.DeletedResource:
    """Delete a deployed version.

    Its history stays. Returns 409 while it has running instances.
    """
    await request.commands.run(deletions.delete_resource, ResourceDeletion(request.key))
    return {"resource_key": str(request.key)}


def _check_may_read(request: GatewayRequest, kind: str, content: bytes) -> None:
    if kind == "process" and _CONNECTOR in content.replace(b"\0", b""):
        request.require(Scope.WRITE)


async def _check_bases(
    request: GatewayRequest, files: dict[str, bytes], choice: DialectChoice, body: schemas.NewDeployment
) -> str:
    """Refuse a file with a base that would undo later work, or else return the id that a preview would have.

    Without a dry run, nobody has seen that warning. Nobody would see the rest of a preview, which reads all instances.
    """
    previewer = await _read(request, files, choice)
    state = (await catch_up(request.node)).engine.state
    bases = _read_bases(body)
    previewer.warn_of_later_work(state, _read_origins(body), bases)
    for file in previewer.result["files"]:
        for warning in file["warnings"]:
            if bases[file["name"]] and warning["code"] == WarningCode.UNDOES_LATER_WORK:
                advice = "Nothing was deployed. To deploy it anyway, send the `preview_id` of a dry run."
                raise Refused(f"{file['name']}: {warning['message']} {advice}", HTTPStatus.CONFLICT, "INVALID_STATE")
    return previewer.identify(state)


def _read_bases(body: schemas.NewDeployment) -> dict[str, str]:
    return {it.name: it.base_sha256 for it in body.files}


def _read_origins(body: schemas.NewDeployment) -> dict[str, FileOrigin]:
    return {it.name: FileOrigin(it.draft_id, it.source_cluster_id) for it in body.files}


async def _read(request: GatewayRequest, files: dict[str, bytes], choice: DialectChoice) -> Previewer:
    previewer = Previewer(files, choice)
    forms = [form.content for form in request.node.first_replica.state.resources.forms.values()]
    await asyncio.get_running_loop().run_in_executor(READER, previewer.read, forms)
    return previewer


async def _preview(
    request: GatewayRequest, files: dict[str, bytes], choice: DialectChoice, body: schemas.NewDeployment
) -> schemas.DeploymentPreview:
    node = request.node
    previewer = await _read(request, files, choice)
    for name, content in files.items():
        if warnings := list_off_warnings(content, request.runs_connector):
            previewer.warn(name, warnings)
    first = await catch_up(node)
    if body.separately:
        previewer.check_separately(first.engine)
        return previewer.result
    if not body.problems_only:
        previewer.warn_of_later_work(first.engine.state, _read_origins(body), _read_bases(body))
    previewer.plan(first.engine, first.host.find_common_format())
    is_complete = not body.problems_only and await check_instances(node, previewer.targets, files, choice)
    for _, result in previewer.targets.values():
        result["is_complete"] = is_complete
    if not body.problems_only:
        await asyncio.get_running_loop().run_in_executor(READER, previewer.compare)
    return previewer.result
