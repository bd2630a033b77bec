"""Pages repeat no query. `make bench NAME=view` counts their statements at scale."""

from __future__ import annotations

import pytest
from allauth.usersessions.models import UserSession
from django.db import connection
from django.test.utils import CaptureQueriesContext
from django.urls import reverse

from provisioning import services
from provisioning.domain.spec import ClusterRequest
from tests.billing.budget_rows import make_question
from tests.billing.rows import make_price_book
from tests.console.conftest import REGION
from tests.console.pages import page, text_of
from tools.bench.console_pages import GOAL_STATEMENTS, MeasuredPage


def statements_of(session, url):
    with CaptureQueriesContext(connection) as captured:
        text_of(session, url)
    return [query["sql"] or "" for query in captured]  # Django has no text of a prepared statement


def test_a_page_resolves_its_actor_once_and_records_the_session_with_one_statement(browser, alice) -> None:
    session = browser(alice)
    text_of(session, page("operations"))
    before = UserSession.objects.get().last_seen_at
    statements = statements_of(session, page("operations"))
    assert sum("set_config('flowplane.user'" in sql and "''" not in sql for sql in statements) == 1
    assert sum("usersessions_usersession" in sql for sql in statements) == 1
    assert UserSession.objects.get().last_seen_at > before
    session.get(page("operations"), REMOTE_ADDR="192.0.2.7", HTTP_USER_AGENT="Other")
    assert UserSession.objects.values_list("ip", "user_agent").get() == ("192.0.2.7", "Other")


@pytest.mark.parametrize("name", ["clusters", "organization_close"])
def test_another_cluster_adds_no_statement(browser, alice, orders, name) -> None:
    session = browser(alice)
    text_of(session, page(name))
    before = statements_of(session, page(name))
    services.create_cluster(actor=alice.actor, request=ClusterRequest("payments", "dev", REGION, "small", "stable"))
    assert len(statements_of(session, page(name))) == len(before)


def test_the_pages_that_read_most_stay_within_the_limit(browser, alice, orders) -> None:
    make_price_book()
    make_question(alice)
    session = browser(alice)
    text_of(session, page("operations"))
    names = ("notifications", "cluster_new", "usage", "budget", "budget_simulation", "budget_question")
    for url in (*map(page, names), reverse("usersessions_list")):
        statements = statements_of(session, url)
        # The test client sets and resets its role and scope, and it lacks the check of the connection.
        assert len(statements) - 4 + 1 <= GOAL_STATEMENTS, "\n".join(sql[:80] for sql in (url, *statements))
        assert not MeasuredPage(url, url, statements=statements).is_preview
    url = f"/clusters/{orders.row.pk}/delete"
    assert MeasuredPage(url, url, statements=statements_of(session, url)).is_preview
