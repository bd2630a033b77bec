"""The performance page, its files, and the lists by duration, with a real engine behind them."""

import re
from datetime import datetime, timedelta

import pytest

from embedded.http_client import wait_for
from provisioning.models import Cluster
from tenants.roles import Role
from tests.closing.steps import read_download
from tests.console.pages import page, text_of
from tests.factories import make_person, unique
from tests.provisioning.rows import make_healthy
from tests.views import view_engine

__all__ = ["view_engine"]

pytestmark = [pytest.mark.product, pytest.mark.engine]

HOSTILE = "=1+1<script>"


@pytest.fixture
def view(orders, view_engine):
    view_engine.serve(make_healthy(orders.row))
    return f"{page('cluster', orders.row.pk)}/view"


@pytest.fixture
def shop(view_engine):
    """A process with a long instance in version 1, a shorter one in version 2, and a running one."""
    process = unique("orders")
    keys = []
    for land in (HOSTILE, "SE"):
        view_engine.deploy(process)
        keys.append(view_engine.start(process, order=process + land, land=land))
    for land in ("SE", HOSTILE):
        view_engine.command("messages/correlation", {"name": "paid", "correlationKey": process + land})
    return process, [*keys, view_engine.start(process)]


def list_keys(text):
    return re.findall(r'/view/instances/(\d+)["?]', text)


def test_a_target_and_a_split_reach_the_page_and_its_files(browser, api, alice, view, shop):
    process, keys = shop
    user = browser(alice)
    # Only the view's periodic work gives the list of processes its median.
    wait_for(
        lambda: f"/performance/{process}" in text_of(user, f"{view}/processes") or None, seconds=120, what="The median"
    )
    assert list_keys(text_of(user, f"{view}/performance/{process}")) == keys
    form = f"{view}/performance-settings/{process}"
    fields = {"target_ms": "2 days", "warning_percent": "80", "split_variable": "land"}
    for wrong in ({"target_ms": "1.500 h"}, {"target_ms": "0 s"}, {"split_variable": "a..b"}):
        assert user.post(form, fields | wrong).status_code in (400, 422)
    misspelt = user.post(form, fields | {"split_variable": "Land"}, follow=True)
    assert "Check the name" in misspelt.text
    assert user.post(form, fields).status_code == 302
    assert 'value="2 d"' in text_of(user, form)
    shown = user.get(f"{view}/performance/{process}").content.decode()
    assert '<dd id="met">100 %' in shown
    assert "=1+1&lt;script&gt;" in shown
    assert "Check the name" not in shown
    compared = text_of(user, f"{view}/performance/{process}?version=2&compare=1")
    assert "Median in version 1" in compared
    assert "as they will be when the running instances have ended too" in compared
    assert "Verdict(" not in compared + shown

    rest = f"/api/v1{view}/processes/{process}/performance"
    for client, url in ((user, f"{view}/performance-csv/{process}"), (api(alice), f"{rest}.csv")):
        assert sum(int(it["Started"]) for it in read_download(client.get(url))) == 3
        for query, column, expected in (
            ("split", "Value", [f"'{HOSTILE}", "SE"]),
            ("versions", "Within target", ["2", "1", "1"]),
            ("versions", "May lack instances before (UTC)", ["", "", ""]),
            ("slowest", "Instance", keys),
            ("steps&version=2&compare=1", "Version", list("222111")),
        ):
            assert [it[column] for it in read_download(client.get(f"{url}?table={query}"))] == expected
        assert client.get(f"{url}?table=other").status_code == 400

    assert process in {
        it["process_id"] for it in read_download(api(alice).get(f"/api/v1{view}/download"))["performance"]
    }

    viewer = browser(make_person(Cluster.objects.get().organization, role=Role.VIEWER))
    assert "1+1" not in text_of(viewer, f"{view}/performance/{process}")
    assert viewer.get(f"{view}/performance-csv/{process}?table=split").status_code == 403
    assert user.post(form, {"warning_percent": "80"}).status_code == 302
    assert api(alice).get(rest).json()["settings"] == {"target_ms": None, "warning_percent": 80, "split_variable": ""}


def test_lists_and_their_files_go_by_duration(browser, api, alice, view, shop):
    process, (long, short, running) = shop
    user = browser(alice)
    for query, expected in (
        ("state=completed&sort=longest", [long, short]),
        ("state=completed&sort=shortest&shorter_than=1h", [short, long]),
        ("state=all&longer_than=1h", []),
        ("shorter_than=1h&sort=longest", [running]),
        ("longer_than=1h", []),
    ):
        assert list_keys(text_of(user, f"{view}/instances?process={process}&{query}")) == expected
    assert "whole numbers with units" in text_of(user, f"{view}/instances?longer_than=5")
    cancel = f"{view}/repairs/new/cancel?process={process}&sort=longest"
    assert [running in user.get(f"{cancel}&{it}_than=1h").content.decode() for it in ("shorter", "longer")] == [
        True,
        False,
    ]

    rest = f"/api/v1{view}/instances?process={process}&state=completed&sort=duration&limit=1"
    cursor = api(alice).get(rest).json()["next_cursor"]
    assert api(alice).get(f"{rest}&cursor={cursor}").json()["items"][0]["key"] == short

    newest, _, row = read_download(user.get(f"{view}/instances.csv?process={process}&state=all&column=land"))
    assert list(row)[12:14] == ["Link", "Variable land"]
    assert row["Started (UTC)"] == row["Started"][:19].replace("T", " ")
    took = datetime.fromisoformat(row["Ended"]) - datetime.fromisoformat(row["Started"])
    assert timedelta(milliseconds=int(row["Duration (ms)"])) == took
    assert (newest["Duration (ms)"], newest["Age (ms)"].isdigit()) == ("", True)


def test_a_file_tells_an_age_from_a_duration_and_names_a_missing_value(api, alice, view, shop):
    rest = f"/api/v1{view}/processes/{shop[0]}/performance"
    assert api(alice).put(f"{rest}-settings", {"split_variable": "missing"}, format="json").status_code == 200

    slowest = read_download(api(alice).get(f"{rest}.csv?table=slowest"))
    split = read_download(api(alice).get(f"{rest}.csv?table=split"))

    assert [it["Duration (ms)"].isdigit() for it in slowest] == [True, True, False]
    assert [it["Age (ms)"].isdigit() for it in slowest] == [False, False, True]
    assert [it["Value"] for it in split] == ["(not set)"]


def test_a_missed_target_is_at_no_step_and_leads_to_the_performance_page(browser, api, alice, view, shop):
    process = shop[0]
    user = browser(alice)
    settings = f"/api/v1{view}/processes/{process}/performance-settings"
    api(alice).put(settings, {"target_ms": 1000}, format="json")

    def find_problem():
        shown = user.get(f"{view}/attention?process={process}&reason=target_time").text
        return shown if "The target time is missed" in shown else None

    shown = wait_for(find_problem, seconds=120, what="The problem")
    # Other tests share this engine, and its problems.
    api(alice).put(settings, {}, format="json")
    (heading,) = re.findall(r"<h2><a .*?</h2>", shown, re.DOTALL)
    assert 'class="to"' not in heading
    assert f'/performance/{process}">Show performance' in shown


def test_the_link_to_a_steps_instances_calls_the_step_by_its_name(browser, alice, view, view_engine):
    view_engine.add_task("Approve")
    user = browser(alice)
    (step,) = (it for it in user.get(f"{view}/performance/approvals").context["steps"] if it["open_count"])
    assert "Remove the filter step: Approve" in user.get(step["url"]).text
