"""The pages of an order whose called process has an incident, with a real engine behind them."""

import re

import pytest

from embedded.http_client import wait_for
from tests.closing.steps import read_download
from tests.console.pages import page, text_of
from tests.factories import unique
from tests.provisioning.rows import make_healthy
from tests.views import view_engine

__all__ = ["view_engine"]

pytestmark = [pytest.mark.product, pytest.mark.engine]

CALLER = """<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL"
    xmlns:zeebe="http://camunda.org/schema/zeebe/1.0">
  <process id="{caller}" name="Web order" isExecutable="true">
    <startEvent id="start"/><sequenceFlow id="flow" sourceRef="start" targetRef="ship"/>
    <callActivity id="ship" name="Ship">
      <extensionElements><zeebe:calledElement processId="{called}"/></extensionElements>
    </callActivity>
  </process>
</definitions>"""


def test_an_incident_is_found_and_retried_from_its_caller(browser, alice, orders, view_engine):
    view_engine.serve(make_healthy(orders.row))
    user, view = browser(alice), f"{page('cluster', orders.row.pk)}/view"
    caller, called = unique("order"), unique("shipping")
    view_engine.deploy(called)
    view_engine.command("deployments", files={"resources": ("order.bpmn", CALLER.format(caller=caller, called=called))})
    view_engine.request("PUT", f"/view/v1/processes/{caller}/business-key", json={"variable": "order"})
    key = view_engine.start(caller, order="B-1517")
    view_engine.fail_job(called)

    text = text_of(user, f"{view}/instances/{key}")
    assert "Ship: out of boxes" in text
    assert "Ship: 1 open, 1 incident" in text
    assert f"the called instance of {called}" in text
    query = f"?process={caller}&element=ship&state=incident"
    assert "Incident: out of boxes" in text_of(user, f"{view}/instances{query}")
    for action in ("retry", "cancel"):
        assert "<h2>1 instance" in text_of(user, f"{view}/repairs/new/{action}{query}")
    (row,) = read_download(user.get(f"{view}/instances.csv{query}"))
    assert (row["Incidents"], row["First error message"]) == ("1", "out of boxes")
    assert "B-1517" in text_of(user, f"{view}/attention")
    wait_for(lambda: ">Web order</a>." in text_of(user, f"{view}/attention"), seconds=60, what="the calling process")

    address, element = re.search(
        r'action="([^"]+/retry[^"]+)".*?name="element" value="(\w+)"', text, re.DOTALL
    ).groups()
    repair = user.confirm(address, {"element": element})["Location"].rpartition("/")[2]
    wait_for(
        lambda: view_engine.request("GET", f"/view/v1/repairs/{repair}").json()["succeeded_count"] == 1,
        seconds=60,
        what="the retry",
    )
    assert "Waits for the called process" in text_of(user, f"{view}/instances/{key}")
