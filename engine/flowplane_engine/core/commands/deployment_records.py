"""Keeps the names and files of Camunda 7's deployments, and the cluster's one tenant id.

An unchanged file keeps its version, so several deployments can hold one version. It is deleted with the last of them.

Design: docs/design/camunda7.md#deployments-tenants-and-files
"""

from __future__ import annotations

from hashlib import sha256
from typing import TYPE_CHECKING, Final

import msgspec
from msgspec.structs import replace

from flowplane_engine.core.commands import attachments
from flowplane_engine.core.commands.change_log import log_deletion
from flowplane_engine.core.commands.controls import change_controls
from flowplane_engine.core.commands.deletions import check_deletion, delete_resource
from flowplane_engine.core.limits.memory_limits import MEGABYTE
from flowplane_engine.core.records.attachment_rows import DEPLOYED_PREFIX, PIECE_BYTES, Attachment
from flowplane_engine.core.records.events import DeployedFile, DeploymentDeleted, DeploymentRecorded
from flowplane_engine.core.records.requests import AddForm
from flowplane_engine.core.rejections import CommandRejected, RejectionCode
from flowplane_engine.core.state.formats import OUTAGES_FORMAT, check_format, require_format

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from flowplane_engine.core.commands.deployments import Deployed
    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.records.changes import Author
    from flowplane_engine.core.state.state import State
    from flowplane_engine.core.waits.catching import EventCatcher

# The records stay in memory. Each deployment and each of its files counts with its name and this overhead.
MAX_RECORD_BYTES: Final = 8 * MEGABYTE
_ROW_BYTES: Final = 200
_FEATURE: Final = "Tenant ids and named deployments"


class DeploymentDetails(msgspec.Struct, omit_defaults=True):
    """What a deployment has besides its models.

    Attributes:
        link_secret: random bytes for the attachments of `other_files`.
        filters_duplicates: nothing is recorded if earlier deployments with this name and source have all the files.
        keeps_changed_only: the record also leaves out each file that these have.
    """

    name: str | None = None
    source: str | None = None
    tenant_id: str = ""
    other_files: list[tuple[str, bytes]] = []
    link_secret: bytes = b""
    filters_duplicates: bool = False
    keeps_changed_only: bool = False


def is_empty(state: State) -> bool:
    """Return whether the next deployment counts as the cluster's first, which decides on its tenant id."""
    return not state.catalogue.deployed and not state.deployments


def check_tenant(state: State, tenant_id: str) -> None:
    """Raise `CommandRejected` if the cluster has models or deployments of another tenant. "" stands for none."""
    present = state.controls.tenant_id
    if tenant_id != present and not is_empty(state):
        own, given = (f"the tenant-id {it!r}" if it else "no tenant-id" for it in (present, tenant_id))
        reason = f"This cluster's deployments have {own}, but this one has {given}. A cluster serves one tenant."
        advice = "Use another cluster, or first delete all deployments of this one."
        raise CommandRejected(RejectionCode.INVALID_ARGUMENT, f"{reason} {advice}")


def adopt_tenant(tokens: Tokens, tenant_id: str, max_format: int) -> None:
    """Give all partitions the tenant id that `check_tenant` has allowed."""
    require_format(tokens, OUTAGES_FORMAT, max_format, _FEATURE)
    change_controls(tokens, replace(tokens.state.controls, tenant_id=tenant_id), max_format)


def check_record(tokens: Tokens, details: DeploymentDetails, max_format: int) -> None:
    """Raise `CommandRejected` unless `record_deployment` will succeed. Call this before deploying the models."""
    state = tokens.state
    check_format(state, OUTAGES_FORMAT, max_format, _FEATURE)
    check_tenant(state, details.tenant_id)
    if new := _list_new_attachments(state, details):
        attachments.check_quota(tokens, len(new), sum(it.quota_bytes for it, _ in new))
    _list_displaced(state)


def record_deployment(
    tokens: Tokens, details: DeploymentDetails, deployed: Sequence[Deployed], max_format: int
) -> DeploymentRecorded:
    """Store a deployment's tenant id, other files and record. A repeat returns the earlier record."""
    state = tokens.state
    adopt_tenant(tokens, details.tenant_id, max_format)
    for new, content in _list_new_attachments(state, details):
        begun = attachments.begin_upload(tokens, new)
        for index, key in enumerate(begun.piece_keys):
            piece = content[index * PIECE_BYTES : (index + 1) * PIECE_BYTES]
            attachments.continue_upload(tokens, begun.key, key, piece)
    files = _list_files(details, deployed)
    namesakes = [it for it in state.deployments.values() if (it.name, it.source) == (details.name, details.source)]
    if details.name is not None and (details.filters_duplicates or details.keeps_changed_only):
        latest = {file.name: file for record in namesakes for file in record.files}
        changed = [file for file in files if latest.get(file.name) != file]
        if not changed:
            return namesakes[-1]
        if details.keeps_changed_only:
            files = changed
    elif namesakes and _is_repeat(state, namesakes[-1], files):
        return namesakes[-1]
    borrowed = {it.model.key for it in deployed if not it.is_new} - _list_owned(state)
    for key in _list_displaced(state):
        tokens.emit(DeploymentDeleted(key))
    record = DeploymentRecorded(state.next_key(), details.name, details.source, state.now, files, (*sorted(borrowed),))
    tokens.emit(record)
    return record


