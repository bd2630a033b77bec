"""Copying variables, running instances again and pausing several processes, with a real engine behind both twins."""

import json
import re
from html import unescape

import pytest

from provisioning.workflows import reruns, series
from tenants.models import AuditEvent
from tenants.roles import Role
from tests.conftest import set_role
from tests.console.pages import text_of
from tests.console.workflows.event_models import EVENTS
from tests.console.workflows.served_cluster import cluster, view
from tests.factories import make_person, unique
from tests.views import view_engine

__all__ = ["cluster", "view", "view_engine"]

pytestmark = [pytest.mark.product, pytest.mark.engine]

RATE = "0.12345678901234567890123"


def start(engine, process, order, **members):
    body = {"process_id": process, "variables": f'{{"order":"{order}","rate":{RATE}}}', "business_key": order}
    key = engine.request("POST", "/view/v1/instances", json=body | members).json()["instance_key"]
    engine.wait_for_view()
    return key


def list_instances(engine, process):
    engine.wait_for_view()
    return engine.request("GET", f"/view/v1/instances?process={process}&order=asc").json()["items"]


def read_form(html):
    return {name: unescape(value) for name, value in re.findall(r'"hidden" name="(\w+)" value="(.*?)"', html)}


def list_events(action):
    set_role("flowplane_system")
    return list(AuditEvent.objects.filter(action=action).order_by("pk").values_list("changes", flat=True))


def test_a_copy_has_whole_values_with_all_their_digits(view, view_engine, browser, api, alice):
    view_engine.deploy(process := unique("orders"))
    many = "".join(f',"v{number}":{number}' for number in range(250))
    variables = f'{{"order":"A-1","rate":{RATE},"long text":"{"ü" * 70_000}"{many}}}'
    key = start(view_engine, process, "A-1", variables=variables)
    waits = view_engine.request("GET", f"/view/v1/instances/{key}").json()["timeline"]["items"]
    local = {"variables": {"order": "local"}, "local": True}
    view_engine.request("PUT", f"/v2/element-instances/{waits[-1]['key']}/variables", json=local)
    view_engine.wait_for_view()
    client, address = browser(alice), f"{view}/instances/{key}/variables.json"

    twin = api(alice).get(f"/api/v1{view}/instances/{key}/current-variables").json()
    for copied in (client.get(address).text, twin["document"]):
        assert json.loads(copied, parse_float=str) == json.loads(variables, parse_float=str)
    page = unescape(text_of(client, f"{view}/instances/{key}?search=long"))
    assert client.get(re.search(r'id="copy-value-1" href="(.*?)"', page)[1]).json() == "ü" * 70_000
    assert "Copy all but local ones" in text_of(client, f"{view}/instances/{key}?search=order")
    assert client.get(address, {"name": "order", "scope": waits[-1]["key"]}).text == '"local"'
    assert client.get(address, {"name": "other"}).status_code == 404
    assert api(alice).get(f"/api/v1{view}/instances/1/current-variables").status_code == 404
    assert browser(make_person(alice.organization, role=Role.VIEWER)).get(address).status_code == 403


def test_a_filter_runs_again_once_and_only_with_the_instances_shown(view, view_engine, browser, bob):
    view_engine.deploy(process := unique("orders"))
    for order in ("A-1", "A-2"):
        view_engine.command(f"process-instances/{start(view_engine, process, order)}/cancellation", {})
    view_engine.wait_for_view()
    client = browser(bob)
    listing = unescape(text_of(client, f"{view}/instances?process={process}&state=all"))
    address = re.search(r'href="(\S+)">Run again', listing)[1]
    page = text_of(client, address)
    start(view_engine, process, "later")

    unseen = client.post(address, read_form(page) | {"preview_id": ""})
    clicks = [client.post(address, read_form(page)) for _ in range(2)]

    assert "Cancel instances" not in listing
    assert "you had not seen this preview" in unseen.text
    assert ["2 new instances started" in it.text for it in clicks] == [True, True]
    instances = list_instances(view_engine, process)
    assert [it["business_id"] for it in instances] == ["A-1", "A-2", "later", "A-1", "A-2"]
    assert RATE in view_engine.request("GET", f"/view/v1/instances/{instances[-1]['key']}/variables").text
    assert list_events("cluster.instances_rerun") == [{"count": [None, 2]}]


