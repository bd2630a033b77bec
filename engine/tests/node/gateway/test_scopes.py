"""Every call needs a scope, and a node refuses revoked tokens."""

import asyncio
import re
import time
from http import HTTPStatus

import grpc
import pytest
from flowplane_engine.node.audit import change_journal
from flowplane_engine.node.audit.audited_requests import AuditedRoutes, is_dry_run
from flowplane_engine.node.gateway.access.authentication import TokenVerifier
from flowplane_engine.node.gateway.access.revocations import MAX_REVOCATIONS, Revocations
from flowplane_engine.node.gateway.protocol import GATEWAY_SERVICE, gateway, path_of
from flowplane_engine.node.rest.request import make_router
from flowplane_engine.node.rest.route_table import load_table
from flowplane_engine.node.routes import control_routes
from flowplane_engine.node.routes.client_routes import list_client_routes
from flowplane_engine.node.server.http import HttpResponse
from flowplane_engine.node.server.http_head import HttpHead
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.requests import Request, Scope
from flowplane_engine.protocol.routes.declaration import FIRST_REST
from flowplane_engine.view.routes import VIEW_TABLE
from tests.node.gateway.harness import Harness
from tests.node.gateway.tokens import AUDIENCE, Issuer, make_key
from tests.node.rest.client import Rest

AUDITED = AuditedRoutes(list_client_routes())
ROUTE_SCOPES = {route.name: route.scopes for route in load_table().routes if not route.is_public}
ALL_VIEW_ROUTES = [*VIEW_TABLE.routes, *control_routes.list_routes()]
WORKER = {"jobs:work", "instances:read", "instances:write", "messages:publish", "user_tasks:work", "models:deploy"}
# A token with the scope for listed job types loses most others.
ALL = set(Scope) - {Scope.WORK_LISTED_JOBS}
CLIENT = "fpc_" + "a" * 20

METHODS_BY_SCOPE = {
    Scope.CREDENTIAL: "Topology",
    Scope.WORK_JOBS: """ActivateJobs StreamActivatedJobs CompleteJob FailJob ThrowError UpdateJobRetries
        UpdateJobTimeout""",
    Scope.WRITE_INSTANCES: """CreateProcessInstance CreateProcessInstanceWithResult CancelProcessInstance
        ModifyProcessInstance MigrateProcessInstance SetVariables ResolveIncident EvaluateDecision
        AssignProcessInstanceBusinessId""",
    Scope.PUBLISH: "PublishMessage BroadcastSignal",
    Scope.DEPLOY: "DeployResource DeployProcess",
    Scope.DELETE_MODELS: "DeleteResource",
}


@pytest.fixture(scope="module")
def issuer(tmp_path_factory):
    return Issuer(tmp_path_factory.mktemp("keys") / "certs", make_key(algorithm="ES256"))


@pytest.fixture(scope="module")
def guarded(issuer):
    with Harness(TokenVerifier(issuer.path, AUDIENCE).authorize) as harness:
        yield harness


def bearer(issuer, scopes):
    return f"Bearer {issuer.token(aud=f'{AUDIENCE}/scoped', scope=' '.join(scopes))}"


def test_every_grpc_call_needs_its_scope(guarded, issuer):
    def is_denied(method, scopes, request=b""):
        try:
            call = guarded.channel.unary_stream(path_of(method))
            list(call(request, metadata=[("authorization", bearer(issuer, scopes))], timeout=60))
        except grpc.RpcError as error:
            assert error.code() is not grpc.StatusCode.UNAUTHENTICATED  # noqa: PT017
            return error.code() is grpc.StatusCode.PERMISSION_DENIED
        return False

    for method in GATEWAY_SERVICE.methods:
        needed = [scope for scope, names in METHODS_BY_SCOPE.items() if method.name in names.split()]
        assert not is_denied(method, needed), method.name
        assert is_denied(method, ALL - set(needed)) == (method.name != "Topology"), method.name
    deletion = GATEWAY_SERVICE.methods_by_name["DeleteResource"]
    with_history = gateway.DeleteResourceRequest(deleteHistory=True).SerializeToString()
    assert is_denied(deletion, ["models:delete"], with_history)
    assert not is_denied(deletion, ["models:delete", "data:erase"], with_history)


def test_every_rest_route_needs_its_scope(guarded, issuer):
    assert {route.path for route in load_table().routes if route.is_public} == {"/status", "/document-links/{name}"}
    with Rest(guarded.port) as rest:

        def is_denied(route, scopes, body=None):
            method, path = route.format(key=1, name="a").split(" /")
            response = rest.http.request(method, path, json=body, headers={"authorization": bearer(issuer, scopes)})
            assert response.status_code != 401
            return response.status_code == 403

        for route in ROUTE_SCOPES.keys() - {"GET /topology"}:
            assert is_denied(route, ALL - set(ROUTE_SCOPES[route])), route
            is_bulk = re.search(r"deletion$|POST /process-instances/(?!search)[a-z-]+$|POST /batch-operations/{", route)
            assert is_denied(route, WORKER) == bool(is_bulk), route
            assert not is_denied(route, ALL), route
        assert is_denied("POST /resources/1/deletion", ["models:delete"], {"deleteHistory": True})
        assert is_denied("POST /process-instances/cancellation", ["workflows:write"])


def test_a_rest_route_that_declares_no_scopes_admits_no_token_with_scopes():
    route = make_router(FIRST_REST)
    route.add("GET", "/forgotten", print)
    with pytest.raises(Refused, match="none covers this call"):
        route.routes[0].check_scopes(frozenset(Scope))


