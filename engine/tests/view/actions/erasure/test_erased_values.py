"""Values that were erased in the change log are erased again when older data brings them back."""

import asyncio

import pytest
from flowplane_engine.view.actions.erasure import routes
from flowplane_engine.view.change_log.log import read_own
from tests.view.monitors.scenario import MonitorScenario


@pytest.fixture
def scenario(tmp_path):
    scenario = MonitorScenario(tmp_path)
    scenario.view.follower.progress.common_format = 7
    return scenario


def keep_events(scenario, days):
    scenario.wait(1)
    scenario.change("PATCH", "retention", event_days=days)


def erase_latest(scenario):
    return scenario.request(f"changes/{read_own(scenario.database)[-1].id}/erasure", method="POST")


def back_up(scenario):
    return scenario.database.execute("SELECT * FROM setting_changes").fetchall()


def restore(scenario, rows):
    scenario.database.execute("DELETE FROM setting_changes")
    scenario.database.executemany("INSERT INTO setting_changes VALUES (?, ?, ?, ?, ?)", rows)
    scenario.rebuild_from_snapshot()


def list_erased(scenario):
    """Let the erasures run, and return whether each entry is erased, the oldest first."""
    scenario.catch_up()
    scenario.view.erasures.is_active = True
    asyncio.run(scenario.view.erasures.apply())
    return [it.is_erased for it in read_own(scenario.database)]


def test_a_repetition_spares_other_settings_and_later_entries(scenario):
    scenario.define()
    keep_events(scenario, 8)
    backup = back_up(scenario)
    keep_events(scenario, 9)
    erase_latest(scenario)
    restore(scenario, backup)

    keep_events(scenario, 10)

    assert list_erased(scenario) == [False, True, False]


def test_a_repetition_reaches_entries_that_the_log_had_dropped(scenario):
    keep_events(scenario, 8)
    backup = back_up(scenario)
    for days in range(100, 200):
        keep_events(scenario, days)
    erase_latest(scenario)

    restore(scenario, backup)

    assert list_erased(scenario) == [True]


def test_a_repeated_request_has_no_second_report(scenario):
    keep_events(scenario, 8)
    keep_events(scenario, 9)
    erase_latest(scenario)

    erase_latest(scenario)

    assert [it["change_count"] for it in scenario.ask("erasures")["items"]] == [2]


def test_no_value_is_erased_if_the_cluster_cannot_remember_that(scenario, monkeypatch):
    monkeypatch.setattr(routes, "MAX_ERASURES", 1)
    keep_events(scenario, 8)
    erase_latest(scenario)
    keep_events(scenario, 9)

    response = erase_latest(scenario)

    assert response.status == 409
    assert list_erased(scenario) == [True, False]


def test_no_value_is_erased_beside_an_earlier_release(scenario):
    keep_events(scenario, 8)
    scenario.view.follower.progress.common_format = 6

    response = erase_latest(scenario)

    assert response.status == 409