def test_a_rerun_that_is_out_of_time_continues_with_the_rest(view, view_engine, browser, bob, monkeypatch):
    view_engine.deploy(process := unique("orders"))
    keys = [start(view_engine, process, order) for order in ("A-1", "A-2", "A-3")]
    latest = view_engine.deploy(process)
    monkeypatch.setattr(series, "MAX_SECONDS", 0)
    client, address = browser(bob), f"{view}/rerun?selected=true&key={keys[0]}&key={keys[2]}"
    page = text_of(client, address)

    first = client.post(address, read_form(page) | {"use_latest_version": "on"}).text
    second = client.post(address, read_form(first)).text

    assert "Open instances keep running" in page
    assert ("Continue with 1 instance" in first, "Continue with" in second) == (True, False)
    new = list_instances(view_engine, process)[3:]
    assert [(it["business_id"], it["definition_key"]) for it in new] == [("A-1", latest), ("A-3", latest)]


def test_a_rerun_names_each_instance_that_it_leaves_out(view, view_engine, api, bob):
    view_engine.command("deployments", files={"resources": ("model.bpmn", EVENTS.replace("outer", "caller"))})
    view_engine.command("messages/publication", {"name": "begin", "correlationKey": unique("k")})
    (by_message,) = (it["key"] for it in list_instances(view_engine, "caller"))
    called = list_instances(view_engine, "inner")[-1]["key"]
    view_engine.deploy(process := unique("orders"))
    plain = start(view_engine, process, "A-1")
    body = {"instances": [by_message, called, "1", plain, plain], "request_id": "monday"}

    preview = api(bob).post(f"/api/v1{view}/reruns?dry_run=true", body, format="json").json()
    assert len(list_instances(view_engine, process)) == 1
    result = api(bob).post(f"/api/v1{view}/reruns", body, format="json").json()

    assert preview["count"] == result["count"] == 1
    assert preview["failures"] == result["failures"]
    assert {it["id"]: it["problem"].split(".")[0] for it in result["failures"]} == {
        by_message: "A message or a signal has started it",
        called: "Another instance has called it",
        "1": "The history has no such instance",
    }
    new_key = list_instances(view_engine, process)[1]["key"]
    assert result["instances"] == [{"earlier_key": plain, "instance_key": new_key}]


def test_a_rerun_is_bounded_and_needs_the_right_to_read_variables(view, view_engine, browser, bearer, alice):
    url = f"/api/v1{view}/reruns"
    too_many = {"instances": [str(it) for it in range(reruns.MAX_INSTANCES + 1)], "request_id": "a"}
    blind = bearer(alice, "clusters:read", "workflows:read", "workflows:write")

    assert blind.post(url, too_many, format="json").status_code == 400
    assert blind.post(url, too_many | {"instances": ["1"]}, format="json").status_code == 403
    for query in ("selected=true", "process=", "proces=orders", "process=unknown"):
        assert browser(alice).get(f"{view}/rerun?{query}").status_code == 400, query


def test_several_processes_pause_together_and_an_unknown_one_is_named(view, view_engine, browser, api, bob):
    first, second, other = names = [unique("orders") for _ in range(3)]
    for name in names:
        view_engine.deploy(name)
    client = browser(bob)

    def list_paused():
        view_engine.wait_for_view()
        return [it for it in names if view_engine.request("GET", f"/view/v1/processes/{it}").json()["is_paused"]]

    assert f'form="selection" name="name" value="{other}"' in text_of(client, f"{view}/processes")
    paused = client.post(f"{view}/pause-process?back=processes&name={first}&name={second}")
    assert (paused["Location"], list_paused()) == (f"{view}/processes", [first, second])
    partly = client.post(f"{view}/resume-process?name=unknown&name={first}")
    assert (partly.status_code, "1 of 2 was resumed" in partly.text, list_paused()) == (409, True, [second])
    body = {"process_ids": [second, "a/b"], "is_paused": False}
    result = api(bob).post(f"/api/v1{view}/process-pauses", body, format="json").json()
    assert (result["count"], [it["id"] for it in result["failures"]], list_paused()) == (1, ["a/b"], [])
    assert client.post(f"{view}/resume-process?name={first}")["Location"] == f"{view}/processes/{first}"
    assert client.get(f"{view}/pause-process?back=processes").status_code == 400
    assert list_events("cluster.processes_paused") == [{"count": [None, 2]}]
    assert list_events("cluster.processes_resumed") == [{"count": [None, 1]}] * 2
