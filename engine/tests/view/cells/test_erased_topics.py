"""No cell keeps the hash of an erased instance's correlation key, wherever the key's messages belong."""

import asyncio

import pytest
from flowplane_engine.core.limits.cell_facts import CellFacts
from flowplane_engine.core.limits.memory_limits import MemoryLimits
from flowplane_engine.view.actions.erasure import cleanings, deletions
from flowplane_engine.view.history.retention import delete_instances
from tests.core.partitions import key_at
from tests.languages.bpmn.build import call, catch, end, message, process, start
from tests.view.cells.scenario import CellScenario, apply_erasures

ERASED, KEPT = key_at(3, 4), key_at(3, 4, skip=1)


@pytest.fixture
def shop(tmp_path):
    waiting = process(start(), catch("wait", message("paid", "=order")), end(), process_id="waiting")
    return CellScenario(tmp_path, waiting, process(start(), call("call", "waiting"), end()))


def open_other_cells(shop):
    for engine in shop.leaders.values():
        engine.take_over(MemoryLimits(), cells=CellFacts(has_other_cells=True))


def wait_and_cancel(shop, order, process_id="waiting"):
    key = shop.start(2, {"order": order}, process_id)
    shop.settle()
    shop.do(2, "cancel_instance", key)
    shop.settle()
    return key


def list_message_states(shop, views, cell):
    """A message counts as late only if the view still recognizes its key."""
    for order in ERASED, KEPT:
        shop.publish("paid", order)
    shop.drop_expired_messages()
    views.follow()
    return [state for (state,) in views.views[cell].database.execute("SELECT state FROM messages ORDER BY key")]


@pytest.mark.parametrize("has_expired", [False, True])
@pytest.mark.parametrize("process_id", ["waiting", "process"])
@pytest.mark.parametrize("has_cells", [False, True])
def test_an_erasure_reaches_the_partition_of_the_messages(shop, has_cells, process_id, has_expired):
    views = shop.several if has_cells else shop.one
    if has_cells:
        open_other_cells(shop)
    key = wait_and_cancel(shop, ERASED, process_id)
    views.follow()
    if has_expired:
        database = views.views[2 if has_cells else 1].database
        delete_instances(database, database.execute("SELECT key FROM instances").fetchall())
    wait_and_cancel(shop, KEPT)

    views.ask("erasures", method="POST", body={"instances": [key]})
    apply_erasures(views)

    assert list_message_states(shop, views, 3 if has_cells else 1) == ["unmatched", "late"]


def test_a_deletion_reaches_the_cell_of_the_messages(shop, monkeypatch):
    monkeypatch.setattr(deletions, "COLLECTING_SECONDS", 0)
    monkeypatch.setattr(cleanings, "_INTERVAL_SECONDS", 0)
    open_other_cells(shop)
    key = wait_and_cancel(shop, ERASED)
    wait_and_cancel(shop, KEPT)
    shop.several.follow()
    second, third = (shop.several.views[cell] for cell in (2, 3))
    second.erasures.delete([key], second.settings.own_sources)
    apply_erasures(shop.several)

    async def ask_for_cleanings():
        leading = asyncio.create_task(second.erasures.lead())
        while not third.erasures.entries and not leading.done():
            await asyncio.sleep(0)
        leading.cancel()

    shop.accepts_purges = True
    asyncio.run(ask_for_cleanings())
    apply_erasures(shop.several)

    assert list_message_states(shop, shop.several, 3) == ["unmatched", "late"]
