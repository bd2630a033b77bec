"""A node frees reference cycles although the number of its objects does not grow."""

import asyncio
import os
import signal
from functools import partial
from types import SimpleNamespace

import pytest
from flowplane_engine.node.partitions import garbage
from tests.node.process import NodeProcess

# The cycle outlives a collection, as a connection does, and is then dropped.
WITH_GARBAGE = """
import gc, signal, sys, weakref
from flowplane_engine.__main__ import main
from flowplane_engine.node.partitions import garbage

class Cycle:
    pass

def drop_cycle(*_):
    cycle = Cycle()
    cycle.itself = cycle
    weakref.finalize(cycle, print, "the cycle is freed", file=sys.stderr, flush=True)
    gc.collect()

garbage.INTERVAL_SECONDS = 0.1
garbage._MAX_SHARE = 1
signal.signal(signal.SIGUSR1, drop_cycle)
main()
"""


def test_an_idle_node_frees_an_old_cycle(tmp_path):
    with NodeProcess(tmp_path, program=("-c", WITH_GARBAGE)) as node:
        os.kill(node.process.pid, signal.SIGUSR1)

        node.wait_until(lambda: "the cycle is freed" in node.errors)


def test_a_node_with_very_many_objects_collects_only_young_garbage(monkeypatch):
    generations = []

    def collect(generation=2):
        generations.append(generation)
        raise asyncio.CancelledError

    monkeypatch.setattr(garbage, "INTERVAL_SECONDS", 0)
    monkeypatch.setattr(garbage, "gc", SimpleNamespace(isenabled=lambda: True, collect=collect))
    for objects in (2_000_000, 2_000_001):
        monkeypatch.setattr(garbage, "sys", SimpleNamespace(getallocatedblocks=partial(int, objects)))
        with pytest.raises(asyncio.CancelledError):
            asyncio.run(garbage.collect_regularly())

    assert generations == [2, 1]
