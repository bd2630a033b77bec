"""How an import treats its connections. The engine's tests run it against a real Camunda 7."""

from contextlib import closing

import pytest

from flowplane_client import errors
from flowplane_client.imports.source import PAGE_ROWS, Source
from flowplane_client.imports.target import Target


@pytest.mark.parametrize(
    ("variables", "header"),
    [({"USER": "test", "PASSWORD": "123£"}, "Basic dGVzdDoxMjPCow=="), ({"TOKEN": "abc"}, "Bearer abc"), ({}, None)],
    ids=["the example of RFC 7617", "token", "none"],
)
def test_the_source_gets_only_its_own_credentials(server, monkeypatch, variables, header):
    monkeypatch.setenv("FLOWPLANE_TOKEN", "of-flowplane")
    for name, value in variables.items():
        monkeypatch.setenv(f"FLOWPLANE_SOURCE_{name}", value)
    server.answers = [(401, {})]

    with closing(Source(server.url)) as source, pytest.raises(errors.NotAuthenticated, match="FLOWPLANE_SOURCE_USER"):
        source.read("task")

    assert server.seen[0].path == "/engine-rest/task"
    assert server.seen[0].headers["Authorization"] == header


def test_a_redirect_of_the_source_is_not_followed(server):
    server.answers = [(302, {}, {"Location": f"{server.url}/login"})]

    with closing(Source(server.url)) as source, pytest.raises(errors.FlowplaneError, match="with 302"):
        source.read("task")


def test_a_password_in_the_address_is_refused_and_not_shown(server):
    with pytest.raises(errors.InvalidRequest) as refusal:
        Source(server.url.replace("//", "//ada:hidden@"))

    assert "hidden" not in str(refusal.value)


def test_a_list_is_read_whole_through_a_lost_answer(server, pauses):
    server.answers = [(200, [{}] * PAGE_ROWS), "lost", (200, [{}])]

    with closing(Source(server.url)) as source:
        assert len(list(source.list_rows("task"))) == PAGE_ROWS + 1

    assert f"firstResult={PAGE_ROWS}&" in server.seen[-1].path


def test_a_step_whose_answer_is_lost_is_repeated(server, api):
    server.answers = [(200, {"import_id": "a", "phase": "open"}), "lost", (200, {"import_id": "a", "phase": "aborted"})]
    target = Target(api, "cluster")

    target.advance("abort_import")

    assert target.phase == "aborted"
