"""The console shows and repairs the instances of Camunda 7 models."""

import json

import pytest

from embedded.http_client import wait_for
from provisioning.models import Cluster
from tests.camunda7_models import EXTERNAL, FORM, write_process
from tests.conftest import read_preview_id
from tests.factories import unique
from tests.provisioning.rows import make_healthy
from tests.views import view_engine

__all__ = ["view_engine"]

pytestmark = [pytest.mark.product, pytest.mark.engine]

DAY = "2027-01-31T00:00:00.000+0000"


@pytest.fixture
def view(orders, view_engine):
    view_engine.serve(make_healthy(orders.row))
    return f"/clusters/{orders.row.pk}/view"


def call(engine, method, path, **options):
    response = engine.request(method, f"/engine-rest/{path}", **options)
    assert response.ok, response.text
    engine.wait_for_view()
    return response.json()


def start(engine, step, **variables):
    name = unique("order")
    call(engine, "POST", "deployment/create", files={"data": ("order.bpmn", write_process(name, step))})
    typed = {key: {"type": kind, "value": value} for key, (kind, value) in variables.items()}
    return call(engine, "POST", f"process-definition/key/{name}/start", json={"variables": typed})["id"]


def read_variables(engine, key):
    found = call(engine, "GET", f"history/variable-instance?processInstanceId={key}")
    return {it["name"]: (it["type"], it["value"]) for it in found}


def submit(shown, **typed):
    fields = {it.name: it.value() or "" for it in shown.context["form"]} | {"preview_id": read_preview_id(shown.text)}
    return shown.client.post(shown.wsgi_request.get_full_path(), fields | typed)


def test_a_variable_shows_its_type_and_loses_it_only_after_a_warning(browser, alice, view, view_engine):
    key = start(view_engine, FORM, total=("Long", 5), rate=("Double", 1.5), day=("Date", DAY), count=("Integer", 1))
    session = browser(alice)
    page = session.get(f"{view}/instances/{key}").text
    assert all(f">{it}</p>" in page for it in ("Long", "Double", "Date", "Integer"))

    def change(name, value):
        query = {"instance": key, "name": name, "scope_key": key}
        return submit(session.get(f"{view}/repairs/new/set_variables", query), value=value)

    assert "which is Date now" in change("day", '"2027-02-01"').text
    for name, value in (("total", "6"), ("rate", "2"), ("day", '"2028-01-31T00:00:00Z"')):
        assert change(name, value).status_code == 302
    warned = change("count", "1.5")
    assert "which is Integer now" in warned.text
    assert submit(warned).status_code == 302
    later = DAY.replace("2027", "2028")
    expected = {"total": ("Long", 6), "rate": ("Double", 2), "day": ("Date", later), "count": ("Double", 1.5)}
    wait_for(lambda: read_variables(view_engine, key) == expected or None, seconds=60, what="The repairs")


def test_a_failed_expression_is_retried_with_its_missing_variable(browser, alice, view, view_engine):
    key = start(view_engine, '<serviceTask id="work" camunda:expression="${net + 1}" camunda:resultVariable="sum"/>')
    shown = browser(alice).get(f"{view}/repairs/new/retry", {"instance": key})
    assert submit(shown, name="net", value="4").status_code == 302
    assert wait_for(lambda: read_variables(view_engine, key).get("sum"), seconds=60, what="The sum") == ("Long", 5)


def test_a_generated_form_is_shown_and_writes_typed_variables(browser, alice, view, view_engine):
    key = start(view_engine, FORM)
    task = f"{view}/tasks/{view_engine.find_newest_task()}"
    assert "Boxes" in browser(alice).get(task).text
    assert browser(alice).post(task, {"form_data": json.dumps({"count": 3, "due": "2027-01-31"})}).status_code == 302
    assert read_variables(view_engine, key) == {"count": ("Long", 3), "due": ("Date", DAY)}


def test_a_topic_gets_workers_with_the_clients_of_camunda7(browser, alice, view, view_engine):
    start(view_engine, EXTERNAL.format("charge"))
    session = browser(alice)
    workers = session.get(f"{view}/worker-code?type=charge").context["samples"]
    assert [it["slug"] for it in workers] == ["java7", "node7", "python7"]
    for worker in workers:
        assert '"charge"' in worker["sources"][0]["text"]
        assert worker["run"].endswith(worker["sources"][0]["name"])
        assert "curl" not in worker["run"]
    assert "pyzeebe" in session.get(f"{view}/worker-code?type=charge&dialect=camunda8").text


def test_an_unsupported_call_is_shown_without_its_id(api, browser, alice, view, view_engine):
    assert view_engine.request("GET", "/engine-rest/user/grace/profile").status_code == 501

    (call,) = wait_for(
        lambda: api(alice).get(f"/api/v1{view}/unsupported-calls").json()["items"] or None, seconds=60, what="the call"
    )

    assert call["operation"] == "GET /user/{id}/profile"
    assert call["count"] == 1
    assert call["operation"] in browser(alice).get(f"{view}/unsupported-calls").text
    assert f"{view}/unsupported-calls" in browser(alice).get(f"{view}/migration-report").text


def test_an_earlier_release_offers_none_of_this(api, browser, alice, orders, view):
    Cluster.objects.filter(pk=orders.row.pk).update(release="1.7.0")
    assert "has no migration report" in browser(alice).get(f"{view}/migration-report").text
    assert "engine-rest" not in browser(alice).get(f"{view}/worker-code?type=a&dialect=camunda7").text
    # flowctl recognizes this refusal, and repeats its request without the member.
    body = {"files": [{"name": "a.bpmn", "content_base64": ""}], "dialect": "detect"}
    refusal = api(alice).post(f"/api/v1{view}/deployments?dry_run=true", body, format="json")
    assert refusal.status_code == 409
    assert "dialect" in refusal.json()["detail"]
