"""Enqueue a cluster. The database row is the queue entry; the message only notifies a worker."""

from __future__ import annotations

import logging
from collections.abc import Callable
from contextlib import suppress
from typing import Any
from uuid import UUID

from celery import current_app
from django.db import transaction
from kombu.exceptions import OperationalError

from provisioning import sql

logger = logging.getLogger(__name__)

RECONCILE = "provisioning.reconcile"

# An older message is useless, because the poller has sent another since.
MESSAGE_TTL_SECONDS = 30

# While this Redis key exists, a notification is pending and another would add nothing. A thousand concurrent changes
# thus send a handful of messages, and no mail queues up behind them. A worker deletes the key before it polls. If the
# message is lost, the key expires within one tick of the clock process.
PENDING_KEY = "flowplane.ringing"
PENDING_TTL_MILLISECONDS = 1000

# This Redis key exists while a process is watching the region, and expires otherwise. Its value is the age of the
# watch's data, in seconds, at the time the key was set.
WATCHED_KEY = "flowplane.watched.{}"
WATCHED_TTL_MILLISECONDS = 60_000

PROBE_KEY = "flowplane.probe"


def notify(cluster_id: UUID, *, delay_seconds: float = 0.0) -> None:
    """Send a notification, to be handled after the delay. The worker processes due clusters in fair order.

    The id is for workers of an older release, which reconcile only that cluster.

    Raises:
        kombu.exceptions.OperationalError: the broker is unreachable.
    """
    with current_app.producer_or_acquire() as producer:
        _publish(producer, cluster_id, delay_seconds)


def _publish(producer: Any, cluster_id: UUID, delay_seconds: float = 0.0) -> None:
    current_app.send_task(
        RECONCILE,
        args=[str(cluster_id)],
        producer=producer,
        retry=False,
        countdown=delay_seconds or None,
        expires=MESSAGE_TTL_SECONDS,
    )


def notify_once(cluster_id: UUID) -> None:
    """Send a notification unless one is pending.

    Raises:
        kombu.exceptions.OperationalError: the broker is unreachable.
    """
    with current_app.producer_or_acquire() as producer:
        if _call_redis(producer, lambda redis: redis.set(PENDING_KEY, 1, nx=True, px=PENDING_TTL_MILLISECONDS)):
            _publish(producer, cluster_id)


def clear_pending() -> None:
    """Clear the pending flag, so that the next change sends a message. If the broker is down, the flag expires."""
    with suppress(OperationalError), current_app.producer_or_acquire() as producer:
        _call_redis(producer, lambda redis: redis.delete(PENDING_KEY))


def record_watch(region_slug: str, *, age_seconds: float) -> None:
    """Record that a region is watched. If the broker is down, its clusters are polled more often instead."""
    with suppress(OperationalError), current_app.producer_or_acquire() as producer:
        _call_redis(
            producer, lambda redis: redis.set(WATCHED_KEY.format(region_slug), age_seconds, px=WATCHED_TTL_MILLISECONDS)
        )


def clear_watch(region_slug: str) -> None:
    """Record that a region is no longer watched. If the broker is down, the key expires."""
    with suppress(OperationalError), current_app.producer_or_acquire() as producer:
        _call_redis(producer, lambda redis: redis.delete(WATCHED_KEY.format(region_slug)))


def find_broker_problem() -> str:
    """Return why Redis cannot carry messages, or "". A ping would also succeed on a replica or in a cluster."""

    def probe(redis: Any) -> None:
        # Workers read several keys at once, which a cluster refuses.
        redis.exists(PROBE_KEY, PENDING_KEY)
        redis.set(PROBE_KEY, 1, px=PENDING_TTL_MILLISECONDS)

    try:
        with current_app.producer_or_acquire() as producer:
            _call_redis(producer, probe)
    except OperationalError as error:
        if "slot" in str(error).lower() or "cluster" in type(error.__cause__).__name__.lower():
            return "Redis runs in cluster mode, which is not supported"
        return "Redis is unavailable or refuses to write"
    return ""


def is_watched(region_slug: str) -> bool:
    """Return whether a process is watching the region; False if the broker is unreachable."""
    with suppress(OperationalError), current_app.producer_or_acquire() as producer:
        return bool(_call_redis(producer, lambda redis: redis.exists(WATCHED_KEY.format(region_slug))))
    return False


def watch_age_seconds(region_slug: str) -> float | None:
    """Return the age of the region's watch data; None without a watch, or if the broker is unreachable."""

    def read_with_ttl(redis: Any) -> tuple[bytes | None, int]:
        key = WATCHED_KEY.format(region_slug)
        value, ttl = redis.pipeline(transaction=True).get(key).pttl(key).execute()
        return value, ttl

    with suppress(OperationalError), current_app.producer_or_acquire() as producer:
        value, ttl_milliseconds = _call_redis(producer, read_with_ttl)
        if value is not None:
            # Use the TTL, because only the broker's clock knows when the key was set.
            age: float = float(value) + (WATCHED_TTL_MILLISECONDS - ttl_milliseconds) / 1000
            return age
    return None


def _call_redis(producer: Any, command: Callable[[Any], Any]) -> Any:
    """Run a command directly on the broker's Redis connection."""
    broker = producer.connection
    try:
        return command(producer.channel.client)
    except (*broker.connection_errors, *broker.channel_errors) as error:
        raise OperationalError(str(error)) from error


def notify_later(cluster_id: UUID, *, delay_seconds: float) -> None:
    """Notify workers of a cluster that is due after the delay. If the broker is down, the poller finds it later."""
    try:
        notify(cluster_id, delay_seconds=delay_seconds)
    except OperationalError:
        _log_broker_unreachable(cluster_id)


def _log_broker_unreachable(cluster_id: UUID) -> None:
    logger.warning("broker unreachable; the poller will find the cluster", extra={"cluster_id": cluster_id})


def notify_on_commit(cluster_id: UUID) -> None:
    """Send a notification after the commit. Losing it is harmless, because the poller finds due rows.

    A broker outage must not fail an accepted change, hence `robust`. The hook is a named function because Django logs a
    failed hook by its `__qualname__`, which a `partial` lacks.
    """

    def notify_after_commit() -> None:
        try:
            notify_once(cluster_id)
        except OperationalError:
            _log_broker_unreachable(cluster_id)  # Django would log a traceback for every change during an outage

    transaction.on_commit(notify_after_commit, robust=True)


def enqueue(cluster_id: UUID, *, is_manual: bool = False) -> None:
    """Make a cluster due and notify a worker. One statement.

    A cluster that is already due keeps its time, so that the poller sees its true age. A worker is still notified: the
    cluster may have just become due, and the clock process may be down. A quarantined cluster is enqueued only with
    `is_manual`.
    """
    statement = sql.ENQUEUE_MANUALLY if is_manual else sql.ENQUEUE
    if sql.execute(statement, {"cluster_id": cluster_id}):
        notify_on_commit(cluster_id)
