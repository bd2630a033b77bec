"""Watches that hang, expire, or deliver events late, twice, out of order or not at all."""

from __future__ import annotations

import queue
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field, replace
from uuid import UUID

import pytest

from common.errors import Temporary
from provisioning.backends.kubernetes.client import api as api_module
from provisioning.backends.kubernetes.client.watch import KubernetesWatch
from provisioning.backends.kubernetes.objects.kinds import CONFIG_MAP, SERVICE
from provisioning.domain.spec import DesiredCluster, Lifecycle
from provisioning.executor import execute
from provisioning.planner import FinishDeletion, next_action
from tests.kubernetes import eventually
from tests.provisioning.backends.faults import control_plane
from tests.provisioning.backends.faults.proxy import Event, ProxiedRequest, mute, transform_events
from tests.provisioning.backends.faults.region import ProxiedRegion

pytestmark = [pytest.mark.kubernetes, pytest.mark.chaos]
# Bookmarks arrive every minute. Tests that do not wait for them use this shorter idle timeout.
IDLE_SECONDS = 2.0
RESYNC_SECONDS = 1.0
MAX_OBSERVATIONS = 60


@dataclass
class BackgroundWatch:
    """A watch that runs in a background thread, and the cluster ids that it has reported."""

    watch: KubernetesWatch
    reported: queue.SimpleQueue[UUID] = field(default_factory=queue.SimpleQueue)
    stopped: threading.Event = field(default_factory=threading.Event)

    def run(self, changes: Iterator[UUID]) -> None:
        try:
            for cluster_id in changes:
                self.reported.put(cluster_id)
        finally:
            self.stopped.set()

    def await_cluster(self, cluster_id: UUID, *, seconds: float = 30.0) -> None:
        """Wait until the watch reports this cluster. Raise `queue.Empty` on timeout."""
        while self.reported.get(timeout=seconds) != cluster_id:
            pass

    def await_clusters(self, *cluster_ids: UUID, seconds: float = 30.0) -> set[UUID]:
        """Wait until the watch has reported all of these clusters, in any order. Return every id reported meanwhile.

        Raises:
            queue.Empty: the wait timed out.
        """
        reported: set[UUID] = set()
        while not reported.issuperset(cluster_ids):
            reported.add(self.reported.get(timeout=seconds))
        return reported

    def clear(self) -> None:
        """Discard the ids reported so far."""
        while not self.reported.empty():
            self.reported.get()


@contextmanager
def background_watch(region: ProxiedRegion) -> Iterator[BackgroundWatch]:
    """Watch two kinds. The backend watches all other kinds in the same way."""
    watch = KubernetesWatch(region.another_backend()._api, (CONFIG_MAP, SERVICE), lambda _: None)
    watcher = BackgroundWatch(watch)
    thread = threading.Thread(target=watcher.run, args=[watch.run()], daemon=True)
    thread.start()
    try:
        yield watcher
        assert not watcher.stopped.is_set()
    finally:
        watch._stopped.set()


def watches(plural: str) -> Callable[[ProxiedRequest], bool]:
    return lambda request: request.is_watch and request.concerns(plural)


def count_lists(region: ProxiedRegion, plural: str) -> int:
    """Return how often a kind was listed across all namespaces."""
    return sum(
        not request.is_watch and request.path.startswith(f"/api/v1/{plural}?") for request in region.proxy.requests
    )


def count_watches(region: ProxiedRegion, plural: str) -> int:
    return sum(map(watches(plural), region.proxy.requests))


def await_opened(region: ProxiedRegion, plural: str, number: int, *, seconds: float = 30.0) -> None:
    assert eventually(lambda: count_watches(region, plural) >= number, seconds=seconds), (
        f"the watch of {plural} was opened {count_watches(region, plural)} times"
    )


def touch(region: ProxiedRegion, desired: DesiredCluster, name: str, value: str) -> None:
    region.patch(desired, name, {"metadata": {"annotations": {"other.example/note": value}}})


# --- Idle watches -----------------------------------------------------------------------------------------------------


