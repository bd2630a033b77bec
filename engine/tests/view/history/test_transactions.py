"""The size of the view's transactions changes neither its rows nor what exports and monitors hear of them."""

from random import Random
from types import SimpleNamespace

import pytest
from flowplane_engine.core.flow.tracing import Tracer
from flowplane_engine.storage.records import StoredBatch
from flowplane_engine.view.feeds.rows.journal import RowJournal
from flowplane_engine.view.feeds.transitions.journal import TransitionJournal
from flowplane_engine.view.history.projection import Projection
from flowplane_engine.view.history.tables.database import HISTORY_TABLES, open_database
from flowplane_engine.view.monitors.changes import Changes
from tests.core.disturbances import disturb
from tests.core.random_models import ALL_RULES, CALLED, VARIABLES, RandomModel
from tests.core.scenario import Scenario
from tests.seeds import sample


def record(seed):
    random, batches = Random(seed), []
    model = RandomModel(random, ALL_RULES).draw(random.randint(1, 3))
    scenario = Scenario(CALLED, model, checks_each_command=False)
    for number in range(50):
        scenario.engine.set_tracer(Tracer("cluster", 0, 0.5))
        scenario.engine.state.now += random.randrange(3)
        if number % 15 == 0:
            scenario.start(VARIABLES)
        elif waits := list(scenario.engine.state.waits.values()):
            disturb(scenario, random, random.choice(waits))
        batches.append(StoredBatch(scenario.engine.state.now, scenario.log))
        scenario.log = []
    return batches


def read(database, table):
    """The machine's time differs between runs, and so do the last digits of a sum."""
    names = [name for _, name, *_ in database.execute(f"PRAGMA table_info({table})") if name != "noted_at"]
    return database.execute(
        f"SELECT {', '.join(names).replace('log_sum', 'round(log_sum, 6)')} FROM {table}"
    ).fetchall()


def project(batches, size, journals=()):
    database, notes = open_database(":memory:"), set()
    for journal in journals:
        journal(database).serve([SimpleNamespace(id="ex", since=0, includes_variables=True, is_paused=False)])
    Changes(database).report_to([SimpleNamespace(note=lambda *note: notes.add(note))])
    projection = Projection(database)
    for start in range(0, len(batches), size):
        projection.store_batches(batches[start : start + size], min(start + size, len(batches)))
    tables = {table: read(database, table) for table in HISTORY_TABLES}
    return tables, notes, [read(database, journal.entries) for journal in journals]


# Seed 7 migrates an element whose task has ended, and in seed 9 a listener's job fails.
@pytest.mark.parametrize("seed", sample(range(12), in_ci=[0, 7, 9]))
def test_large_transactions_store_the_same_as_a_write_for_each_event(seed):
    batches, journals = record(seed), (RowJournal, TransitionJournal)
    tables, notes, entries = project(batches, 1, journals)

    assert all(entries)
    assert project(batches, len(batches), journals) == (tables, notes, entries)
    for size in (1, 7, len(batches)):
        assert project(batches, size) == (tables, notes, [])
