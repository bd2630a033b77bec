"""Charges a request's CPU time to its organization, and takes the pauses that `common.pools.pacing` asks for."""

from __future__ import annotations

from collections.abc import Callable
from time import monotonic, sleep, thread_time
from typing import Any

from django.db import connection

from common.pools.pacing import MAX_PAUSE_SECONDS, CpuPacer
from common.pools.request import PooledRequest

# A long download computes without a break, so a single one must be enough to make its organization busy.
_DOWNLOAD_WEIGHT = 2


def run_paced(respond: Callable[[], None], request: PooledRequest, pacer: CpuPacer, *, is_read: bool) -> None:
    """Call `respond`. A read pauses before its statements. A change holds locks, so it pauses only at its end."""
    meter = _RequestMeter(request, pacer)

    def execute_statement(execute: Callable[..., Any], *arguments: Any) -> Any:
        meter.charge(may_pause=is_read)
        return execute(*arguments)

    # This tells the busy organizations at once that another one is being served.
    meter.charge(may_pause=False)
    with connection.execute_wrapper(execute_statement):
        respond()
    meter.charge(may_pause=True)


class _RequestMeter:
    def __init__(self, request: PooledRequest, pacer: CpuPacer) -> None:
        self._request = request
        self._pacer = pacer
        self._charged_cpu_seconds = thread_time()
        self._charged_at = monotonic()
        self._owed_seconds = 0.0

    def charge(self, *, may_pause: bool) -> None:
        if not self._request.organization:
            return
        cpu_seconds = thread_time() - self._charged_cpu_seconds
        weight = _DOWNLOAD_WEIGHT if self._request.is_download else 1
        self._owed_seconds += self._pacer.charge(
            self._request.organization, cpu_seconds=cpu_seconds, since=self._charged_at, now=monotonic(), weight=weight
        )
        if may_pause and self._owed_seconds:
            sleep(min(self._owed_seconds, MAX_PAUSE_SECONDS))
            self._owed_seconds = 0.0
        self._charged_cpu_seconds += cpu_seconds
        self._charged_at = monotonic()
