"""The calls that compute variables from an instance's present state, and refuse a stale change."""

from __future__ import annotations

import hashlib
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.core.commands.modification import find_element_instance
from flowplane_engine.core.rejections import CommandRejected, CommandTooEarly, RejectionCode
from flowplane_engine.core.state.formats import OUTAGES_FORMAT
from flowplane_engine.core.variables.scopes import scopes_of
from flowplane_engine.core.variables.types import keeps_type
from flowplane_engine.core.variables.values import own_json, visible_json
from flowplane_engine.languages.feel import Context, EvaluationError, Expression, check_size, decode_json, encode_json
from flowplane_engine.languages.juel import type_of
from flowplane_engine.languages.variable_json import join, split
from flowplane_engine.languages.variable_types import GUESS_MARK
from flowplane_engine.node.errors import Unavailable
from flowplane_engine.node.gateway.arguments import read_variables
from flowplane_engine.node.gateway.calls.pending_changes import wait_for_listeners
from flowplane_engine.node.gateway.declaration import command
from flowplane_engine.node.gateway.own_protocol import ChangeFor, Done, PreviewedChange
from flowplane_engine.node.gateway.routing import (
    ByKey,
)
from flowplane_engine.node.partitions.own_requests import OwnRequests
from flowplane_engine.protocol.variable_changes import STALE_CHANGE, UNCONFIRMED_CHANGE, ChangedValue, ChangePreview
from flowplane_engine.support.replies import Reply

if TYPE_CHECKING:
    from flowplane_engine.core.engine import Engine
    from flowplane_engine.core.flow.job_results import PendingChange
    from flowplane_engine.core.state.state import State
    from flowplane_engine.core.tables.instances import ElementInstance
    from flowplane_engine.node.partitions.partition import Partition
    from flowplane_engine.protocol.variable_changes import VariableChange

# A batch operation evaluates for many instances at once, so each gets a tenth of a step's budget.
_MAX_STEPS: Final = 100_000
_PATTERN_SECONDS: Final = 0.05
# The reason may quote values, and an outcome is also read by those who may not read variables.
_NO_RESULT: Final = "An expression gives no value for this instance. Nothing was changed. A preview shows the reason."


@command("PreviewVariables", ChangeFor, PreviewedChange, home=ByKey())
def preview_variables(partition: Partition, request: ChangeFor) -> PreviewedChange:
    """Return the old and the new values."""
    state = partition.engine.state
    plan = _Plan(state, request.change, partition.read_ms())
    return PreviewedChange(plan.describe(request.max_shown_bytes))


@command("ChangeVariables", ChangeFor, Done, home=ByKey())
def change_variables(partition: Partition, request: ChangeFor) -> Reply[Done]:
    """Write the variables. No other command runs between reading and writing them."""
    engine = partition.engine
    own = OwnRequests(engine)
    try:
        pending = [change for change in _begin(partition, request.change) if change]
    except CommandTooEarly as rejection:
        # The node must not repeat this by itself, because an earlier write of the same change may have been made.
        return Reply(partition.wait_for_disk(), error=rejection)
    written = partition.hold(Done(), own.find_last_numbers())
    if pending:
        return Reply(_wait_for_all(partition, engine, written, pending), Done())
    return written


async def _wait_for_all(
    partition: Partition, engine: Engine, written: Reply[Done], pending: list[PendingChange]
) -> None:
    await written
    for change in pending:
        await wait_for_listeners(partition, engine, change)


def _begin(partition: Partition, change: VariableChange) -> list[PendingChange | None]:
    """Put the writes and their note into one batch."""
    engine = partition.engine
    instance = find_element_instance(engine.state, change.scope_keys[0]).process_instance
    if change.change_id in (noted := instance.noted_changes or {}):
        if not noted[change.change_id]:
            raise CommandRejected(RejectionCode.INVALID_STATE, UNCONFIRMED_CHANGE)
        return []
    if change.change_id and max(engine.state.format, partition.host.find_common_format()) < OUTAGES_FORMAT:
        raise Unavailable("This change waits until all nodes are known to run release 1.9.0. Nothing was changed.")
    writes = _Plan(engine.state, change, partition.read_ms()).list_writes()
    can_wait = not change.expressions and change.expected_version is None
    begun: list[PendingChange | None] = []
    try:
        for write in writes:
            pending = partition.begin(
                engine.set_variables, *write, is_local=change.is_local, can_wait=can_wait, is_finishing=True
            )
            begun.append(pending)
    finally:
        if begun and change.change_id:
            # A task listener may still deny its part.
            is_complete = begun.count(None) == len(writes)
            partition.execute(engine.note_change, instance.key, change.change_id, is_complete=is_complete)
    return begun


