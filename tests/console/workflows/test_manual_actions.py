"""Starts, messages, waiting steps and the sample shop, with a real engine behind the pages."""

import re
from concurrent.futures import ThreadPoolExecutor
from html import unescape

import pytest

from embedded.http_client import wait_for
from provisioning.models import Cluster
from tenants.models import AuditEvent, IdempotencyRecord
from tenants.roles import Role
from tests.console.pages import page, text_of
from tests.console.workflows.event_models import EVENTS
from tests.engine_releases import OLDER_RELEASE
from tests.factories import make_person, unique
from tests.provisioning.rows import make_healthy
from tests.views import MODEL, view_engine

__all__ = ["view_engine"]

pytestmark = [pytest.mark.product, pytest.mark.engine]

SHOP = "flowplane-sample-shop"


class Member:
    def __init__(self, client, engine, view):
        self.client, self.engine, self.view = client, engine, view

    def open(self, path):
        return unescape(text_of(self.client, f"{self.view}/{path}"))

    def read(self, path):
        return self.engine.request("GET", f"/view/v1/{path}").json()

    def submit(self, path, **fields):
        """Click twice, and return the page that both clicks lead to."""
        fields["request_id"] = unique("click")
        first, second = (self.client.post(f"{self.view}/{path}", fields) for _ in range(2))
        assert first.status_code == 302, first.context.get("problem") or first.context["form"].errors
        assert second["Location"] == first["Location"]
        return first["Location"].removeprefix(f"{self.view}/")

    def refuse(self, path, status=422, **fields):
        response = self.client.post(f"{self.view}/{path}", fields)
        assert response.status_code == status
        return unescape(response.text)

    def actions(self, instance):
        return {
            label: path
            for path, label in re.findall(r'/view/(\S+)" aria-describedby="wait-\d+">(.*?)<', self.open(instance))
        }

    def interventions(self, instance):
        return [it["kind"] for it in self.read(instance)["interventions"]]

    def deploy(self, model):
        return self.engine.command("deployments", files={"resources": ("model.bpmn", model)})


@pytest.fixture
def ann(browser, alice, orders, view_engine):
    view_engine.serve(make_healthy(orders.row))
    return Member(browser(alice), view_engine, f"{page('cluster', orders.row.pk)}/view")


def test_a_version_starts_once_and_runs_again_with_its_first_variables(ann):
    start = f"start?definition={ann.engine.deploy(process := unique('orders'))}"
    assert ann.engine.deploy(process) in ann.open("start")
    assert "order = \n" in ann.open(start)
    assert "rate = 1,5</textarea>" in ann.refuse(start, variables="rate = 1,5")
    instance = ann.submit(start, business_key="A-1", variables="order = A-1\nrate = 0.12345678901234567890123")
    assert [(it["version"], it["business_id"]) for it in ann.read(f"instances?process={process}")["items"]] == [
        (1, "A-1")
    ]
    complete = ann.actions(instance)["Complete job"]
    assert ann.submit(complete, variables="rate = 2") == instance
    assert ann.interventions(instance) == ["start", "complete_job"]
    assert re.search("(?s)no longer waits.*rate = 3", ann.refuse(complete, variables="rate = 3"))
    assert "rate = 0.12345678901234567890123\n" in ann.open(instance.replace("instances/", "start?like="))


def test_a_job_and_its_boundary_events_offer_their_actions(ann):
    ann.engine.deploy(process := unique("orders"))
    first, second = (f"instances/{ann.engine.start(process)}" for _ in range(2))
    ann.submit(ann.actions(second)["Publish message"])
    assert [ann.read(it)["state"] for it in (first, second)] == ["active", "completed"]
    actions = ann.actions(first)
    ann.submit(actions["Fail job"], retries=2)
    ann.engine.command(
        "jobs/activation", {"type": process, "worker": "packer", "timeout": 10**6, "maxJobsToActivate": 1}
    )
    assert "The worker “packer” has this job" in ann.open(actions["Complete job"])
    ann.submit(actions["Throw error"], code="EMPTY")
    assert "Nothing catches the error 'EMPTY'" in ann.open(first)
    assert set(ann.actions(first)) == {"Publish message", "Fire timer", "Move timer"}
    ann.submit(f"pause-process?name={process}")
    refused = ann.refuse(actions["Fire timer"], request_id="used-up")
    assert ("stands still" in refused, "used-up" in refused) == (True, False)
    ann.submit(f"resume-process?name={process}")
    ann.submit(actions["Fire timer"])
    assert ann.read(first)["state"] == "completed"
    assert ann.interventions(first) == ["fail_job", "throw_error", "trigger_timer"]


