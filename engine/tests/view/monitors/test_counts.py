"""The kept counts are those of the steps that remain, however they came and went."""

import math
import sqlite3
from collections import Counter, defaultdict
from itertools import groupby, pairwise

import pytest
from flowplane_engine.support.times import HOUR
from flowplane_engine.view.monitors.cases import Cases, Step, StepId
from flowplane_engine.view.monitors.names import EVENT, Activity, Names
from flowplane_engine.view.monitors.tables import create_tables, split_numbers
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

pytestmark = pytest.mark.product

MONITOR = 1
# Few values, so that times are often equal.
TIMES = st.sampled_from([0, 1, 2, 1000, 1100, HOUR, 5 * HOUR + 7])
STEPS = st.lists(
    st.tuples(st.sampled_from("xyz"), TIMES, st.integers(-2, 2), st.sampled_from("abc"), st.sampled_from("ABC")),
    min_size=1,
    max_size=20,
)


def sum_up(rows):
    sums = {}
    for key, *values in rows:
        sums[key] = tuple(map(sum, zip(sums.get(key, [0] * len(values)), values, strict=True)))
    return sums


def count_from_scratch(steps):
    rows = defaultdict(list)
    for key, group in groupby(sorted(steps), lambda step: step.key):
        case = list(group)
        path, visits = tuple(it.activity.id for it in case), [name for name, _ in groupby(it.system for it in case)]
        returns = Counter((a, b) for a, b, c in zip(visits, visits[1:], visits[2:], strict=False) if a == c)
        rows["cases"].append(((key, path, path[-1]), len(case), returns.total(), case[0].time, case[-1].time))
        rows["variants"].append((path, 1, case[-1].time - case[0].time))
        rows["places"] += [((it.activity.id, it.system), 1) for it in case]
        rows["returns"] += [(pair, count, 1) for pair, count in returns.items()]
        rows["edges"].append(((None, path[0], 0), 1, 0))
        for source, target in pairwise(case):
            wait = target.time - source.time
            bucket = int(4 * math.log2(wait + 1))
            rows["edges"].append(((source.activity.id, target.activity.id, bucket), 1, wait))
            rows["pace"].append(((source.activity.id, target.time // HOUR, bucket), 1, wait, target.time % HOUR))
    return {table: sum_up(it) for table, it in rows.items() if it}


def read_counts(database):
    names = Names(database, MONITOR)
    name, system = {0: None} | {number: it.id for number, it in names.activities.items()}, names.systems

    def path(text):
        return tuple(name[it] for it in split_numbers(text))

    def read(table, columns="*"):
        return database.execute(f"SELECT {columns} FROM monitor_{table}")

    cases = read("cases", "key, activities, last_activity, step_count, return_count, first_at, last_at")
    rows = {
        "cases": [((key, path(text), name[last]), *rest) for key, text, last, *rest in cases],
        "variants": [(path(text), *rest) for _, _, text, *rest in read("variants")],
        "places": [((name[a], system[b]), count) for _, a, b, count in read("places")],
        "returns": [((system[a], system[b]), *rest) for _, a, b, *rest in read("returns")],
        "edges": [((name[a], name[b], bucket), *rest) for _, a, b, bucket, *rest in read("edges")],
        "pace": [((name[a], hour, bucket), *rest) for a, hour, bucket, *rest in read("pace")],
    }
    return {table: sum_up(it) for table, it in rows.items() if it}


def locate(database, step):
    (number,) = database.execute("SELECT number FROM monitor_cases WHERE key = ?", (step.key,)).fetchone()
    return StepId(number, step.time, step.rank, step.origin)


@settings(max_examples=100, deadline=None, suppress_health_check=[HealthCheck.too_slow])
@given(STEPS, st.data())
def test_the_counts_equal_a_count_from_scratch(drawn, data):
    pool = [
        Step(key, time, rank, origin, Activity(activity, activity, EVENT), system, 0)
        for origin, (key, time, rank, activity, system) in enumerate(drawn)
    ]
    database = sqlite3.connect(":memory:", isolation_level=None)
    database.execute("ATTACH ':memory:' AS notes")
    create_tables(database)
    cases, present, changed_at = Cases(database, MONITOR), set(), {}
    for now in range(1, data.draw(st.integers(2, 8))):
        added = data.draw(st.lists(st.sampled_from(pool), max_size=15))
        removed = present & data.draw(st.sets(st.sampled_from(pool), max_size=3))
        cases.change([it._replace(known_at=now) for it in added], [locate(database, it) for it in removed])
        present = (present - removed) | set(added)
        changed_at |= {it.key: now for it in added}
        assert read_counts(database) == count_from_scratch(present)

        before = data.draw(st.integers(0, now + 1))
        cases.delete_some(before)
        present = {it for it in present if changed_at[it.key] >= before}
        assert read_counts(database) == count_from_scratch(present)
    database.close()
