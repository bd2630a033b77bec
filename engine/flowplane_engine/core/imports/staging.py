"""The commands on one partition's trees. Each can be repeated, and those with a list take only a part of it."""

from __future__ import annotations

from hashlib import blake2b
from typing import TYPE_CHECKING, Final, Literal, NamedTuple, TypeAlias

import msgspec
from msgspec.structs import replace

from flowplane_engine.core.flow.command_limits import start_slice
from flowplane_engine.core.flow.savepoints import rejecting_whole
from flowplane_engine.core.imports.documents import CannotMove, Instance
from flowplane_engine.core.imports.status import require_phase
from flowplane_engine.core.imports.trees import EncodeVariables, TreeBuilder
from flowplane_engine.core.records.events import TreeDiscarded, TreeNoted
from flowplane_engine.core.records.import_rows import ImportPhase, ImportStatus, TreeEntry, TreeState
from flowplane_engine.core.rejections import CommandRejected, RejectionCode
from flowplane_engine.core.tables.instances import Job
from flowplane_engine.core.waits.suspending import list_waits

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping

    from flowplane_engine.core.commands.suspensions import Suspensions
    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.tables.instances import ElementInstance

# The ledger is never paged out. This many entries take about 25 MB.
MAX_TREES: Final = 100_000

TreeAction: TypeAlias = Literal["leave", "forget", "withdraw", "confirm_return"]
_PHASES: Final = {
    "leave": (ImportPhase.OPEN,),
    "forget": (ImportPhase.OPEN,),
    "withdraw": (ImportPhase.COMMITTED,),
    "confirm_return": (ImportPhase.COMMITTED, ImportPhase.FINISHING),
}


class Tree(NamedTuple):
    """A top-level instance of the source, with the digest of its document. `taken_id` is one that the history has."""

    document: Instance
    digest: int
    taken_id: str = ""


class Outcome(msgspec.Struct):
    """What a command has done with one tree."""

    id: str
    is_changed: bool = False
    refusal: str = ""
    warnings: list[str] = []


def make_digest(content: bytes) -> int:
    """Return a number that changes with the content."""
    return int.from_bytes(blake2b(content, digest_size=8).digest())


