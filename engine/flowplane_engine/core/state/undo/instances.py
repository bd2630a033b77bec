"""Undoes the events of element instances and their variables."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

import msgspec

from flowplane_engine.core.records import events as e
from flowplane_engine.core.state.state import HOUR_MS
from flowplane_engine.core.state.undo.entries import call, plan_attribute, restore_entry
from flowplane_engine.core.state.undo.waits import put_back
from flowplane_engine.core.tables.rare_fields import NO_INSTANCES
from flowplane_engine.languages.variable_json import join

if TYPE_CHECKING:
    from flowplane_engine.core.state.state import State
    from flowplane_engine.core.state.undo.entries import Plan, Undo
    from flowplane_engine.core.tables.instances import ElementInstance, Wait
    from flowplane_engine.languages.bpmn.graph import Element
    from flowplane_engine.languages.variable_json import Overwritten

_KEPT: Final = e.Exit.KEPT
# What an instance that is kept for compensation loses.
_PROGRESS: Final = ("parent", "position", "entered_children", "arrived_flows", "loop", "listening")


# Entering and leaving -----------------------------------------------------------------------------------------------


def _plan_start(state: State, event: e.InstanceStarted) -> Undo:
    return _undo_start, event, state.started_by_hour.get(event.started_at // HOUR_MS)


def _undo_start(state: State, event: e.InstanceStarted, started_in_hour: int | None) -> None:
    restore_entry(state, state.started_by_hour, event.started_at // HOUR_MS, started_in_hour)
    if event.correlation_key:
        state.locked_keys.pop((state.processes.read_id(event.process_key), event.correlation_key), None)
    if event.locks_business_id:
        state.locked_ids.pop((state.processes.read_id(event.process_key), event.business_id), None)
    if event.fingerprint:
        state.start_keys.discard(event.fingerprint, event.key)
    _remove(state, event.key)


def _remove(state: State, key: int) -> None:
    instance = state.instances.pop(key, None)
    if instance is not None and instance.parent is not None:
        instance.root.tree_size -= instance.size
        if instance.parent.last_child is instance:
            instance.parent.remove_child(instance)
            instance.parent.entered_children -= 1
            instance.parent.open_joins = None


def _plan_leaving(state: State, event: e.ElementLeft) -> Undo:
    instance = state.instances[event.key]
    fields = None
    if event.how is _KEPT:
        fields = [(instance, name, getattr(instance, name)) for name in _PROGRESS]
    elif instance.rare_fields:
        fields = _list_kept(instance)
    return _undo_leaving, instance, instance.waits, instance.previous_sibling, fields


def _list_kept(instance: ElementInstance) -> list[tuple[ElementInstance, str, Any]]:
    fields = [(instance, "kept", instance.kept)]
    for activity in instance.kept.values():
        fields += _list_kept(activity)
    return fields


def _undo_leaving(
    state: State,
    instance: ElementInstance,
    waits: tuple[Wait, ...],
    previous: ElementInstance | None,
    fields: list[tuple[ElementInstance, str, Any]] | None,
) -> ElementInstance | None:
    if instance.key in state.instances:
        return None
    root = instance.root
    if instance.parent is not None and instance.key in instance.parent.kept:
        root.tree_size -= instance.parent.take_kept(instance.key).size
    for holder, name, value in fields or ():
        setattr(holder, name, value)
        if holder is not instance:
            root.tree_size += holder.size
    root.tree_size += instance.size
    state.instances[instance.key] = instance
    state.index_root(instance)
    parent = instance.parent
    if parent is not None and parent.first_child is not instance and instance.previous_sibling is None:
        parent.insert_child(instance, previous)
    for wait in waits:
        put_back(state, wait)
    return instance


# Compensation and migration -----------------------------------------------------------------------------------------


def plan_kept_order(scope: ElementInstance) -> Undo:
    """Save the order of a scope's kept activities. Once for all their `CompensationStarted` events is enough."""
    return call, setattr, scope, "kept", dict(scope.kept) or NO_INSTANCES


def _plan_compensation(state: State, event: e.CompensationStarted) -> Undo:
    scope = state.instances[event.scope_key]
    instance = scope.kept[event.key]
    undo = _undo_reactivation if event.is_migration else _undo_compensation
    return undo, scope, instance, instance.is_compensating


def _plan_used_handler(state: State, event: e.HandlerUsed) -> Undo:
    return plan_attribute(state.instances[event.scope_key].kept[event.key], "entered_children")


def _undo_compensation(state: State, scope: ElementInstance, instance: ElementInstance, was_compensating: bool) -> None:
    state.instances.pop(instance.key, None)
    if instance.parent is not None and instance.parent.last_child is instance:
        instance.parent.remove_child(instance)
    if not isinstance(instance.stored_variables, bytes):
        state.open_scopes.close(instance)
    instance.parent = scope
    instance.is_compensating = was_compensating
    scope.keep(instance)


