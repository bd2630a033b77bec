"""A page that only refreshes itself neither wakes its cluster nor counts as a use of it."""

import re

import jwt
import pytest

from provisioning.backends.engine.view import NoResponse, ViewClient
from provisioning.models import Cluster
from tenants.db_time import database_now
from tests.console.pages import text_of
from tests.console.workflows.served_cluster import cluster, view
from tests.views import view_engine

__all__ = ["cluster", "view", "view_engine"]

pytestmark = [pytest.mark.product, pytest.mark.django_db, pytest.mark.engine]

REFRESH = {"HX-Request": "true"}


@pytest.fixture
def uses(monkeypatch):
    """For each request that reaches the engine, whether its token makes it a use."""
    found, send = [], ViewClient.request

    def request(self, method, target, *, token, **options):
        scopes = jwt.decode(token, options={"verify_signature": False})["scope"].split()
        found.append(method != "GET" or "passive" not in scopes)
        return send(self, method, target, token=token, **options)

    monkeypatch.setattr(ViewClient, "request", request)
    return found


def test_no_refresh_of_any_page_is_a_use_or_wakes_a_sleeper(browser, alice, cluster, view, view_engine, uses):
    view_engine.deploy("watched")
    key = view_engine.start("watched")
    Cluster.objects.update(sleeps_when_unused=True)
    session = browser(alice)
    pages = ("processes/watched", f"instances/{key}", "instances", "attention", "jobs", "tasks", "alerts", "exports")
    texts = [text_of(session, f"{view}/{it}") for it in pages] + [text_of(session, f"/clusters/{cluster.pk}")]
    polled = {it.replace("&amp;", "&") for text in texts for it in re.findall(r'data-poll hx-get="([^"]+)"', text)}
    assert any(uses)
    uses.clear()

    for address in polled:
        session.get(address, headers=REFRESH)
    assert uses
    assert not any(uses)

    uses.clear()
    Cluster.objects.update(is_asleep=True)
    answers = [session.get(address, headers=REFRESH).text for address in polled]
    assert uses == []
    assert any("the cluster is unused, and sleeps" in it for it in answers)


@pytest.mark.parametrize(("cause", "expected"), [("input", {True}), ("attended-refresh", {False}), ("", set())])
def test_an_unattended_page_leaves_an_unbilled_cluster_alone(browser, alice, view, uses, cause, expected):
    Cluster.objects.update(sleeps_when_unused=True, asleep_since=database_now())

    browser(alice).get(f"{view}/instances", headers=REFRESH | {"Request-Cause": cause})

    assert set(uses) == expected


def test_a_slow_wake_is_told_as_a_wake_and_bars_no_later_call(api, browser, alice, view, monkeypatch):
    def time_out(*_arguments):
        raise NoResponse("timed out", was_sent=False)

    Cluster.objects.update(sleeps_when_unused=True, is_asleep=True, asleep_since=database_now())
    client, address = api(alice), f"/api/v1{view}/processes"
    with monkeypatch.context() as slow:
        slow.setattr(ViewClient, "_send", time_out)
        slow.setattr("provisioning.backends.engine.view._TIMED_OUT_FRACTION", 0)
        assert all("waking up" in client.get(address).json()["detail"] for _ in range(4))
        assert browser(alice).get(f"{view}/processes")["Refresh"] == "5"
    Cluster.objects.update(is_asleep=False)
    assert client.get(address).status_code == 200

    monkeypatch.setattr(ViewClient, "_send", time_out)
    assert "waking up" in client.get(address).json()["detail"]
