"""The plugin's fixtures, and an engine with the claim."""

import pytest
from flowplane_engine.pytest_plugin import flowplane, flowplane_url  # noqa: F401
from tests.testing.models import write_models


@pytest.fixture
def engine(flowplane, tmp_path):  # noqa: F811
    flowplane.deploy(*write_models(tmp_path))
    flowplane.timeout = 60
    return flowplane
