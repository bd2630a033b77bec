"""A member sees the timers that wait for a lost cell, and releases them, with two real cells behind the console."""

import secrets
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest

from embedded.http_client import wait_for
from tenants.models import AuditEvent
from tests.conftest import set_role
from tests.console.pages import text_of
from tests.views import MODEL, ViewEngine
from tools.scratch import free_port

pytestmark = [pytest.mark.faults, pytest.mark.django_db, pytest.mark.engine]

KEY_OF_FIRST_CELL = "d"


@pytest.fixture
def second_cell(tmp_path_factory, monkeypatch):
    """The first cell has stopped after the deployment."""
    monkeypatch.setenv("FLOWPLANE_ENGINE_CLUSTER_SECRET", secrets.token_hex(32))
    layout = {"cells": 2, "partitions": 2, "cell-links": f"127.0.0.1:{free_port()},127.0.0.1:{free_port()}"}
    first, second = (ViewEngine(tmp_path_factory.mktemp("cell")) for _ in range(2))
    first.audience_id = second.audience_id
    with ExitStack() as staying:
        with ThreadPoolExecutor(1) as pool:
            started = pool.submit(staying.enter_context, second.running(further_options=layout | {"node-id": 1}))
            with first.running(further_options=layout | {"node-id": 0}):
                started.result()
                model = MODEL.format(process_id="orders", revision=1).replace("P1D", "PT0S")
                second.command("deployments", files={"resources": ("orders.bpmn", model)})
        yield second


def test_a_member_releases_the_timers_of_a_problem(second_cell, cluster, browser, api, bob):
    second_cell.serve(cluster)
    start = {"processDefinitionId": "orders", "variables": {"order": KEY_OF_FIRST_CELL}}
    key = second_cell.request("POST", "/v2/process-instances", json=start).json()["processInstanceKey"]
    client = browser(bob)
    view = f"/clusters/{cluster.pk}/view"
    address = f"{view}/release-timers?process=orders&element=work"
    link = address.replace("&", "&amp;")
    wait_for(lambda: link in client.get(f"{view}/attention").text or None, seconds=90, what="The problem")
    assert "Release 1 timer?" in text_of(client, address)
    preview = api(bob).post(f"/api/v1{view}/timers/release?dry_run=true", {"process_id": "orders"}, format="json")
    assert preview.json()["count"] == 1

    page = client.confirm(address, follow=True)

    assert "The engine has released 1 timer." in page.text
    assert "Timer released" in text_of(client, f"{view}/instances/{key}")
    set_role("flowplane_system")
    assert AuditEvent.objects.get(action="cluster.timers_released").changes == {"count": [None, 1]}