class _Plan:
    """The writes of one change. Each variable is written once, even if several element instances see it."""

    def __init__(self, state: State, change: VariableChange, now_ms: int) -> None:
        self._change = change
        self._problem: str | None = None
        self._platform = state.cluster_variables.platform
        # By the key of the scope that has the variable, and its name.
        self._old: dict[tuple[int, str], bytes] = {}
        self._new: dict[tuple[int, str], bytes] = {}
        self._lost_types: dict[tuple[int, str], str] = {}
        self._writes: dict[int, dict[str, msgspec.Raw]] = {}
        for key in change.scope_keys:
            self._add(find_element_instance(state, key), now_ms)
        self._version = hashlib.sha256(msgspec.msgpack.encode(sorted(self._old.items()))).hexdigest()[:32]
        self._is_stale = change.expected_version not in (None, self._version)

    def describe(self, max_bytes: int) -> ChangePreview:
        length = max_bytes // len(self._old)
        values = []
        for place, old in self._old.items():
            new = self._new[place]
            old_text = old[:length].decode(errors="ignore") or None
            new_text = new[:length].decode(errors="ignore") or None
            is_cut_off = max(len(old), len(new)) > length
            values.append(ChangedValue(place[1], old_text, new_text, is_cut_off, self._lost_types[place]))
        if self._is_stale:
            return ChangePreview(self._version, values, STALE_CHANGE)
        return ChangePreview(self._version, values, self._problem)

    def list_writes(self) -> list[tuple[int, bytes]]:
        if self._is_stale:
            raise CommandRejected(RejectionCode.INVALID_STATE, STALE_CHANGE)
        if self._problem:
            raise CommandRejected(RejectionCode.INVALID_ARGUMENT, _NO_RESULT)
        return [(key, read_variables(join(values).decode())) for key, values in self._writes.items()]

    def _add(self, instance: ElementInstance, now_ms: int) -> None:
        scopes = [instance]
        if not self._change.is_local:
            scopes = list(scopes_of(instance))
        by_key = {scope.key: scope for scope in scopes}
        stored = {scope.key: split(own_json(scope)) for scope in scopes}
        constants = {name: bytes(value) for name, value in split(self._change.variables).items()}
        for name, value in (constants | self._compute(instance, now_ms)).items():
            holder = next((key for key, values in stored.items() if name in values), scopes[-1].key)
            if (holder, name) not in self._new:
                self._old[holder, name] = bytes(stored[holder].get(name, b""))
                self._new[holder, name] = value
                self._lost_types[holder, name] = _find_lost_type(by_key[holder], name, self._old[holder, name], value)
                self._writes.setdefault(instance.key, {})[name] = msgspec.Raw(value)
            elif self._new[holder, name] != value and not self._problem:
                self._problem = f"The expression for {name!r} gives different values at the instance's incidents."

    def _compute(self, instance: ElementInstance, now_ms: int) -> dict[str, bytes]:
        """Return each expression's result, which is empty if it has none."""
        results = dict.fromkeys(self._change.expressions, b"")
        try:
            variables = {}
            if results:
                variables = decode_json(visible_json(instance))
            context = Context(variables, now_ms, self._platform, steps=_MAX_STEPS, pattern_seconds=_PATTERN_SECONDS)
            context.instance = instance
            for name, text in self._change.expressions.items():
                results[name] = _evaluate(text, context)
        except EvaluationError as error:
            self._problem = f"The expression gives no value: {error}."
        return results


def _find_lost_type(scope: ElementInstance, name: str, old: bytes, new: bytes) -> str:
    """Return a variable's type if its new value would have another, which a Java worker could not cast."""
    if not old or new in (b"", b"null"):
        return ""
    if stored := scope.types.get(name):
        return "" if keeps_type(old, new, stored) else stored.removesuffix(GUESS_MARK)
    if scope.element.process.is_camunda7 and type_of(old) not in ("Null", type_of(new)):
        return type_of(old)
    return ""


def _evaluate(text: str, context: Context) -> bytes:
    """FEEL answers most mistakes with null, which must not replace business data."""
    value = Expression(text, is_cached=False).evaluate(context)
    check_size([value], context)
    result = encode_json(value)
    if value is None or (context.notes and _has_null(value)):
        raise EvaluationError("; ".join(context.notes) or "its result is null")
    return result


def _has_null(value: object) -> bool:
    if isinstance(value, dict):
        return any(map(_has_null, value.values()))
    if isinstance(value, list):
        return any(map(_has_null, value))
    return value is None
