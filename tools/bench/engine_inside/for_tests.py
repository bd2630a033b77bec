"""How long a customer's tests wait for `flowplane-engine --test`."""

from __future__ import annotations

import time
from contextlib import closing
from statistics import median
from typing import TYPE_CHECKING

from flowplane_engine.pytest_plugin.driver import EngineDriver
from flowplane_engine.pytest_plugin.process import running_engine

from tools.bench.engine_inside.figures import Figure
from tools.bench.support.sizes import sized

if TYPE_CHECKING:
    from argparse import Namespace

    from tools.bench.engine_inside.running_node import RunningNode

_STARTS = sized(5, tiny=1)


def measure_test_engine(node: RunningNode, _: Namespace) -> list[Figure]:
    """Time the start and the purge."""
    starts, purges = [], []
    for _round in range(_STARTS):
        started_at = time.perf_counter()
        with running_engine(node.program) as url, closing(EngineDriver(url)) as engine:
            engine.request("GET", "/view/v1/instances")
            ready_at = time.perf_counter()
            engine.purge()
            engine.request("GET", "/view/v1/instances")
            starts.append(ready_at - started_at)
            purges.append(time.perf_counter() - ready_at)
    method = f"until a search is answered, without TLS or tokens; median of {_STARTS}"
    return [
        Figure("test engine, start", median(starts), 1, "s", method),
        Figure("test engine, purge", median(purges), None, "s", method),
    ]
