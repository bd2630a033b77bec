"""How much a command may do at once, and how large an instance can get.

Together these bounds keep the events of one command below 32 MB, which is what a record of the log can hold.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.core.flow.tokens import CannotContinue, Tokens
from flowplane_engine.core.limits.budgets import StepHeld
from flowplane_engine.core.limits.memory_limits import MEGABYTE
from flowplane_engine.core.paging.pages import MAX_LOADED_BYTES
from flowplane_engine.core.records.events import IncidentReason
from flowplane_engine.core.rejections import CommandRejected, RejectionCode
from flowplane_engine.core.variables.values import select_visible, visible_json, visible_size
from flowplane_engine.languages.variable_json import NO_VARIABLES, measure_growth, merge, split

if TYPE_CHECKING:
    from collections.abc import Callable, Sized

    from flowplane_engine.core.tables.instances import ElementInstance

# After this many steps or bytes of variables, the rest of a command is postponed so that other commands can run.
MAX_STEPS = 2_000
MAX_WRITTEN_BYTES = 8 * MEGABYTE
# The rest of a command is also postponed after this much expression work, as a share of one step's budget.
MAX_EFFORT = 0.5
# A slice that has done less than this ignores the node's clock, so that it gets further on the slowest machine.
MIN_EFFORT = 0.02
MIN_DUE_EVENTS = 500
# The conditions of all start events together may take this much. They cannot be postponed, so the command is rejected.
MAX_START_EFFORT = 2.0
# After this many events, the remaining due items are postponed.
MAX_DUE_EVENTS = 10_000
# Due items are also postponed after this many pages from the disk. Each page takes up to a millisecond, and a node must
# not be unresponsive for a second.
MAX_LOADED_PAGES = 250
# The size of all variables that one element instance can see.
MAX_VISIBLE_BYTES = 8 * MEGABYTE
# All variables that one message or signal writes, plus the approximate event overhead per receiver.
MAX_DELIVERED_BYTES = 16 * MEGABYTE
BYTES_FOR_EACH_RECEIVER = 100
# The approximate size of the events that start a flow of an ad hoc subprocess. One step can start thousands.
BYTES_FOR_EACH_FLOW = 400
# The size of one deployment, in which a file counts once for each of its processes, because it is stored with each.
MAX_DEPLOYED_BYTES = 24 * MEGABYTE
# Stops infinite recursion of a process.
MAX_CALL_DEPTH = 1_000
# Stops runaway token growth in a process instance, including called processes. The elements are only counted
# periodically. `core.variables.scopes` has the limit for one scope.
MAX_ACTIVE_ELEMENTS = 100_000


class InstanceSizes:
    """Finds process instances with too many active elements, at no cost for those whose steps are never postponed."""

    def __init__(self, instances: Sized) -> None:
        """Watch the table of all element instances."""
        self._instances = instances
        self._total = 0
        self._sizes: dict[int, int] = {}

    def find_excess(self, instance: ElementInstance) -> str:
        """Return why the process instance around this one must not grow, or ""."""
        total = len(self._instances)
        if total <= MAX_ACTIVE_ELEMENTS:
            return ""
        if abs(total - self._total) + len(self._sizes) > MAX_ACTIVE_ELEMENTS // 10:
            self._total = total
            self._sizes = {}
        instance = instance.root
        if instance.key not in self._sizes:
            self._sizes[instance.key] = sum(1 for _ in instance.walk())
        if self._sizes[instance.key] <= MAX_ACTIVE_ELEMENTS:
            return ""
        return f"More than {MAX_ACTIVE_ELEMENTS:,} elements are active in this instance of {instance.element.label}."


def has_room(instance: ElementInstance, variables: bytes) -> bool:
    """Return whether the variables fit within an instance's size limit. A change that adds no bytes always fits."""
    size = visible_size(instance)
    if size + len(variables) <= MAX_VISIBLE_BYTES:
        return True
    # An output collection has a limit of its own.
    return len(merge(visible_json(instance, lambda _: False), variables)) <= max(size, MAX_VISIBLE_BYTES)


def require_room(tokens: Tokens, instance: ElementInstance, variables: bytes) -> None:
    """Check that an instance can get variables that it has produced itself.

    Raises:
        CannotContinue: the variables exceed the instance's size limit.
        StepHeld: the node's memory is full for now.
    """
    if not has_room(instance, variables):
        raise CannotContinue(IncidentReason.LIMIT, _describe_lack_of_room(instance))
    if not tokens.budgets.memory_limits.allows(len(variables) - len(NO_VARIABLES)):
        raise StepHeld


def check_room(tokens: Tokens, instance: ElementInstance, variables: bytes) -> None:
    """Check that an instance can get variables that a client has sent.

    Raises:
        CommandRejected: the variables exceed the instance's size limit, or the node's memory is full.
    """
    if not has_room(instance, variables):
        raise CommandRejected(RejectionCode.INVALID_ARGUMENT, _describe_lack_of_room(instance))
    memory_limits = tokens.budgets.memory_limits
    if not memory_limits.allows(len(variables)):
        # Many workers send back all variables, so only the growth counts.
        patch = split(variables)
        memory_limits.check_growth(measure_growth(select_visible(tokens.state.open_scopes, instance, patch), patch))


def _describe_lack_of_room(instance: ElementInstance) -> str:
    return (
        f"The variables that {instance.element.label} sees would take more than {MAX_VISIBLE_BYTES // MEGABYTE} MB. "
        "Make some of them smaller."
    )


def find_excess(variables: bytes, receivers: int) -> str:
    """Return why an event cannot be delivered to this many receivers at once, or ""."""
    if receivers < 2 or receivers * (len(variables) + BYTES_FOR_EACH_RECEIVER) <= MAX_DELIVERED_BYTES:
        return ""
    return (
        f"has {len(variables):,} bytes of variables for {receivers:,} receivers; together these can be at most "
        f"{MAX_DELIVERED_BYTES // MEGABYTE} MB. Send fewer or smaller variables."
    )


def start_slice(tokens: Tokens) -> Callable[[], bool]:
    """Return a function that tells whether a call may take on one more item."""
    last_event = len(tokens.events) + MAX_DUE_EVENTS
    last_byte = tokens.written_bytes + tokens.budgets.memory_limits.limit_batch(MAX_WRITTEN_BYTES)
    last_effort = tokens.count_effort() + MAX_EFFORT
    sure_event = len(tokens.events) + MIN_DUE_EVENTS
    sure_effort = tokens.count_effort() + MIN_EFFORT
    is_over = tokens.is_slice_over
    pages = tokens.state.pages
    last_loaded = pages.loaded_bytes + MAX_LOADED_BYTES
    last_page = pages.loaded_pages + MAX_LOADED_PAGES
    return lambda: (
        len(tokens.events) <= last_event
        and tokens.written_bytes <= last_byte
        and tokens.count_effort() <= last_effort
        and pages.loaded_bytes <= last_loaded
        and pages.loaded_pages < last_page
        and not (is_over() and (len(tokens.events) > sure_event or tokens.count_effort() > sure_effort))
    )
