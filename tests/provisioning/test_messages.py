"""With a real broker and worker, duplicated, reordered, late or lost messages do not change the result."""

from __future__ import annotations

import random
import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any
from uuid import UUID, uuid4

import pytest
from celery import current_app
from django.db import connection
from django.db.models import QuerySet

from engine.tests.seeds import sample
from provisioning import services, workqueue
from provisioning.domain.enums import OPEN_STATES, OperationState, StepKind
from provisioning.models import Cluster, Operation, OperationStep
from tests.factories import Person
from tests.provisioning import shared_region
from tests.provisioning.conftest import cluster_request, put_on_plan, queue_length
from tests.provisioning.shared_region import SharedRegion
from tests.waiting import wait_until


@pytest.fixture
def worker(shared: SharedRegion, tmp_path: Path) -> Iterator[Callable[[], None]]:
    """A function that starts the worker and waits for it, since messages expire meanwhile. No clock process runs."""
    running = []
    log = tmp_path / "worker.log"

    def start() -> None:
        running.append(shared_region.spawn("worker", shared.folder, log=log))
        wait_until(lambda: " ready." in log.read_text())

    yield start
    for process in running:
        shared_region.kill_process(process)


def open_operations(person: Person) -> QuerySet[Operation]:
    return Operation.objects.for_organization(person.organization.pk).filter(state__in=OPEN_STATES)


def create(person: Person, shared: SharedRegion, *names: str) -> list[Cluster]:
    requests = [cluster_request(region=shared.folder.name, name=name) for name in names]
    return [services.create_cluster(actor=person.actor, request=request).cluster for request in requests]


@dataclass
class LateMessages:
    """The ids of messages that arrive an hour late."""

    kept: set[str] = field(default_factory=set)
    expired: set[str] = field(default_factory=set)


def deliver(cluster_ids: list[UUID], rng: random.Random) -> LateMessages:
    """Send each message two to five times, shuffled: fresh ones, ones from older code, and ones an hour late.

    The worker drops late messages that have an expiry, and processes the others.
    """
    an_hour_ago = datetime.now(UTC) - timedelta(hours=1)
    kinds: list[dict[str, Any]] = [
        {},
        {"expires": workqueue.MESSAGE_TTL_SECONDS},
        {"eta": an_hour_ago, "expires": an_hour_ago + timedelta(seconds=workqueue.MESSAGE_TTL_SECONDS)},
        {"eta": an_hour_ago},
    ]
    waiting = [cluster_id for cluster_id in cluster_ids for _ in range(rng.randint(2, 5))]
    rng.shuffle(waiting)
    late = LateMessages()
    # Send each kind at least once.
    for index, cluster_id in enumerate(waiting):
        kind = kinds[index] if index < len(kinds) else rng.choice(kinds)
        message = current_app.send_task(workqueue.RECONCILE, args=[str(cluster_id)], **kind)
        if "eta" in kind:
            (late.expired if "expires" in kind else late.kept).add(str(message.id))
    return late


def processed_ids(log: Path) -> set[str]:
    """Return the ids of the messages that the worker has finished."""
    return set(re.findall(r"Task \S+\[([0-9a-f-]{36})\] succeeded", log.read_text()))


@pytest.mark.parametrize("seed", sample([1, 2], in_ci=[1]))
@pytest.mark.faults
def test_duplicated_reordered_and_late_messages_take_effect_once(
    committed: Person, shared: SharedRegion, worker: Callable[[], None], tmp_path: Path, seed: int
) -> None:
    rng = random.Random(seed)
    log = tmp_path / "worker.log"
    put_on_plan(committed, "team")
    clusters = [row.pk for row in create(committed, shared, "a", "b", "c", "d")]
    before = deliver(clusters, rng)
    worker()
    wait_until(lambda: not open_operations(committed).exists())
    after = deliver(clusters, rng)
    wait_until(lambda: not queue_length() and before.kept | after.kept <= processed_ids(log))
    assert not (before.expired | after.expired) & processed_ids(log)
    with shared.opened() as region:
        assert region.starts == len(clusters)
        assert region.verbs().count("start") == len(clusters)
    states = Operation.objects.for_organization(committed.organization.pk).values_list("state", flat=True)
    assert set(states) == {OperationState.SUCCEEDED}
    starts = OperationStep.objects.for_organization(committed.organization.pk).filter(kind=StepKind.START_ENGINE)
    assert set(starts.values_list("attempts", flat=True)) == {1}


def test_an_operation_completes_without_a_clock_process(
    committed: Person, shared: SharedRegion, worker: Callable[[], None]
) -> None:
    worker()
    create(committed, shared, "orders")
    wait_until(lambda: not open_operations(committed).exists())
    with shared.opened() as region:
        assert region.verbs() == ["prepare", "start"]


@pytest.mark.faults
def test_a_message_may_name_an_unknown_cluster(
    committed: Person, shared: SharedRegion, worker: Callable[[], None]
) -> None:
    create(committed, shared, "orders")
    current_app.control.purge()
    # No expiry, because the worker may take longer than that to start.
    current_app.send_task(workqueue.RECONCILE, args=[str(uuid4())])
    worker()
    wait_until(lambda: not open_operations(committed).exists())


@pytest.mark.faults
def test_a_worker_recovers_from_broken_connections(
    committed: Person, shared: SharedRegion, worker: Callable[[], None]
) -> None:
    worker()
    (cluster,) = create(committed, shared, "orders")
    wait_until(lambda: not open_operations(committed).exists())
    with connection.cursor() as cursor:
        # The timeout makes the call wait until each session has closed.
        cursor.execute(
            "SELECT count(pg_terminate_backend(pid, 60000)) FROM pg_stat_activity WHERE usename = current_user"
        )
        assert cursor.fetchone() != (0,), "the worker keeps its connections between messages"
    services.suspend_cluster(actor=committed.actor, cluster_id=cluster.pk)
    wait_until(lambda: not open_operations(committed).exists())


@dataclass
class Bomb:
    """Creates a file when it is unpickled."""

    file: Path

    def __reduce__(self) -> tuple[Callable[..., Any], tuple[Path]]:
        return Path.touch, (self.file,)


@pytest.mark.faults
def test_a_pickle_is_rejected_unread_and_the_next_message_is_processed(
    committed: Person, shared: SharedRegion, worker: Callable[[], None], tmp_path: Path
) -> None:
    log, bomb = tmp_path / "worker.log", Bomb(tmp_path / "opened")
    current_app.send_task(workqueue.RECONCILE, args=[bomb], serializer="pickle")
    worker()
    create(committed, shared, "orders")
    wait_until(lambda: not open_operations(committed).exists())
    assert "Refusing to deserialize" in log.read_text()
    assert not bomb.file.exists()
