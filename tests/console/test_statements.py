"""Pages repeat no query. `make bench-view` counts their statements at scale."""

from __future__ import annotations

from allauth.usersessions.models import UserSession
from django.db import connection
from django.test.utils import CaptureQueriesContext

from provisioning import services
from provisioning.domain.spec import ClusterRequest
from tests.console.conftest import REGION
from tests.console.pages import page, text_of


def statements_of(session, url):
    with CaptureQueriesContext(connection) as captured:
        text_of(session, url)
    return [query["sql"] for query in captured]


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


def test_another_cluster_adds_no_statement_to_the_list(browser, alice, orders) -> None:
    session = browser(alice)
    text_of(session, page("clusters"))
    before = statements_of(session, page("clusters"))
    services.create_cluster(actor=alice.actor, request=ClusterRequest("payments", "dev", REGION, "small", "stable"))
    assert len(statements_of(session, page("clusters"))) == len(before)
