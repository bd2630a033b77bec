"""Times questions to a file with a million orders, which are copies of a thousand that the engine has run."""

from __future__ import annotations

import json
import statistics
from contextlib import closing
from typing import TYPE_CHECKING

from flowplane_engine.core.engine import Engine
from flowplane_engine.protocol.messages import LogRange, Progress, ViewSettings
from flowplane_engine.storage.records import StoredBatch
from flowplane_engine.support.times import HOUR, SECOND
from flowplane_engine.view.app import View
from flowplane_engine.view.history.projection import Projection
from flowplane_engine.view.history.tables.database import measure_bytes, open_database, transaction

from tools.bench.engine_inside.figures import Figure
from tools.bench.engine_inside.models import ORDER, model
from tools.bench.engine_inside.view.asking import ask
from tools.bench.support.sizes import sized

if TYPE_CHECKING:
    import sqlite3
    from pathlib import Path

    from flowplane_engine.protocol.messages import Command, Response

SAMPLE = 1000
COPIES = sized(1000, tiny=2)
OPEN_SHARE = 10
REPEATS = sized(5, tiny=1)
_START = 1_800_000_000_000
_KEYS_OF_A_COPY = 100_000
_KEY_COLUMNS = {"key", "instance", "parent", "scope", "owner"}
_TIME_COLUMNS = {"started_at", "ended_at", "waiting_since", "since", "raised_at"}
_LISTS = (
    "instances",
    "instances?process=order&state=active",
    "instances?state=completed&cursor={middle}",
    "instances?state=incident",
    "instances?element=stock",
    f"instances?variable=orderId=o-{COPIES // 2}-500",
    "instances?variable=amount=99.5",
    "incidents",
    "jobs?type=notify",
)


def measure_questions(_: list[str], folder: Path) -> list[Figure]:
    """Time list pages and the search for stalls, as the view's process runs them."""
    with closing(open_database(folder / "view.db")) as database:
        now = _run_sample(database) + 10 * HOUR
        _copy_sample(database)
        view = open_view(database, folder, now)
        stalls_ms, stuck_ms = _time(view, "stalls"), _time(view, "instances?state=stuck")
        stuck = ask(view, "stalls").content["stuck_count"]
        pages = {path: _time(view, path.format(middle=f"{_START + SAMPLE * SECOND // 2}_0")) for path in _LISTS}
        megabytes = measure_bytes(database)[0] / 1e6
    slowest = max(pages, key=lambda path: pages[path])
    method = (
        f"the slowest of {len(pages)} lists, `{slowest}`; the others {min(pages.values()):.0f} to "
        f"{sorted(pages.values())[-2]:.0f} ms; median of {REPEATS}; a file of {megabytes:,.0f} MB"
    )
    both = f"{stuck:,} are stuck; the stalls take {stalls_ms:.0f} ms, and a page of their instances {stuck_ms:.0f} ms"
    return [
        Figure(f"list page at {SAMPLE * COPIES:,} instances", pages[slowest], 50, "ms", method),
        Figure(
            f"all that is stuck at {SAMPLE * COPIES // OPEN_SHARE:,} open", max(stalls_ms, stuck_ms), 500, "ms", both
        ),
    ]


def open_view(database: sqlite3.Connection, folder: Path, now: int) -> View:
    """Return a view of a file, without an engine."""
    progress = Progress(now, is_current=True, logs={1: LogRange(1, 0, "")}, access=None, spare_bytes=0)
    return View(database, progress, ViewSettings(str(folder)), _send_nothing)


def _run_sample(database: sqlite3.Connection) -> int:
    """Run orders, and leave a tenth of them open at each of their tasks: with a ready job or an incident."""
    engine, batches = Engine(), []
    engine.deploy([("order.bpmn", model("order", ORDER))])
    for number in range(SAMPLE):
        engine.set_time(_START + number * SECOND)
        variables = {"orderId": f"o-{number}", "amount": 99.5, "customer": {"name": "Ada", "country": "SE"}}
        instance = engine.create_instance("order", json.dumps(variables).encode())
        is_open = number % OPEN_SHARE == 0
        for _ in range(number % len(ORDER) if is_open else len(ORDER)):
            engine.complete_job(instance.children[0].waits[0].key)
        if is_open and number % (2 * OPEN_SHARE) == 0:
            engine.throw_error(instance.children[0].waits[0].key, "declined")
        batches.append(StoredBatch(engine.state.now, engine.take_events()))
    Projection(database).store_batches(batches, len(batches))
    return engine.state.now


def _copy_sample(database: sqlite3.Connection) -> None:
    cache = database.execute("PRAGMA cache_size").fetchone()[0]
    database.execute("PRAGMA cache_size = -1000000")
    for table in ("instances", "elements", "variables", "waits", "incidents"):
        columns = [column[1] for column in database.execute(f"PRAGMA table_info({table})")]
        with transaction(database):
            database.execute(f"CREATE TEMP TABLE sample AS SELECT * FROM {table}")
            copy = f"INSERT INTO {table} SELECT {', '.join(map(_shift, columns))} FROM sample"
            database.executemany(copy, [(number,) for number in range(1, COPIES)])
            database.execute("DROP TABLE sample")
    database.executescript(f"PRAGMA wal_checkpoint(TRUNCATE); PRAGMA cache_size = {cache};")


def _shift(column: str) -> str:
    if column in _KEY_COLUMNS:
        return f"{column} + ?1 * {_KEYS_OF_A_COPY}"
    if column == "value":
        return "replace(value, '\"o-', '\"o-' || ?1 || '-')"
    return f"{column} + ?1" if column in _TIME_COLUMNS else column


def _time(view: View, target: str) -> float:
    milliseconds = []
    for _ in range(REPEATS):
        # Time passes, so that no result is used again.
        view.follower.progress.now += 100 * SECOND
        view.follower.as_of = view.follower.progress.now
        answer = ask(view, target)
        milliseconds.append(answer.wall_ms)
        if not answer.content["items"]:
            raise RuntimeError(f"{target} has found nothing.")
    return statistics.median(milliseconds)


async def _send_nothing(_: Command) -> Response:
    raise RuntimeError("There is no engine.")
