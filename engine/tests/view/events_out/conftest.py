import pytest
from tests.view.events_out.scenario import EventsScenario


@pytest.fixture
def scenario(tmp_path):
    return EventsScenario(tmp_path)
