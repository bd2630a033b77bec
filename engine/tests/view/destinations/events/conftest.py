import pytest
from tests.view.destinations.events.scenario import EventsScenario


@pytest.fixture
def scenario(tmp_path):
    return EventsScenario(tmp_path)
