"""A cluster without work checks less often, and still replaces a leader that it loses."""

import asyncio
from types import SimpleNamespace

import msgspec
import pytest
from flowplane_engine.node.cluster import heartbeats, log_watch
from flowplane_engine.node.cluster.heartbeats import Heartbeat, Peers, decode_heartbeat
from flowplane_engine.storage.log.errors import LogUnavailable
from flowplane_engine.support import idling
from tests.node.cluster.nodes import Cluster


@pytest.fixture
def clock(monkeypatch):
    clock = SimpleNamespace(now=100.0, monotonic=lambda: clock.now)
    monkeypatch.setattr(idling, "monotonic", clock.monotonic)
    monkeypatch.setattr(heartbeats, "monotonic", clock.monotonic)
    monkeypatch.setattr(log_watch, "time", clock)
    return clock


def test_idling_begins_ten_seconds_after_the_last_work_and_work_ends_its_pauses(clock):
    async def play():
        state = idling.Idling()
        clock.now += 9
        state.begin()
        assert not state.is_on
        clock.now += 1
        state.begin()
        pause = asyncio.create_task(state.pause(0, idle_ticks=10_000))
        await asyncio.wait([pause], timeout=0.01)
        assert not pause.done()

        state.note_work()

        await pause
        state.begin()
        assert not state.is_on

    asyncio.run(play())


def test_a_node_of_an_earlier_release_keeps_the_others_from_idling():
    peers = Peers()
    peers.hear(Heartbeat(1, "a", {}, may_idle=True))
    assert peers.may_idle
    peers.hear(decode_heartbeat(msgspec.msgpack.encode({"node_id": 2, "token": "b", "replicas": {}})))
    assert not peers.may_idle


@pytest.mark.parametrize(("seconds", "expected"), [(1, (False, False)), (3, (True, False)), (5, (True, True))])
def test_an_idle_node_knows_how_old_its_news_are(clock, seconds, expected):
    peers = Peers()
    peers.hear(Heartbeat(1, "a", {}, may_idle=True))
    clock.now += seconds
    assert (peers.are_all_silent, peers.has_overdue) == expected


def test_the_time_without_checks_does_not_make_an_election_look_like_an_outage(clock):
    async def reaches_last_record():
        if clock.now > 100:
            raise LogUnavailable("no leader")
        return True

    watch = log_watch.LogWatch(SimpleNamespace(reaches_last_record=reaches_last_record, end=1))
    for seconds, is_unavailable in ((0, False), (15, False), (9, False), (4, True)):
        clock.now += seconds
        asyncio.run(watch.check(may_create=False))
        assert watch.is_unavailable == is_unavailable


@pytest.mark.faults
def test_an_idle_cluster_wakes_for_a_command_and_replaces_a_frozen_leader_without_one(tmp_path):
    def wait_for_all(*, is_idle):
        cluster.wait_until(lambda: {node.status()["is_idle"] for node in cluster.running.values()} == {is_idle})

    with Cluster(tmp_path, partitions=1) as cluster:
        cluster.deploy()
        wait_for_all(is_idle=True)
        first = cluster.create()
        wait_for_all(is_idle=False)
        wait_for_all(is_idle=True)

        leader = cluster.wait_until_healthy()[1]
        with cluster.paused(leader):
            cluster.wait_until(lambda: cluster.leaders()[1] not in (leader, None))
            second = cluster.create()

        assert cluster.wait_for_jobs("pay", [first, second])
        wait_for_all(is_idle=True)
