"""A change of variables shows its old and new values, and is refused when they are stale."""

import pytest

from embedded.http_client import wait_for
from provisioning.models import Cluster
from tests.conftest import read_preview_id
from tests.console.pages import page
from tests.engine_releases import OLDER_RELEASE
from tests.factories import unique
from tests.provisioning.rows import make_healthy
from tests.views import view_engine

__all__ = ["view_engine"]

pytestmark = [pytest.mark.product, pytest.mark.engine]


@pytest.fixture
def view(orders, view_engine):
    view_engine.serve(make_healthy(orders.row))
    return f"{page('cluster', orders.row.pk)}/view"


@pytest.fixture
def process(view_engine):
    process_id = unique("orders")
    view_engine.deploy(process_id)
    return process_id


def submit(shown, **typed):
    """Send a page's form as it stands, with these entries."""
    fields = {it.name: it.value() or "" for it in shown.context["form"]} | {"preview_id": read_preview_id(shown.text)}
    return shown.client.post(shown.wsgi_request.get_full_path(), fields | typed)


def read_amounts(engine, *keys):
    def list_items(path):
        return engine.request("GET", f"/view/v1/{path}").json()["items"]

    wait_for(lambda: all(it["state"] == "done" for it in list_items("repairs")) or None, seconds=60, what="The repair")
    engine.wait_for_view()
    return [it["value"] for key in keys for it in list_items(f"instances/{key}/variables") if it["name"] == "amount"]


def test_one_value_replaces_different_ones_only_after_a_question(browser, alice, view, view_engine, process):
    keys = [view_engine.start(process, amount=it) for it in (70.25, 80.75)]
    empty = browser(alice).get(f"{view}/repairs/new/set_variables?process={process}")
    shown = submit(empty, name="amount", value="12.5")
    for text in (">70.25<", ">80.75<", ">12.5<", "The old values differ"):
        assert text in shown.text
    assert submit(shown).status_code == 422
    assert ">13.5<" in submit(shown, value="13.5", replaces_all="on").text
    assert read_amounts(view_engine, *keys) == ["70.25", "80.75"]
    view_engine.request("PUT", f"/v2/element-instances/{keys[1]}/variables", json={"variables": {"amount": 1}})
    assert submit(shown, replaces_all="on").status_code == 302
    assert read_amounts(view_engine, *keys) == ["12.5", "1"]


def test_a_retry_computes_a_value_for_each_instance(browser, alice, view, view_engine, process):
    keys = [view_engine.start(process, amount=it) for it in ("70.25", "80.75", "12,5")]
    for _ in keys:
        view_engine.fail_job(process)
    empty = browser(alice).get(f"{view}/repairs/new/retry?process={process}")
    assert "not valid FEEL" in submit(empty, name="amount", value="=number(").text
    shown = submit(empty, name="amount", value="=number(amount)")
    assert ">80.75<" in shown.text
    assert "1 instance in this table cannot be changed" in shown.text
    assert submit(shown).status_code == 302
    assert read_amounts(view_engine, *keys) == ["70.25", "80.75", '"12,5"']


def test_the_second_of_two_tabs_is_refused(browser, alice, view, view_engine, process):
    key = view_engine.start(process, amount=[1])
    tab = browser(alice).get(f"{view}/repairs/new/set_variables?instance={key}&name=amount&scope_key={key}")
    assert submit(tab, value="[1, 2]").status_code == 302
    assert read_amounts(view_engine, key) == ["[1, 2]"]
    refused = submit(tab, value="[1, 3]")
    assert "has changed since" in refused.text
    assert ">[1, 2]<" in refused.text
    assert submit(refused, value="[1, 2, 3]").status_code == 302
    assert read_amounts(view_engine, key) == ["[1, 2, 3]"]


def test_rest_previews_computes_and_refuses_a_stale_change(api, alice, orders, view, view_engine, process):
    key = view_engine.start(process, amount=2)
    url = f"/api/v1{view}/repairs"
    body = {"action": {"type": "set_variables", "expressions": {"amount": "amount * 100"}}, "instances": [key]}
    (change,) = api(alice).post(f"{url}?dry_run=true", body, format="json").json()["changes"]
    body["action"]["expected_versions"] = {key: change["version"]}
    assert api(alice).post(url, body, format="json").status_code == 202
    assert read_amounts(view_engine, key) == ["200"]
    assert api(alice).post(url, body, format="json").status_code == 409
    Cluster.objects.filter(pk=orders.row.pk).update(release=OLDER_RELEASE)
    assert "1.8.0" in api(alice).post(url, body, format="json").text
