"""A newcomer's pages each have one main button, and long lists start short or can be searched."""

import re
from datetime import timedelta

import pytest
from django.db.models import F

from embedded.http_client import wait_for
from provisioning import selectors
from provisioning.backends.engine.view import NoResponse, ViewClient
from provisioning.models import Cluster, Operation
from tests.console.pages import page, text_of
from tests.factories import unique
from tests.provisioning.rows import make_healthy
from tests.views import view_engine

__all__ = ["view_engine"]


def main_links(html):
    return {title: url for url, title in re.findall(r'class="button main"[^>]*href="([^"]+)"[^>]*>([^<]+)', html)}


def test_a_queued_creation_claims_no_progress(browser, alice, orders):
    Operation.objects.update(created_at=F("created_at") - timedelta(minutes=1))
    assert selectors.operation(alice.actor, orders.current_operation_id).percent == 0
    assert "Waiting: Waiting" not in text_of(browser(alice), page("cluster", orders.row.pk))
    assert "Your cluster is being created" in text_of(browser(alice), page("view_overview", orders.row.pk))


@pytest.mark.product
@pytest.mark.engine
def test_the_main_buttons_lead_from_the_sample_to_its_task(browser, alice, orders, view_engine):
    view_engine.serve(make_healthy(orders.row))
    user = browser(alice)
    assert "Connect an app" not in main_links(text_of(user, page("cluster", orders.row.pk)))
    url = page("view_overview", orders.row.pk)
    wait_for(lambda: "Your cluster is ready" in text_of(user, url) or None, seconds=60, what="the history")
    overview = text_of(user, url)
    assert (overview.count("Run the sample"), "Open instances" in overview) == (1, False)
    links = main_links(user.post(page("view_sample", orders.row.pk), follow=True).text)
    assert list(links) == ["Open order A-1007"]
    assert list(main_links(text_of(user, links["Open order A-1007"]))) == ["Open task"]


@pytest.mark.product
@pytest.mark.engine
def test_a_search_finds_variables_beyond_the_first_page(browser, alice, orders, view_engine):
    view_engine.serve(make_healthy(orders.row))
    user = browser(alice)
    process = unique("order")
    view_engine.deploy(process)
    key = view_engine.start(process, **{f"item{number}": number for number in range(251)}, zurÜbergabe=1)
    url = page("view_instance", orders.row.pk, key)
    wait_for(lambda: "Find a variable" in user.get(url).text or None, seconds=60, what="the variables")

    assert re.findall(r'<li data-name="(\w+)"', text_of(user, f"{url}?search=über")) == ["zurÜbergabe"]
    assert "?search=item&amp;variables=" in text_of(user, f"{url}?search=item")
    assert "No variable has “%”" in text_of(user, f"{url}?search=%25")


@pytest.mark.product
@pytest.mark.engine
@pytest.mark.parametrize("unanswered", ["GET", "POST"])
def test_the_wait_ends_on_the_samples_diagram_also_after_a_lost_answer(
    browser, alice, form_data, view_engine, monkeypatch, unanswered
):
    session = browser(alice)
    url = session.confirm(page("cluster_new"), form_data | {"runs_sample": "on"}).url
    view_engine.serve(make_healthy(Cluster.objects.get(name="payments")))
    request, lost = ViewClient.request, []

    def lose_first_answer(client, method, target, **options):
        response = request(client, method, target, **options)
        if method == unanswered and "sample" in target and not lost:
            lost.append(target)
            raise NoResponse("The answer was lost.", was_sent=True)
        return response

    monkeypatch.setattr(ViewClient, "request", lose_first_answer)

    target = wait_for(
        lambda: session.post(url, headers={"HX-Request": "true"}).get("HX-Redirect"), seconds=60, what="The sample"
    )

    text = text_of(session, target)
    assert lost
    assert "1 dot = 1 token" in text
    assert "Open order A-1007" in text
