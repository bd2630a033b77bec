"""Finds the versions whose changes a file would undo, because the file was made without them."""

from __future__ import annotations

import hashlib
from typing import TYPE_CHECKING, Final

from flowplane_engine.core.commands.deployments import identify_model
from flowplane_engine.core.records.changes import FileOrigin
from flowplane_engine.languages.bpmn.warnings import ModelWarning, WarningCode
from flowplane_engine.previews.bundles import read_deployed
from flowplane_engine.previews.changes import show_text

if TYPE_CHECKING:
    from flowplane_engine.core.commands.deployments import Model
    from flowplane_engine.core.state.state import State

# For a whole preview, because the node's other work waits meanwhile. Earlier versions are then known only by origin.
_MAX_READ_BYTES: Final = 32 * 1024 * 1024


def list_origins(state: State) -> dict[int, FileOrigin]:
    """Return where the versions in the change log have come from, by their keys."""
    return {version.key: version.origin for change in state.changes for version in change.versions}


class LaterWork:
    """Compares the files of one preview with the deployed versions."""

    def __init__(self, state: State) -> None:
        self._state = state
        self._origins = list_origins(state)
        self._unread_bytes = _MAX_READ_BYTES

    def check(self, model: Model, content: bytes, origin: FileOrigin, base_sha256: str) -> list[ModelWarning]:
        """Warn unless the latest version is the file's base, or has come from the same draft or cluster."""
        kind, model_id = identify_model(model)
        keys = self._state.catalogue.list_keys(kind, model_id)
        if not keys:
            return []
        latest = max(keys)
        own_digest = hashlib.sha256(content).hexdigest()
        digests = {version: self._digest(keys[version], is_needed=version == latest) for version in sorted(keys)[::-1]}
        if digests[latest] == own_digest:
            return []
        name = repr(show_text(model_id))
        if same := [version for version, digest in digests.items() if digest == own_digest]:
            return _warn(
                f"This file is version {same[0]} of {name}. Deploying it undoes {_name_after(same[0], latest)}."
            )
        has_origin = origin != FileOrigin()
        bases = [
            version
            for version, digest in digests.items()
            if digest == base_sha256 or (has_origin and self._origins.get(keys[version]) == origin)
        ]
        if not (has_origin or base_sha256) or (bases and digests[bases[0]] == digests[latest]):
            return []
        if bases and origin.cluster_id:
            reason = f"Version {bases[0]} of {name} is the last one that came from this file's cluster."
        elif bases:
            reason = f"This file is based on version {bases[0]} of {name}."
        elif origin.cluster_id:
            reason = f"Version {latest} of {name} is not known to have come from this file's cluster."
        else:
            reason = f"This file is not known to be based on version {latest} of {name}."
        later = _name_after(bases[0] if bases else latest - 1, latest)
        return _warn(f"{reason} Deploying it undoes {later}, unless the file has the same changes.")

    def _digest(self, key: int, *, is_needed: bool) -> str | None:
        if self._unread_bytes <= 0 and not is_needed:
            return None
        _, content = read_deployed(self._state, key)
        self._unread_bytes -= len(content)
        return hashlib.sha256(content).hexdigest()


def _name_after(base: int, latest: int) -> str:
    if base + 1 == latest:
        return f"the later work of version {latest}"
    return f"the later work of versions {base + 1} to {latest}"


def _warn(message: str) -> list[ModelWarning]:
    return [ModelWarning("", WarningCode.UNDOES_LATER_WORK, message)]
