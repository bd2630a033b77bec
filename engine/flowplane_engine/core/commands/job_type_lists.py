"""Stores the job types to which credentials are limited. They are among the controls, so each partition has them.

Design: docs/design/access.md#credentials-for-some-job-types
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from flowplane_engine.core.commands.controls import change_controls
from flowplane_engine.core.records.requests import JobTypeList
from flowplane_engine.core.rejections import CommandRejected, RejectionCode
from flowplane_engine.core.state.formats import INBOX_FORMAT, require_format

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping

    from flowplane_engine.core.flow.tokens import Tokens

# Each change of the controls sends all lists to every partition.
MAX_TOTAL_BYTES: Final = 256 * 1024


def store_list(
    tokens: Tokens,
    client_id: str,
    job_types: Collection[str],
    next_revision: int,
    max_format: int,
) -> JobTypeList:
    """Replace a credential's list, and return it with a new revision.

    A list that only grows needs one too, because a restore may have hidden a longer list with its present revision.

    Raises:
        CommandRejected: the lists would be too large, or a node could not read them.
    """
    controls = tokens.state.controls
    stored = controls.job_type_lists.get(client_id)
    revision = next_revision if stored is None else max(next_revision, stored.revision + 1)
    new = JobTypeList(tuple(sorted(set(job_types))), revision)
    lists = {**controls.job_type_lists, client_id: new}
    if sum(_measure(name, listed) for name, listed in lists.items()) > MAX_TOTAL_BYTES:
        reason = f"The job types of all credentials of a cluster can have at most {MAX_TOTAL_BYTES >> 10} kB together."
        raise CommandRejected(RejectionCode.INVALID_ARGUMENT, reason)
    require_format(tokens, INBOX_FORMAT, max_format, "Credentials for some job types")
    change_controls(tokens, replace(controls, job_type_lists=lists), max_format)
    return new


def drop_lists(tokens: Tokens, min_revisions: Mapping[str, int], max_format: int) -> None:
    """Delete each credential's list if its revision is lower than the given one."""
    controls = tokens.state.controls
    kept = {name: it for name, it in controls.job_type_lists.items() if it.revision >= min_revisions.get(name, 0)}
    change_controls(tokens, replace(controls, job_type_lists=kept), max_format)


def _measure(client_id: str, listed: JobTypeList) -> int:
    return len(client_id) + sum(len(job_type.encode()) for job_type in listed.job_types)
