"""Writes the first partition's part of the change log, in the same batch as each change.

An entry comes from comparing the state before and after a command, so a repeated request adds none.
"""

from __future__ import annotations

from contextlib import contextmanager
from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from flowplane_engine.core.commands.engine_settings import read_settings
from flowplane_engine.core.limits.memory_limits import Limits
from flowplane_engine.core.records.changes import Change, ChangeKind, FileOrigin, NewVersion, choose_id, encode_fields
from flowplane_engine.core.records.events import SignalBroadcast
from flowplane_engine.core.records.import_rows import ImportPhase
from flowplane_engine.core.records.requests import AddDecisions
from flowplane_engine.core.tables.job_shares import MINUTE_MS, SECOND_MS
from flowplane_engine.languages.bpmn.graph import ResourceKind
from flowplane_engine.languages.bpmn.problems import shorten

if TYPE_CHECKING:
    from collections.abc import Callable, Container, Iterable, Iterator, Sequence

    from flowplane_engine.core.commands.deployments import Deployed
    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.records.changes import Author, Fields
    from flowplane_engine.core.records.requests import ClusterVariable, JobAmount
    from flowplane_engine.core.state.state import State

_MAX_NAME_LENGTH: Final = 300
_NOUNS: Final = {
    ResourceKind.PROCESS: "process",
    ResourceKind.DMN_FILE: "DMN file",
    ResourceKind.DECISION: "decision",
    ResourceKind.FORM: "form",
}
# No variable's name has a space.
TENANT_SUFFIX: Final = " (tenant)"


def name_variable(variable: ClusterVariable) -> str:
    """Return the subject of a variable's entries."""
    return variable.name + (TENANT_SUFFIX if variable.is_of_tenant else "")


def name_version(kind: ResourceKind, model_id: str) -> str:
    """Return the field that has a model's version."""
    return f"Version of {_NOUNS[kind]} {model_id}"


def _read_variables(state: State) -> dict[str, Fields]:
    return {
        name_variable(it): {"value": it.value.decode(), "metadata": it.metadata.decode()}
        for it in state.cluster_variables.rows
    }


def _describe_job_limit(limit: JobAmount) -> Fields:
    rates = {limit.period_ms: limit.per_period or None}
    return encode_fields(
        {
            "concurrent_jobs": limit.concurrent or None,
            "jobs_per_second": rates.get(SECOND_MS),
            "jobs_per_minute": rates.get(MINUTE_MS),
            "is_paused": limit.is_paused,
        }
    )


def _read_job_limits(state: State) -> dict[str, Fields]:
    return {job_type: _describe_job_limit(share.grant.limit) for job_type, share in state.job_shares.own.items()}


def _read_pauses(state: State) -> dict[str, Fields]:
    return {process_id: encode_fields({"is_paused": process_id in state.paused}) for process_id in state.latest}


def _read_limits(state: State) -> dict[str, Fields]:
    return {"": encode_fields({name: getattr(state.controls, name) or None for name in Limits._fields})}


def _read_time_zone(state: State) -> dict[str, Fields]:
    return {"": encode_fields({"time_zone": state.controls.time_zone or None})}


def _read_settings(state: State) -> dict[str, Fields]:
    return {"": encode_fields(read_settings(state.controls))}


def _read_job_types(state: State) -> dict[str, Fields]:
    lists = state.controls.job_type_lists
    return {client_id: encode_fields({"job_types": listed.job_types}) for client_id, listed in lists.items()}


_READERS: Final[dict[str, Callable[[State], dict[str, Fields]]]] = {
    ChangeKind.CLUSTER_VARIABLE: _read_variables,
    ChangeKind.JOB_LIMIT: _read_job_limits,
    ChangeKind.PROCESS_PAUSE: _read_pauses,
    ChangeKind.LIMITS: _read_limits,
    ChangeKind.TIME_ZONE: _read_time_zone,
    ChangeKind.ENGINE_SETTINGS: _read_settings,
    ChangeKind.JOB_TYPES: _read_job_types,
}


