"""A full server still admits Flowplane, tells others why it refuses them, and knows who holds its connections."""

import socket
from contextlib import ExitStack, closing
from http.client import HTTPConnection

import pytest
from flowplane_engine.node.gateway.access.authentication import TokenVerifier
from flowplane_engine.node.server import Limits, frames
from flowplane_engine.support import refused_clients
from flowplane_engine.support.refused_clients import REFUSED_CLIENTS
from tests.node.gateway.tokens import AUDIENCE, Issuer, make_key
from tests.node.server.service import Service
from tests.node.server.wire import Wire

OK = "0"
RESOURCE_EXHAUSTED = "8"
PLACES = 3
RESERVE = 2


@pytest.fixture(scope="module")
def issuer(tmp_path_factory):
    return Issuer(tmp_path_factory.mktemp("issuer") / "certs", make_key())


@pytest.fixture(autouse=True)
def without_earlier_refusals(monkeypatch):
    monkeypatch.setattr(REFUSED_CLIENTS, "_refused_at", {})


@pytest.fixture
def stack():
    with ExitStack() as opened:
        yield opened


@pytest.fixture
def start(issuer, stack):
    def start(**limits):
        limits = Limits(connections=PLACES, reserved_connections=RESERVE, **limits)
        return stack.enter_context(Service(limits, identify=TokenVerifier(issuer.path, AUDIENCE).identify))

    return start


@pytest.fixture
def credential(issuer):
    return lambda client_id, **claims: f"Bearer {issuer.token(sub=client_id, **claims)}"


@pytest.fixture
def console(issuer):
    return f"Bearer {issuer.token(aud=[AUDIENCE + '/view'])}"


def call(wire, header, stream_id=1):
    wire.send(wire.call(stream_id, extra=[("authorization", header)]))
    return wire.read_response(stream_id)


def hold(service, stack, *headers):
    """Open an HTTP/2 connection for each header, make one call with it, and leave it idle."""
    wires = [stack.enter_context(Wire(service.port)) for _ in headers]
    for wire, header in zip(wires, headers, strict=True):
        assert call(wire, header)["grpc-status"] == OK
    return wires


def get(service, header):
    with closing(HTTPConnection("127.0.0.1", service.port, timeout=20)) as connection:
        connection.request("GET", "/echo", headers={"authorization": header})
        response = connection.getresponse()
        return response.status, response.will_close, response.read().decode()


def outlast_the_handshake(service):
    """A silent connection lasts for as long as the others have to show a token."""
    with Wire(service.port) as late:
        late.wait_for_end()


def describe(service):
    async def read():
        admission = service.server.admission
        return admission.describe() | {"limits": admission.list_reached_limits()}

    return service.run(read())


def test_a_full_server_admits_flowplane_and_reports_no_refusal_for_that(start, stack, credential, console):
    service = start()
    hold(service, stack, *[credential("shop")] * PLACES)

    for _ in range(3 * RESERVE):
        assert get(service, console)[0] == 200

    assert describe(service)["limits"] == set()


def test_a_further_client_learns_of_the_limit_and_loses_its_connection(start, stack, credential):
    service = start()
    hold(service, stack, credential("shop"), credential("shop"), credential("billing"))

    status, will_close, body = get(service, credential("late"))
    with Wire(service.port) as wire:
        response = call(wire, credential("late"))
        wire.wait_for_end()

    assert (status, will_close, response["grpc-status"]) == (503, True, RESOURCE_EXHAUSTED)
    assert "limit of 3 client connections" in body
    assert describe(service) == {
        "limits": {"connections"},
        "connections": 3,
        "max_connections": 3,
        "anonymous_connections": 0,
        "connections_by_credential": {"shop": 2, "billing": 1},
    }


@pytest.mark.parametrize("first_bytes", [b"", frames.CLIENT_PREFACE + frames.encode_settings({}), b"GET /echo HT"])
def test_silent_connections_cannot_hold_the_reserve(start, stack, credential, console, first_bytes):
    service = start(handshake_seconds=600)
    hold(service, stack, *[credential("shop")] * PLACES)
    for _ in range(2 * RESERVE):
        stack.enter_context(socket.create_connection(("127.0.0.1", service.port))).sendall(first_bytes)

    assert get(service, console)[0] == 200
    assert describe(service)["limits"] == {"connections"}


def test_a_silent_connection_leaves_the_reserve_after_a_while(start, stack, credential):
    service = start(handshake_seconds=0.5)
    hold(service, stack, *[credential("shop")] * PLACES)

    with Wire(service.port) as late:
        late.wait_for_end()

    assert describe(service)["limits"] == {"connections"}


