"""The clock process, which runs the periodic jobs instead of `celery beat`. Several instances may run."""

from __future__ import annotations

import signal
import threading
from typing import Any

from django.conf import settings
from django.core.management.base import BaseCommand

from common import pulse
from provisioning.clock.jobs import PERIODIC_JOBS
from provisioning.clock.scheduler import Scheduler


class Command(BaseCommand):
    """Run until stopped."""

    help = "Run the periodic jobs, such as schedules, invoices and the poll for due clusters."

    def handle(self, *args: Any, **options: Any) -> None:
        """Tick until SIGTERM or SIGINT."""
        stop = threading.Event()
        for number in (signal.SIGTERM, signal.SIGINT):
            signal.signal(number, lambda *_: stop.set())
        scheduler = Scheduler(PERIODIC_JOBS)
        while not stop.is_set():
            seconds = scheduler.tick()
            if not scheduler.needs_restart:
                pulse.write_heartbeat(settings.PULSE_FILE)
            stop.wait(seconds)
        scheduler.close()
