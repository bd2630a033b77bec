"""One instance tree cannot evict the history of others."""

from types import SimpleNamespace

import pytest
from flowplane_engine.protocol.messages import ViewSettings
from flowplane_engine.view.disk_use import keep_within_limit
from flowplane_engine.view.feeds.rows.journal import RowJournal
from flowplane_engine.view.feeds.transitions.journal import TransitionJournal
from flowplane_engine.view.history.tables.database import measure_bytes
from tests.core.growth import PAY, each
from tests.languages.bpmn import build as b
from tests.view.scenario import ViewScenario

pytestmark = pytest.mark.product
MAX_BYTES = 2**20
OTHER = b.process(b.start(), PAY, process_id="other")
# Equal values are stored once, so each call gets its own.
CALLS = b.call("call", "other", inputs={"text": "=text + string(loopCounter)"}, loop=each())
BUSY = b.task("busy", inputs={"copy": "=text"}, loop=each(sequential=True))


def run(*path, items=6000, text=200, journal=None, is_upgraded=False):
    """Return a view with 50 finished instances and a large one, and its key."""
    scenario = ViewScenario(OTHER, b.process(b.start(), *path), settings=ViewSettings("no/folder", MAX_BYTES))
    if journal:
        journal(scenario.database).serve([SimpleNamespace(id="ex", since=0, includes_variables=True, is_paused=False)])
        scenario.database.execute(f"UPDATE {journal.positions} SET source = 4")
    finished = [scenario.start(process_id="other") for _ in range(50)]
    for _ in finished:
        scenario.complete("pay")
    key = scenario.start({"items": [0] * items, "text": "x" * text})
    for _ in range(20):
        scenario.wait(1)
    assert measure_bytes(scenario.database)[0] > MAX_BYTES
    if is_upgraded:
        scenario.database.executescript("DELETE FROM tree_sizes; UPDATE elements SET is_final = NULL")
    free_space(scenario)
    return scenario, key


def free_space(scenario):
    scenario.view.follower.progress.now = scenario.now
    list(keep_within_limit(scenario.view))
    assert scenario.ask("instances", process="other", state="completed")["total"] == 50


def test_a_long_timeline_loses_its_middle_but_nothing_that_a_compensation_needs():
    undo = [b.boundary("on", "book", b.compensation(), undo="undo")], [b.service_task("undo", undoes=True)]
    before = b.task("before", loop=b.loop("=for i in 1..300 return i"))
    scenario, key = run(before, b.task("book"), BUSY, PAY, b.throw("back", b.compensation()), *undo)

    # Every table and index takes a page even without rows, which adds up to a quarter of this small disk.
    assert measure_bytes(scenario.database)[0] - measure_bytes(ViewScenario(OTHER).database)[0] < 0.8 * MAX_BYTES
    scenario.complete("pay")
    instance = scenario.ask(f"instances/{key}")
    assert instance["is_partial"] is True
    assert instance["timeline"]["items"][0]["element_id"] == "start"
    assert "undo" in [token["element_id"] for token in instance["tokens"]]


def test_a_large_tree_stays_whole_while_it_runs_and_goes_first_afterwards():
    scenario, key = run(CALLS, items=50, text=60_000)
    assert scenario.ask("instances", root=key)["total"] == 51

    scenario.do(scenario.engine.cancel_instance, key)
    free_space(scenario)

    assert scenario.keys(root=key) == [key]
    assert measure_bytes(scenario.database)[0] < MAX_BYTES


@pytest.mark.parametrize("rest", [[], [PAY]], ids=["ended", "running"])
def test_a_large_instance_from_an_earlier_release_evicts_nothing(rest):
    scenario, key = run(BUSY, *rest, is_upgraded=True)
    assert scenario.ask(f"instances/{key}")["is_partial"] == (not rest)


@pytest.mark.parametrize("journal", [RowJournal, TransitionJournal])
def test_an_export_that_has_not_sent_the_omitted_steps_counts_the_loss(journal):
    scenario, _ = run(BUSY, PAY, items=2500, text=600, journal=journal)
    assert journal(scenario.database).count_lost("ex") == 1


def test_many_cancelled_runs_of_a_faulty_model_evict_nothing():
    faulty = b.process(b.start(), CALLS)
    scenario = ViewScenario(OTHER, faulty, settings=ViewSettings("no/folder", 10 * MAX_BYTES))
    for _ in range(50):
        scenario.start(process_id="other")
        scenario.complete("pay")
    keys = [scenario.start({"items": [0] * 15, "text": "x" * 50_000}) for _ in range(15)]
    for key in keys:
        scenario.do(scenario.engine.cancel_instance, key)
    assert measure_bytes(scenario.database)[0] > 10 * MAX_BYTES

    free_space(scenario)

    assert [len(scenario.keys(root=key)) for key in (keys[0], keys[-1])] == [1, 16]
