"""Which scope gets a variable that is written: the nearest one that has its name, else the process instance."""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.core.records.causes import FROM_CLIENT
from flowplane_engine.core.variables.output_collections import name_collection, plan_replacement
from flowplane_engine.core.variables.scopes import ancestors_of, scopes_of, undoes_as_camunda7
from flowplane_engine.languages.bpmn.agent_settings import CALL_VARIABLE
from flowplane_engine.languages.bpmn.graph import Behavior
from flowplane_engine.languages.variable_json import NO_VARIABLES, join, split

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterable, Iterator

    import msgspec

    from flowplane_engine.core.tables.instances import ElementInstance
    from flowplane_engine.core.variables.open_variables import OpenScopes

# In Python 3.11, reading an enum's member costs as much as a call.
_AD_HOC = Behavior.AD_HOC


def distribute(
    open_scopes: OpenScopes,
    instance: ElementInstance,
    patch: bytes,
    source: int,
    differs: Callable[[msgspec.Raw, msgspec.Raw], bool] = lambda *_: True,
) -> Iterator[tuple[ElementInstance, bytes]]:
    """Yield which scope gets which variables. For `source`, see `VariablesSet`.

    A completed subprocess that is being compensated passes its variables on, since it could not keep them for the
    instance. By Camunda 7's rules, it does not.
    Nothing inside an AI agent changes the agent's variables: see docs/design/view-features.md#agents.
    `differs` tells a result from a value that a worker or a called process has only sent back.
    """
    for scope in scopes_of(instance):
        if patch == NO_VARIABLES:
            return
        around = scope.element.scope
        if around is None:
            yield scope, patch
        elif scope.stored_variables != NO_VARIABLES or scope.rare_fields or around.behavior is _AD_HOC:
            present = open_scopes.read_fields(scope)
            new = split(patch)
            claimed: Collection[str] = ()
            if around.behavior is _AD_HOC:
                claimed = _list_result_names(scope, source)
            settings = scope.element.ad_hoc
            if settings is not None and settings.agent_names and _comes_from_inside(scope, instance, source):
                # A flow has the id of its call, by which the agent recognizes the result.
                fixed: Collection[str] = (CALL_VARIABLE,) if scope.element.body is None else settings.agent_names
                new = {name: value for name, value in new.items() if name not in fixed}
                patch = join(new)
            collection = name_collection(scope) or None
            local = {
                name: value for name, value in new.items() if name in present or name in claimed or name == collection
            }
            if not local:
                continue
            passes_on = scope.is_compensating and not any(map(undoes_as_camunda7, ancestors_of(instance)))
            kept = {name for name in local if not (passes_on and differs(present[name], new[name]))}
            patch = join({name: value for name, value in new.items() if name not in kept})
            if collection and source not in (FROM_CLIENT, scope.key):
                # An item may send back an older value, which lacks the results of the others.
                local.pop(collection, None)
            if local:
                yield scope, join(local)


def _comes_from_inside(scope: ElementInstance, instance: ElementInstance, source: int) -> bool:
    """Return whether a write is that of an element within a scope, or that of a client at such an element."""
    return not scope.is_compensating and (instance is not scope or source not in (FROM_CLIENT, scope.key))


def _list_result_names(scope: ElementInstance, source: int) -> Collection[str]:
    """Return the variables that stay in a flow or an event subprocess of an ad hoc subprocess."""
    around = scope.element.scope
    if around is None or around.ad_hoc is None or scope.is_compensating:
        return ()
    settings = around.ad_hoc
    if source == FROM_CLIENT:
        return settings.kept_names
    return {*settings.local_names, *settings.kept_names, settings.own_result_name} - {""}


def check_collections(open_scopes: OpenScopes, instance: ElementInstance, patch: bytes, *, is_local: bool) -> None:
    """Raise `CommandRejected` if a client's variables would give an output collection an impossible value."""
    writes: Iterable[tuple[ElementInstance, bytes]]
    if is_local:
        writes = [(instance, patch)]
    else:
        writes = distribute(open_scopes, instance, patch, FROM_CLIENT)
    for scope, variables in writes:
        name = name_collection(scope)
        if not name:
            continue
        value = split(variables).get(name)
        if value is not None:
            plan_replacement(scope, value)
