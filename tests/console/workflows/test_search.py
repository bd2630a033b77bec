"""What is typed into a list's search field becomes the parameters that addresses have always had."""

import re
from html import unescape
from urllib.parse import parse_qs, urlsplit

import pytest

from tenants.roles import Role
from tests.console.pages import text_of
from tests.console.workflows.served_cluster import cluster, view
from tests.factories import make_person
from tests.views import view_engine

__all__ = ["cluster", "view", "view_engine"]

pytestmark = [pytest.mark.product, pytest.mark.engine]


@pytest.fixture(scope="module")
def key(view_engine):
    view_engine.deploy("parcels")
    return view_engine.start("parcels")


@pytest.fixture
def user(browser, alice, key):
    return browser(alice)


def chips_in(html):
    """Return each chip's text with the address that removes it."""
    chips = re.findall(r'class="chip"><span[^>]*>(\w+)</span> <bdi[^>]*>(.*?)</bdi>(?:<a href="([^"]+))?', html)
    return {unescape(f"{name} {text}"): unescape(url) for name, text, url in chips}


TYPED = [
    ("instances", "state:Waits for a retry total > 20", {"state": ["retrying"], "variable": ["total > 20"]}),
    ("instances", "STATE: incident A-1, A-2", {"state": ["incident"], "business_key": ["A-1, A-2"]}),
    ("instances", 'error:"card declined: 5" job:pay', {"message": ["card declined: 5"], "job_type": ["pay"]}),
    ("instances?business_key=A-1", "error:card declined", {"business_key": ["A-1"], "message": ["card declined"]}),
    ("instances", "key:A-1, A-2", {"business_key": ["A-1, A-2"]}),
    ("instances", 'key:"Smith, Ann"', {"business_key": ['"Smith, Ann"']}),
    ("instances", '"order:a=1"', {"business_key": ['"order:a=1"']}),
    ("instances", "url = https://shop.example", {"variable": ["url = https://shop.example"]}),
    ("instances", "variable:a < 1 variable:b started:day", {"variable": ["a < 1", "b"], "started": ["day"]}),
    ("instances", "longer:2h 30 min sort:longest", {"longer_than": ["2 h 30 min"], "sort": ["longest"]}),
    ("instances", "after:2026-03-01 09:00 UTC+1", {"started_after": ["2026-03-01T08:00:00+00:00"]}),
    ("instances", "1234567890123456", {"business_key": ["1234567890123456"]}),
    ("instances?state=all&variable=a&cursor=7", "state:ended b=1", {"state": ["ended"], "variable": ["a", "b=1"]}),
    ("processes/parcels", "step:work version:1 column:a", {"element": ["work"], "version": ["1"], "column": ["a"]}),
    ("tasks?list=all", "due:today müller 0042", {"list": ["all"], "due": ["today"], "search": ["müller 0042"]}),
    ("attention", "kind:incident error:503", {"reason": ["incident"], "message": ["503"]}),
    ("jobs", "pay state:incident worker:w1", {"type": ["pay"], "state": ["blocked"], "worker": ["w1"]}),
    ("timers", "parcels", {"process": ["parcels"]}),
    ("subscriptions", "kind:signal stop", {"kind": ["signal"], "name": ["stop"]}),
    ("messages", "key:A-1", {"correlation_key": ["A-1"]}),
    ("deployments", "kind:dmn file", {"kind": ["dmn"]}),
    ("changes", "parcels", {"name": ["parcels"]}),
    ("documents", "invoice.pdf", {"name": ["invoice.pdf"]}),
    ("decision-results", "state:failed", {"state": ["failed"]}),
]


def test_typed_text_becomes_parameters_that_the_list_takes(user, view):
    for address, typed, expected in TYPED:
        path, _, query = address.partition("?")
        target = user.get(f"{view}/{path}", parse_qs(query) | {"add": typed}).get("Location", "")
        assert parse_qs(urlsplit(target).query) == expected, typed
        assert 'class="note stops"' not in text_of(user, target), typed


def test_a_text_with_any_mistake_adds_no_chip(user, view):
    mistakes = {
        "job:pay proces:parcels": "There is no filter “proces”",
        "state:asleep": "has no value “asleep”",
        "state:all state:ended": "more than once",
        "error:": "needs a value",
        "longer:soon": "Enter a duration",
        "after:never": "Enter a date",
        "a != 1 and a != 2": "more than one condition",
        "variable:status != paid proces:parcels": "There is no filter “proces”",
        "status != paid state:incident A-1003": "stands in two places",
        "process:parcels version:1": "There is no filter “version”",
        "problem:1": "There is no filter “problem”",
    }
    for typed, reason in mistakes.items():
        text = user.get(f"{view}/instances", {"process": "parcels", "add": typed}).text
        assert reason in text
        assert f'name="add" value="{typed}"' in text
        assert list(chips_in(text)) == ["state Open", "process parcels"]
        assert f'href="{view}/repairs/new/cancel?state=active&amp;process=parcels"' in text
        assert "add=" not in text


def test_each_chip_removes_only_itself(user, view):
    chips = chips_in(text_of(user, f"{view}/instances?variable=a&variable=b&stall=1"))
    assert {text: parse_qs(urlsplit(url).query) for text, url in chips.items()} == {
        "state Open": {"state": ["all"], "variable": ["a", "b"], "stall": ["1"]},
        "variable a": {"variable": ["b"], "stall": ["1"]},
        "variable b": {"variable": ["a"], "stall": ["1"]},
        "problem one problem": {"variable": ["a", "b"]},
    }


def test_a_step_of_the_diagram_adds_its_chip_and_keeps_all_others(user, view, key):
    text = text_of(user, f"{view}/processes/parcels?state=incident&job_type=pay&variable=a&variable=b")
    links = [unescape(it) for it in re.findall(r'href="([^"]*element=work[^"]*)#instances"', text)]

    expected = {"state": ["incident"], "job_type": ["pay"], "variable": ["a", "b"], "element": ["work"]}
    assert links
    assert [parse_qs(urlsplit(it).query) for it in links] == [expected] * len(links)


def test_the_list_beside_an_instance_has_no_typed_text(user, view, key):
    text = user.get(f"{view}/instances/{key}", {"beside": "instances?state=all&add=1"}).text

    assert f'"{view}/instances?state=all"' in text


def test_an_instances_key_opens_it(user, view, key):
    assert user.get(f"{view}/instances", {"add": f" {key} "})["Location"] == f"{view}/instances/{key}"


def test_a_version_is_typed_by_its_number_once_the_process_is_chosen(user, view, key):
    found = user.get(f"{view}/instances", {"process": "parcels", "add": "version:1"}, follow=True)
    assert "definition=" in found.redirect_chain[0][0]
    assert f"/instances/{key}?" in found.text


def test_a_viewer_is_offered_no_filter_on_variables(browser, acorn, view, key):
    viewer = browser(make_person(acorn, role=Role.VIEWER))
    assert not re.search("<dt>(key|variable|column)<", text_of(viewer, f"{view}/instances"))
    assert "There is no filter “variable”" in viewer.get(f"{view}/instances", {"add": "total > 1"}).text