def _undo_reactivation(state: State, scope: ElementInstance, instance: ElementInstance, was_compensating: bool) -> None:
    """A migration always takes the first of the kept activities."""
    _undo_compensation(state, scope, instance, was_compensating)
    scope.kept = {instance.key: instance, **scope.kept}


def _undo_migration(state: State, key: int, element: Element) -> None:
    if state.instances[key].element is not element:
        state.apply_all([e.ElementMigrated(key, element.process.key, element.index)])


# Fields and variables -----------------------------------------------------------------------------------------------


def _plan_field(name: str) -> Plan:
    def plan(state: State, event: Any) -> Undo:
        instance = state.instances[event.key]
        return _restore_field, instance, name, getattr(instance, name)

    return plan


def _restore_field(_: State, instance: ElementInstance, name: str, value: object) -> None:
    size = instance.size
    setattr(instance, name, value)
    instance.root.tree_size += instance.size - size
    if instance.parent is not None:
        instance.parent.open_joins = None


def _plan_business_id(state: State, event: e.BusinessIdAssigned) -> Undo:
    return _plan_field("business_id" if event.business_id else "lacks_business_id")(state, event)


def _plan_variables(state: State, event: e.VariablesSet) -> Undo:
    instance = state.instances[event.key]
    stored = instance.stored_variables
    saved = stored if isinstance(stored, bytes) else stored.save(event.variables)
    return _restore_variables, instance, saved, instance.types if event.types else None


def _plan_copies(state: State, event: e.VariablesCopied) -> Undo:
    """What a write replaces depends only on its names."""
    return _plan_variables(state, e.VariablesSet(event.key, join(dict.fromkeys(event.values)), types=event.types))


def _plan_appending(state: State, event: e.VariableAppended) -> Undo:
    """Only the list's length is saved. A copy for each item would fill the memory."""
    instance = state.instances[event.key]
    return _shorten_list, instance, event.name, len(state.open_scopes.read_fields(instance)[event.name])


def _shorten_list(state: State, instance: ElementInstance, name: str, length: int) -> None:
    items = bytes(state.open_scopes.read_fields(instance)[name])
    _restore_variables(state, instance, {name: msgspec.Raw(items[: length - 1] + b"]")}, None)


def _restore_variables(
    state: State, instance: ElementInstance, saved: bytes | Overwritten, types: dict[str, str] | None
) -> None:
    size = instance.size
    if isinstance(saved, bytes):
        if not isinstance(instance.stored_variables, bytes):
            state.open_scopes.close(instance)
        instance.stored_variables = saved
    else:
        state.open_scopes.open(instance).restore(saved)
    if types is not None:
        instance.types = types
    instance.root.tree_size += instance.size - size


def _plan_result(state: State, event: e.LoopItemCompleted) -> Undo:
    instance = state.instances[event.key]
    loop = instance.loop
    assert loop is not None
    return _restore_result, instance, event.index, loop.results[event.index : event.index + 1], loop.terminated_count


def _restore_result(_: State, instance: ElementInstance, index: int, saved: list[bytes], terminated_count: int) -> None:
    """`saved` is empty if the event has added a result after the last one."""
    loop = instance.loop
    assert loop is not None
    growth = sum(map(len, saved)) - sum(map(len, loop.results[index : index + 1]))
    loop.results[index : index + 1] = saved
    loop.size_of_results += growth
    loop.terminated_count = terminated_count
    loop.forget_values()
    instance.root.tree_size += growth


PLANS: Final[dict[type[e.Event], Plan]] = {
    e.InstanceStarted: _plan_start,
    e.ElementEntered: lambda _, event: (_remove, event.key),
    e.ElementLeft: _plan_leaving,
    e.CompensationStarted: _plan_compensation,
    e.HandlerUsed: _plan_used_handler,
    e.ElementMigrated: lambda state, event: (_undo_migration, event.key, state.instances[event.key].element),
    e.TokenArrived: _plan_field("arrived_flows"),
    e.ListeningChanged: _plan_field("listening"),
    e.ListenersAdvanced: _plan_field("listening"),
    e.VariablesSet: _plan_variables,
    e.VariablesCopied: _plan_copies,
    e.VariableAppended: _plan_appending,
    e.ChangeNoted: _plan_field("noted_changes"),
    e.FormerIdSet: _plan_field("former"),
    e.BusinessIdAssigned: _plan_business_id,
    e.WorkDelayed: _plan_field("work_delay"),
    e.BranchEnded: _plan_field("branch_ended_at"),
    e.LoopStarted: _plan_field("loop"),
    e.LoopItemCompleted: _plan_result,
    e.LoopEnded: lambda state, event: plan_attribute(state.instances[event.key].loop, "has_ended"),
}
