"""A credential that is limited to job types reaches no other job, by any operation of any dialect."""

import asyncio
import re
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress

import grpc
import pytest
import pyzeebe
from flowplane_engine.core.commands.job_type_lists import MAX_TOTAL_BYTES
from flowplane_engine.core.engine import Engine
from flowplane_engine.core.rejections import CommandRejected
from flowplane_engine.node.camunda7 import service as camunda7
from flowplane_engine.node.gateway.command_table import load_commands
from flowplane_engine.node.gateway.commands import Commands
from flowplane_engine.node.gateway.limited_callers import LimitedCaller
from flowplane_engine.node.gateway.protocol import GATEWAY_SERVICE
from flowplane_engine.node.rest import route_table as rest
from flowplane_engine.node.routes import control_routes
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.requests import Request, Scope
from flowplane_engine.view.routes import VIEW_TABLE
from tests.node.cells.cells import Cells
from tests.node.gateway.limited_workers import DENIED, Site, Worker
from tests.node.gateway.tokens import AUDIENCE, Issuer, make_key
from tests.node.process import NO_VIEW, NodeProcess

from flowplane_shared.job_types import COMPATIBLE_SCOPES, LIMITED_SCOPE, WRITE_SCOPE
from tests.waiting import wait_until

# A limited credential may use these, which have no job.
WITHOUT_JOBS = re.compile(
    r"Topology|GET /(topology|status|version|engine|document-links/.*|documents/.*)|POST /documents.*"
)


def name_operation(operation):
    return operation[1].name if isinstance(operation, tuple) else operation.name


def list_operations():
    """Return all that is declared for the three dialects, except what is known to have no job."""
    routes = [("/v2", route) for route in rest.load_table().routes]
    routes += [("/engine-rest", route) for route in camunda7.load_table().routes]
    return [it for it in (*GATEWAY_SERVICE.methods, *routes) if not WITHOUT_JOBS.fullmatch(name_operation(it))]


def is_for_workers(operation):
    if isinstance(operation, tuple):
        return Scope.WORK_JOBS in operation[1].scopes and not operation[1].name.startswith("DELETE /documents")
    command = load_commands().get(operation.name)
    return operation.name == "StreamActivatedJobs" or (command is not None and command.scope is Scope.WORK_JOBS)


@pytest.fixture(scope="module", params=["one node", pytest.param("two cells", marks=pytest.mark.faults)])
def site(request, tmp_path_factory):
    folder = tmp_path_factory.mktemp("limited")
    issuer = Issuer(folder / "keys", make_key(algorithm="ES256"))
    options = "--token-keys", str(issuer.path), "--audience", AUDIENCE
    with ExitStack() as stack:
        if request.param == "one node":
            nodes = [stack.enter_context(NodeProcess(folder / "node", *options, environment=NO_VIEW))]
        else:
            nodes = list(stack.enter_context(Cells(folder, *options)).nodes.values())
        yield Site(nodes, issuer, stack)


def test_no_operation_reaches_a_job_of_another_type(site):
    own, foreign = site.deploy(), site.deploy()
    task = site.lock(foreign)
    site.start(foreign)
    worker = Worker(site, own)

    admitted = [name_operation(it) for it in list_operations() if worker.try_operation(it, task)]

    assert admitted == []
    assert len(site.owner.fetch(foreign)) == 1
    assert site.owner.report(task, "complete") == 204


def test_each_operation_of_workers_serves_a_listed_type_but_no_credential_without_a_list(site):
    operations = list(filter(is_for_workers, list_operations()))
    assert len(operations) >= 22
    own = site.deploy()
    worker, without_list = Worker(site, "other", own), Worker(site)

    # A stream needs a job that is ready, which no other operation may find.
    for operation in sorted(operations, key=lambda it: name_operation(it) == "StreamActivatedJobs"):
        task = site.lock(own)
        if name_operation(operation) == "StreamActivatedJobs":
            site.start(own)
        assert not without_list.try_operation(operation, task), name_operation(operation)
        assert worker.try_operation(operation, task), name_operation(operation)
        site.owner.send("DELETE", f"process-instance/{task['processInstanceId']}")

    assert "has no such list" in without_list.poll(own).json()["detail"]


def test_no_route_of_the_view_admits_a_limited_credential():
    for route in (*VIEW_TABLE.routes, *control_routes.list_routes()):
        if route.name != "POST events":
            with pytest.raises(Refused, match="lacks the scope"):
                route.run(Request("1", {}, b"", COMPATIBLE_SCOPES | {Scope.CREDENTIAL}))


@pytest.mark.anyio
async def test_a_command_that_declares_nothing_refuses_a_limited_credential():
    commands = Commands(send=None, jobs=None).limit_to(LimitedCaller("client", 0))
    undeclared = [command for command in load_commands().values() if command.admits_limited is None]
    assert len(undeclared) > 50
    for command in undeclared:
        with pytest.raises(Refused, match="limited to some job types"):
            await commands.run(command, None)


def test_a_limited_credential_sends_messages_and_uploads_documents(site):
    worker = Worker(site, "pack")
    token = site.issuer.token(aud=f"{AUDIENCE}/scoped", sub=worker.client_id, scope=" ".join(COMPATIBLE_SCOPES))
    worker.headers["authorization"] = f"Bearer {token}"

    assert worker.send("POST", "/v2/messages/publication", {"name": "packed"}).status_code == 200
    stored = site.http.post("/v2/documents", files={"file": b"label"}, headers=worker.headers).json()
    assert worker.send("GET", f"/v2/documents/{stored['documentId']}").content == b"label"
    assert [worker.poll(job_type).status_code for job_type in ("pack", "pay")] == [200, 403]


