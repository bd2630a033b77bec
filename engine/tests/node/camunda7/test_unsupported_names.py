"""The names under which unsupported calls are counted."""

import pytest
from flowplane_engine.node.camunda7.unsupported import name_operation


@pytest.mark.parametrize(
    ("path", "name"),
    [
        ("/user/ada/profile", "GET /user/{id}/profile"),
        ("/case-instance/claim-7", "/case-instance (CMMN)"),
        ("/history/case-instance", "/history/case-instance (CMMN)"),
        ("/case-instance-of-ada", ""),
    ],
)
def test_a_call_is_named_without_any_text_of_its_client(path, name):
    assert name_operation("GET", path) == name
