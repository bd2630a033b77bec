"""Deploys and deletes the sample's files. A version is the sample's only while it has exactly their content."""

from __future__ import annotations

from http import HTTPStatus
from importlib.resources import files
from typing import TYPE_CHECKING, Final

from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.view.connectors.content import FilePart, encode_multipart
from flowplane_engine.view.node_client import commands

if TYPE_CHECKING:
    from flowplane_engine.view.queries.request import ViewRequest

PROCESS_ID: Final = "flowplane-sample-shop"
_DECISION_ID: Final = "flowplane-sample-risk"
_FORM_ID: Final = "flowplane-sample-review"
_FILES: Final = {PROCESS_ID: "sample-shop.bpmn", _DECISION_ID: "sample-risk.dmn", _FORM_ID: "sample-review.form"}
_DEFINITIONS: Final = "FROM definitions LEFT JOIN definition_details USING (key)"
_VERSIONS: Final = {
    PROCESS_ID: f"SELECT key {_DEFINITIONS} WHERE process_id = ? AND deleted_at IS NULL",
    _DECISION_ID: """SELECT file FROM decisions WHERE id = ?1
        UNION SELECT key FROM decision_files WHERE id = ?1 || '-file'""",
    _FORM_ID: "SELECT key FROM forms WHERE id = ?",
}


def find_definitions(request: ViewRequest) -> dict[int, bool]:
    """Return the keys of the sample's process, and whether each is still deployed."""
    query = f"SELECT key, deleted_at IS NULL {_DEFINITIONS} WHERE process_id = ? AND xml = ?"
    return dict(request.database.execute(query, (PROCESS_ID, _read(PROCESS_ID))))


async def deploy(request: ViewRequest) -> int:
    """Return the process's key. Raises `Refused` rather than replace a user's version as the latest."""
    for model_id in _FILES:
        versions = _list_versions(request, model_id)
        if versions and not await _is_own(request, model_id, max(versions)):
            detail = f"You have deployed your own version of “{model_id}”, which the sample would replace."
            raise Refused(f"{detail} Nothing was changed.", HTTPStatus.CONFLICT, "ALREADY_EXISTS")
    body = encode_multipart(("resources", FilePart(name, _read(it), "")) for it, name in _FILES.items())
    await request.view.node.fetch(commands.deploy(*body, request.actor_id or ""))
    await request.view.node.catch_up()
    return max(find_definitions(request))


def is_needed(request: ViewRequest, model_id: str) -> bool:
    """Return whether a user's process calls or links one of the models."""
    query = f"""SELECT 1 {_DEFINITIONS} WHERE deleted_at IS NULL AND process_id != ?1 AND xml != ?2
        AND instr(xml, CAST('"' || ?1 || '"' AS BLOB))"""
    return bool(request.database.execute(query, (model_id, _read(PROCESS_ID))).fetchone())


async def delete(request: ViewRequest) -> None:
    """Delete the versions that no user has changed or needs. The process is last, so a repeat finds the sample."""
    for model_id in reversed(_FILES):
        for key in [] if is_needed(request, model_id) else _list_versions(request, model_id):
            if await _is_own(request, model_id, key):
                await request.view.node.call(commands.delete_resource(key, request.actor_id or ""))


def _list_versions(request: ViewRequest, model_id: str) -> list[int]:
    return [key for (key,) in request.database.execute(_VERSIONS[model_id], (model_id,))]


async def _is_own(request: ViewRequest, model_id: str, key: int) -> bool:
    node = request.view.node
    if model_id == _FORM_ID:
        form = await node.call(commands.read_form(key))
        return str(form["schema"]).encode() == _read(model_id)
    if model_id == _DECISION_ID:
        return await node.fetch(commands.read_decision_file(key)) == _read(model_id)
    return key in find_definitions(request)


def _read(model_id: str) -> bytes:
    return files(__package__).joinpath(_FILES[model_id]).read_bytes()
