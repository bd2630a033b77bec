"""A row's page names its list, which has a compact form. A process's page has its problems and versions."""

import re
from html import unescape

import pytest

from embedded.http_client import wait_for
from tests.console.pages import text_of
from tests.console.workflows.served_cluster import cluster, view
from tests.factories import unique
from tests.views import view_engine

__all__ = ["cluster", "view", "view_engine"]

pytestmark = [pytest.mark.product, pytest.mark.engine]

PANE = {"HX-Request": "true", "List-Pane": "1"}


@pytest.fixture
def user(browser, alice):
    return browser(alice)


@pytest.fixture
def process(view_engine):
    process_id = unique("orders")
    view_engine.deploy(process_id)
    return process_id


def rows_in(html):
    return [unescape(it) for it in re.findall(r'<a data-row [^>]*href="([^"]+)', html)]


def list_beside(user, url):
    return unescape(re.search(r'id="pane"[^>]* data-list="([^"]*)', text_of(user, url))[1])


def test_a_row_leads_to_a_page_that_has_the_same_list(user, view, view_engine, process):
    view_engine.start(process)
    view_engine.fail_job(process)
    view_engine.add_task()
    own = (f"processes/{process}?state=incident", f"process-problems/{process}")
    for path in (f"instances?process={process}", f"attention?process={process}", "tasks?list=all&long=1", *own):
        address = f"{view}/{path}"
        rows = wait_for(lambda url=address: rows_in(text_of(user, url)) or None, seconds=60, what=path)
        assert {list_beside(user, row) for row in rows} == {address}
        pane = user.get(address, headers=PANE)
        assert set(rows) <= set(rows_in(pane.text))
        assert "<html" not in pane.text
        assert pane["Cache-Control"] == "no-store"


def test_an_address_can_name_nothing_but_a_list_of_its_cluster(user, view, view_engine, process):
    key = view_engine.start(process)
    others = ("download", "resources/1/file", "processes/../download", "processes/%2e%2e/download", "//a.example/", "?")
    for other in others:
        text = user.get(f"{view}/instances/{key}", {"beside": other}).text
        assert 'data-list="" hidden' in text, other


def test_a_list_that_fails_says_so_in_its_pane(user, view):
    assert "The history has no process" in user.get(f"{view}/processes/gone", headers=PANE).text


def test_a_problem_that_has_ended_still_has_the_others_beside_it(user, view):
    assert "This problem is not open" in text_of(user, f"{view}/problems/ended")
    assert list_beside(user, f"{view}/problems/ended") == f"{view}/attention"


def test_a_process_has_only_its_own_problems(user, view, view_engine, process):
    view_engine.deploy(other := unique("other"))
    for process_id in (process, other):
        view_engine.start(process_id)
        view_engine.fail_job(process_id, f"Broken {process_id}")
    text = text_of(user, f"{view}/process-problems/{process}?process={other}")
    assert f"Broken {process}" in text
    assert f"Broken {other}" not in text


def test_an_earlier_version_offers_to_migrate_its_instances(user, view, view_engine, process):
    key = view_engine.start(process)
    view_engine.deploy(process)
    text = text_of(user, f"{view}/process-versions/{process}")
    assert re.findall(r">Version (\d)<", text) == ["2", "1"]
    (link,) = re.findall(r'href="([^"]+)">Migrate', text)
    assert key in text_of(user, unescape(link))
