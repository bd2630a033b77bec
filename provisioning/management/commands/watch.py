"""The watch process, which enqueues clusters that change in a region."""

from __future__ import annotations

import math
import signal
import sys
import time
from typing import Any

from django.conf import settings
from django.core.management.base import BaseCommand

from common import pulse
from provisioning.reconciler import watcher
from provisioning.selectors import regions

# How soon a region that an operator adds is watched.
READ_REGIONS_SECONDS = 10.0
HEARTBEAT_SECONDS = 1.0


class Command(BaseCommand):
    """Run until stopped, or until a watch fails."""

    help = "Watch every region and enqueue clusters that changed."

    def handle(self, *args: Any, **options: Any) -> None:
        """Exit with 0 on a signal. Exit with 1 if a watch stopped, so that the supervisor restarts the process."""

        def stop(*_: Any) -> None:
            sys.exit(0)

        # Install the handlers first, because the wait for the database may be long.
        for number in (signal.SIGTERM, signal.SIGINT):
            signal.signal(number, stop)
        watches, read_at = watcher.RegionWatches(), -math.inf
        while not watches.stopped.is_set():
            if time.monotonic() - read_at >= READ_REGIONS_SECONDS:
                watches.follow(watcher.retry_during_outage(regions, pause=_sleep_with_heartbeat))
                read_at = time.monotonic()
            # All watches are running. A quiet one is fine: its backend keeps retrying, and a region may be idle for
            # hours.
            pulse.write_heartbeat(settings.PULSE_FILE)
            watches.stopped.wait(HEARTBEAT_SECONDS)
        sys.exit(1)


def _sleep_with_heartbeat(seconds: float) -> None:
    """Send a heartbeat, then sleep until the next database retry."""
    pulse.write_heartbeat(settings.PULSE_FILE)
    time.sleep(seconds)
