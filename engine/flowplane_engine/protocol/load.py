"""What a node keeps and tells of its load."""

from __future__ import annotations

import msgspec

from flowplane_shared.load import LoadPeriod


class NodeLoad(msgspec.Struct):
    """One node's load. The names are workflow state, so only `recent` and `periods` may reach an operator.

    Attributes:
        recent: the last half minute.
        costs: for the start of each period, the milliseconds of CPU of its costliest processes.
        process_id, job_type: the process that has cost most in the last half minute, and the jobs that wait longest.
        minutes: the last hour.
        unserved_job_type, unserved_wait_ms: the jobs that wait longest of those for which no worker asks.
    """

    recent: LoadPeriod = LoadPeriod()
    periods: list[LoadPeriod] = []
    costs: dict[int, dict[str, int]] = {}
    process_id: str = ""
    job_type: str = ""
    minutes: list[LoadPeriod] = []
    unserved_job_type: str = ""
    unserved_wait_ms: int = 0
