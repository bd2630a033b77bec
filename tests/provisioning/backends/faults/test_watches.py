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
from provisioning.backends.kubernetes import api as api_module
from provisioning.backends.kubernetes.kinds import CONFIG_MAP, SERVICE
from provisioning.backends.kubernetes.watch import Watch
from provisioning.executor import execute
from provisioning.planner import CloseCluster, plan
from provisioning.spec import DesiredCluster, Lifecycle
from tests.kubernetes import eventually
from tests.provisioning.backends.faults import bed
from tests.provisioning.backends.faults.proxy import Asked, Event, mute, sift
from tests.provisioning.backends.faults.stage import Region

pytestmark = [pytest.mark.kubernetes, pytest.mark.chaos]
# Bookmarks arrive every minute. Tests that do not wait for them use this shorter idle timeout.
SILENCE_SECONDS = 2.0
RESYNC_SECONDS = 1.0
LOOKS = 60


@dataclass
class Followed:
    """A watch that runs in a background thread, and the cluster ids that it has reported."""

    watch: Watch
    told: queue.SimpleQueue[UUID] = field(default_factory=queue.SimpleQueue)
    ended: threading.Event = field(default_factory=threading.Event)

    def run(self, changes: Iterator[UUID]) -> None:
        try:
            for cluster_id in changes:
                self.told.put(cluster_id)
        finally:
            self.ended.set()

    def hear(self, cluster_id: UUID, *, seconds: float = 30.0) -> None:
        """Wait until the watch reports this cluster. Raise `queue.Empty` on timeout."""
        while self.told.get(timeout=seconds) != cluster_id:
            pass

    def hear_all(self, *cluster_ids: UUID, seconds: float = 30.0) -> set[UUID]:
        """Wait until the watch has reported all of these clusters, in any order. Return every id reported meanwhile.

        Raises:
            queue.Empty: the wait timed out.
        """
        reported: set[UUID] = set()
        while not reported.issuperset(cluster_ids):
            reported.add(self.told.get(timeout=seconds))
        return reported

    def forget(self) -> None:
        """Discard the ids reported so far."""
        while not self.told.empty():
            self.told.get()


@contextmanager
def following(region: Region) -> Iterator[Followed]:
    """Watch two kinds. The backend watches all other kinds in the same way."""
    watch = Watch(region.another_backend()._api, (CONFIG_MAP, SERVICE), lambda _: None)
    watcher = Followed(watch)
    thread = threading.Thread(target=watcher.run, args=[watch.run()], daemon=True)
    thread.start()
    try:
        yield watcher
        assert not watcher.ended.is_set()
    finally:
        watch._stopped.set()


def watches(plural: str) -> Callable[[Asked], bool]:
    return lambda request: request.is_watch and request.concerns(plural)


def lists(region: Region, plural: str) -> int:
    """Return how often a kind was listed across all namespaces."""
    return sum(not request.is_watch and request.path.startswith(f"/api/v1/{plural}?") for request in region.proxy.asked)


def opened(region: Region, plural: str) -> int:
    return sum(map(watches(plural), region.proxy.asked))


def await_opened(region: Region, plural: str, number: int, *, seconds: float = 30.0) -> None:
    assert eventually(lambda: opened(region, plural) >= number, seconds=seconds), (
        f"the watch of {plural} was opened {opened(region, plural)} times"
    )


def touch(region: Region, desired: DesiredCluster, name: str, value: str) -> None:
    region.patch(desired, name, {"metadata": {"annotations": {"somebody.example/note": value}}})


# --- Idle watches -----------------------------------------------------------------------------------------------------


