"""Call activities: chooses the called process, and starts it."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Final

from flowplane_engine.core.flow.bindings import choose_process
from flowplane_engine.core.flow.command_limits import (
    MAX_CALL_DEPTH,
    MAX_VISIBLE_BYTES,
)
from flowplane_engine.core.flow.tokens import CannotContinue
from flowplane_engine.core.limits.memory_limits import MEGABYTE
from flowplane_engine.core.records.events import (
    IncidentReason,
)
from flowplane_engine.core.state.formats import OUTAGES_FORMAT, SHARED_VARIABLES_FORMAT, require_format
from flowplane_engine.core.variables import values
from flowplane_engine.core.variables.copies import MIN_COPIED_BYTES
from flowplane_engine.core.variables.output_collections import name_collection
from flowplane_engine.core.variables.scopes import scopes_of
from flowplane_engine.core.variables.types import visible_types, with_types
from flowplane_engine.languages.bpmn.reading.activities import MAX_BUSINESS_ID_LENGTH, may_process_read
from flowplane_engine.languages.feel import Context, Expression

if TYPE_CHECKING:
    from collections.abc import Callable

    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.tables.instances import ElementInstance
    from flowplane_engine.languages.bpmn.graph import Element, Process

# The copies of an output collection for all items together may always take this much.
_SMALL_COPIES_BYTES: Final = 4 * MEGABYTE
# A job can carry 4 MB, and the called process adds variables of its own.
_MAX_INHERITED_BYTES: Final = 3 * MEGABYTE


class Calls:
    """The steps of call activities."""

    def __init__(self, tokens: Tokens) -> None:
        self._tokens = tokens
        self._state = tokens.state
        self._last_call = (0, 0)

    def choose(self, instance: ElementInstance, context: Context) -> Process:
        """Return the process to start. Raises `EvaluationError` or `CannotContinue`."""
        element = instance.element
        call = element.call
        assert call is not None
        process_id: str = call.process_id.evaluate(context, "string")
        process = choose_process(self._state, element, process_id, context)
        if process is None:
            raise CannotContinue(
                IncidentReason.PROCESS_NOT_FOUND, f"No process with the id {process_id!r} is deployed."
            )
        if process.root.start is None:
            raise CannotContinue(
                IncidentReason.PROCESS_NOT_FOUND,
                f"The process {process_id!r} cannot be called: it has no start event without a trigger.",
            )
        if self._count_calls(instance) >= MAX_CALL_DEPTH:
            raise CannotContinue(
                IncidentReason.LIMIT,
                f"{element.label} is the {MAX_CALL_DEPTH:,}th call in a chain. Check for infinite recursion.",
            )
        return process

    def plan(self, instance: ElementInstance, element: Element, context: Context) -> Callable[[], None]:
        """Return what starts the called process."""
        call = element.call
        assert call is not None
        process = self.choose(instance, context)
        is_copied = partial(self._inherits_collection, instance, process)
        if call.passes_all_variables:
            mapped = {mapping.target[0] for mapping in element.inputs}
            bodies = [
                scope
                for scope in scopes_of(instance)
                if scope.element.loop and (name := name_collection(scope)) and name not in mapped and is_copied(scope)
            ]
            collected_bytes = sum(body.loop.size_of_list for body in bodies if body.loop)
            size = values.visible_size(instance) + collected_bytes
            if bodies and size > MAX_VISIBLE_BYTES and element.process.copies_collections:
                _check_size(instance, name_collection(bodies[0]))
            self._tokens.budgets.require_growth(instance, size)
        own_id = None
        if call.business_id is not None and element.process.passes_business_ids:
            own_id = _evaluate_business_id(element, call.business_id, context)
        return partial(self._start, instance, process, own_id, passes_all_variables=call.passes_all_variables)

    def _start(
        self, instance: ElementInstance, process: Process, own_id: str | None, *, passes_all_variables: bool
    ) -> None:
        if passes_all_variables:
            is_copied = partial(self._inherits_collection, instance, process)
            variables = with_types(values.visible_json(instance, is_copied), visible_types(instance))
        else:
            variables = instance.variables
        if len(variables) > MIN_COPIED_BYTES and self._tokens.can_use_format(SHARED_VARIABLES_FORMAT):
            require_format(self._tokens, SHARED_VARIABLES_FORMAT, SHARED_VARIABLES_FORMAT)
        caller = instance.process_instance
        if own_id is None:
            own_id = find_inherited_id(caller)
        called = self._tokens.start(
            process,
            variables,
            parent_key=instance.key,
            traceparent=caller.traceparent,
            business_id=own_id or "",
            lacks_business_id=own_id == "",
        )
        self._tokens.begin(called)

    def _inherits_collection(self, instance: ElementInstance, called: Process, body: ElementInstance) -> bool:
        """Return whether a called process gets the output collection of a multi-instance activity around its call.

        Earlier releases left out a large one that the process never names. A copy must not stop their versions.
        """
        if instance.element.process.copies_collections:
            return True
        assert body.loop is not None
        assert body.element.loop is not None
        items = len(body.loop.items)
        if body.loop.size_of_list * items <= _SMALL_COPIES_BYTES or may_process_read(called, name_collection(body)):
            return True
        size = values.visible_size(instance) + body.loop.size_of_list
        at_once = 1 if body.element.loop.is_sequential else items
        fits = size <= _MAX_INHERITED_BYTES and size * at_once <= self._tokens.budgets.instance_bytes // 2
        # In an earlier format, the log would have the whole collection for each item.
        return fits and self._tokens.can_use_format(OUTAGES_FORMAT)

    def _count_calls(self, instance: ElementInstance) -> int:
        """Return how many calls lead to a call activity. The last count is cached, so deep recursion stays cheap."""
        last_key, last_depth = self._last_call
        depth = 0
        caller = instance.process_instance.parent
        while caller is not None and caller.key != last_key:
            depth += 1
            caller = caller.process_instance.parent
        if caller is not None:
            depth += 1 + last_depth
        self._last_call = instance.key, depth
        return depth


def find_inherited_id(caller: ElementInstance) -> str | None:
    """Return the business id that a called instance must store, or None if it reads that of its top-level instance."""
    if caller.parent is not None and (caller.business_id or caller.lacks_business_id):
        return caller.business_id
    return None


def _evaluate_business_id(element: Element, expression: Expression, context: Context) -> str:
    """Return "" for a null that is meant. One that comes from a missing variable raises `CannotContinue`."""
    business_id: str | None = expression.evaluate(context, "string", "null")
    if business_id is None and context.notes:
        reason = f"The business id of {element.label} is null, because {context.notes[0]}."
        raise CannotContinue(IncidentReason.EVALUATION, reason)
    if business_id and len(business_id) > MAX_BUSINESS_ID_LENGTH:
        reason = f"The business id of {element.label} has more than {MAX_BUSINESS_ID_LENGTH} characters."
        raise CannotContinue(IncidentReason.EVALUATION, reason)
    return business_id or ""


def _check_size(instance: ElementInstance, name: str) -> None:
    """Raise `CannotContinue` if the called process would be too full to take any result."""
    if len(values.visible_json(instance)) > MAX_VISIBLE_BYTES:
        raise CannotContinue(
            IncidentReason.LIMIT,
            f"{instance.element.label} would pass on more than {MAX_VISIBLE_BYTES // MEGABYTE} MB of variables, "
            f"including the output collection {name!r}. Make some of them smaller, or migrate the instance to a "
            "version in which propagateAllParentVariables is off.",
        )
