"""A message on its way to another partition is not reported as lost."""

import asyncio
import sqlite3
from contextlib import closing
from types import SimpleNamespace

import pytest
from flowplane_engine.protocol.cells import CellMap
from flowplane_engine.view.actions.manual.events import find_receivers
from flowplane_engine.view.node_client.cells import CellViews


@pytest.mark.parametrize(("state", "wanted"), [("received", [(5, 6)]), ("unmatched", []), ("buffered", [])])
def test_only_a_message_that_was_taken_is_waited_for(state, wanted):
    rows = [f"messages VALUES (1, '{state}')", "correlations VALUES (1, 'A-1', 5, 6, 7)"]

    async def catch_up():
        database.execute(f"INSERT INTO {rows.pop(0)}")

    with closing(sqlite3.connect(":memory:")) as database:
        database.execute("CREATE TABLE messages (key, state)")
        database.execute("CREATE TABLE correlations (message, correlation_key, instance, owner, element)")
        view = SimpleNamespace(node=SimpleNamespace(catch_up=catch_up), cells=CellViews(CellMap, None))
        request = SimpleNamespace(database=database, view=view)
        assert asyncio.run(find_receivers(request, "A-1", 1)) == wanted
