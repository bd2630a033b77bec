"""Business keys, hints and an instance's steps in the console, with a real engine behind them."""

import re
from html import unescape

import pytest
from django.utils.html import strip_tags

from embedded.http_client import wait_for
from tenants.roles import Role
from tests.console.pages import page, text_of
from tests.factories import make_person, unique
from tests.provisioning.rows import make_healthy
from tests.views import MODEL, view_engine

__all__ = ["view_engine"]

pytestmark = [pytest.mark.product, pytest.mark.engine]


@pytest.fixture
def view(orders, view_engine):
    view_engine.serve(make_healthy(orders.row))
    return f"{page('cluster', orders.row.pk)}/view"


@pytest.fixture
def process(view_engine):
    view_engine.deploy(process_id := unique("orders"))
    return process_id


def words(user, url):
    return " ".join(unescape(strip_tags(text_of(user, url))).split())


def wait_for_words(user, url, wanted):
    return wait_for(lambda: text if wanted in (text := words(user, url)) else None, seconds=60, what=wanted)


def test_an_empty_list_of_open_instances_offers_those_that_have_ended(browser, alice, view, process):
    user, listed = browser(alice), f"{view}/instances?process={process}"

    assert f'href="?process={process}&amp;state=all">Include those that have ended' in text_of(user, listed)
    assert "Include those that have ended" not in text_of(user, f"{listed}&state=all")


def test_an_order_is_found_by_what_people_recall(browser, alice, view, view_engine, process):
    user, key = browser(alice), view_engine.start(process, orderId="A-1", customer={"city": "<b>Bonn"})
    listed, link = f"{view}/processes/{process}", f"/instances/{key}"
    assert link in text_of(user, f"{view}/find?q=a-1")
    for typed in ("variable=A-1", "variable=orderid = A-1", "variable=orderId=a-1&state=ended", "business_key=A-1"):
        url, label = re.search(r'Did you mean <a href="(.*?)">(.*?)[,<]', text_of(user, f"{listed}?{typed}")).groups()
        assert (label, link in text_of(user, listed + unescape(url))) == ("orderId = A-1", True)
    choice = f"{view}/business-key/{process}"
    assert b"Did you mean <code>orderId" in user.post(choice, {"variable": "orderid"}).content
    assert user.post(choice, {"variable": "a..b"}).status_code == 422
    assert user.post(choice, {"variable": "orderId"}).status_code == 302
    for path in ("instances?business_key=A-1", "jobs", f"instances/{key}", "find?q=A-1"):
        assert re.search(">A-1 ?<", text_of(user, f"{view}/{path}")), path
    assert "&lt;b&gt;Bonn" in text_of(user, f"{listed}?column=customer.city")
    assert link in text_of(user, f"{listed}?started_after=2020-01-01T10:00&started_before=2999-01-01T10:00")
    assert link not in text_of(user, f"{listed}?started=day&started_after=2999-01-01T10:00:00%2B00:00")
    assert "must end after" in text_of(user, f"{listed}?started_after=2021-01-01T10:00&started_before=2020-01-01T10:00")

    view_engine.send_events("x", "shop:order.placed", data={"id": 77})
    monitor = {"processes": process, "variable_key": "orderId", "type_patterns": "order.*", "event_key": "data.id"}
    preview = user.post(f"{view}/new-monitor", monitor | {"preview": "true"}).content.decode()
    assert re.findall('<span class="mono">(.*?)<', preview) == ["A-1", "77"]
    assert f'href="{view.removesuffix("/view")}"' in text_of(user, page("audit")).partition("Chose the business")[2]


def test_a_step_says_what_happened_and_who_intervened(
    browser, acorn, alice, view, view_engine, process, django_assert_max_num_queries
):
    user, key = browser(alice), view_engine.start(process, amount="<i>five")
    view_engine.fail_job(process)
    retry, step = f"{view}/repairs/new/retry?instance={key}", f"{view}/instances/{key}?element=work"
    assert "There is a variable “amount”" in user.post(retry, {"name": "Amount", "value": "6"}).content.decode()
    assert user.post(retry, {"name": "Amount", "value": "6", "is_new_name": "on"}).status_code == 302
    wait_for_words(user, step, "Incidents Ended")
    user.confirm(f"{view}/repairs/new/cancel?instance={key}")
    shown = wait_for_words(user, step, f"Cancelled by {alice.user.email}")
    for part in ('amount "<i>five"', "Not set 6", "1. Failed", "out of boxes", f"Job type{process}"):
        assert part in shown
    seen = words(browser(make_person(acorn, role=Role.VIEWER)), step)
    assert (seen.count(f"Retried by {alice.user.email}"), "five" in seen) == (2, False)
    colleague = browser(make_person(acorn, role=Role.DEVELOPER))
    text_of(colleague, step)
    for url in (f"{step}&steps=1_1", f"{view}/processes/{process}?variable=nothing"):
        with django_assert_max_num_queries(20):
            text_of(colleague, url)
    assert "has no such step" in words(user, f"{view}/instances/{key}?at=99")


def test_tasks_and_the_cancellation_of_a_process_name_their_caller_too(api, browser, alice, view, view_engine, process):
    model = MODEL.format(process_id=process, revision=1).replace("serviceTask", "userTask", 2)
    model = model.replace(f'taskDefinition type="{process}"', "userTask")
    view_engine.command("deployments", files={"resources": ("model.bpmn", model)})
    client, key = api(alice), view_engine.start(process)
    task = client.get(f"/api/v1{view}/instances/{key}").json()["tokens"][0]["waits"][0]["key"]
    for path, done in (
        (f"tasks/{task}/completion", "Task completed"),
        (f"processes/{process}/cancellation", "Cancelled"),
    ):
        assert client.post(f"/api/v1{view}/{path}", {}, format="json").status_code == 200
        wait_for_words(browser(alice), f"{view}/instances/{key}", f"{done} by {alice.user.email}")
