"""Collects the deployed versions that a scratch engine needs."""

from __future__ import annotations

from itertools import zip_longest
from typing import TYPE_CHECKING, Final

from msgspec.structs import asdict

from flowplane_engine.core.records.events import ProcessDeployed
from flowplane_engine.protocol.versions import Versions

if TYPE_CHECKING:
    from flowplane_engine.core.state.state import State
    from flowplane_engine.protocol.versions import ReadVersions, WantedModel

# The node copies these bytes in its own thread, and the scratch engine compiles each version.
_MAX_BYTES: Final = 4 * 1024 * 1024
_MAX_VERSIONS: Final = 200


def collect_versions(state: State, request: ReadVersions) -> Versions:
    """Return what a view has asked for. A key that no version has any more is left out."""
    versions = Versions(
        cluster_variables=state.cluster_variables.rows,
        tenant_id=state.controls.tenant_id,
        time_zone=state.controls.time_zone,
    )
    by_model = [keys for wanted in request.models for keys in _list_keys(state, wanted)]
    # Each model's latest version comes before any older one.
    newest_first = (key for rank in zip_longest(*by_model) for key in rank if key)
    size = 0
    for count, key in enumerate(dict.fromkeys((*request.keys, *newest_first))):
        if size > _MAX_BYTES or count == _MAX_VERSIONS:
            versions.is_complete = False
            break
        if key in state.processes:
            row = state.processes.read_row(key)
            versions.processes.append(ProcessDeployed(**asdict(row)))
            size += len(row.xml)
        elif resource := state.resources.by_key.get(key):
            versions.resources.append(resource)
            size += len(resource.content)
    return versions


def _list_keys(state: State, wanted: WantedModel) -> list[list[int]]:
    """Return the keys of each model that may be meant, the latest version first."""
    catalogue = state.catalogue
    if wanted.id is None:
        ids = {model_id for names in catalogue.deployed.values() for kind, model_id, _ in names if kind is wanted.kind}
    else:
        ids = {wanted.id}
    by_model = []
    for model_id in sorted(ids):
        keys = sorted(catalogue.list_keys(wanted.kind, model_id).values(), key=catalogue.rank, reverse=True)
        by_model.append(keys if wanted.is_bound else keys[:1])
    return by_model
