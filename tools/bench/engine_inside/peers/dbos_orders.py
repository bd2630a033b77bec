"""Runs orders on DBOS: reads a round's seconds from each line of input, and prints how many orders completed."""

from __future__ import annotations

import json
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from dbos import DBOS

from tools.bench.engine_inside.models import ORDER, VARIABLES


@DBOS.step()
def step(_name: str, _variables: Any) -> dict[str, bool]:
    """Do nothing, as the workers of the other engines."""
    return {"done": True}


@DBOS.workflow()
def order(variables: Any) -> list[Any]:
    """Run in the caller's thread, without a queue, which is the cheapest way."""
    return [step(name, variables) for name in ORDER]


def _call_until(end: float) -> int:
    count, variables = 0, json.loads(VARIABLES)
    while time.perf_counter() < end:
        order(variables)
        count += 1
    return count


def main(address: str, callers: int) -> None:
    """Use the PostgreSQL server at this address, whose password is in PGPASSWORD."""
    url = f"postgresql://postgres@{address}/postgres"
    DBOS(config={"name": "peer", "system_database_url": url, "enable_otlp": False, "log_level": "ERROR"})
    DBOS.launch()
    with ThreadPoolExecutor(callers) as pool:
        for seconds in sys.stdin:
            print(sum(pool.map(_call_until, [time.perf_counter() + float(seconds)] * callers)), flush=True)
    DBOS.destroy()


if __name__ == "__main__":
    main(sys.argv[1], int(sys.argv[2]))
