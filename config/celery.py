"""The Celery application: `celery -A config.celery worker`."""

from __future__ import annotations

import logging
import os
import sys
from typing import Any

from celery import Celery, Task, bootsteps
from celery.signals import task_postrun, task_prerun, worker_init
from django.conf import settings
from django.db import close_old_connections
from opentelemetry.trace import SpanKind

from common import pulse
from common.tracing import traced

logger = logging.getLogger(__name__)


class TracedTask(Task):  # type: ignore[type-arg] # only its stubs are generic
    """Each run is a trace, without the task's arguments."""

    def __call__(self, *args: Any, **kwargs: Any) -> Any:
        """Run the task."""
        with traced(self.name, SpanKind.CONSUMER):
            return self.run(*args, **kwargs)


os.environ.setdefault("DJANGO_SETTINGS_MODULE", "config.settings")
app = Celery("flowplane", task_cls=TracedTask)
app.config_from_object("django.conf:settings", namespace="CELERY")
app.autodiscover_tasks(["tenants", "provisioning"])

# By default Celery closes the thread's database connection around every message. That costs 10 ms of CPU and loses the
# prepared statements. Django's age and health checks run before every message instead.
app.conf.CELERY_DB_REUSE_MAX = sys.maxsize


@task_prerun.connect
def drop_unusable_connections(**_: Any) -> None:
    """Close a connection that is too old, or broke while idle."""
    close_old_connections()


liveness = pulse.WorkerLiveness()


class ConsumerLoop(bootsteps.StartStopStep):
    """Records that the consumer is polling, for as long as it is connected to the broker."""

    requires = ("celery.worker.consumer.tasks:Tasks",)

    def __init__(self, parent: Any, **options: Any) -> None:
        self._timer: Any = None
        super().__init__(parent, **options)

    def start(self, parent: Any) -> None:
        """Start recording polls once the broker is connected."""
        liveness.record_poll()
        self._timer = parent.timer.call_repeatedly(pulse.HEARTBEAT_SECONDS, liveness.record_poll)

    def stop(self, parent: Any) -> None:
        """Stop expecting polls when the broker disconnects or the worker shuts down."""
        if self._timer is not None:
            self._timer.cancel()
        liveness.record_disconnect()

    shutdown = stop


app.steps["consumer"].add(ConsumerLoop)


@task_prerun.connect
def record_task_start(task_id: str, **_: Any) -> None:
    liveness.record_task_start(task_id)


@task_postrun.connect
def record_task_end(task_id: str, **_: Any) -> None:
    liveness.record_task_end(task_id)


@worker_init.connect
def start_heartbeat(**_: Any) -> None:
    """Start the heartbeat when the worker starts, with or without a broker."""
    if settings.PULSE_FILE is not None:
        pulse.start_heartbeat_thread(
            settings.PULSE_FILE, liveness, lambda reason: logger.error("this worker is stuck: %s", reason)
        )
