"""HTTP Basic: a node fetches, keeps and renews its clients' tokens, and bounds the exchanges that fail."""

import asyncio
import base64
import time
from http import HTTPStatus
from types import SimpleNamespace

import pytest
from flowplane_engine.node.gateway.access import authentication, kept_tokens, token_exchange
from flowplane_engine.node.gateway.access.basic import BasicAccess
from flowplane_engine.node.gateway.access.revocations import Revocations
from flowplane_engine.node.gateway.access.turns import Turns
from flowplane_engine.node.server.http import HttpResponse, describe_refusal
from flowplane_engine.node.server.http_head import HttpHead
from flowplane_engine.protocol.refusals import Refused
from tests.node.gateway.passwords import CLIENT_ID, SECRET, PasswordEndpoint
from tests.node.gateway.tokens import AUDIENCE, Issuer, make_key
from tests.view.receiver import Receiver


def basic(secret=SECRET):
    return "Basic " + base64.b64encode(f"{CLIENT_ID}:{secret}".encode()).decode()


class Node:
    """The parts of a node that check access, before a service that responds with the header that it has got."""

    def __init__(self, folder, endpoint):
        self.revocations = Revocations(folder)
        self.verifier = authentication.TokenVerifier(endpoint.issuer.path, AUDIENCE, (), self.revocations)
        exchange = token_exchange.TokenExchange(endpoint.url, AUDIENCE, self.verifier, kept_tokens.KeptTokens(folder))
        self.access = BasicAccess(self._serve, self.verifier, exchange)
        self.during_call = lambda: None

    def _serve(self, head):
        async def respond(_):
            self.during_call()
            return HttpResponse(HTTPStatus.OK, head.authorization.encode())

        self.verifier.authorize(head.authorization)
        return respond

    def revoke(self):
        self.revocations.add({CLIENT_ID: 5}, after=0, through=5)
        self.verifier.forget_tokens()

    def ask_all(self, headers, target="/engine-rest/version", origin=""):
        """Send requests at the same time, and also wait for the renewals that they start."""

        async def ask(header):
            try:
                return await self.access.route(HttpHead("GET", target, header, origin=origin))(b"")
            except Refused as refusal:
                return describe_refusal(refusal, target)

        async def run():
            responses = await asyncio.gather(*map(ask, headers))
            await asyncio.gather(*asyncio.all_tasks() - {asyncio.current_task()})
            return responses

        return asyncio.run(run())

    def ask(self, secret=SECRET, **options):
        return self.ask_all([basic(secret)], **options)[0]


@pytest.fixture(autouse=True)
def clock(monkeypatch):
    clock = SimpleNamespace(now=time.time())
    monkeypatch.setattr(authentication, "time", lambda: clock.now)
    monkeypatch.setattr(token_exchange, "monotonic", lambda: clock.now)
    for module in (token_exchange, kept_tokens):
        monkeypatch.setattr(module, "read_wall_ms", lambda: int(clock.now * 1000))
    return clock


@pytest.fixture
def endpoint(tmp_path):
    with PasswordEndpoint(Issuer(tmp_path / "keys", make_key(algorithm="ES256"))) as endpoint:
        yield endpoint


@pytest.fixture
def node(tmp_path, endpoint):
    return Node(tmp_path, endpoint)


def test_requests_share_one_token_that_no_other_password_opens(node, endpoint):
    (response,) = {*node.ask_all([basic()] * 30), node.ask()}
    assert response.body.startswith(b"Bearer ")
    assert [form["audience"] for form in endpoint.requests] == [AUDIENCE.removesuffix("/1")]
    assert node.ask("wrong").status == 401


def test_a_password_names_its_credential_once_it_has_a_token_and_that_is_no_use_of_the_engine(node):
    assert node.access.identify(basic()) is None
    node.ask()
    node.verifier.used_at = 0.0

    assert node.access.identify(basic()) == CLIENT_ID
    assert node.access.identify(basic("wrong")) is None
    assert node.verifier.used_at == 0.0


def test_a_token_is_renewed_after_half_its_lifetime(node, clock):
    first = node.ask()
    clock.now += 301
    assert node.ask() == first
    second = node.ask()
    assert second.status == 200
    assert second != first


def test_without_the_endpoint_a_token_serves_across_restarts_until_it_expires(node, endpoint, clock, tmp_path):
    first = node.ask()
    endpoint.is_down = True
    node = Node(tmp_path, endpoint)
    clock.now += 301
    assert [node.ask() for _ in range(3)] == [first] * 3
    assert len(endpoint.requests) == 2
    clock.now += 3600
    assert node.ask().status == 503


def test_the_disk_has_neither_the_secret_nor_a_usable_token(node, tmp_path):
    signature = node.ask().body.rpartition(b".")[2]
    tokens = kept_tokens.KeptTokens(tmp_path)
    (kept,) = tokens.by_digest.values()
    content = (tmp_path / "kept-tokens").read_bytes() + kept.encrypted
    assert signature not in content
    assert b"hidden" not in content
    assert tokens.decrypt(kept, kept.digest) == ""


