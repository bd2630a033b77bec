import math

import pytest
from flowplane_engine.view.stalls import finder
from tests.view.monitors.scenario import MonitorScenario


@pytest.fixture(autouse=True)
def _never_rest(monkeypatch):
    """A search for stalls that a garbage collection has slowed would be kept until the simulated clock moves."""
    monkeypatch.setattr(finder, "_COSTLY_MS", math.inf)


@pytest.fixture
def scenario(tmp_path):
    """A monitor of all outside events."""
    scenario = MonitorScenario(tmp_path)
    scenario.define()
    return scenario
