"""Enqueue the clusters that change in a region. This module makes no decisions.

A failed watch only adds latency, because the clock process also polls for due rows.
"""

from __future__ import annotations

import logging
import math
import threading
import time
from collections.abc import Callable, Iterable
from contextlib import ExitStack, suppress
from functools import partial

from django.db import close_old_connections, connection

from common.errors import Permanent, Temporary
from provisioning import executor, workqueue
from provisioning.models import Region
from provisioning.services import regions
from tenants.db_errors import is_unavailable

logger = logging.getLogger(__name__)


# The retry delay after a region refuses the watch. An operator has to fix that first.
REFUSED_RETRY_SECONDS = 30.0
# How often a watch records that it is live: long before its last report expires. Pages also show the report's age.
REPORT_EVERY_SECONDS = 5.0

# The retry delay during a database outage. The outage is logged once, and no event from the region is lost.
OUTAGE_RETRY_SECONDS = 2.0
# The thread that has logged an outage holds this lock until the outage ends.
_outage_report = threading.Lock()


def retry_during_outage[Result](
    query: Callable[[], Result], *, pause: Callable[[float], object] = time.sleep
) -> Result:
    """Retry a query for as long as the database is unavailable. Exiting would not bring it back."""
    with ExitStack() as stack:
        while True:
            close_old_connections()
            try:
                return query()
            except Exception as error:
                if not is_unavailable(error):
                    raise
                if _outage_report.acquire(blocking=False):
                    stack.callback(_outage_report.release)
                    logger.warning("database unavailable; the watch is waiting for it")
            pause(OUTAGE_RETRY_SECONDS)


class _RetiredError(Exception):
    """Ends a watch from its callback. The loop over its changes cannot end it, because a quiet region yields none."""


def watch_region(region: Region, retired: threading.Event) -> None:
    """Enqueue every cluster that the backend reports until `retired` is set, and record whether the watch is live."""
    with suppress(_RetiredError):
        backend = executor.backend_of(region.slug, region.backend)
        for cluster_id in backend.changes(_age_reporter(region.slug, retired)):
            retry_during_outage(partial(workqueue.enqueue, cluster_id))


def _watch_until_refused(region: Region, retired: threading.Event) -> bool:
    """Watch a region. Return True if it refuses or is not set up yet, which must not stop the others' watches."""
    try:
        watch_region(region, retired)
    except (Permanent, Temporary) as error:
        logger.error("region %s cannot be watched: %s (%s)", region.slug, error.message, error.internal)
        return True
    return False


class RegionWatches:
    """Watches each region in its own thread.

    Attributes:
        stopped: set if a thread stops by itself, which should never happen. The process must then exit and be
            restarted, because a stopped watch would silently serve stale data.
    """

    def __init__(self) -> None:
        self.stopped = threading.Event()
        self._retired: dict[tuple[str, str], threading.Event] = {}

    def follow(self, watched: Iterable[Region]) -> None:
        """Start and end watches, so that exactly these regions have one."""
        wanted = {(region.slug, region.backend): region for region in watched}
        for key in self._retired.keys() - wanted.keys():
            self._retired.pop(key).set()
        for key in wanted.keys() - self._retired.keys():
            region = wanted[key]
            retired = threading.Event()
            self._retired[key] = retired
            threading.Thread(target=self._run, args=[region, retired], name=f"watch-{region.slug}", daemon=True).start()

    def _run(self, region: Region, retired: threading.Event) -> None:
        try:
            while not retired.is_set() and _watch_until_refused(region, retired):
                retired.wait(REFUSED_RETRY_SECONDS)
        except Exception:  # error boundary: the process exits, and its supervisor restarts it
            logger.exception("the watch of region %s stopped", region.slug)
        finally:
            if not retired.is_set():
                self.stopped.set()
            connection.close()


def _age_reporter(region_slug: str, retired: threading.Event) -> Callable[[float], None]:
    """Return a callback that records whether the watch is live. Workers then poll idle clusters less often."""
    reported_at = -math.inf

    def report_age(age_seconds: float) -> None:
        nonlocal reported_at
        if retired.is_set():
            raise _RetiredError
        is_live = age_seconds < math.inf
        if is_live and time.monotonic() - reported_at >= REPORT_EVERY_SECONDS:
            reported_at = time.monotonic()
            workqueue.record_watch(region_slug, age_seconds=age_seconds)
        elif not is_live and reported_at > -math.inf:
            reported_at = -math.inf
            workqueue.clear_watch(region_slug)
            retry_during_outage(partial(regions.poll_sooner, region_slug))

    return report_age
