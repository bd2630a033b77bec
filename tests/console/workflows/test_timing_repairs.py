"""Immediate retries, moved timers, suspensions and paused job types, with a real engine behind the console."""

import re
from datetime import datetime, timedelta

import pytest

from embedded.http_client import wait_for
from provisioning.models import Cluster
from tests.conftest import read_preview_id
from tests.console.pages import text_of
from tests.console.workflows.served_cluster import cluster, view
from tests.views import view_engine

__all__ = ["cluster", "view", "view_engine"]

pytestmark = [pytest.mark.product, pytest.mark.django_db, pytest.mark.engine]

CALLER = """<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL"
    xmlns:zeebe="http://camunda.org/schema/zeebe/1.0">
  <process id="{process_id}" isExecutable="true">
    <startEvent id="start"/><sequenceFlow id="flow" sourceRef="start" targetRef="call"/>
    <callActivity id="call">
      <extensionElements><zeebe:calledElement processId="{process_id}-called"/></extensionElements>
    </callActivity>
    <boundaryEvent id="limit" attachedToRef="call">
      <timerEventDefinition><timeDuration>P3D</timeDuration></timerEventDefinition>
    </boundaryEvent>
  </process>
</definitions>"""


def start(engine, process, count=2):
    engine.deploy(process)
    return [engine.start(process) for _ in range(count)]


def take(engine, job_type):
    poll = {"type": job_type, "timeout": 600_000, "maxJobsToActivate": 9, "requestTimeout": -1}
    return engine.command("jobs/activation", poll)["jobs"]


def read_fields(response):
    fields = {it.name: it.value() for it in response.context["form"] if it.value()}
    fields["timer_warnings_id"] = response.context["timer_warnings_id"]
    return fields | {"preview_id": read_preview_id(response.text)}


def confirm(client, url, warning="", **fields):
    """Submit a repair's form as its page has filled it, accept a warning, and return the page that shows its end."""
    response = client.post(url, read_fields(client.get(url)) | fields)
    if warning:
        assert warning in response.text
        response = client.post(url, read_fields(response))
    assert response.status_code == 302, response.context["form"].errors

    def has_ended():
        return client.get(response.url).context["repair"]["state"] not in ("pending", "running") or None

    wait_for(has_ended, seconds=60, what="The repair")
    return text_of(client, response.url)


def test_waiting_retries_are_shown_and_released(view, view_engine, browser, bob):
    client = browser(bob)
    first, *_ = start(view_engine, "outage", 3)
    for job in take(view_engine, "outage"):
        view_engine.command(f"jobs/{job['jobKey']}/failure", {"retries": 2, "retryBackOff": 7_200_000})
    assert "Retry 3 now" in text_of(client, f"{view}/jobs")
    assert "retry such jobs now" in text_of(client, f"{view}/repairs/new/retry?process=outage")
    page = client.get(f"{view}/instances/{first}")
    assert "its next attempt is at" in page.text

    confirm(client, dict(page.context["waiting"]["items"][0]["actions"])["Retry now"])

    assert [job["retries"] for job in take(view_engine, "outage")] == [2]
    assert "Immediate retry of 2 instances" in confirm(client, f"{view}/repairs/new/retry_now?job_type=outage")
    assert len(take(view_engine, "outage")) == 2


def test_timers_are_moved_by_a_duration_and_to_a_time(view, view_engine, browser, api, bob):
    def list_times():
        timers = api(bob).get(f"/api/v1{view}/timers?process=deadline").json()["items"]
        return [datetime.fromisoformat(timer["due_at"]) for timer in timers]

    client = browser(bob)
    first, second = start(view_engine, "deadline")
    before = list_times()
    url = f"{view}/repairs/new/move_timer"
    assert "exactly one" in client.post(f"{url}?process=deadline", {"timer": "late"}).text

    preview = client.post(f"{url}?process=deadline&timer=late", {"timer": "late", "later": "2 days"})
    assert "The new time has passed" not in preview.text
    confirm(client, f"{url}?process=deadline&timer=late", **read_fields(preview))

    assert list_times() == [time + timedelta(days=2) for time in before]
    body = {"action": {"type": "move_timer", "due_at": "2031-01-01T12:00:00+02:00"}, "instances": [second]}
    assert api(bob).post(f"/api/v1{view}/repairs", body, format="json").status_code == 202
    assert "Timer moved by" in confirm(client, f"{url}?instance={first}", timer="late", due_at="2031-01-01T10:00")
    assert list_times() == [datetime.fromisoformat("2031-01-01T10:00Z")] * 2


