"""An import gets a new token when the source's has expired, and follows the source's limit on lists."""

from contextlib import closing
from urllib.parse import parse_qs

import pytest

from flowplane_client import errors
from flowplane_client.imports import tokens
from flowplane_client.imports.source import Source

EXPIRED = 401, {}
READ = 200, []


def issue(token, seconds=300):
    return 200, {"access_token": token, "token_type": "Bearer", "expires_in": seconds}


def list_authorizations(server):
    return [request.headers["Authorization"] for request in server.seen]


@pytest.fixture
def provider(server, monkeypatch):
    # The example of RFC 6749, section 2.3.1.
    settings = {
        "TOKEN_URL": f"{server.url}/token",
        "CLIENT_ID": "s6BhdRkqt3",
        "CLIENT_SECRET": "7Fjfp0ZBr1KtDRbnfVdmIw",
    }
    for name, value in settings.items():
        monkeypatch.setenv(f"FLOWPLANE_SOURCE_{name}", value)
    return "Basic czZCaGRSa3F0Mzo3RmpmcDBaQnIxS3REUmJuZlZkbUl3"


@pytest.fixture
def token_file(monkeypatch, tmp_path):
    path = tmp_path / "token"
    path.write_text("one\n")
    monkeypatch.setenv("FLOWPLANE_SOURCE_TOKEN_FILE", str(path))
    return path


def test_a_client_gets_a_new_token_before_its_end_and_after_a_refusal(server, provider, monkeypatch):
    monkeypatch.setenv("FLOWPLANE_SOURCE_SCOPE", "api://camunda/.default")
    server.answers = [issue("one", 1e-9), READ, issue("two"), EXPIRED, issue("three"), READ]

    with closing(Source(server.url)) as source:
        source.read("task")
        source.read("task")

    assert list_authorizations(server) == [provider, "Bearer one", provider, "Bearer two", provider, "Bearer three"]
    assert parse_qs(server.seen[0].body) == {"grant_type": ["client_credentials"], "scope": ["api://camunda/.default"]}


def test_a_provider_may_want_the_secret_in_the_body(server, provider):
    server.answers = [(401, {"error": "invalid_client"}), issue("one"), READ]

    with closing(Source(server.url)) as source:
        source.read("task")

    assert parse_qs(server.seen[1].body)["client_id"] == ["s6BhdRkqt3"]


@pytest.mark.parametrize(
    ("answers", "advice"),
    [
        ([(400, {"error": "invalid_scope"})] * 2, r"gives no token for the source \(invalid_scope\)"),
        ([(200, [])], "has no access token"),
        ([(302, {}, {"Location": "/login"})], "redirects to /login"),
        (["lost"] * 5, "does not answer"),
        ([issue("a"), EXPIRED, issue("b"), EXPIRED, issue("c"), EXPIRED, issue("d")], "audience, scopes and roles"),
    ],
    ids=["refusal", "no token", "redirect", "silent", "useless tokens"],
)
def test_a_lasting_fault_of_the_provider_ends_the_command(server, provider, pauses, answers, advice):
    server.answers = list(answers)

    with closing(Source(server.url)) as source, pytest.raises(errors.FlowplaneError, match=advice):
        source.read("task")


@pytest.mark.parametrize(
    ("name", "value", "advice"),
    [
        ("CLIENT_SECRET", "", "also set FLOWPLANE_SOURCE_CLIENT_SECRET"),
        ("TOKEN_URL", "http://login.example.test/token", "must look like https://"),
    ],
)
def test_a_client_that_is_set_up_wrongly_sends_nothing(server, provider, monkeypatch, name, value, advice):
    monkeypatch.setenv(f"FLOWPLANE_SOURCE_{name}", value)

    with pytest.raises(errors.InvalidRequest, match=advice):
        Source(server.url)


def test_an_import_waits_for_a_new_token_in_its_file(server, token_file):
    server.answers = [READ, EXPIRED, READ]

    with closing(Source(server.url, lambda _: token_file.write_text("two"))) as source:
        source.read("task")
        source.read("task")

    assert list_authorizations(server) == ["Bearer one", "Bearer one", "Bearer two"]


@pytest.mark.parametrize(("before", "advice"), [([], "may be wrong"), ([READ], "has got no new one")])
def test_a_file_that_never_changes_ends_the_command(server, token_file, monkeypatch, before, advice):
    monkeypatch.setattr(tokens, "FILE_WAIT_SECONDS", 0)
    server.answers = [*before, EXPIRED]

    with closing(Source(server.url)) as source:
        for _ in before:
            source.read("task")
        with pytest.raises(errors.NotAuthenticated, match=advice):
            source.read("task")


def test_a_limit_that_falls_within_a_list_loses_no_row(server):
    def refuse(limit):
        return 400, {"type": "BadUserRequestException", "message": f"Max results limit of {limit} exceeded!"}

    server.answers = [refuse(3), (200, [1, 2, 3]), refuse(2), (200, [4, 5]), (200, []), refuse(2)]

    with closing(Source(server.url)) as source:
        assert list(source.list_rows("task")) == [1, 2, 3, 4, 5]
        with pytest.raises(errors.InvalidRequest, match="limit of 2"):
            list(source.list_rows("task"))

    assert server.seen[3].path.endswith("firstResult=3&maxResults=2")
