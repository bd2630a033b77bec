"""Which token a request gets, and how it is stored and renewed."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import pytest

from flowplane_client import connect, errors
from flowplane_client.contexts import Context, changing_config, read_config
from flowplane_client.logins import log_in
from flowplane_client.transport import Transport

OK = (200, {})


def issued(token):
    organization = {"organization_id": "o", "organization_name": "Acme"}
    return 200, {"access_token": token, "refresh_token": f"refresh-{token}", "expires_in": 900, **organization}


def call(_number=0):
    with connect() as client:
        client.get_me()


@pytest.fixture(autouse=True)
def expired_login(server, contexts_file):
    with changing_config() as config:
        config.current, config.contexts["acme"] = "acme", Context(server.url, None, "o", "Acme", "old", "refresh", 0)


@pytest.fixture
def job(server, monkeypatch):
    monkeypatch.setenv("FLOWPLANE_URL", server.url)
    monkeypatch.setenv("FLOWPLANE_CLIENT_ID", "job\r\n")


def test_simultaneous_commands_renew_a_login_once(server, contexts_file):
    server.answers += [issued("new"), *[OK] * 6]
    with ThreadPoolExecutor(6) as pool:
        list(pool.map(call, range(6)))
    assert [it.headers["Authorization"] for it in server.seen] == [None, *["Bearer new"] * 6]
    assert read_config().find("acme").refresh_token == "refresh-new"
    assert contexts_file.stat().st_mode & 0o777 == 0o600


def test_a_lost_renewal_is_not_repeated_and_keeps_the_file(server):
    server.answers.append("lost")
    with pytest.raises(errors.Unavailable):
        call()
    assert (len(server.seen), read_config().find("acme").refresh_token) == (1, "refresh")


def test_a_damaged_file_is_not_overwritten(contexts_file):
    contexts_file.write_text("[1")
    with pytest.raises(errors.InvalidRequest, match="Move it away"), changing_config():
        pass
    assert contexts_file.read_text() == "[1"


@pytest.mark.parametrize(("name", "value"), [("TOKEN", ""), ("CLIENT_ID", "job"), ("URL", "other.example")])
def test_an_incomplete_environment_does_not_fall_back_to_the_login(monkeypatch, name, value):
    monkeypatch.setenv(f"FLOWPLANE_{name}", value)
    with pytest.raises(errors.NotAuthenticated, match=name):
        connect()


def test_a_running_program_does_not_follow_its_context_to_another_organization():
    with connect() as client:
        with changing_config() as config:
            config.find("acme").organization_id = "other"
        with pytest.raises(errors.NotAuthenticated, match="another organization"):
            client.get_me()


def test_each_exchange_reads_the_token_file(server, job, monkeypatch, tmp_path):
    monkeypatch.setenv("FLOWPLANE_IDENTITY_TOKEN_FILE", str(file := tmp_path / "token"))
    server.answers += [issued("a"), OK, (401, {}), issued("b"), OK]
    with connect() as client:
        for text in ("first\n", "second\n"):
            file.write_text(text)
            client.get_me()
    assert server.seen[3].body.endswith("client_id=job&subject_token=second")


def test_a_github_job_asks_its_runner_for_a_token(server, job, monkeypatch):
    monkeypatch.setenv("ACTIONS_ID_TOKEN_REQUEST_URL", f"{server.url}/id?api-version=2")
    monkeypatch.setenv("ACTIONS_ID_TOKEN_REQUEST_TOKEN", "runner")
    server.answers += [(200, {"value": "jwt"}), issued("a"), OK]
    call()
    assert server.seen[0].path == f"/id?api-version=2&audience=http%3A%2F%2F127.0.0.1%3A{server.server_port}"
    assert [it.headers["Authorization"] for it in server.seen] == ["Bearer runner", None, "Bearer a"]
    assert server.seen[1].body.endswith("subject_token=jwt")


def test_a_login_slows_down_when_asked_and_ends_when_denied(server, pauses):
    server.answers.append((200, {"device_code": "d", "interval": 2}))
    server.answers += [(400, {"error": code}) for code in ("authorization_pending", "slow_down", "access_denied")]
    with closing(Transport(server.url)) as transport, pytest.raises(errors.NotAuthenticated):
        log_in(transport, [], print)
    assert pauses == [2, 2, 7]