def test_a_worker_reaches_no_route_of_the_view():
    for route in ALL_VIEW_ROUTES:
        with pytest.raises(Refused, match="lacks the scope"):
            route.run(Request("1", {}, b"", frozenset({*WORKER, Scope.CREDENTIAL})))
    (limits,) = (it for it in ALL_VIEW_ROUTES if (it.method, it.path) == ("PATCH", "limits"))
    with pytest.raises(Refused, match="data:erase"):
        limits.run(Request("", {}, b"", frozenset(Scope) - {Scope.ERASE}))


def test_every_write_is_audited_unless_it_is_the_ordinary_work_of_a_client():
    for route in (it for it in ALL_VIEW_ROUTES if it.method != "GET"):
        name, path = route.handler.__name__, re.sub(r"{\w+}", "1", route.path)
        is_work = re.fullmatch(
            "(tasks|waits|decisions)/.*|task-(columns|changes|views.*)|instances|messages|signals|documents/upload"
            "|import/instances|test-runs|replays",
            path,
        )
        for method, target in ((route.method, path), (f"{route.method}-IF", f"/{path}//")):
            found = AUDITED.find(method, f"/view/v1/{target}")
            assert (found and found.audit_name) == (None if is_work else name)
        has_dry_run = "dry_run" in getattr(route.types.get("body"), "__struct_fields__", ())
        assert is_dry_run(route, b'{"dry_run": true}') == has_dry_run


@pytest.mark.parametrize(
    ("path", "name"),
    [
        ("/v2/process-instances/cancellation", "start_repair"),
        ("/v2/process-instances/1/deletion", "start_erasure"),
        ("/v2//process-instances/1/deletion", "start_erasure"),
        ("//v2/resources/1/deletion/", "delete_resource"),
        ("/view/v1/processes//pause", "pause_process"),
    ],
)
def test_a_change_is_audited_in_each_spelling_that_reaches_its_handler(path, name):
    assert AUDITED.find("POST", path).audit_name == name


def test_the_journal_has_a_change_before_it_begins_and_is_bounded(tmp_path, monkeypatch):
    monkeypatch.setattr(change_journal, "MAX_ENTRIES", 3)
    journal, after_crash, hook = change_journal.ChangeJournal(tmp_path), [], "wh_" + "0" * 16

    async def respond(status):
        after_crash.append(change_journal.ChangeJournal(tmp_path).list_ended())
        return HttpResponse(HTTPStatus(int(status)), b'{"id": "%s"}' % hook.encode())

    def send(path, status, scopes=f"credential workflows:write actor:{CLIENT}"):
        route = journal.watch(lambda _: respond, lambda header: frozenset(header.split()), list_client_routes())
        return asyncio.run(route(HttpHead("POST", f"/view/v1/{path}", scopes))(b"%d" % status)).status

    send("sources", 400)
    send("sources", 200, f"workflows:write actor:{CLIENT}")
    send("sources", 200, "credential actor:of-another-issuer")
    assert ([it["is_confirmed"] for it in after_crash[0]], journal.list_ended()) == ([False], [])
    statuses = [send(*it) for it in (("webhooks", 200), ("monitors", 200), ("exports", 504), ("sources", 200))]
    assert (send("sources", 200), send("repairs", 400), send("repairs", 200)) == (200, 400, 200)
    kept = change_journal.ChangeJournal(tmp_path).list_ended()
    assert statuses == [200, 200, 504, 200]
    assert sorted(it["operation"] for it in kept if it["covers_repeats"]) == ["create_source", "start_repair"]
    assert {(it["operation"], it["setting_id"], it["is_confirmed"]) for it in kept if not it["covers_repeats"]} == {
        ("create_webhook", hook, True),
        ("create_monitor", "", True),
        ("create_export", "", False),
    }
    # An entry that the trail may have already covers nothing further.
    assert (len(journal.list_ended()), send("sources", 200), journal.count_ended()) == (5, 200, 6)
    journal.delete([it["id"] for it in journal.list_ended()] + ["unknown"])
    assert (change_journal.ChangeJournal(tmp_path).count_ended(), send("sources", 200)) == (0, 200)


def test_revocations_outlast_a_restart_and_spare_later_tokens(tmp_path, issuer):
    Revocations(tmp_path).add({"client": 5, "secret": 6}, after=0, through=6)
    revocations = Revocations(tmp_path)
    revocations.add({"client": 1}, after=8, through=9)
    explain = TokenVerifier(issuer.path, AUDIENCE, (), revocations).explain_revocation

    assert revocations.through == 6
    for claims in ({"sub": "client", "rev": 4}, {"sid": "secret", "rev": 5}, {"sub": "client", "lifetime": -9999}):
        assert explain(f"Bearer {issuer.token(**claims)}")
    for header in (f"Bearer {issuer.token(sub='client', rev=5)}", f"Bearer {issuer.token()}", "", "Basic ä", "a b.c.d"):
        assert not explain(header)


def test_a_revocation_that_makes_room_still_holds(tmp_path):
    revocations, then = Revocations(tmp_path), int(time.time()) - 60
    revocations.add({str(n): then * 1000 + n for n in range(MAX_REVOCATIONS + 1)}, after=0, through=1)

    assert b'"0"' not in (tmp_path / "revocations").read_bytes()
    assert revocations.refuses({"sub": "0", "iat": then})
    assert not revocations.refuses({"sub": "other", "iat": then + 1})
