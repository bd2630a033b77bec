"""Commands on user tasks: the jobs that people do."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.bpmn.assignments import HEADER_PREFIX, find_problem, read_attribute, write_time
from flowplane_engine.core.events import IncidentReason, JobHeadersChanged
from flowplane_engine.core.formats import CONDITIONS_FORMAT, require_format
from flowplane_engine.core.rejections import CommandRejected, RejectionCode
from flowplane_engine.core.tokens import CannotContinue

if TYPE_CHECKING:
    from collections.abc import Mapping

    from flowplane_engine.core.instances import Job
    from flowplane_engine.core.state import State
    from flowplane_engine.core.tokens import Tokens

# For one attribute that a client changes. Each change writes all headers to the log.
MAX_ATTRIBUTE_LENGTH: Final = 20_000

decode_headers = msgspec.json.Decoder(dict[str, str]).decode


def prepare_headers(document: bytes, now: int) -> bytes:
    """Return the headers of a new user task. Raises `CannotContinue`."""
    headers = decode_headers(document) | {f"{HEADER_PREFIX}creationDate": write_time(now)}
    if problem := find_problem(headers):
        raise CannotContinue(IncidentReason.EVALUATION, f"A user task's {problem}.")
    return msgspec.json.encode(headers)


def find_user_task(state: State, key: int) -> Job:
    """Return an open user task. Raises `CommandRejected`."""
    state.pages.load(key)
    task = state.user_tasks.get(key)
    if task is None:
        reason = f"No open user task has the key {key}: it may be completed, or its instance has ended."
        raise CommandRejected(RejectionCode.NOT_FOUND, reason)
    return task


def change_user_task(
    tokens: Tokens, key: int, changes: Mapping[str, str], max_format: int, *, only_if_unassigned: bool
) -> None:
    """Set attributes of a user task; "" removes one. Raises `CommandRejected`."""
    headers = decode_headers(find_user_task(tokens.state, key).headers)
    assignee = read_attribute(headers, "assignee")
    # The same person may claim a task again, so that a retry succeeds.
    if only_if_unassigned and assignee not in (None, changes.get("assignee")):
        raise CommandRejected(RejectionCode.INVALID_STATE, f"The user task {key} is already assigned to {assignee!r}.")
    changed = {HEADER_PREFIX + name: text for name, text in changes.items()}
    if any(len(text) > MAX_ATTRIBUTE_LENGTH for text in changed.values()):
        reason = f"An attribute of a user task can have at most {MAX_ATTRIBUTE_LENGTH:,} characters."
        raise CommandRejected(RejectionCode.INVALID_ARGUMENT, reason)
    if problem := find_problem(changed):
        raise CommandRejected(RejectionCode.INVALID_ARGUMENT, f"A user task's {problem}.")
    updated = {name: text for name, text in (headers | changed).items() if text or name not in changed}
    if updated != headers:
        require_format(tokens, CONDITIONS_FORMAT, max_format)
        tokens.emit(JobHeadersChanged(key, msgspec.json.encode(updated)))