def test_with_unique_business_ids_an_instance_runs_again_only_after_its_end(ann):
    ann.deploy(EVENTS)
    version = ann.read("processes/outer")["definition_key"]
    ann.client.post(f"{ann.view}/settings/change", {"unique_business_ids": "on"})
    try:
        assert ">On<" in ann.open("settings")
        instance = ann.submit(f"start?definition={version}&event=message", business_key=(key := unique("A")))
        again = instance.replace("instances/", "start?like=")

        assert f'value="{key}"' in ann.open(again)
        assert "No instance has started" in ann.refuse(again, business_key=key)
        assert "is still running" in ann.refuse(f"start?definition={version}&event=timer", business_key=key)
        ann.engine.command(f"process-{instance}/cancellation", {})
        successor = ann.submit(again, business_key=key)
        assert ann.read(successor)["business_id"] == key
        ann.engine.command(f"process-{successor}/cancellation", {})
    finally:
        ann.client.post(f"{ann.view}/settings/change")
    assert ">Off<" in ann.open("settings")


def test_each_start_event_works_and_called_instances_gateways_and_listeners_continue(ann):
    ann.deploy(EVENTS)
    start = f"start?definition={ann.read('processes/outer')['definition_key']}&event="
    instances = [ann.submit(start + event, correlation_key="k") for event in ("message", "signal", "timer")]
    assert [ann.interventions(it) for it in instances] == [["publish_message"], ["broadcast_signal"], ["start"]]
    assert "No instance has started" in ann.refuse(f"{start}message", correlation_key="k")
    ann.submit(ann.actions(instances[0])["Fire timer"])
    ann.submit(ann.actions(instances[1])["Broadcast signal"])
    for instance in instances:
        actions = ann.actions(instance)
        assert list(actions) == ["Complete job", "Fail job"]
        ann.submit(actions["Complete job"])
        assert ann.read(instance)["state"] == "completed"
    body = {"name": "open", "request_id": "together"}
    with ThreadPoolExecutor() as pool:
        assert all(pool.map(lambda _: ann.engine.request("POST", "/view/v1/signals", json=body).ok, range(3)))
    assert ann.read("processes/outer")["open_count"] == 1
    ann.deploy(f"{EVENTS}<!-- 2 -->")
    assert "only the latest version" in ann.refuse(f"{start}signal")


def test_misspelt_keys_are_shown_and_publishing_the_right_ones_ends_the_problem(ann):
    ann.deploy(MODEL.format(process_id="signing", revision=1).replace('name="paid"', 'name="signed"'))
    message = {"name": "signed", "time_to_live_seconds": 0}
    instances = {key: ann.engine.start("signing", order=key) for key in ("A-5", "A-6", "A-7")}
    for key in instances:
        assert f">{key}<" in ann.refuse("publish", correlation_key=key.lower(), **message)
    assert 'publish?name=signed">Publish<' in ann.open("attention")
    for key, instance in instances.items():
        assert f"key={key}" in ann.open("publish?name=signed")
        assert ann.submit("publish", correlation_key=f"{key} ", **message) == f"instances/{instance}"
    assert "signed" not in str(ann.read("stalls"))


def test_rest_refuses_unclear_starts(ann, api, alice):
    ann.engine.deploy(process := unique("orders"))
    wrong = ({"variables": [1]}, {"variables": "{"}, {"definition_key": "1"}, {"start_event": "start"})
    for body, status in (*((it, 400) for it in wrong), ({"process_id": "none"}, 404), ({"variables": {"a": 1}}, 201)):
        response = api(alice).post(f"/api/v1{ann.view}/instances", {"process_id": process} | body, format="json")
        assert response.status_code == status, response.text


