"""Measures a process's performance page: the error of its figures, the time of its answer, and the cost of its sums."""

from __future__ import annotations

import json
import math
import random
import statistics
import time
from contextlib import ExitStack, closing
from typing import TYPE_CHECKING

from flowplane_engine.core.engine import Engine
from flowplane_engine.storage.records import StoredBatch
from flowplane_engine.support.times import DAY, SECOND
from flowplane_engine.view.history.projection import Projection
from flowplane_engine.view.history.tables.database import open_database, transaction
from flowplane_engine.view.performance.tracker import ProcessSettings

from tools.bench.engine_inside.figures import Figure
from tools.bench.engine_inside.models import ORDER, model
from tools.bench.engine_inside.view.asking import ask
from tools.bench.engine_inside.view.large import open_view
from tools.bench.support.sizes import sized

if TYPE_CHECKING:
    from pathlib import Path

    from flowplane_engine.view.app import View

SIZES = sized((10_000, 1_000_000), tiny=(500, 1000))
ROUNDS = sized(7, tiny=1)
ORDERS_PER_SECOND = sized(200, tiny=10)
# The view stores about once a second, and adds to its sums this often.
_SUMMING_SECONDS = 10
_TARGET = "processes/order/performance"
_NOW = 1_800_000_000_000
_ADD_ORDER = "INSERT INTO instances SELECT ?, key, 'order', ?, ?, ?, NULL, NULL, 0 FROM definitions"
# A completed order spent a third of its time at each task. A running one is at the first.
_ADD_STEPS = """
INSERT INTO elements (key, instance, parent, step, state, started_at, waiting_since, ended_at)
SELECT key + s.id, key, key, s.id, state, started_at, started_at, started_at + (ended_at - started_at) / 3
FROM instances CROSS JOIN steps s WHERE key >= ? AND role = 'job' AND (ended_at OR element_id = ?)"""


def measure_performance(_: list[str], folder: Path) -> list[Figure]:
    """Return the three goals, and the same figures for a jam and a split. All times are CPU times."""
    return [*_measure_cost(folder), *_measure_answers(folder)]


def _open(stack: ExitStack, folder: Path) -> View:
    folder.mkdir()
    view = open_view(stack.enter_context(closing(open_database(folder / "view.db"))), folder, _NOW)
    view.follower.progress.spare_bytes = 2**40
    return view


def _deploy() -> Engine:
    engine = Engine()
    engine.set_time(_NOW)
    engine.deploy([("order.bpmn", model("order", ORDER))])
    return engine


def _measure_cost(folder: Path) -> list[Figure]:
    engine = _deploy()
    with ExitStack() as stack:
        views = {name: _open(stack, folder / name) for name in ("without", "sums", "split")}
        views["without"].database.executescript("DROP TRIGGER sum_start; DROP TRIGGER sum_end")
        views["split"].performance.entries.put(ProcessSettings("order", split_variable="customer.country"))
        projections = {name: Projection(view.database) for name, view in views.items()}
        seconds = dict.fromkeys(views, 0.0)
        for second in range(1, ROUNDS * _SUMMING_SECONDS + 1):
            batches = _run_second(engine, second)
            for name in random.sample(list(views), len(views)):
                started_at = time.process_time()
                projections[name].store_batches(batches, second)
                if second % _SUMMING_SECONDS == 0:
                    list(views[name].performance.catch_up())
                seconds[name] += time.process_time() - started_at
    without = seconds["without"]
    method = (
        f"against {1e6 * without / second / ORDERS_PER_SECOND:.0f} µs for storing an order without sums, "
        f"at {ORDERS_PER_SECOND} a second; reading the log is left out of both; {second} alternating rounds"
    )
    return [
        Figure("the view's CPU with sums", seconds["sums"] / without, 1.1, "x", method),
        Figure("the same with a split", seconds["split"] / without, None, "x", "by a member of a variable"),
    ]


def _run_second(engine: Engine, second: int) -> list[StoredBatch]:
    """Each task takes a second, so an order is stored in several transactions."""
    engine.set_time(_NOW + second * SECOND)
    for job_type in reversed(ORDER):
        for job in engine.activate_jobs(job_type, ORDERS_PER_SECOND, DAY):
            engine.complete_job(job.key)
    for number in range(ORDERS_PER_SECOND):
        variables = {"orderId": f"o-{second}-{number}", "amount": 99.5, "customer": {"country": f"c{number % 5}"}}
        engine.create_instance("order", json.dumps(variables).encode())
    engine.take_finished()
    return [StoredBatch(engine.state.now, engine.take_events())]


def _measure_answers(folder: Path) -> list[Figure]:
    errors = []
    with ExitStack() as stack:
        views = {size: _open(stack, folder / str(size)) for size in SIZES}
        for size, view in views.items():
            Projection(view.database).store_batches([StoredBatch(_NOW, _deploy().take_events())], 1)
            durations = _add_orders(view, range(size), is_jam=False)
            summary = ask(view, _TARGET).content["summary"]
            if summary["completed_count"] != len(durations):
                raise RuntimeError("The sums lack orders.")
            for name, share in (("median_ms", 0.5), ("p95_ms", 0.95)):
                errors.append(100 * abs(summary[name] / durations[math.ceil(share * len(durations)) - 1] - 1))
        usual = _compare(views, f"the performance of {SIZES[1]:,} instances, against {SIZES[0]:,}", 2)
        for size, view in views.items():
            _add_orders(view, range(size, size + size // 10), is_jam=True)
        jam = _compare(views, "the same in a jam", 2)
    method = "the worst of median and 95th percentile at both sizes; log-normal durations"
    return [Figure("error of percentiles", max(errors), 2, "%", method), usual, jam]


def _add_orders(view: View, numbers: range, *, is_jam: bool) -> list[int]:
    """Write the rows of a week's orders, have the view sum them up, and return the sorted durations."""
    chance = random.Random(len(numbers))
    rows: list[tuple[int, str, int, int | None]] = []
    for index, number in enumerate(numbers):
        start = _NOW - 7 * DAY + 7 * DAY * index // len(numbers)
        end = start + int(chance.lognormvariate(math.log(300 * SECOND), 1))
        if is_jam or end > _NOW:
            rows.append((10 * number, "active", start, None))
        else:
            rows.append((10 * number, "completed", start, end))
    with transaction(view.database):
        view.database.executemany(_ADD_ORDER, rows)
        view.database.execute(_ADD_STEPS, (rows[0][0], ORDER[0]))
    list(view.performance.catch_up())
    return sorted(end - start for *_, start, end in rows if end)


def _compare(views: dict[int, View], what: str, goal: float | None) -> Figure:
    times: dict[int, list[float]] = {size: [] for size in views}
    for _ in range(ROUNDS):
        for size, view in views.items():
            answer = ask(view, _TARGET)
            running = answer.content["summary"]["running_count"]
            times[size].append(answer.cpu_ms)
    small, large = map(statistics.median, times.values())
    method = f"the view's answer: {large:.1f} ms with {running:,} running, against {small:.1f} ms; median of {ROUNDS}"
    return Figure(what, large / small, goal, "x", method)
