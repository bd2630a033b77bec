"""A node that is short of CPU may be silent for longer, but not for ever."""

from itertools import accumulate, count
from types import SimpleNamespace

import pytest
from flowplane_engine.node.cluster import starvation
from flowplane_engine.node.cluster.heartbeats import TICK_SECONDS, Heartbeat, Peers


@pytest.mark.parametrize(("waits", "seconds"), [([1], 1.5), ([30], 6.5), ([1000], 6.5), ([30] + [0] * 40, 1.5)])
def test_the_others_wait_for_a_node_as_long_as_its_share_of_cpu_explains(monkeypatch, waits, seconds):
    monkeypatch.setattr(starvation, "time", SimpleNamespace(thread_time=count().__next__))
    monkeypatch.setattr(starvation, "read_cpu_wait_seconds", accumulate([0, *waits]).__next__)
    meter = starvation.Starvation()
    for _ in waits:
        meter.measure()
    peers = Peers()

    peers.hear(Heartbeat(1, "token", {}, extra_ticks=meter.extra_ticks))

    assert next(tick for tick in count(1) if peers.tick()) * TICK_SECONDS == seconds
