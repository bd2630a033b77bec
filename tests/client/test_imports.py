"""How an import treats its connections. The engine's tests run it against a real Camunda 7."""

from contextlib import closing

import click
import pytest

from flowplane_client import errors
from flowplane_client.cli.imports import imports
from flowplane_client.imports.forms import fit_numbers
from flowplane_client.imports.handover import Handover, describe_next_step
from flowplane_client.imports.source import PAGE_ROWS, Source
from flowplane_client.imports.target import Target


@pytest.mark.parametrize(
    ("variables", "header", "advice"),
    [
        ({"USER": "test", "PASSWORD": "123£"}, "Basic dGVzdDoxMjPCow==", "refused the login of “test”"),
        ({"TOKEN": "abc"}, "Bearer abc", "refused FLOWPLANE_SOURCE_TOKEN"),
        ({}, None, "Set FLOWPLANE_SOURCE_USER"),
    ],
    ids=["the example of RFC 7617", "token", "none"],
)
def test_the_source_gets_only_its_own_credentials(server, monkeypatch, variables, header, advice):
    monkeypatch.setenv("FLOWPLANE_TOKEN", "of-flowplane")
    for name, value in variables.items():
        monkeypatch.setenv(f"FLOWPLANE_SOURCE_{name}", value)
    server.answers = [(401, {})]

    with closing(Source(server.url)) as source, pytest.raises(errors.NotAuthenticated, match=advice):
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


def describe_import(server, phase):
    noted = {"url": f"{server.url}/engine-rest", "tenant_id": "", "process_keys": [], "definition_ids": ["one", "two"]}
    return 200, {"import_id": "a", "phase": phase, "staged_count": 0, "source": noted | {"form_versions": {}}}


@pytest.mark.parametrize("answers", [[(401, {})], ["lost"] * 3, [(200, [])] * 2], ids=["login", "silent", "empty"])
def test_an_abort_keeps_the_copies_if_it_cannot_read_the_source(server, api, answers):
    server.answers = [describe_import(server, "open"), *answers]

    with closing(Source(server.url)) as source, pytest.raises(errors.FlowplaneError, match="source stays suspended"):
        Handover(source, Target(api, "cluster"), print).abort()

    assert all(request.path.startswith("/engine-rest/") for request in server.seen[1:])


def test_an_abort_that_fails_halfway_says_what_it_has_done(server, api):
    one_of_two_definitions = [(200, [{"id": "one"}]), (200, [])]
    server.answers = [
        describe_import(server, "open"),
        *one_of_two_definitions,
        describe_import(server, "aborted"),
        (401, {}),
    ]

    with closing(Source(server.url)) as source, pytest.raises(errors.NotAuthenticated, match="copies are discarded"):
        Handover(source, Target(api, "cluster"), print).abort()


@pytest.mark.parametrize(
    ("staged", "returning", "advice"),
    [
        (0, 0, "`flowctl import finish`"),
        (1, 0, "`flowctl import commit` again"),
        (0, 1, "`flowctl import commit` again"),
    ],
)
def test_an_interrupted_commit_does_not_look_complete(server, api, staged, returning, advice):
    counts = {"staged_count": staged, "returning_count": returning}
    server.answers = [(200, {"import_id": "a", "phase": "committed", **counts})]

    assert advice in describe_next_step(Target(api, "cluster"))


@pytest.mark.parametrize(
    "arguments", [["shop", "localhost:8080/engine-rest"], ["http://localhost/engine-rest", "shop"]]
)
def test_a_mistyped_address_still_selects_the_dry_run(arguments):
    name, _, rest = imports.resolve_command(click.Context(imports), arguments)

    assert (name, rest) == ("check", arguments)


@pytest.mark.parametrize(
    ("files", "shown", "numbers"),
    [
        ("abc", {}, [1, 2, 3]),
        ("acd", {3: b"c"}, [1, 3, 4]),
        ("ac", {2: None}, [1, 3]),
        ("aaa", {2: b"a"}, [1, 2, 3]),
        ("aa", {2: b"a", 3: b"a"}, [2, 3]),
        ("aab", {2: b"a", 3: b"b"}, [1, 2, 3]),
        ("ab", {1: b"b"}, []),
        ("ab", {1: b"x"}, []),
    ],
)
def test_the_numbers_of_a_form_agree_with_what_the_source_shows(files, shown, numbers):
    assert fit_numbers([file.encode() for file in files], shown) == numbers
