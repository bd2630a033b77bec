import pytest
from tests.view.monitors.scenario import MonitorScenario


@pytest.fixture
def scenario(tmp_path):
    """A monitor of all outside events."""
    scenario = MonitorScenario(tmp_path)
    scenario.define()
    return scenario
