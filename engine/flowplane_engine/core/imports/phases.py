"""Begins, decides and ends an import. The first partition does this, and its controls tell the others."""

from __future__ import annotations

from typing import TYPE_CHECKING

from msgspec.structs import replace

from flowplane_engine.core.commands.controls import change_controls
from flowplane_engine.core.commands.deployment_records import delete_deployment
from flowplane_engine.core.imports.models import ImportedModels, StartTimer
from flowplane_engine.core.imports.staging import StagedTrees
from flowplane_engine.core.imports.status import require_phase
from flowplane_engine.core.records.events import LedgerReset
from flowplane_engine.core.records.import_rows import ImportPhase, ImportStatus
from flowplane_engine.core.rejections import CommandRejected, RejectionCode
from flowplane_engine.core.state.formats import OUTAGES_FORMAT, require_format

if TYPE_CHECKING:
    from collections.abc import Callable

    from flowplane_engine.core.commands.suspensions import Suspensions
    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.state.state import State
    from flowplane_engine.core.waits.catching import EventCatcher


class Imports:
    """A partition's commands for imports. Each can be repeated, and may raise `CommandRejected`."""

    def __init__(
        self, tokens: Tokens, catcher: EventCatcher, suspensions: Suspensions, run_steps: Callable[[], None]
    ) -> None:
        self.models = ImportedModels(tokens, catcher)
        self.trees = StagedTrees(tokens, suspensions, run_steps)
        self._tokens = tokens
        self._state = tokens.state
        self._catcher = catcher
        self._run_steps = run_steps

    def open_import(self, import_id: str, source: bytes, partitions: int) -> None:
        """Begin an import, whose trees go to this many partitions."""
        state = self._state
        if (status := state.controls.current_import) is not None:
            if status.id == import_id:
                return
            raise CommandRejected(RejectionCode.INVALID_STATE, "The cluster has an import already. Finish that first.")
        require_format(self._tokens, OUTAGES_FORMAT, self._tokens.host.find_common_format(), "Imports")
        self._set_status(ImportStatus(import_id, ImportPhase.OPEN, partitions, state.last_key))
        self._tokens.emit(LedgerReset(source))

    def commit_import(self, import_id: str, timers: list[StartTimer]) -> None:
        """Decide that the staged trees run here, and arm the start events."""
        state = self._state
        status = require_phase(state, import_id, ImportPhase.OPEN, ImportPhase.COMMITTED)
        if status.phase is ImportPhase.COMMITTED:
            return
        for key in list_imported_keys(state):
            if key in state.catalogue.deleted:
                model_id, version = state.catalogue.identify(key)
                reason = f"Version {version} of {model_id!r} was deleted in the cluster. Abort, and import again."
                raise CommandRejected(RejectionCode.INVALID_STATE, reason)
        arm = self.models.plan_starts(status.last_key, timers)
        self._set_status(replace(status, phase=ImportPhase.COMMITTED))
        arm()
        self._run_steps()

    def abort_import(self, import_id: str) -> None:
        """Decide that no staged tree runs here."""
        status = require_phase(self._state, import_id, ImportPhase.OPEN, ImportPhase.ABORTED)
        self._set_status(replace(status, phase=ImportPhase.ABORTED))

    def finish_import(self, import_id: str) -> None:
        """End all withdrawals, so that the originals can be deleted."""
        status = require_phase(self._state, import_id, ImportPhase.COMMITTED, ImportPhase.FINISHING)
        self._set_status(replace(status, phase=ImportPhase.FINISHING))

    def close_import(self, import_id: str) -> None:
        """Forget an import. Its caller has settled all trees, and after an abort has deleted its versions."""
        status = require_phase(self._state, import_id, ImportPhase.FINISHING, ImportPhase.ABORTED)
        if status.phase is ImportPhase.ABORTED:
            for key in list_imported_keys(self._state):
                if key in self._state.deployments:
                    delete_deployment(self._tokens, self._catcher, key, (), None)
        self._set_status(None)

    def _set_status(self, status: ImportStatus | None) -> None:
        change_controls(self._tokens, replace(self._state.controls, current_import=status), OUTAGES_FORMAT)


def list_imported_keys(state: State) -> list[int]:
    """Return the keys of the import's versions and deployments, the oldest first."""
    return [key for keys in state.import_ledger.deployments.values() for key in keys]
