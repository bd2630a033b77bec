"""Counts and lists over a whole state, in memory and on disk. None of them loads a page."""

from __future__ import annotations

from collections import Counter
from itertools import islice
from typing import TYPE_CHECKING, Final

from flowplane_engine.core.tables.instances import Job
from flowplane_engine.languages.bpmn.reading.activities import NATIVE_USER_TASK_TYPE

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from flowplane_engine.core.state.state import State
    from flowplane_engine.core.tables.instances import ElementInstance, Wait

_PORTION: Final = 5000


def list_roots(state: State) -> list[ElementInstance]:
    """Return the top-level process instances that are in memory."""
    return [
        instance
        for instance in state.instances.values()
        if instance.top is None and instance.key != instance.element.process.key
    ]


def count_instances(state: State) -> int:
    """Count the top-level process instances."""
    return len(list_roots(state)) + sum(state.pages.count("trees").values())


def count_users(state: State, process_key: int) -> int:
    """Count the trees that need a version: also for a call, or to compensate what they did before a migration."""

    def uses(instance: ElementInstance) -> bool:
        return instance.element.process.key == process_key or any(map(uses, instance.kept.values()))

    if process_key not in state.processes:
        return 0
    candidates = (
        instance for instance in state.instances.values() if instance.rare_fields or instance.element.scope is None
    )
    roots = {instance.root.key for instance in candidates if uses(instance)} - {process_key}
    return len(roots) + state.pages.count("versions").get((str(process_key),), 0)


def count_waits(states: Iterable[State]) -> Counter[str]:
    """Count the waits by the names of their classes."""
    counts: Counter[str] = Counter()
    for state in states:
        counts.update({kind.__name__: count for kind, count in Counter(map(type, state.waits.values())).items()})
        counts.update({name: count for (name,), count in state.pages.count("waits").items()})
    return counts


def list_instance_keys(state: State, process_id: str, after: int, last_key: int) -> list[int]:
    """Return the next keys of a process's top-level instances."""
    in_memory = (root.key for root in list_roots(state) if root.element.id == process_id)
    return _list_next(state, in_memory, ("trees", process_id), after, last_key)


def list_message_keys(state: State, name: str, correlation_key: str | None, after: int, last_key: int) -> list[int]:
    """Return the next keys of the messages with a name, and perhaps a correlation key."""
    topic: tuple[str, ...]
    if correlation_key is None:
        topic = (name,)
    else:
        topic = (name, correlation_key)
    in_memory = (
        message.key
        for message in state.messages.values()
        if (message.name, message.correlation_key)[: len(topic)] == topic
    )
    return _list_next(state, in_memory, ("messages", *topic), after, last_key)


def list_keeper_keys(state: State, name: str, after: int, last_key: int) -> list[int]:
    """Return the next keys of the suspended trees that may keep a message with a name."""
    in_memory = (key for key, suspension in state.suspended.items() if suspension.holds)
    return _list_next(state, in_memory, ("keepers", name), after, last_key)


def _list_next(state: State, in_memory: Iterable[int], name: tuple[str, ...], after: int, last_key: int) -> list[int]:
    on_disk = [key for _, key, _ in islice(state.pages.list_entries(*name, after=after), _PORTION)]
    if len(on_disk) == _PORTION:
        last_key = min(last_key, on_disk[-1])
    return sorted(key for key in (*in_memory, *on_disk) if after < key <= last_key)


def count_user_tasks(state: State) -> int:
    """Count the open user tasks."""
    suspended = state.pages.count("suspended jobs").get((NATIVE_USER_TASK_TYPE,), 0)
    return len(state.user_tasks) + suspended + sum(state.pages.count("jobs", NATIVE_USER_TASK_TYPE).values())


def list_user_tasks(state: State) -> Iterator[Job]:
    """Yield the open user tasks. Commands may run between any two."""
    after = 0
    last_key = state.last_key
    copies: dict[int, Wait] = {}
    while keys := _list_next(state, state.user_tasks, ("user tasks",), after, last_key):
        after = keys[-1]
        for key in sorted(keys, key=state.pages.find_page):
            page = state.pages.find_page(key)
            task: Wait | None
            if page:
                if key not in copies:
                    copies = state.pages.copy_waits(page)
                task = copies[key]
            else:
                task = state.user_tasks.get(key)
            if isinstance(task, Job) and task.owner.root.key not in state.erased_roots:
                yield task


def list_waits(state: State) -> Iterator[Wait]:
    """Yield all waits. The state must not change meanwhile."""
    yield from state.waits.values()
    for (process_id,) in state.pages.count("trees"):
        for _, key, _ in state.pages.list_entries("trees", process_id):
            yield from state.pages.copy_waits(key).values()
