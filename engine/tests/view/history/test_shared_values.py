"""Nobody notices that equal values are stored once. The oracle is an engine of data format 6, which copies them."""

import json
from random import Random
from types import SimpleNamespace

import pytest
from flowplane_engine.core.limits.host import StaticHost
from flowplane_engine.core.limits.memory_limits import MemoryLimits
from flowplane_engine.core.records.events import VariablesCopied
from flowplane_engine.storage.records import StoredBatch
from flowplane_engine.view.actions.erasure.removal import remove_instances
from flowplane_engine.view.feeds.rows.journal import RowJournal
from flowplane_engine.view.feeds.transitions.journal import TransitionJournal
from flowplane_engine.view.history import retention
from flowplane_engine.view.history.tables.database import measure_bytes
from flowplane_engine.view.queries.business_keys import OWN_VALUE
from tests.languages.bpmn import build as b
from tests.view.scenario import ViewScenario

CUSTOMER = {"notes": "ü" * 3000, "id": "c-17"}
LETTER = "Dear Ada, " * 40
LARGE = list(range(15_000))
FILE = {"camunda.document.type": "camunda", "documentId": "scan", "metadata": {"fileName": "f" * 300}}
VALUES = (CUSTOMER, LETTER, LARGE, [*LARGE[:-1], 99_999], FILE, "ä" * 100, "ä", 7)
GIVEN = {"customer": CUSTOMER, "letter": LETTER, "large": LARGE, "file": FILE, "short": "ä"}
CALLED = b.process(
    b.start(),
    b.service_task("a", "work", outputs={"answer": "=letter"}),
    b.service_task("b", "work"),
    process_id="called",
)


def read(database, table):
    return database.execute(f"SELECT * FROM {table}").fetchall()


def begin(common_format=7, items=3, sequential=False):
    each = b.loop(f"=for i in 1..{items} return i", "item", "answers", "=answer", sequential=sequential)
    caller = b.process(b.start(), b.call("call", "called", loop=each), b.service_task("last"))
    scenario = ViewScenario(CALLED)
    scenario.engine.take_over(MemoryLimits(), StaticHost(common_format=common_format))
    scenario.do(scenario.engine.deploy, [("model.bpmn", caller)])
    return scenario


def play(seed, common_format):
    """Run with exports, with large transactions, or with a gap that a snapshot fills."""
    random = Random(seed)
    scenario = begin(common_format, sequential=seed % 2)
    journals = (RowJournal, TransitionJournal) if seed % 3 == 0 else ()
    for journal in journals:
        journal(scenario.database).serve([SimpleNamespace(id="ex", since=0, includes_variables=True, is_paused=False)])
    stored = len(scenario.log)
    scenario.is_following = seed % 3 != 1
    scenario.start(GIVEN)
    for number in range(6):
        scenario.wait(1)
        if seed % 3 == 2 and number == 2:
            scenario.continue_from_snapshot()
        (job,) = scenario.take("work")
        changes = {name: random.choice(VALUES) for name in random.sample(list(GIVEN), 2)}
        echo = {name: it for name, it in scenario.job_variables(job).items() if name in GIVEN}
        scenario.do(scenario.engine.complete_job, job.key, json.dumps(echo | changes).encode())
    if not scenario.is_following:
        scenario.projection.store_batches([StoredBatch(scenario.now, scenario.log[stored:])], scenario.position)
    for journal in journals:
        # SQLite takes this time from the machine's clock.
        scenario.database.execute(f"UPDATE {journal.entries} SET noted_at = 0")
    return scenario, [read(scenario.database, journal.entries) for journal in journals]


def ask_everything(scenario):
    answers = [
        scenario.read("POST /variables/search", query="truncateValues=false"),
        scenario.read("POST /variables/search", sort=[{"field": "value"}]),
        *(scenario.find("variables", value=json.dumps(value)) for value in (CUSTOMER, LETTER)),
        *(scenario.keys(variable=it) for it in ("customer.id=c-17", f'letter~"{LETTER[:58]}"')),
        read(scenario.database, "attachment_references"),
    ]
    for (key,) in scenario.database.execute("SELECT key FROM instances").fetchall():
        answers += [scenario.ask(f"instances/{key}{part}") for part in ("", "/first-variables")]
        answers += [scenario.ask(f"instances/{key}/step", number=number) for number in (1, 2, 3)]
        answers += scenario.database.execute(OWN_VALUE, (key, "customer"))
    return answers


@pytest.mark.parametrize("seed", range(6))
def test_searches_earlier_values_and_exports_are_those_of_plain_copies(seed):
    plain, plain_exports = play(seed, common_format=6)

    shared, exports = play(seed, common_format=7)

    assert VariablesCopied in map(type, shared.log)
    assert VariablesCopied not in map(type, plain.log)
    assert exports == plain_exports
    for answer, expected in zip(ask_everything(shared), ask_everything(plain), strict=True):
        assert answer == expected


@pytest.mark.parametrize("seed", range(3))
def test_no_part_outlasts_the_retention(seed):
    scenario, _ = play(seed, common_format=7)
    scenario.is_following = True
    scenario.complete("last")

    list(retention.delete_old(scenario.database, scenario.now + 2 * retention.TROUBLED_MS))

    assert read(scenario.database, "value_parts") == read(scenario.database, "part_uses") == []


def test_an_erasure_removes_its_own_values_and_leaves_those_that_another_instance_has_too():
    scenario = begin()
    erased = scenario.start({"letter": LETTER, "secret": "hidden " * 100})
    scenario.start({"letter": LETTER})
    scenario.do(scenario.engine.cancel_instance, erased)

    remove_instances(scenario.database, None, scenario.keys(state="canceled"))

    assert "hidden" not in "".join(scenario.database.iterdump())
    assert [it["value"] for it in scenario.find("variables", name="letter")] == [json.dumps(LETTER)] * 4


def test_fifty_calls_store_a_value_about_once():
    scenario = begin(items=50)
    before, _ = measure_bytes(scenario.database)

    scenario.start({"large": LARGE})

    assert measure_bytes(scenario.database)[0] - before < 5 * len(json.dumps(LARGE))


def test_the_calls_of_a_sequence_share_the_start_of_its_growing_collection():
    scenario = begin(items=40, sequential=True)
    scenario.start()
    answers = [f"{number:05}" * 1000 for number in range(39)]

    for answer in answers:
        scenario.complete("work", {"letter": answer})
        scenario.complete("work")

    found = scenario.read("POST /variables/search", query="truncateValues=false", filter={"name": "answers"})
    assert json.loads(found["items"][-1]["value"]) == [*answers, None]
    assert sum(len(text) for _, text in read(scenario.database, "value_parts")) < 4 * len("".join(answers))


def test_the_copy_of_a_value_that_was_cut_for_space_is_marked_as_cut():
    scenario = begin(sequential=True)
    scenario.start({"large": LARGE})
    list(retention.delete_large_values(scenario.database, 0, scenario.losses))

    scenario.work("work", "work")

    found = scenario.read("POST /variables/search", query="truncateValues=false", filter={"name": "large"})
    assert [it["isTruncated"] for it in found["items"]] == [True] * 3
    assert sum(scenario.count_losses().values()) == 3


def test_setting_a_value_that_was_cut_again_makes_it_whole():
    scenario = begin(items=1)
    key = scenario.start({"large": LARGE})
    list(retention.delete_large_values(scenario.database, 0, scenario.losses))

    scenario.set(key, large=LARGE)

    found = scenario.read("POST /variables/search", query="truncateValues=false", filter={"name": "large"})
    assert json.loads(found["items"][0]["value"]) == LARGE
