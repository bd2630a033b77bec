"""Changes user tasks. The leader compares with the task as it is now, so that no other client's change is lost."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.core.tables.instances import check_not_suspended
from flowplane_engine.core.tasks.task_listeners import check_unchanging, with_attributes
from flowplane_engine.core.tasks.user_tasks import decode_headers, find_user_task
from flowplane_engine.languages.bpmn.assignments import (
    MAX_TEXT_LENGTHS,
    read_attribute,
    write_attributes,
)
from flowplane_engine.languages.bpmn.job_kinds import ListenerEvent
from flowplane_engine.node.gateway.arguments import invalid_argument
from flowplane_engine.node.gateway.calls.camunda7 import NO_CONTENT, run_camunda7
from flowplane_engine.node.gateway.calls.pending_changes import reply_after_listeners
from flowplane_engine.node.gateway.camunda7.commands import ChangeCandidate, UpdateTask
from flowplane_engine.node.gateway.carried import carried

if TYPE_CHECKING:
    from flowplane_engine.core.tables.instances import Job
    from flowplane_engine.node.gateway.calls.camunda7 import Camunda7Call
    from flowplane_engine.node.gateway.own_protocol import Found
    from flowplane_engine.node.partitions.partition import Partition
    from flowplane_engine.support.replies import Reply

_LISTENED_CHANGES: Final = frozenset({ListenerEvent.ASSIGNING, ListenerEvent.UPDATING})


@carried(UpdateTask, by=run_camunda7)
def update_task(partition: Partition, call: Camunda7Call, command: UpdateTask) -> Found | Reply[Found]:
    """Set those attributes that differ from the task's."""
    task = _find_changeable(partition, call.key)
    if command.tenant_id not in ("", partition.engine.state.controls.tenant_id):
        raise invalid_argument("A task's tenantId cannot be changed. Nothing was changed.")
    headers = decode_headers(task.headers)
    changes: dict[str, str] = {}
    for name, text in command.attributes.items():
        if name in MAX_TEXT_LENGTHS:
            changes |= _change_text(task, read_attribute(headers, name), name, text)
        elif read_attribute(with_attributes({}, {name: text}), name) != read_attribute(headers, name):
            changes[name] = text
    # One command runs the listeners of one event, so those of the other could not deny their part.
    if "assignee" in changes and len(changes) > 1 and not _LISTENED_CHANGES.isdisjoint(task.owner.element.listeners):
        raise invalid_argument("This task has listeners, so change its assignee in a request of its own.")
    return _change(partition, task, changes)


def _change_text(task: Job, own: str | None, name: str, text: str) -> dict[str, str]:
    """A task without a name or a description of its own shows that of its model."""
    definition = task.owner.element.job
    assert definition is not None
    of_model = definition.name if name == "name" else definition.description
    limit = MAX_TEXT_LENGTHS[name]
    # The history shows only the start of a longer text, which a client then sends back.
    if text == (own[:limit] if own else of_model):
        return {}
    if of_model and not text:
        problem = f"This engine cannot remove the {name} that a task has from its model. Nothing was changed."
        raise invalid_argument(f"{problem} A PUT replaces the whole task, so read it first and send all its members.")
    if len(text) > limit:
        raise invalid_argument(f"A task's {name} can have at most {limit:,} characters.")
    return {name: text}


@carried(ChangeCandidate, by=run_camunda7)
def change_candidate(partition: Partition, call: Camunda7Call, command: ChangeCandidate) -> Found | Reply[Found]:
    """Add a candidate or remove one, unless that is done already."""
    task = _find_changeable(partition, call.key)
    names = list(read_attribute(decode_headers(task.headers), command.attribute))
    if (command.name in names) == command.is_added:
        return NO_CONTENT
    if command.is_added:
        names.append(command.name)
    else:
        names = [name for name in names if name != command.name]
    return _change(partition, task, write_attributes({command.attribute: names or ""}))


def _find_changeable(partition: Partition, key: int) -> Job:
    task = find_user_task(partition.engine.state, key)
    check_not_suspended(task.owner)
    check_unchanging(task)
    return task


def _change(partition: Partition, task: Job, changes: dict[str, str]) -> Found | Reply[Found]:
    if not changes:
        return NO_CONTENT
    max_format = partition.host.find_common_format()
    change = partition.begin(partition.engine.change_user_task, task.key, changes, max_format, is_finishing=True)
    return reply_after_listeners(partition, change, NO_CONTENT)
