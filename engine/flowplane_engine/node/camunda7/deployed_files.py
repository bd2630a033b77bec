"""Tells a deployment's models from the files that are only kept, and reads both kinds back."""

from __future__ import annotations

import re
from functools import partial
from http import HTTPStatus
from mimetypes import guess_type
from typing import TYPE_CHECKING, NamedTuple

import msgspec

from flowplane_engine.core.records.attachment_rows import DEPLOYED_PREFIX
from flowplane_engine.languages.bpmn.camunda7.files import classify_file
from flowplane_engine.languages.bpmn.warnings import ModelWarning
from flowplane_engine.node.gateway.calls.attachments import find_attachment
from flowplane_engine.node.gateway.camunda7.commands import DeploymentContents, ReadDeployment, ReadModelFile
from flowplane_engine.node.gateway.own_protocol import AttachmentLookup
from flowplane_engine.node.rest.attachment_forms import ANY_TYPE
from flowplane_engine.node.rest.attachments import describe_download, read_content
from flowplane_engine.protocol.refusals import Refused

if TYPE_CHECKING:
    from collections.abc import Iterable

    from flowplane_engine.core.records.events import DeployedFile
    from flowplane_engine.node.camunda7.request import Cluster
    from flowplane_engine.node.server.http import HttpResponse
    from flowplane_engine.support.replies import Reply


class SortedFiles(NamedTuple):
    """Each list's items begin with a file's name."""

    models: list[tuple[str, bytes]]
    others: list[tuple[str, bytes]]
    warnings: list[tuple[str, ModelWarning]]


def sort_files(files: Iterable[tuple[str, bytes]]) -> SortedFiles:
    """Parse files as far as it takes to tell whether they are to be run."""
    result = SortedFiles([], [], [])
    for name, content in files:
        is_model, warning = classify_file(name, content)
        if is_model:
            result.models.append((name, content))
        else:
            result.others.append((name, content))
        if warning:
            result.warnings.append((name, warning))
    return result


def read_deployment(cluster: Cluster, key: int, *, of_version: bool = False) -> Reply[DeploymentContents]:
    """Return a deployment, or the latest files of those that hold a version. Raises `Refused`."""
    cluster.check_release()
    return cluster.find(key, ReadDeployment(of_version), partial(msgspec.msgpack.decode, type=DeploymentContents))


async def read_file(cluster: Cluster, file: DeployedFile) -> bytes:
    """Return a file as it was deployed."""
    if file.versions:
        return await cluster.run(file.versions[0], ReadModelFile())
    found = await cluster.commands.run(find_attachment, AttachmentLookup(DEPLOYED_PREFIX + file.content_hash))
    return await read_content(cluster.commands, found.attachment)


def name_form_file(form_key: str) -> str:
    """Return the file that a key such as "embedded:deployment:a.html" names, or ""."""
    found = re.fullmatch("(?:embedded:|camunda-forms:)?deployment:(.+)", form_key)
    return found[1] if found else ""


async def download_form(cluster: Cluster, version: int, form_key: str) -> HttpResponse:
    """Return the form that was deployed together with a version. Raises `Refused`."""
    name = name_form_file(form_key)
    if not name:
        raise Refused(f"The form key {form_key[:200]!r} names no deployed file.")
    for file in (await read_deployment(cluster, version, of_version=True)).files.values():
        if file.name == name:
            media_type = "application/json" if name.endswith(".form") else ANY_TYPE
            return describe_download(await read_file(cluster, file), name, media_type)
    raise Refused(f"The deployment of this definition has no file {name[:200]!r}.", HTTPStatus.NOT_FOUND)


async def download_file(cluster: Cluster, file: DeployedFile) -> HttpResponse:
    """Return a file with the type that its name suggests, unless a browser could run that."""
    name = file.name.rpartition("/")[2]
    media_type, compression = guess_type(f"/{name}")
    if compression or not media_type:
        media_type = ANY_TYPE
    return describe_download(await read_file(cluster, file), name, media_type)