class StagedTrees:
    """Builds, releases and discards the copies of the source's instances."""

    def __init__(self, tokens: Tokens, suspensions: Suspensions, run_steps: Callable[[], None]) -> None:
        self._tokens = tokens
        self._state = tokens.state
        self._suspensions = suspensions
        self._run_steps = run_steps

    def stage_trees(self, import_id: str, trees: list[Tree], encode: EncodeVariables) -> list[Outcome]:
        """Make a suspended copy of each tree, unless there is an equal one."""
        status = require_phase(self._state, import_id, ImportPhase.OPEN)
        versions = self._state.processes.index_former_ids()
        outcomes = []
        may_go_on = start_slice(self._tokens)
        while trees and may_go_on():
            tree = trees.pop()
            outcome = Outcome(tree.document.id)
            try:
                self._stage(status, tree, versions, encode, outcome)
            except CommandRejected as rejection:
                outcome.refusal = rejection.message
            self._run_steps()
            outcomes.append(outcome)
        return outcomes

    def _stage(
        self, status: ImportStatus, tree: Tree, versions: Mapping[str, int], encode: EncodeVariables, outcome: Outcome
    ) -> None:
        document = tree.document
        entry = self._state.import_ledger.trees.get(document.id)
        if entry is not None and entry.digest == tree.digest and self._find_unchanged(entry):
            return
        if tree.taken_id and not (entry and entry.key):
            raise CannotMove(f"The cluster has the id {tree.taken_id} from an earlier import.")
        self._remove(document.id)
        self._check_room(status)
        suspended = {instance.suspended for instance in document.walk()}
        if document.suspended and 0 < versions.get(document.definition_id, 0) <= status.last_key:
            raise CannotMove(
                "It is suspended, so an earlier import may have moved it. If it was left or withdrawn instead, "
                "activate it in the source, and suspend it in the cluster after the commit."
            )
        builder = TreeBuilder(self._tokens, versions, encode)
        with rejecting_whole(self._tokens):
            root = builder.build(document)
        self._suspensions.suspend(root)
        if any(suspended):
            builder.warnings.add("It is suspended in the source, and stays so with all that it has called.")
        entry = TreeEntry(TreeState.STAGED, root.key, tree.digest, _make_fingerprint(root), any(suspended))
        self._tokens.emit(TreeNoted(document.id, entry, self._state.now, -1))
        outcome.is_changed = True
        outcome.warnings = sorted(builder.warnings)

    def _check_room(self, status: ImportStatus) -> None:
        # The hash of the ids spreads them only roughly evenly.
        if len(self._state.import_ledger.trees) >= 1.1 * MAX_TREES / status.partitions:
            raise CannotMove(f"One import takes {MAX_TREES:,} instances. Import fewer processes at a time.")

    def change_trees(self, import_id: str, action: TreeAction, former_ids: list[str]) -> list[Outcome]:
        """Decide where trees run. `confirm_return` says that their originals are active again."""
        status = require_phase(self._state, import_id, *_PHASES[action])
        outcomes = []
        for former_id, before in self._take_some(former_ids):
            outcome = Outcome(former_id)
            try:
                self._change(status, action, former_id, before)
            except CommandRejected as rejection:
                outcome.refusal = rejection.message
            outcome.is_changed = before != self._state.import_ledger.trees.get(former_id)
            outcomes.append(outcome)
        return outcomes

    def _change(self, status: ImportStatus, action: TreeAction, former_id: str, entry: TreeEntry | None) -> None:
        if action == "forget":
            self._remove(former_id)
        elif action == "leave":
            self._remove(former_id)
            self._check_room(status)
            self._tokens.emit(TreeNoted(former_id, TreeEntry(TreeState.RETURNING)))
        elif entry is None:
            raise CommandRejected(RejectionCode.NOT_FOUND, "The import has no top-level instance with this id.")
        elif action == "withdraw" and entry.key:
            self._check_withdrawal(entry)
            self._discard(entry)
            self._tokens.emit(TreeNoted(former_id, TreeEntry(TreeState.RETURNING)))
        elif action == "confirm_return" and entry.state is TreeState.RETURNING:
            self._tokens.emit(TreeNoted(former_id, TreeEntry(TreeState.LEFT)))

    def _check_withdrawal(self, entry: TreeEntry) -> None:
        root = self._find_unchanged(entry)
        if root is None or self._has_arrivals(root):
            raise CannotMove("It has moved on, changed or ended in the cluster, so the source would repeat its work.")
        if any(isinstance(wait, Job) and wait.is_active for wait in list_waits(root)):
            raise CannotMove(
                "A worker has locked one of its tasks and may be doing the work, or a task pauses after a failure. "
                "Try again when that time is over."
            )

    def settle_trees(self, import_id: str, former_ids: list[str]) -> None:
        """Release staged trees after the commit, or discard them after the abort."""
        decided = ImportPhase.COMMITTED, ImportPhase.FINISHING, ImportPhase.ABORTED
        status = require_phase(self._state, import_id, *decided)
        for former_id, entry in self._take_some(former_ids):
            if entry is None or entry.state is not TreeState.STAGED:
                continue
            if status.phase is ImportPhase.ABORTED:
                self._discard(entry)
                self._tokens.emit(TreeNoted(former_id, None))
            elif root := self._state.find_instance(entry.key):
                self._tokens.emit(TreeNoted(former_id, replace(entry, state=TreeState.MOVED), self._state.now, 1))
                if not entry.stays_suspended:
                    self._suspensions.resume(root)
            else:
                # Somebody has cancelled the copy since its verification, so the original is all that is left.
                self._discard(entry)
                self._tokens.emit(TreeNoted(former_id, TreeEntry(TreeState.RETURNING)))

    def _take_some(self, former_ids: list[str]) -> Iterator[tuple[str, TreeEntry | None]]:
        may_go_on = start_slice(self._tokens)
        while former_ids and may_go_on():
            former_id = former_ids.pop()
            yield former_id, self._state.import_ledger.trees.get(former_id)
            self._run_steps()

    def _find_unchanged(self, entry: TreeEntry) -> ElementInstance | None:
        root = self._state.find_instance(entry.key)
        if root is None or _make_fingerprint(root) != entry.fingerprint:
            return None
        return root

    def _has_arrivals(self, root: ElementInstance) -> bool:
        if root.suspension is not None:
            return bool(root.suspension.holds)
        return any(wait.key in self._state.holds for wait in list_waits(root))

    def _remove(self, former_id: str) -> None:
        entry = self._state.import_ledger.trees.get(former_id)
        if entry is None:
            return
        if (root := self._state.find_instance(entry.key)) and self._has_arrivals(root):
            advice = "Cancel that copy, and send the event again after the commit."
            raise CannotMove(f"Its copy {root.key} is out of date, but has got a message or signal. {advice}")
        self._discard(entry)
        self._tokens.emit(TreeNoted(former_id, None))

    def _discard(self, entry: TreeEntry) -> None:
        if root := self._state.find_instance(entry.key):
            self._suspensions.discard(root)
            self._tokens.terminate(root, skips_listeners=True)
            self._run_steps()
        if entry.key:
            self._tokens.emit(TreeDiscarded(entry.key))


def _make_fingerprint(root: ElementInstance) -> int:
    """Cover all that a step or a person can change. A suspension or the end of a lock is no change."""
    parts: list[object] = []
    for it in root.walk():
        parts += it.key, it.element.process.key, it.entered_children, it.variables, sorted(it.types.items())
        for wait in it.waits:
            parts.append((wait.key, wait.retries, wait.own_headers) if isinstance(wait, Job) else (wait.key, wait.due))
    return make_digest(msgspec.msgpack.encode(parts))