def test_a_token_that_is_not_valid_names_nobody_and_opens_no_reserve(start, stack, credential, tmp_path):
    stranger = Issuer(tmp_path / "certs", make_key())
    service = start(handshake_seconds=600)
    hold(service, stack, "", f"Bearer {stranger.token(sub='shop')}", credential("shop", lifetime=-1))

    assert get(service, f"Bearer {stranger.token(aud=[AUDIENCE + '/view'])}")[0] == 503
    found = describe(service)
    assert (found["anonymous_connections"], found["connections_by_credential"]) == (3, {})


def test_a_call_without_a_token_leaves_a_connection_with_its_credential(start, stack, credential):
    service = start()
    (wire,) = hold(service, stack, credential("shop"))

    call(wire, "", stream_id=3)

    assert describe(service)["connections_by_credential"] == {"shop": 1}


@pytest.mark.parametrize("is_revoked", [False, True])
def test_a_connection_without_a_valid_token_makes_way_for_a_credential(start, stack, credential, is_revoked):
    service = start(handshake_seconds=0.5)
    first = credential("leaked") if is_revoked else ""
    oldest, *_ = hold(service, stack, first, credential("shop"), credential("shop"))
    # A health check carries no token.
    call(oldest, "", stream_id=3)
    outlast_the_handshake(service)

    async def revoke():
        service.server.recheck_calls(lambda header: "Revoked." if header and header == first else "")

    service.run(revoke())
    hold(service, stack, credential("billing"))

    oldest.wait_for_end()
    assert describe(service)["connections_by_credential"] == {"shop": 2, "billing": 1}


def test_a_connection_with_a_call_in_progress_keeps_its_place(start, stack, credential):
    service = start(handshake_seconds=0.5)
    sender, *_ = hold(service, stack, "", credential("shop"), credential("shop"))
    sender.send(sender.call(3, "/test.Service/Wait"))
    outlast_the_handshake(service)

    assert get(service, credential("late"))[0] == 503
    assert describe(service)["anonymous_connections"] == 1


def test_a_token_that_came_before_its_key_keeps_its_place(stack):
    holders = {"Bearer early": "", "Bearer shop": "shop", "Bearer late": "late", "": ""}
    limits = Limits(connections=PLACES, reserved_connections=RESERVE, handshake_seconds=0.5)
    service = stack.enter_context(Service(limits, identify=holders.get))
    hold(service, stack, "Bearer early", "Bearer shop", "Bearer shop")
    holders["Bearer early"] = "early"
    outlast_the_handshake(service)

    assert get(service, "Bearer late")[0] == 503
    assert describe(service)["connections_by_credential"] == {"shop": 2, "early": 1}


def test_the_report_lasts_while_the_server_is_full_and_then_ends(start, stack, credential, monkeypatch):
    service = start()
    hold(service, stack, credential("shop"), credential("shop"))
    with ExitStack() as last:
        hold(service, last, credential("shop"))
        get(service, credential("late"))
        later = refused_clients.monotonic() + 3600
        monkeypatch.setattr(refused_clients, "monotonic", lambda: later)
        assert describe(service)["limits"] == {"connections"}

    service.wait_for_connections(2)

    assert describe(service)["limits"] == set()
    assert get(service, credential("late"))[0] == 200


@pytest.mark.parametrize(("client_id", "expected"), [("shop", {"calls_per_connection"}), ("", set())])
def test_the_limit_of_one_connection_is_reported_unless_a_stranger_has_met_it(start, credential, client_id, expected):
    service = start(streams_per_connection=1)
    extra = [("authorization", credential(client_id))] if client_id else []

    with Wire(service.port) as wire:
        wire.send(wire.call(1, "/test.Service/Wait", extra=extra), wire.call(3, extra=extra))
        wire.wait_for(frames.RST_STREAM, 3)

    assert describe(service)["limits"] == expected


def test_too_many_cancellations_are_reported(start, stack, credential):
    service = start(resets_per_second=1)
    (wire,) = hold(service, stack, credential("shop"))

    for stream_id in range(3, 43, 2):
        wire.send(wire.headers(stream_id), frames.encode_reset(stream_id, frames.ErrorCode.CANCEL))
    wire.wait_for(frames.GOAWAY)

    assert describe(service)["limits"] == {"frame_rate"}


def test_full_buffers_are_reported(start):
    service = start(buffered_bytes=10)

    with closing(HTTPConnection("127.0.0.1", service.port, timeout=20)) as connection:
        connection.request("POST", "/echo", bytes(100))
        assert connection.getresponse().status == 503

    assert describe(service)["limits"] == {"buffers"}