def _list_new_attachments(state: State, details: DeploymentDetails) -> list[tuple[Attachment, bytes]]:
    new = {}
    for name, content in details.other_files:
        digest = sha256(content).hexdigest()
        attachment_id = DEPLOYED_PREFIX + digest
        if state.attachments.find(attachment_id) is None:
            secret = sha256(details.link_secret + digest.encode()).digest()
            row = Attachment(attachment_id, len(content), digest, secret, name, "application/octet-stream")
            new[digest] = row, content
    return list(new.values())


def _list_files(details: DeploymentDetails, deployed: Sequence[Deployed]) -> list[DeployedFile]:
    # A file can have several processes, and two files can have the same name.
    versions: dict[tuple[str, bytes], list[int]] = {}
    for item in deployed:
        content = item.model.content if isinstance(item.model, AddForm) else item.model.xml
        versions.setdefault((item.resource_name, content), []).append(item.model.key)
    files = [DeployedFile(name, tuple(keys)) for (name, _), keys in versions.items()]
    files += [DeployedFile(name, (), sha256(content).hexdigest()) for name, content in details.other_files]
    return sorted(files, key=lambda file: file.name)


def _is_repeat(state: State, earlier: DeploymentRecorded, files: list[DeployedFile]) -> bool:
    """Applications deploy at every start. But a version takes its HTML forms from its latest deployment."""
    versions = earlier.versions
    later = (it for it in state.deployments.values() if it.key > earlier.key)
    return earlier.files == files and all(versions.isdisjoint(it.versions) for it in later)


def _list_displaced(state: State) -> list[int]:
    """At the limit, return the oldest records whose files are all in later ones. Raises `CommandRejected`."""
    records = state.deployments.values()
    excess = sum(map(_measure, records)) - MAX_RECORD_BYTES
    if excess <= 0:
        return []
    holders = {file: record.key for record in records for file in record.files}
    needed = {key for file, key in holders.items() if has_content(state, file)}
    displaced = []
    for record in records:
        if record.key not in needed:
            displaced.append(record.key)
            excess -= _measure(record)
            if excess <= 0:
                return displaced
    reason = f"The list of the cluster's {len(records):,} deployments and their files is full. Nothing was deployed."
    raise CommandRejected(RejectionCode.INVALID_STATE, f"{reason} Delete old deployments.")


def _measure(record: DeploymentRecorded) -> int:
    names = [f"{record.name}{record.source}", *(file.name for file in record.files)]
    return sum(map(len, names)) + _ROW_BYTES * len(names)


def _list_owned(state: State) -> set[int]:
    return {key for record in state.deployments.values() for key in record.versions.difference(record.borrowed)}


def has_content(state: State, file: DeployedFile) -> bool:
    """Return False for a model whose versions have been deleted one by one."""
    return not file.versions or any(key in state.catalogue.deployed for key in file.versions)


def find_deployment(state: State, key: int) -> DeploymentRecorded:
    """A version that has come through another interface is a deployment of its own. Raises `CommandRejected`."""
    if key in state.deployments:
        return state.deployments[key]
    if key not in state.catalogue.deployed or key in _list_owned(state):
        raise CommandRejected(RejectionCode.NOT_FOUND, f"No deployment has the id {key}.")
    model = state.resources.by_key.get(key) or state.processes.read_row(key)
    name = f"{model.form_id}.form" if isinstance(model, AddForm) else model.resource_name
    return DeploymentRecorded(key, name, None, 0, [DeployedFile(name, (key,))])


def find_holders(state: State) -> dict[int, int]:
    """Return the key of the latest record that holds each version."""
    return {key: record.key for record in state.deployments.values() for key in record.versions}


def list_exclusive(state: State, record: DeploymentRecorded) -> list[int]:
    """Return the versions that are deleted with a deployment."""
    shared = {key for other in state.deployments.values() if other.key != record.key for key in other.versions}
    return sorted(key for key in record.versions.difference(record.borrowed, shared) if key in state.catalogue.deployed)


def delete_deployment(
    tokens: Tokens, catcher: EventCatcher, key: int, unused: Collection[int], author: Author | None
) -> list[int]:
    """Delete a deployment with all that no other one holds, and return the keys of the deleted versions.

    `unused` are the versions of which the other partitions have no instances. Raises `CommandRejected`.
    """
    state = tokens.state
    record = find_deployment(state, key)
    versions = list_exclusive(state, record)
    if not set(versions).issubset(unused):
        reason = "Another deployment with the same models was deleted meanwhile. Nothing was changed. Try again."
        raise CommandRejected(RejectionCode.INVALID_STATE, reason)
    for version in versions:
        check_deletion(state, catcher, version)
    for version in versions:
        delete_resource(tokens, catcher, version, tokens.host.find_common_format())
        log_deletion(tokens, author, version)
    if key in state.deployments:
        tokens.emit(DeploymentDeleted(key))
    # The records that have borrowed this version are its owners from now on.
    for other in [it for it in state.deployments.values() if key in it.borrowed]:
        tokens.emit(replace(other, borrowed=tuple(it for it in other.borrowed if it != key)))
    kept = {file.content_hash for other in state.deployments.values() for file in other.files}
    for file in record.files:
        if file.content_hash not in kept and (row := state.attachments.find(DEPLOYED_PREFIX + file.content_hash)):
            attachments.delete_some(tokens, [row.key])
    return versions
