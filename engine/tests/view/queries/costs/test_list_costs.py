"""With ten times the rows, a first page or a fetch takes at most 1.5 times SQLite's steps, or is listed as a scan."""

import tomllib
from contextlib import nullcontext
from pathlib import Path

import pytest
from tests.view.queries.costs.history import History
from tests.view.queries.costs.questions import LISTS

SCANS = tomllib.loads(Path(__file__).with_name("scans.toml").read_text())
# Each of these ends a count. They shrink with the histories, which would otherwise take minutes to build.
CAPS = ("searches.pages.MAX_ROWS", "searches.operators.FEW_ROWS", "listing.MAX_TOTAL", "instances._FEW")

pytestmark = pytest.mark.product


@pytest.fixture(scope="module")
def histories():
    return History(40), History(400)


def count_steps(history, ask):
    steps = []
    history.database.set_progress_handler(lambda: steps.append(1), 10)
    ask()
    history.database.set_progress_handler(None, 0)
    return len(steps)


@pytest.mark.parametrize("route", LISTS)
def test_only_the_listed_filters_and_orders_scan(histories, route, monkeypatch):
    monkeypatch.setattr("flowplane_engine.view.dispatch.limiting_time", lambda *_: nullcontext())
    for cap in CAPS:
        monkeypatch.setattr(f"flowplane_engine.view.queries.{cap}", 8)

    small, large = ({name: count_steps(it, ask) for name, ask in dict(LISTS[route](it)).items()} for it in histories)

    scans = {name for name in small if large[name] > 1.5 * small[name] + 2}
    assert scans == set(SCANS.get(route, "").split())
