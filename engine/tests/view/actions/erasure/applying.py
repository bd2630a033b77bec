"""Applies a scenario's erasures, and shows what they have left."""

import asyncio


def apply(scenario):
    scenario.catch_up()
    scenario.view.erasures.is_active = True
    asyncio.run(scenario.view.erasures.apply())
    scenario.catch_up()


def dump(scenario):
    files = scenario.database, scenario.view.events.database
    query = "SELECT name FROM sqlite_master WHERE type = 'table'"
    return repr([it.execute(f"SELECT * FROM {name}").fetchall() for it in files for (name,) in it.execute(query)])