def test_many_timers_move_only_as_previewed(view, view_engine, browser, api, bob):
    client = browser(bob)
    keys = start(view_engine, "deadline")
    url = f"{view}/repairs/new/move_timer?key={keys[0]}&key={keys[1]}"
    repair_count = api(bob).get(f"/api/v1{view}/repairs").json()["total"]
    form = client.get(url)
    assert "Preview the move</button>" in form.text

    later = client.post(url, read_fields(form) | {"timer": "late", "later": "1 h"})
    earlier = client.post(url, read_fields(later) | {"later": "", "earlier": "3000 days"})

    assert (later.status_code, earlier.status_code) == (200, 200)
    assert api(bob).get(f"/api/v1{view}/repairs").json()["total"] == repair_count
    assert "The new time has passed for 2 timers" in earlier.text
    timers = [it["timer"] for it in earlier.context["timer_review"].rows]
    assert [it["due_at"] - it["new_due_at"] for it in timers] == [timedelta(days=3000)] * 2
    assert all(it[name].isoformat() in earlier.text for it in timers for name in ("due_at", "new_due_at"))
    assert "Timer change of 2 instances" in confirm(client, url, **read_fields(earlier))


def test_instances_are_suspended_and_resumed(view, view_engine, browser, bob):
    client = browser(bob)
    first, _ = start(view_engine, "frozen")

    confirm(client, f"{view}/repairs/new/suspend?process=frozen")

    assert not take(view_engine, "frozen")
    shown = text_of(client, f"{view}/instances/{first}")
    assert "Resume instance" in shown
    assert "Complete job" not in shown
    assert "Resumed by" in confirm(client, f"{view}/repairs/new/resume?instance={first}")
    assert client.get(f"{view}/instances?state=suspended").context["instances"]["total"] == 1
    (stall,) = [it for it in client.get(f"{view}/attention").context["stalls"]["items"] if "resume_url" in it]
    confirm(client, stall["resume_url"])
    assert len(take(view_engine, "frozen")) == 2


def start_tree(engine, process_id):
    """Start an instance that has a deadline of three days, and calls one with one day. Return both keys."""
    engine.deploy(f"{process_id}-called")
    model = CALLER.format(process_id=process_id)
    engine.command("deployments", files={"resources": ("caller.bpmn", model)})
    caller = engine.start(process_id)
    (job,) = take(engine, f"{process_id}-called")
    return caller, job["processInstanceKey"]


def read_due_times(client, view, *keys):
    pages = (client.get(f"/api/v1{view}/timers?instance={key}").json() for key in keys)
    return [datetime.fromisoformat(timer["due_at"]) for page in pages for timer in page["items"]]


def test_a_move_names_the_called_instances_that_it_leaves_out_or_takes_the_tree(view, view_engine, browser, api, bob):
    client = browser(bob)
    caller, called = start_tree(view_engine, "tree")
    before = read_due_times(api(bob), view, caller, called)
    url = f"{view}/repairs/new/move_timer"
    left_out = f"leaves out the timers of the called instance {called}."
    assert left_out in text_of(client, f"{url}?instance={caller}")

    sent_twice = read_fields(client.get(f"{url}?instance={caller}")) | {"timer": "limit", "later": "1 h"}
    for _ in range(2):
        assert left_out in confirm(client, f"{url}?instance={caller}", **sent_twice)
    assert "leaves out" not in confirm(
        client, f"{url}?instance={called}", "This moves 2 timers", timer="*", later="2 h"
    )

    after = read_due_times(api(bob), view, caller, called)
    assert after == [before[0] + timedelta(hours=3), before[1] + timedelta(hours=2)]


def test_a_resumption_counts_the_overdue_timers_and_can_shift_them(view, view_engine, browser, api, bob):
    client = browser(bob)
    caller, called = start_tree(view_engine, "shifted")
    confirm(client, f"{view}/repairs/new/suspend?instance={caller}")
    url = f"{view}/repairs/new/resume?instance={called}"
    assert "would fire" not in text_of(client, url)
    opened_earlier = read_fields(client.get(url))
    confirm(
        client,
        f"{view}/repairs/new/move_timer?instance={caller}",
        "The new time has passed",
        timer="limit",
        earlier="4 days",
    )
    wait_for(lambda: "would fire 1 overdue timer" in text_of(client, url) or None, seconds=60, what="The warning")
    assert "you had not seen this preview" in client.post(url, opened_earlier).text
    before = read_due_times(api(bob), view, caller, called)
    confirm(client, f"{view}/repairs/new/move_timer?instance={caller}", timer="limit", later="1 day")

    confirm(client, url, shift_timers="on")

    after = read_due_times(api(bob), view, caller, called)
    shift = after[1] - before[1]
    assert shift > timedelta(0)
    assert after[0] == before[0] + timedelta(days=1) + shift