def test_an_idempotency_key_starts_one_instance_and_refuses_another_body(ann, api, alice, orders):
    def start(key, **variables):
        body = {"process_id": process, "variables": variables}
        return api(alice).post(f"/api/v1{ann.view}/instances", body, format="json", headers={"Idempotency-Key": key})

    ann.engine.deploy(process := unique("orders"))
    first, again, other = start("k", a=1, b=2), start('"k"', b=2, a=1), start("k", a=1, b=3)
    assert (first.status_code, again.status_code, other.status_code) == (201, 201, 422)
    assert first.json() | {"view": None} == again.json() | {"view": None}
    assert AuditEvent.objects.filter(action="cluster.instance_started").count() == 1
    assert [it.get("Idempotent-Replay") for it in (first, again)] == [None, "true"]
    assert other.json()["code"] == "idempotency_key_reused"
    assert ann.read(f"instances?process={process}")["total"] == 1
    assert not IdempotencyRecord.objects.exists()
    Cluster.objects.filter(pk=orders.row.pk).update(release="1.7.0")
    assert start("earlier").json()["instance_key"] == start("earlier").json()["instance_key"]


def test_the_engines_own_key_compares_numbers_by_their_value(ann):
    def start(variables):
        body = f'{{"processDefinitionId": "{process}", "variables": {variables}}}'
        return ann.engine.request("POST", "/v2/process-instances", data=body, headers={"Idempotency-Key": process})

    ann.engine.deploy(process := unique("orders"))
    first = start('{"a": 1, "b": 0.123456789012345678901}')
    assert start('{"b": 0.1234567890123456789010, "a": 1.0}').json() == first.json()
    assert start('{"a": 1, "b": 0.123456789012345678902}').status_code == 400


def test_a_viewer_and_an_earlier_release_get_no_actions(ann, browser, acorn, orders):
    ann.engine.deploy(process := unique("orders"))
    instance = f"instances/{ann.engine.start(process)}"
    viewer = Member(browser(make_person(acorn, role=Role.VIEWER)), ann.engine, ann.view)
    for path in ("start", "publish", "sample", "sample/remove", ann.actions(instance)["Fire timer"]):
        viewer.refuse(path, 403)
    assert viewer.actions(instance) == {}
    Cluster.objects.filter(pk=orders.row.pk).update(release=OLDER_RELEASE)
    assert ann.actions(instance) == {}
    assert instance in ann.open("jobs")
    assert "1.7.0" in ann.refuse("broadcast", name="go")


def test_the_sample_is_there_at_once_and_leaves_a_users_version_alone(ann):
    def problems():
        return sorted(it["reason"] for it in ann.read("stalls")["items"] if "flowplane-sample" in str(it))

    ann.submit("sample")
    instances = {it["business_id"]: it for it in ann.read(f"instances?process={SHOP}")["items"]}
    assert sorted(it["state"] for it in instances.values()) == ["active"] * 6 + ["completed"] * 2
    assert problems() == ["incident", "unmatched_message"]
    wait_for(lambda: ann.read(f"monitors/{SHOP}")["case_count"] == 8 or None, seconds=60, what="The monitor")
    review = instances["A-1007"]
    assert "orderId = \namount = \napproved = \n<" in ann.open(f"start?definition={review['definition_key']}")
    assert review["key"] not in ann.open("jobs")
    task = ann.engine.find_wait(review["key"], "user_task")["wait_key"]
    assert "Complete it as a task" in ann.engine.request("POST", f"/view/v1/waits/{task}/completion").text
    model = ann.engine.request("GET", f"/v2/process-definitions/{review['definition_key']}/xml").text

    ann.submit("sample/remove")
    assert "flowplane-sample" not in str([ann.read(it) for it in ("processes", "instances", "monitors", "stalls")])
    assert ann.engine.command("decision-definitions/search", {})["items"] == []
    ann.submit("sample")
    assert problems() == ["incident", "unmatched_message"]

    ann.deploy(model.replace("Sample shop", "My shop"))
    own = ann.engine.start(SHOP, amount=5, orderId="B-1")
    assert "your own version" in ann.refuse("sample", 409)
    ann.submit("sample/remove")
    later = ann.engine.start(SHOP, amount=5000)
    assert {it["key"] for it in ann.read(f"instances?process={SHOP}&state=active")["items"]} == {own, later}
    assert problems() == []
