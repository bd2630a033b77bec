"""The console finds an imported instance by its id from Camunda 7."""

import re

import pytest

from embedded.http_client import wait_for
from tenants.roles import Role
from tests.console.pages import page, text_of
from tests.factories import make_person
from tests.imports import list_steps
from tests.provisioning.rows import make_healthy
from tests.views import view_engine

__all__ = ["view_engine"]

pytestmark = [pytest.mark.product, pytest.mark.engine]

# With the suffix that its instance gets, this has the length and the characters of a UUID.
NAME = "ac1e5a10-0b1d-11ef-9a3c-0242ac1100"


def test_a_viewer_finds_an_instance_by_its_former_id(browser, acorn, orders, view_engine):
    view_engine.serve(make_healthy(orders.row))
    for path in ("import", "import/deployments", "import/instances"):
        assert view_engine.request("POST", f"/view/v1/{path}", json=list_steps(NAME)[path]).ok
    user, view = browser(make_person(acorn, role=Role.VIEWER)), f"{page('cluster', orders.row.pk)}/view"

    link = wait_for(
        lambda: re.search(rf"{view}/instances/\d+", text_of(user, f"{view}/matches?q={NAME}-1")),
        seconds=60,
        what="a match",
    )

    assert f'Camunda 7 id <span class="mono">{NAME}-1<' in text_of(user, link[0])