def test_the_page_of_an_instance_says_why_it_waits(view, view_engine, browser, api, alice, bob):
    client = browser(bob)
    view_engine.deploy("heavy")
    assert api(alice).patch(f"/api/v1{view}/limits", {"instance_megabytes": 1}, format="json").status_code == 200
    light = view_engine.start("heavy")
    heavy = view_engine.start("heavy", text="x" * 2**20)

    assert "This instance is stopped at a limit." in text_of(client, f"{view}/instances/{heavy}")
    assert 'id="wait-reason"' not in client.get(f"{view}/instances/{light}").text


def test_a_message_that_is_kept_past_its_time_says_for_whom(view, view_engine, browser, bob):
    client = browser(bob)
    view_engine.deploy("unpaid")
    key = view_engine.start("unpaid")
    confirm(client, f"{view}/repairs/new/suspend?instance={key}")
    for order, time_to_live in (("overdue", 1), ("early", 600_000)):
        # The instance waits for another key now, but might wait for these after its resumption.
        message = {"name": "paid", "correlationKey": order, "timeToLive": time_to_live}
        view_engine.command("messages/publication", message)

    shown = client.get(f"{view}/messages?state=buffered").text

    labels = re.findall(r'<span class="quiet">(until|only for suspended or delayed instances)', shown)
    assert labels == ["until", "only for suspended or delayed instances"]


@pytest.mark.parametrize(("process", "limit", "expected"), [("free", {}, 2), ("slow", {"jobs_per_minute": "1"}, 1)])
def test_a_job_type_keeps_its_limit_through_a_pause(view, view_engine, browser, bob, process, limit, expected):
    client = browser(bob)
    url = f"{view}/job-limit?type={process}"
    start(view_engine, process)
    client.post(url, limit)

    assert "Resume jobs" in client.post(url, {"pause": "yes"}, follow=True).text

    assert not take(view_engine, process)
    client.post(url, {"pause": "no"})
    assert len(take(view_engine, process)) == expected


def test_a_new_number_leaves_a_colleagues_pause_alone(view, browser, api, bob):
    client = browser(bob)
    url = f"{view}/job-limit?type=shared"
    client.post(url, {"pause": "yes"})

    client.post(url, {"concurrent_jobs": "3"})
    saved = api(bob).post(f"/api/v1{view}/job-limits", {"type": "shared", "concurrent_jobs": 4}, format="json")

    assert saved.json()["is_paused"]
    assert 'name="initial-is_paused" value="True"' in client.get(url).text
    client.post(url, {"concurrent_jobs": "3", "initial-is_paused": "True"})
    assert not client.get(url).context["stored"]["is_paused"]


@pytest.mark.parametrize(
    "action", [{"type": "resume", "shift_timers": True}, {"type": "move_timer", "by_ms": 1, "whole_tree": True}]
)
def test_the_engine_before_shifts_and_whole_trees_is_named(view, cluster, api, bob, action):
    Cluster.objects.filter(pk=cluster.pk).update(release="1.9.0")

    answer = api(bob).post(f"/api/v1{view}/repairs", {"action": action, "instances": ["1"]}, format="json")

    assert answer.status_code == 409
    assert "1.10.0" in answer.text


def test_an_earlier_engine_is_named(view, cluster, browser, api, bob):
    Cluster.objects.filter(pk=cluster.pk).update(release="1.8.0")

    answers = [
        browser(bob).get(f"{view}/repairs/new/suspend?process=any"),
        api(bob).post(f"/api/v1{view}/repairs", {"action": {"type": "resume"}, "instances": ["1"]}, format="json"),
        api(bob).post(f"/api/v1{view}/job-limits", {"type": "pay", "is_paused": True}, format="json"),
    ]

    assert all(answer.status_code == 409 and "1.9.0" in answer.text for answer in answers)
