"""The console's live updates in a real browser, against a server whose answers each test chooses."""

import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import urlsplit

import pytest
from django.contrib.staticfiles import finders
from django.template import engines
from playwright.sync_api import expect

from console.csp import POLICY
from tools.screenshots.tour import browser

pytestmark = pytest.mark.browser

PAGE = """{% extends "console/base.html" %}{% block body %}
<div id="live" data-poll hx-get="/live" hx-trigger="every 100ms" hx-swap="outerHTML">First</div>
<div id="part"><a id="link" href="/">First</a></div>
<form id="note" hx-post="/note" hx-swap="outerHTML"><button>Add</button></form>
{% endblock %}"""
SECOND = '<div id="live">Second</div><div id="part" hx-swap-oob="true"><a id="link" href="/">Second</a></div>'
AWAIT_REQUESTS = """() => new Promise((resolve) => {
  let count = 0;
  document.addEventListener("htmx:finally:request", () => ++count === 3 && resolve());
})"""


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        self.server.requests.append((self.path, self.headers))
        path = urlsplit(self.path).path
        if path.startswith("/static/"):
            self.answer(200, Path(finders.find(path.removeprefix("/static/"))).read_bytes(), {})
        elif answer := self.server.answers.get(self.path):
            status, text, headers = answer
            self.answer(status, text.encode(), {"Content-Type": "text/html", **headers})

    def do_POST(self):
        self.do_GET()

    def answer(self, status, body, headers):
        self.send_response(status)
        kind = {"Content-Type": "text/css"} if ".css" in self.path else {}
        for name, value in {"Content-Security-Policy": POLICY, **kind, **headers}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_arguments):
        pass


@pytest.fixture
def server():
    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        page = engines["django"].from_string(PAGE).render({"csrf_token": "token"})
        server.requests = []
        server.answers = {"/": (200, page, {}), "/live": (204, "", {})}
        threading.Thread(target=server.serve_forever).start()
        yield server
        server.shutdown()


@pytest.fixture(scope="module")
def context():
    with browser() as context:
        yield context


@pytest.fixture
def tab(context, server):
    with context.new_page() as tab:
        tab.goto(f"http://127.0.0.1:{server.server_port}/")
        yield tab


def test_a_refresh_keeps_the_focus_and_leaves_nothing_in_the_browser(server, tab):
    tab.locator("#link").focus()
    server.answers["/live"] = (200, SECOND, {})

    expect(tab.locator("#part")).to_have_text("Second")
    expect(tab.locator("#link")).to_be_focused()
    assert tab.evaluate("[history.state, sessionStorage.length, localStorage.length]") == [None, 0, 0]


@pytest.mark.parametrize("answer", [(404, SECOND, {}), (503, SECOND, {}), None], ids=["404", "503", "no answer"])
def test_a_failed_refresh_changes_nothing_and_is_repeated(server, tab, answer):
    server.answers["/live"] = answer
    tab.evaluate(AWAIT_REQUESTS)

    expect(tab.locator("#stale")).to_be_visible()
    expect(tab.locator("#live, #part")).to_have_text(["First", "First"])

    server.answers["/live"] = (200, SECOND, {})
    expect(tab.locator("#live, #part")).to_have_text(["Second", "Second"])
    expect(tab.locator("#stale")).to_be_hidden()


def test_an_expired_session_loads_the_whole_page_again(server, tab):
    server.answers["/sign-in"] = (200, "<h1>Sign in</h1>", {})
    server.answers["/"] = server.answers["/live"] = (302, "", {"Location": "/sign-in"})

    tab.wait_for_url("**/sign-in")


def test_a_page_whose_subject_is_gone_leads_elsewhere(server, tab):
    server.answers["/list"] = (200, "<h1>List</h1>", {})
    server.answers["/live"] = (404, "", {"HX-Redirect": "/list"})

    tab.wait_for_url("**/list")


def test_a_form_that_is_submitted_twice_is_posted_once_with_the_token(server, tab):
    server.answers["/note"] = (200, '<p id="note">Added</p>', {})

    tab.locator("#note").evaluate("(form) => { form.requestSubmit(); form.requestSubmit(); }")
    expect(tab.locator("#note")).to_have_text("Added")
    tab.evaluate(AWAIT_REQUESTS)

    posts = [(it["X-CSRFToken"], it["Request-Cause"]) for path, it in server.requests if path == "/note"]
    assert posts == [("token", "input")]
