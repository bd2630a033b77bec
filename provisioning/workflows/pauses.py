"""Pauses or resumes several processes with one request."""

from __future__ import annotations

from collections.abc import Sequence

from common.errors import InvalidRequest
from provisioning.selectors import ClusterDetail
from provisioning.workflows.series import SeriesOutcome, change_each
from tenants.actor import Actor

MAX_PROCESSES = 100


def check_count(process_ids: Sequence[str]) -> None:
    """Raise `InvalidRequest` unless one request can take these processes."""
    if not 0 < len(process_ids) <= MAX_PROCESSES:
        raise InvalidRequest(f"Select from 1 to {MAX_PROCESSES} processes.", field="process_ids")


def pause_processes(
    actor: Actor, cluster: ClusterDetail, process_ids: Sequence[str], *, is_paused: bool
) -> SeriesOutcome:
    """Pause or resume each process. One that is refused does not stop the others. Raises as `change_each`."""
    check_count(process_ids)
    return change_each(actor, cluster, "pause_process" if is_paused else "resume_process", process_ids)