def test_no_credential_changes_a_list(site):
    worker = Worker(site, "pack")
    tokens = (
        site.issuer.token(),
        site.issuer.token(aud=f"{AUDIENCE}/scoped", scope=f"workflows:write {WRITE_SCOPE}"),
        site.issuer.token(aud=f"{AUDIENCE}/listed", sub=worker.client_id, scope=f"{LIMITED_SCOPE} {WRITE_SCOPE}"),
        site.issuer.token(aud=f"{AUDIENCE}/view", scope="workflows:write"),
    )
    for token in tokens:
        worker.headers["authorization"] = f"Bearer {token}"
        path = f"/view/v1/job-type-lists/{worker.client_id}"
        assert worker.send("PUT", path, {"job_types": ["pay"]}).status_code == 403
    assert worker.read_list() == ["pack"]


@pytest.mark.parametrize("way", ["stream", "poll", "fetch"])
def test_a_worker_that_waits_gets_no_job_of_a_type_that_its_list_has_lost(site, way):
    job_type = site.deploy()
    worker = Worker(site, job_type, "other")

    def stream():
        method = GATEWAY_SERVICE.methods_by_name["StreamActivatedJobs"]
        with pytest.raises(grpc.RpcError) as caught:
            next(worker.call(method, type=job_type, worker="ada", timeout=600_000))
        return caught.value.code() is DENIED

    waits = {
        "stream": stream,
        "poll": lambda: worker.poll(job_type, wait_ms=60_000).status_code == 403,
        "fetch": lambda: worker.fetch(job_type, wait_ms=60_000).status_code == 403,
    }
    with ThreadPoolExecutor(1) as pool:
        is_refused = pool.submit(waits[way])
        with pytest.raises(TimeoutError):
            is_refused.result(0.3)
        worker.limit("other")
        site.owner.start(job_type)
        assert is_refused.result(100)

    wait_until(lambda: site.owner.fetch(job_type))


def test_a_fetch_of_several_topics_gets_its_own_tasks_and_otherwise_the_refusal(site):
    own, foreign = site.deploy(), site.deploy()
    site.start(own)
    site.start(foreign)
    worker = Worker(site, own)

    assert [task["topicName"] for task in worker.fetch(foreign, own).json()] == [own]
    refused = worker.fetch(foreign, own)
    assert refused.status_code == 403
    assert foreign in refused.json()["message"]


@pytest.mark.anyio
async def test_pyzeebe_reports_a_foreign_type_and_works_on_its_own(site, caplog):
    own, foreign = site.deploy(), site.deploy()
    header = Worker(site, own).headers["authorization"]

    class Authorize(grpc.aio.UnaryUnaryClientInterceptor):
        async def intercept_unary_unary(self, continuation, details, request):
            return await continuation(details._replace(metadata=[("authorization", header)]), request)

    class AuthorizeStream(grpc.aio.UnaryStreamClientInterceptor):
        intercept_unary_stream = Authorize.intercept_unary_unary

    done = asyncio.Event()
    async with grpc.aio.insecure_channel(site.address, interceptors=[Authorize(), AuthorizeStream()]) as channel:
        worker = pyzeebe.ZeebeWorker(channel)

        async def work():
            done.set()

        worker.task(own)(work)
        worker.task(foreign)(work)
        working = asyncio.create_task(worker.work())
        async with asyncio.timeout(100):
            while f"do not include '{foreign}'" not in caplog.text.replace("\\", ""):
                assert not working.done()
                await asyncio.sleep(0.01)
            await asyncio.to_thread(site.start, own)
            await done.wait()
        working.cancel()
        with suppress(asyncio.CancelledError):
            await working


def test_a_revoked_list_allows_nothing_and_is_deleted(site):
    worker, neighbour = Worker(site), Worker(site, "pack")
    assert worker.limit("pack", next_revision=5) == 5
    assert worker.limit("pack", "pay", next_revision=4) == 6
    assert worker.limit("pay", next_revision=7) == 7
    site.revoke_lists(worker.client_id, 7)
    assert worker.poll("pay").status_code == 200

    site.revoke_lists(worker.client_id, 8)

    assert "has no such list" in worker.poll("pay").json()["detail"]
    wait_until(lambda: worker.read_list() == [])
    assert neighbour.read_list() == ["pack"]
    assert worker.limit("pay", next_revision=9) == 9
    assert worker.poll("pay").status_code == 200


def test_a_change_drops_the_old_lists_of_strangers(site):
    stranger, known, new = Worker(site, "pack"), Worker(site, "pack"), Worker(site)
    new.limit("pack", next_revision=10**12 - 1000)

    Worker(site).limit("pay", next_revision=10**12, other_client_ids=[known.client_id])

    assert [it.read_list() for it in (stranger, known, new)] == [[], ["pack"], ["pack"]]


def test_lists_are_bounded_and_need_all_nodes_upgraded():
    engine = Engine()
    with pytest.raises(CommandRejected, match=r"need release 1\.10\.0 on all nodes"):
        engine.store_job_type_list("client", ["pack"], 1, max_format=7)
    engine.store_job_type_list("client", ["x" * (MAX_TOTAL_BYTES - 100)], 1)
    with pytest.raises(CommandRejected, match="at most 256 kB"):
        engine.store_job_type_list("other", ["y" * 100], 1)
    assert (engine.state.format, list(engine.state.controls.job_type_lists)) == (8, ["client"])