def test_idle_watch_reconnects_and_reports_missed_changes(
    region: Region, healthy: DesiredCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(api_module, "SILENCE_SECONDS", SILENCE_SECONDS)
    with region.proxy.trouble(mute, watches("services"), times=1) as muted, following(region) as watcher:
        await_opened(region, "services", 1)
        watcher.hear(healthy.cluster_id)
        watcher.forget()
        touch(region, healthy, "service/gateway", "missed")
        watcher.hear(healthy.cluster_id)

        assert len(muted.met) == 1
        assert opened(region, "services") >= 2
        assert watcher.watch.ages_seconds["services"] < api_module.SILENCE_SECONDS + 1
    region.settle(healthy)


@pytest.mark.timeout(400)
def test_idle_watch_is_detected_within_75_seconds(region: Region, healthy: DesiredCluster) -> None:
    """Uses the production timeout. The healthy watch is renewed once in that time, without a list."""
    with region.proxy.trouble(mute, watches("services"), times=1), following(region) as watcher:
        await_opened(region, "services", 1)
        watcher.hear(healthy.cluster_id)
        touch(region, healthy, "service/gateway", "missed")
        await_opened(region, "services", 2, seconds=75 + 15)
        times = [request.at for request in region.proxy.asked if watches("services")(request)]
        watcher.hear(healthy.cluster_id)

        assert times[1] - times[0] < 75 + 5
        assert (opened(region, "configmaps"), lists(region, "configmaps")) == (2, 1)
        assert max(watcher.watch.ages_seconds.values()) < 75


def test_watch_resumes_after_an_outage(
    region: Region, healthy: DesiredCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    """It reconnects without listing again and misses nothing."""
    monkeypatch.setattr(api_module, "SILENCE_SECONDS", SILENCE_SECONDS)
    with following(region) as watcher:
        await_opened(region, "services", 1)
        watcher.hear(healthy.cluster_id)
        watcher.forget()
        with region.proxy.away() as fault:
            touch(region, healthy, "service/gateway", "during the outage")
            assert eventually(lambda: sum(map(watches("services"), fault.met)) >= 2, seconds=30)
            assert watcher.told.empty()
        watcher.hear(healthy.cluster_id, seconds=60)

        assert lists(region, "services") == 1


# --- Expired history --------------------------------------------------------------------------------------------------


def test_expired_watch_relists_once_and_misses_nothing(region: Region) -> None:
    """Each kind is listed once more, and added, changed and deleted objects are all reported."""
    changed, gone, untouched = (region.healthy() for _ in range(3))
    created, before = region.desired(), region.uids(untouched)
    with following(region) as watcher:
        await_opened(region, "services", 1)
        await_opened(region, "configmaps", 1)
        watcher.hear_all(changed.cluster_id, gone.cluster_id, untouched.cluster_id)
        with region.proxy.away():
            time.sleep(2)  # ids from the second kind's list may still be in flight
            watcher.forget()
            touch(region, changed, "service/gateway", "during the outage")
            region.place(gone).kubectl("delete", "service/gateway")
            region.judge.backend.start(created, created.nodes, epoch=region.next_epoch())
            # Killing the API server during a create leaves the quota charged until it is recalculated minutes later.
            region.settle(created)
            with bed.without_api_server():
                bed.compact()
            assert watcher.told.empty()
        reported = watcher.hear_all(changed.cluster_id, gone.cluster_id, created.cluster_id, seconds=60)
        assert eventually(lambda: [lists(region, kind) for kind in ("services", "configmaps")] == [2, 2], seconds=60)
        assert untouched.cluster_id not in reported
    region.another_backend().start(gone, (), epoch=region.next_epoch())
    for desired in (changed, gone, created, untouched):
        region.settle(desired)
    assert region.uids(untouched) == before
    for desired in (changed, gone, created, untouched):
        region.remove(desired)


# --- Unreliable events ------------------------------------------------------------------------------------------------


def every_second(events: Iterable[Event]) -> Iterator[Event]:
    for number, event in enumerate(events):
        if number % 2:
            yield event


def none(events: Iterable[Event]) -> Iterator[Event]:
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


@pytest.mark.parametrize("change", [every_second, none, doubled, in_pairs_reversed], ids=lambda change: change.__name__)
def test_cluster_converges_despite_lost_duplicated_or_reordered_events(
    region: Region, change: Callable[[Iterable[Event]], Iterable[Event]]
) -> None:
    """Events are only hints. With a periodic resync, a full lifecycle reaches the same states."""
    desired = region.desired()
    with region.proxy.trouble(sift(change), lambda request: request.is_watch), following(region) as watcher:
        live(region, desired, watcher)
        region.settle(desired)
        region.place(desired).kubectl("delete", "service/gateway", "configmap/token-keys")
        live(region, desired, watcher)
        region.settle(desired)
        live(region, replace(desired, lifecycle=Lifecycle.SUSPENDED), watcher)
        assert "Pod/engine-0" not in region.uids(desired)
        live(region, desired, watcher)
        region.settle(desired)
        live(region, replace(desired, lifecycle=Lifecycle.DELETED), watcher)

    assert region.uid(desired) == ""


def live(region: Region, desired: DesiredCluster, watcher: Followed) -> None:
    """Reconcile until converged, after each event or after the resync interval."""
    for _ in range(LOOKS):
        action = plan(desired, region.backend.observe(desired))
        if action is None or isinstance(action, CloseCluster):
            return
        with suppress(Temporary):
            execute(action, region.backend, desired, epoch=region.next_epoch())
        with suppress(queue.Empty):
            watcher.told.get(timeout=RESYNC_SECONDS)
    raise AssertionError(f"the cluster did not converge: {action}")