@contextmanager
def logging_changes(tokens: Tokens, author: Author | None, kind: ChangeKind) -> Iterator[None]:
    """Log the settings of a kind that the block changes. Only a client's command has an author."""
    before = _READERS[kind](tokens.state)
    yield
    after = _READERS[kind](tokens.state)
    for subject in before | after:
        if before.get(subject) != after.get(subject):
            _log(tokens, author, kind, subject, before.get(subject), after.get(subject))


def log_deployment(tokens: Tokens, author: Author | None, deployed: Sequence[Deployed]) -> None:
    """Log the new versions of a deployment, if it has any."""
    if author is None:
        return
    catalogue = tokens.state.catalogue
    versions = []
    for item in deployed:
        if item.is_new:
            kind, model_id, _ = _identify(tokens.state, item.model.key)
            previous_key = catalogue.find_latest(kind, model_id, without=item.model.key)
            origin = author.origins.get(item.resource_name, FileOrigin())
            versions.append(NewVersion(kind, model_id, item.model.key, previous_key, origin))
    if versions:
        subject = shorten(", ".join(sorted({it.model_id for it in versions})), _MAX_NAME_LENGTH)
        before = _describe_versions(tokens.state, (it.previous_key for it in versions))
        after = _describe_versions(tokens.state, (it.key for it in versions))
        _log(tokens, author, ChangeKind.DEPLOYMENT, subject, before, after, versions=tuple(versions))


def log_deletion(tokens: Tokens, author: Author | None, key: int) -> None:
    """Log that a version was deleted."""
    model_id, _ = tokens.state.catalogue.identify(key)
    if author is not None and _is_of_aborted_import(tokens.state, key):
        author = replace(author, note="The import from Camunda 7 was aborted.")
    _log(tokens, author, ChangeKind.MODEL_DELETION, model_id, _describe_versions(tokens.state, [key]), None)


def read_current(state: State, change: Change) -> Fields | None:
    """Return the values that an entry's subject has now."""
    if change.kind in _READERS:
        return _READERS[change.kind](state).get(change.subject)
    return _describe_versions(state, (state.catalogue.find_latest(it.kind, it.model_id) for it in change.versions))


def erase_changes(tokens: Tokens, ids: Container[int], *, with_names: bool) -> None:
    """Erase the values of entries."""
    for change in tokens.state.changes:
        if change.id in ids and (erased := change.erase(with_name=with_names)) != change:
            _emit(tokens, erased)


def _is_of_aborted_import(state: State, key: int) -> bool:
    status = state.controls.current_import
    if status is None or status.phase is not ImportPhase.ABORTED:
        return False
    return any(key in keys for keys in state.import_ledger.deployments.values())


def _identify(state: State, key: int) -> tuple[ResourceKind, str, int]:
    """Name a version by its file, or by its decision where that identifies it (`DecisionFile.is_single_decision`)."""
    file, *decisions = state.catalogue.deployed.get(key) or state.catalogue.deleted[key]
    resource = state.resources.by_key.get(key)
    if len(decisions) == 1 and isinstance(resource, AddDecisions) and resource.is_camunda7:
        return decisions[0]
    return file


def _describe_versions(state: State, keys: Iterable[int]) -> Fields | None:
    names = [_identify(state, key) for key in keys if key]
    return {name_version(kind, model_id): str(version) for kind, model_id, version in names} or None


def _log(
    tokens: Tokens,
    author: Author | None,
    kind: ChangeKind,
    subject: str,
    before: Fields | None,
    after: Fields | None,
    *,
    versions: tuple[NewVersion, ...] = (),
) -> None:
    if author is None:
        return
    state = tokens.state
    change_id = choose_id(state.now, state.changes[-1].id if state.changes else 0, is_of_view=False)
    change = Change(
        change_id,
        state.now,
        kind.value,
        subject,
        subject,
        author.id,
        before,
        after,
        note=author.note,
        versions=versions,
    )
    _emit(tokens, change)


def _emit(tokens: Tokens, change: Change) -> None:
    tokens.emit(SignalBroadcast(tokens.state.last_key, "", change=change))