def test_idle_watch_reconnects_and_reports_missed_changes(
    region: ProxiedRegion, healthy: DesiredCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(api_module, "WATCH_IDLE_SECONDS", IDLE_SECONDS)
    with region.proxy.inject(mute, watches("services"), times=1) as muted, background_watch(region) as watcher:
        await_opened(region, "services", 1)
        watcher.await_cluster(healthy.cluster_id)
        watcher.clear()
        touch(region, healthy, "service/gateway", "missed")
        watcher.await_cluster(healthy.cluster_id)

        assert len(muted.hits) == 1
        assert count_watches(region, "services") >= 2
        assert watcher.watch.ages_seconds["services"] < api_module.WATCH_IDLE_SECONDS + 1
    region.await_converged(healthy)


@pytest.mark.timeout(400)
def test_idle_watch_is_detected_within_75_seconds(region: ProxiedRegion, healthy: DesiredCluster) -> None:
    """Uses the production timeout. The healthy watch is renewed once in that time, without a list."""
    with region.proxy.inject(mute, watches("services"), times=1), background_watch(region) as watcher:
        await_opened(region, "services", 1)
        watcher.await_cluster(healthy.cluster_id)
        touch(region, healthy, "service/gateway", "missed")
        await_opened(region, "services", 2, seconds=75 + 15)
        times = [request.at for request in region.proxy.requests if watches("services")(request)]
        watcher.await_cluster(healthy.cluster_id)

        assert times[1] - times[0] < 75 + 5
        assert (count_watches(region, "configmaps"), count_lists(region, "configmaps")) == (2, 1)
        assert max(watcher.watch.ages_seconds.values()) < 75


def test_watch_resumes_after_an_outage(
    region: ProxiedRegion, healthy: DesiredCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    """It reconnects without listing again and misses nothing."""
    monkeypatch.setattr(api_module, "WATCH_IDLE_SECONDS", IDLE_SECONDS)
    with background_watch(region) as watcher:
        await_opened(region, "services", 1)
        watcher.await_cluster(healthy.cluster_id)
        watcher.clear()
        with region.proxy.outage() as fault:
            touch(region, healthy, "service/gateway", "during the outage")
            assert eventually(lambda: sum(map(watches("services"), fault.hits)) >= 2, seconds=30)
            assert watcher.reported.empty()
        watcher.await_cluster(healthy.cluster_id, seconds=60)

        assert count_lists(region, "services") == 1


# --- Expired history --------------------------------------------------------------------------------------------------


def test_expired_watch_relists_once_and_misses_nothing(region: ProxiedRegion) -> None:
    """Each kind is listed once more, and added, changed and deleted objects are all reported."""
    changed, gone, untouched = (region.healthy() for _ in range(3))
    created, before = region.desired(), region.uids(untouched)
    with background_watch(region) as watcher:
        await_opened(region, "services", 1)
        await_opened(region, "configmaps", 1)
        watcher.await_clusters(changed.cluster_id, gone.cluster_id, untouched.cluster_id)
        with region.proxy.outage():
            time.sleep(2)  # ids from the second kind's list may still be in flight
            watcher.clear()
            touch(region, changed, "service/gateway", "during the outage")
            region.namespace(gone).kubectl("delete", "service/gateway")
            region.harness.backend.start(created, created.node_ids, fencing_token=region.next_token())
            # Killing the API server during a create leaves the quota charged until it is recalculated minutes later.
            region.await_converged(created)
            with control_plane.without_api_server():
                control_plane.compact()
            assert watcher.reported.empty()
        reported = watcher.await_clusters(changed.cluster_id, gone.cluster_id, created.cluster_id, seconds=60)
        assert eventually(
            lambda: [count_lists(region, kind) for kind in ("services", "configmaps")] == [2, 2], seconds=60
        )
        assert untouched.cluster_id not in reported
    region.another_backend().repair(gone, fencing_token=region.next_token())
    for desired in (changed, gone, created, untouched):
        region.await_converged(desired)
    assert region.uids(untouched) == before
    for desired in (changed, gone, created, untouched):
        region.remove(desired)


# --- Unreliable events ------------------------------------------------------------------------------------------------


def every_other(events: Iterable[Event]) -> Iterator[Event]:
    for number, event in enumerate(events):
        if number % 2:
            yield event


def bookmarks_only(events: Iterable[Event]) -> Iterator[Event]:
    yield from (event for event in events if event["type"] == "BOOKMARK")


def doubled(events: Iterable[Event]) -> Iterator[Event]:
    for event in events:
        yield from (event, event)


def in_pairs_reversed(events: Iterable[Event]) -> Iterator[Event]:
    """Swap each pair of events. A final unpaired event is dropped."""
    first: Event | None = None
    for event in events:
        if first is None:
            first = event
        else:
            yield from (event, first)
            first = None


@pytest.mark.parametrize(
    "change", [every_other, bookmarks_only, doubled, in_pairs_reversed], ids=lambda change: change.__name__
)
def test_cluster_converges_despite_lost_duplicated_or_reordered_events(
    region: ProxiedRegion, change: Callable[[Iterable[Event]], Iterable[Event]]
) -> None:
    """Events are only hints. With a periodic resync, a full lifecycle reaches the same states."""
    desired = region.desired()
    with (
        region.proxy.inject(transform_events(change), lambda request: request.is_watch),
        background_watch(region) as watcher,
    ):
        converge(region, desired, watcher)
        region.await_converged(desired)
        region.namespace(desired).kubectl("delete", "service/gateway", "configmap/token-keys")
        converge(region, desired, watcher)
        region.await_converged(desired)
        converge(region, replace(desired, lifecycle=Lifecycle.SUSPENDED), watcher)
        assert "Pod/engine-0" not in region.uids(desired)
        converge(region, desired, watcher)
        region.await_converged(desired)
        converge(region, replace(desired, lifecycle=Lifecycle.DELETED), watcher)

    assert region.uid(desired) == ""


def converge(region: ProxiedRegion, desired: DesiredCluster, watcher: BackgroundWatch) -> None:
    """Reconcile until converged, after each event or after the resync interval."""
    for _ in range(MAX_OBSERVATIONS):
        action = next_action(desired, region.backend.observe(desired))
        if action is None or isinstance(action, FinishDeletion):
            return
        with suppress(Temporary):
            execute(action, region.backend, desired, fencing_token=region.next_token())
        with suppress(queue.Empty):
            watcher.reported.get(timeout=RESYNC_SECONDS)
    raise AssertionError(f"the cluster did not converge: {action}")