def test_a_file_that_cannot_be_read_or_written_keeps_nobody_out(endpoint, tmp_path):
    (tmp_path / "kept-tokens").mkdir()
    assert Node(tmp_path, endpoint).ask().status == 200


def test_only_the_newest_tokens_are_kept(tmp_path):
    tokens = kept_tokens.KeptTokens(tmp_path)
    asyncio.run(tokens.merge(kept_tokens.KeptToken(str(it), b"", it, it) for it in range(1001)))
    asyncio.run(tokens.merge([kept_tokens.KeptToken("7", b"", 6, 6)]))
    assert [kept.fetched_ms for kept in tokens.by_digest.values()] == list(range(1, 1001))


def test_a_revocation_ends_open_calls_and_refuses_new_ones(node, endpoint):
    reasons = []

    def revoke():
        reasons.append(node.access.explain_revocation(basic()))
        node.revoke()
        reasons.append(node.access.explain_revocation(basic()))

    node.during_call = revoke
    node.ask()
    assert reasons == ["", "The access token was revoked. Request a new one."]
    endpoint.secret = "rotated"
    assert node.ask().status == 401


def test_a_token_for_another_cluster_is_refused(node, endpoint):
    endpoint.claims = {"aud": "another/1"}
    assert node.ask().status == 401


def test_guesses_do_not_keep_a_new_secret_out(node, endpoint, monkeypatch):
    monkeypatch.setattr(token_exchange, "PENALTY_SECONDS", 0)
    responses = node.ask_all([*(basic(f"wrong {it}") for it in range(30)), *[basic()] * 10])
    assert [it.status for it in responses] == [401] * 30 + [200] * 10
    assert len(endpoint.requests) == 31


def ask_during_guesses(node, monkeypatch, wrong, right):
    """No penalty ends, so the guesses keep all turns of their queue."""
    monkeypatch.setattr(token_exchange, "PENALTY_SECONDS", 10**6)

    def ask(secret):
        return asyncio.create_task(node.access.route(HttpHead("GET", "/engine-rest/version", basic(secret)))(b""))

    async def run():
        guesses = [ask(f"{wrong}{it}") for it in range(30)]
        await asyncio.gather(*guesses[: token_exchange.TURNS_AT_ONCE])
        return await ask(right)

    return asyncio.run(run())


def test_failures_are_bounded_but_a_known_secret_still_gets_a_token(node, endpoint, monkeypatch):
    node.ask()
    node.revoke()
    endpoint.claims = {"rev": 5}
    assert ask_during_guesses(node, monkeypatch, "wrong", SECRET).status == 200
    assert len(endpoint.requests) == 2 + token_exchange.TURNS_AT_ONCE


@pytest.mark.parametrize(("wrong", "right"), [("admin", "r" * 44), ("w" * 44, "short")])
def test_short_and_long_secrets_do_not_delay_each_other(node, endpoint, monkeypatch, wrong, right):
    endpoint.secret = right
    assert ask_during_guesses(node, monkeypatch, wrong, right).status == 200


def test_a_client_that_times_out_and_retries_keeps_its_place():
    async def run():
        turns = Turns(0)
        tries = []
        for name in ("right", "guess", "right"):
            tries.append(asyncio.create_task(turns.acquire(name)))
            await asyncio.sleep(0)
            tries[0].cancel()
        turns.release()
        await asyncio.wait(tries[1:], return_when=asyncio.FIRST_COMPLETED)
        return [it.done() for it in tries[1:]]

    assert asyncio.run(run()) == [False, True]


def test_an_outage_empties_the_queue(node, endpoint):
    endpoint.is_down = True
    responses = node.ask_all([basic(f"new {it}") for it in range(30)])
    assert {it.status for it in responses} == {503}
    assert len(endpoint.requests) == token_exchange.TURNS_AT_ONCE


@pytest.mark.parametrize("header", ["", "Basic", "Basic !", "Basic ä", "Basic /w==", basic(""), "Digest a"])
def test_a_missing_or_broken_header_gets_a_challenge(node, endpoint, header):
    (response,) = node.ask_all([header])
    assert response.status == 401
    assert ("www-authenticate", 'Basic realm="engine-rest"') in response.headers
    assert not endpoint.requests


def test_a_password_opens_no_other_interface_and_nothing_for_a_web_page(node):
    assert node.ask().status == 200
    assert node.ask(target="/v2/topology").status == 401
    assert node.ask(origin="https://page.example").status == 403


def test_the_endpoint_may_have_a_certificate_from_the_nodes_own_authority(node, tmp_path):
    tokens = kept_tokens.KeptTokens(tmp_path)
    with Receiver(tmp_path) as server:
        server.statuses["/token"] = [401]
        for chain, reason in ((None, "cannot be checked"), (server.certificate, "not the client id")):
            exchange = token_exchange.TokenExchange(server.url("/token"), AUDIENCE, node.verifier, tokens, chain)
            with pytest.raises(Refused, match=reason):
                asyncio.run(exchange.fetch("client:wrong"))
