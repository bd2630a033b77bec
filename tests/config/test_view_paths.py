"""A path below a cluster's `view/` reaches no log and no session, and a slow view stalls no other request."""

import io
import logging
from urllib.parse import parse_qs, urlsplit
from uuid import uuid4

import pytest
from django.contrib.auth.decorators import login_required
from django.http import HttpResponse
from django.urls import include, path

from common.errors import Temporary
from config.urls import handler404, handler500
from config.web.observability import LineFormatter

__all__ = ["handler404", "handler500"]

CLUSTER = f"/clusters/{uuid4()}"
SECRET = uuid4().hex


def fail(request, cluster_id, text):
    logging.getLogger("urllib3.connection").warning("Failed to parse headers (url=%s)", text)
    try:
        return {}[text]
    except KeyError as error:
        raise (Temporary if "expected" in request.GET else ValueError)(text) from error


urlpatterns = [
    path("clusters/<uuid:cluster_id>/view/failing/<str:text>", fail),
    path("clusters/<uuid:cluster_id>/view/page/<str:text>", login_required(lambda *_, **__: HttpResponse())),
    path("", include("config.urls")),
]
pytestmark = [pytest.mark.django_db, pytest.mark.urls(__name__)]


@pytest.fixture
def log(settings):
    """The text that the process writes to its log."""
    settings.LOG_REQUESTS = True
    handler = logging.StreamHandler(io.StringIO())
    handler.setFormatter(LineFormatter(as_json=False))
    logging.root.addHandler(handler)
    yield handler.stream
    logging.root.removeHandler(handler)


@pytest.mark.parametrize(
    ("method", "address", "kept"),
    [
        ("get", f"{CLUSTER}/view/failing/{SECRET}", "\nValueError"),
        ("get", f"{CLUSTER}/view/failing/{SECRET}?expected", "\nKeyError"),
        ("get", f"{CLUSTER}/view/no/{SECRET}", "django.request: GET none 404"),
        ("get", f"/api/v2{CLUSTER}//view/{SECRET}", "django.request: GET none 404"),
        ("get", f"/api/v1{CLUSTER}/view/processes/{SECRET}", "view/processes/<str:process_id> 401"),
        ("post", f"{CLUSTER}/view/page/{SECRET}", "django.security.csrf: POST"),
    ],
    ids=["bug", "outage", "no page", "typing error", "no token", "no CSRF token"],
)
def test_the_log_says_what_happened_but_quotes_nothing(client, log, method, address, kept):
    client.raise_request_exception, client.handler.enforce_csrf_checks = False, True
    response = getattr(client, method)(address)
    assert kept in log.getvalue()
    assert SECRET not in log.getvalue()
    assert (response["Cache-Control"], response["Referrer-Policy"]) == ("no-store", "strict-origin")


@pytest.mark.parametrize(
    "address",
    [
        "/clusters/{id}/processes/{name}",
        "/clusters/{id}/View/{name}",
        "/clusters/{id}/backups/{name}/",
        "/clusters/{id}%20{name}",
        "/Clusters/orders/{name}",
        "/clustres/{id}/{name}",
        "/api/v1/clusters/{id}/instances/{name}",
        "/v2/process-definitions/{name}",
        "/view/v1/processes/{name}",
    ],
)
def test_an_unknown_path_below_a_cluster_is_not_logged(client, log, address):
    response = client.get(address.format(id=uuid4(), name=SECRET))

    assert "django.request: GET none 404" in log.getvalue()
    assert SECRET not in log.getvalue()
    assert response["Referrer-Policy"] == "strict-origin"


def test_the_next_request_is_logged_in_full(client, log):
    client.get(f"{CLUSTER}/view/no")
    client.get("/no-such-page")
    assert "Not Found: /no-such-page" in log.getvalue()


def test_the_finders_query_reaches_neither_the_sign_in_nor_the_log(client, alice, log, monkeypatch):
    assert client.get("/find", {"q": SECRET})["Location"] == "/accounts/login/"
    monkeypatch.setattr("console.views.finder._match", lambda _, query: int(query))
    client.force_login(alice.user)
    client.raise_request_exception = False
    response = client.get("/find", {"q": SECRET})
    assert ("\nValueError" in log.getvalue(), SECRET in log.getvalue()) == (True, False)
    assert (response["Cache-Control"], response["Referrer-Policy"]) == ("no-store", "strict-origin")


def test_only_the_browser_remembers_the_page_during_a_sign_in(client, alice):
    page = f"{CLUSTER}/view/page/{SECRET}?variable=a%3D{SECRET}"
    redirect = client.get(page)
    assert SECRET not in redirect["Location"]
    (target,) = parse_qs(urlsplit(redirect["Location"]).query)["next"]
    assert (redirect.cookies["return_to"]["path"], redirect.cookies["return_to"]["httponly"]) == (target, True)
    client.force_login(alice.user)
    assert client.get(target, follow=True).redirect_chain == [(page, 302)]
    assert client.get(target)["Location"] == CLUSTER, "the page is remembered once"
    client.cookies["return_to"] = "//elsewhere.example"
    assert client.get(target)["Location"] == CLUSTER


def test_a_polled_fragment_is_not_returned_to(client):
    assert "return_to" not in client.get(f"{CLUSTER}/view/page/a", headers={"HX-Request": "true"}).cookies
