"""Workflow data is stored by the engine and never by the control plane."""

from __future__ import annotations

import json
import os
import re
import signal
import subprocess
import sys
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from itertools import chain
from pathlib import Path
from typing import Any
from uuid import UUID, uuid4

import grpc
import pytest
import requests
from pyzeebe.proto import gateway_pb2 as messages
from pyzeebe.proto import gateway_pb2_grpc

import examples.order_fulfilment
from embedded.http_client import wait_for
from provisioning.backends.local.layout import RegionFolder
from tests.e2e import connection_requests, losses, monitor_requests, source_requests
from tests.e2e.automation_requests import connect_without_secret, receive_events
from tests.e2e.bills import download_bills
from tests.e2e.camunda7_steps import import_marked_instance, report_on_marked_models, run_marked_model
from tests.e2e.canaries import (
    control_plane_files,
    files,
    find_canaries,
    manifests,
    monitor_redis,
    postgres_dump,
    postgres_files,
    redis_keys,
    segments,
)
from tests.e2e.clusters import mark_time, running_cluster, with_size
from tests.e2e.credential_steps import ask_engine
from tests.e2e.decision_requests import try_decision
from tests.e2e.departure_requests import rename_and_leave
from tests.e2e.editor_requests import run_in_editor
from tests.e2e.engine import REST_CLIENT, retry_rpc
from tests.e2e.form_requests import fill_in_marked_forms
from tests.e2e.stack import Stack
from tests.e2e.task_requests import work_on_task
from tests.e2e.view_requests import ViewRequests
from tests.kafka import starting_kafka
from tests.views import make_webhook_model
from tools.screenshots.sample_orders import SampleShop

pytestmark = [pytest.mark.product, pytest.mark.engine, pytest.mark.timeout(2400)]

PROCESS = Path(examples.order_fulfilment.__file__).with_name("order_fulfilment.bpmn")
FIRST_JOB = "retrieve-payment"
START_MESSAGE = "order-placed"
CANARIES = (
    "process id",
    "job type",
    "message name",
    "correlation key",
    "variable",
    "error message",
    "worker name",
    "resource name",
    "REST traffic",
    "request text",
    *monitor_requests.CANARIES,
    "export URL",
    "export credentials",
    "source topic",
    "source credentials",
    "Camunda 7 data",
    "reported model",
)


def marked_process(canaries: Mapping[str, str]) -> bytes:
    """Return the example process with canaries as its id, job type and message name."""
    text = PROCESS.read_text(encoding="utf-8")
    text = text.replace('process id="order-fulfilment"', f'process id="{canaries["process id"]}"')
    text = text.replace(f'type="{FIRST_JOB}"', f'type="{canaries["job type"]}"')
    text = re.sub(rf'name="{START_MESSAGE}"', f'name="{canaries["message name"]}"', text)
    assert all(canaries[name] in text for name in ("process id", "job type", "message name"))
    return text.encode()


@contextmanager
def engine(variables: Mapping[str, str], token: str) -> Iterator[tuple[Any, dict[str, Any]]]:
    """Yield a gateway stub and the options that every call needs."""
    roots = Path(variables["GRPC_DEFAULT_SSL_ROOTS_FILE_PATH"]).read_bytes()
    with grpc.secure_channel(variables["ZEEBE_ADDRESS"], grpc.ssl_channel_credentials(roots)) as channel:
        call = {"metadata": (("authorization", f"Bearer {token}"),), "timeout": 30.0}
        yield gateway_pb2_grpc.GatewayStub(channel), call


def run_workflow(variables: Mapping[str, str], token: str, canaries: Mapping[str, str]) -> None:
    """Deploy the marked process, start an instance by message, and fail its first job with no retries."""
    order = {"id": canaries["correlation key"], "customer": canaries["variable"], "items": [], "total": 1}
    with engine(variables, token) as (stub, call):
        resource = messages.Resource(name=f"{canaries['resource name']}.bpmn", content=marked_process(canaries))
        # The engine has only just started.
        retry_rpc(lambda: stub.DeployResource(messages.DeployResourceRequest(resources=[resource]), **call))
        stub.PublishMessage(
            messages.PublishMessageRequest(
                name=canaries["message name"],
                correlationKey=canaries["correlation key"],
                timeToLive=60_000,
                variables=json.dumps({"order": order}),
            ),
            **call,
        )
        job = first_job(stub, call, canaries)
        stub.FailJob(messages.FailJobRequest(jobKey=job.key, retries=0, errorMessage=canaries["error message"]), **call)


def first_job(stub: Any, call: dict[str, Any], canaries: Mapping[str, str]) -> Any:
    request = messages.ActivateJobsRequest(
        type=canaries["job type"],
        worker=canaries["worker name"],
        timeout=60_000,
        maxJobsToActivate=1,
        requestTimeout=20_000,
    )

    def check() -> Any:
        return next((job for response in stub.ActivateJobs(request, **call) for job in response.jobs), None)

    return wait_for(check, seconds=120, what="The first job")


def call_webhook(variables: Mapping[str, str], text: str) -> None:
    """Be refused by a webhook, and let it respond. An instance would change what the test counts."""
    guard = {"auth.type": "BASIC", "auth.username": text, "auth.password": text}
    settings = {"context": text, "verificationExpression": "={body: request}", **guard}
    SampleShop(variables).deploy(make_webhook_model("hooked", settings).encode())
    url = f"{variables['ZEEBE_REST_ADDRESS'].rstrip('/')}/inbound/{text}?{text}"
    for password, status in (("wrong", 401), (text, 200)):
        response = requests.post(url, text, auth=(text, password), verify=variables["REQUESTS_CA_BUNDLE"], timeout=60)
        assert response.status_code == status


def call_camunda7_api(variables: Mapping[str, str], canaries: Mapping[str, str]) -> None:
    """Use /engine-rest with a password, for which the node asks Flowplane. An instance would change the counts."""
    url = f"{variables['ZEEBE_REST_ADDRESS'].rstrip('/')}/engine-rest"
    password = variables["ZEEBE_CLIENT_ID"], variables["ZEEBE_CLIENT_SECRET"]
    text = canaries["request text"]
    for path, body, status in (
        ("external-task", {"topicName": canaries["job type"]}, 200),
        ("message", {"messageName": text, "businessKey": text, "processVariables": {text: {"value": text}}}, 400),
        (f"process-definition/key/{text}/start", {"businessKey": text}, 404),
        (text, {}, 501),
    ):
        response = requests.post(
            f"{url}/{path}", json=body, auth=password, verify=variables["REQUESTS_CA_BUNDLE"], timeout=60
        )
        assert response.status_code == status


def kill_engine(stack: Stack, cluster_id: str) -> None:
    for pid in stack.engines(cluster_id):
        with suppress(ProcessLookupError):  # the view ends with its node
            os.kill(pid, signal.SIGKILL)
    wait_for(lambda: None if stack.engines(cluster_id) else True, seconds=60, what="The engine's exit")


def act_as_operator(stack: Stack, operator, customer, cluster_id: str) -> None:
    """Restart the engine, stop it by suspending its organization, and lift that."""
    organization = f"tenants/organization/{customer.api('GET', '/me')['organization_id']}/actions"
    for action in (
        f"provisioning/cluster/{cluster_id}/actions/restart",
        f"{organization}/suspend",
        f"{organization}/lift-suspension",
    ):
        before = set(stack.engines(cluster_id))
        assert operator.submit(f"/operator/{action}/", reason="Ticket 7", _confirmed="yes")
        operation = customer.api("GET", f"/clusters/{cluster_id}/operations")["items"][0]
        assert customer.wait_for_operation(operation)["state"] == "succeeded"
        assert before.isdisjoint(stack.engines(cluster_id))
        assert bool(stack.engines(cluster_id)) is not action.endswith("/suspend")
    mailbox = f"/mailbox?to={customer.api('GET', '/me')['label']}"
    wait_for(lambda: "Reason: Ticket 7" in customer.page(mailbox) or None, seconds=60, what="The mail")


def inspect_as_operator(stack: Stack, operator, cluster_id: str, secrets: Mapping[str, str]) -> None:
    """Read the node's figures and its log, in which a library's error quotes workflow state."""
    folder = RegionFolder(stack.home.region / "local").cluster(UUID(cluster_id)).node(0).log
    log, path = folder / "earlier.log", f"/operator/provisioning/cluster/{cluster_id}"
    written = log.read_text()
    event = "2026-01-01 12:00:00,000 ERROR flowplane_engine.node quoted"
    log.write_text(written + "".join(f"KeyError: {it}\n{event} to={it} reason={it}\n" for it in secrets.values()))
    operator.press(f"{path}/logs/")
    wait_for(lambda: "Log of node 0" in operator.page(f"{path}/change/") or None, seconds=60, what="The log")
    log.write_text(written)
    shown = "".join(map(operator.page, (f"{path}/change/", "/operator/", "/operator/busiest/", "/status.json")))
    assert all(part in shown for part in (">Serving<", "ERROR quoted", "INFO log_read"))
    assert [name for name, secret in secrets.items() if secret in shown] == []


def test_workflow_data_is_stored_only_in_the_engine(stack: Stack, collector, tmp_path: Path) -> None:
    canaries = {name: f"canary-{uuid4().hex}" for name in CANARIES}
    customer = stack.customer()
    with monitor_redis(stack.home) as monitor, receive_events(customer) as events:
        created = customer.create_cluster(name="watched", archive_days=7)
        cluster_id = created["cluster"]["id"]
        assert customer.wait_for_operation(created["operation"])["state"] == "succeeded"
        variables = customer.create_credential(cluster_id)
        token = stack.access_token(variables)
        archive = f"/clusters/{cluster_id}/archive"
        wait_for(lambda: customer.api("GET", archive)["earliest"], seconds=60, what="The first restore point")
        run_workflow(variables, token, canaries)
        outside_token = connect_without_secret(stack, customer, cluster_id, variables)
        assert variables["CAMUNDA_REST_ADDRESS"]
        program = [sys.executable, "-P", REST_CLIENT, canaries["REST traffic"]]
        subprocess.run(program, cwd=tmp_path, env=variables, check=True, timeout=240)
        view = ViewRequests(customer, cluster_id, canaries)
        monitor_requests.make_monitor(view, SampleShop(variables), canaries)
        answers = view.ask()
        shown = (*CANARIES[:7], *monitor_requests.CANARIES)
        assert [name for name in shown if canaries[name] not in answers] == []
        operator = stack.operator()
        view.ask_as_support(operator)
        call_webhook(variables, canaries["request text"])
        call_camunda7_api(variables, canaries)
        secret = f"view/v1/secrets/{canaries['request text']}"
        assert ask_engine(variables, token, "PUT", secret, {"value": f"{canaries['request text']}!"}).ok
        fill_in_marked_forms(view, customer, cluster_id, canaries["request text"])
        work_on_task(view, customer, cluster_id, SampleShop(variables), canaries["request text"])
        rename_and_leave(stack, customer, cluster_id, SampleShop(variables), canaries["request text"])
        try_decision(view, customer, cluster_id, canaries)
        run_in_editor(customer, cluster_id, canaries["request text"])
        report_on_marked_models(customer, cluster_id, canaries["reported model"])
        run_marked_model(customer, cluster_id, variables, canaries["Camunda 7 data"])
        import_marked_instance(customer, cluster_id, canaries["Camunda 7 data"])
        view.export()
        view.read_kafka()
        view.manage_sender_keys()
        view.repair(SampleShop(variables))
        view.alert()
        as_of = mark_time()
        with stack.without("worker", "clock", "watch"):
            kill_engine(stack, cluster_id)
            view.ask_in_vain(503)
        # Now that the engine has data, run everything that observes a cluster: stop, start, backup, restore and the
        # read endpoints.
        for change in ("suspend", "resume", "backups"):
            operation = customer.api("POST", f"/clusters/{cluster_id}/{change}", {})
            assert customer.wait_for_operation(operation)["state"] == "succeeded"
        act_as_operator(stack, operator, customer, cluster_id)
        inspect_as_operator(stack, operator, cluster_id, canaries | {"instance key": view.instance_key})
        (backup,) = customer.api("GET", f"/clusters/{cluster_id}/backups")["items"]
        restore = customer.api("POST", f"/clusters/{cluster_id}/restore-backup", {"backup": backup["id"]})
        assert customer.wait_for_operation(restore)["state"] == "succeeded"
        counts = customer.api("GET", f"{archive}?as_of={customer.api('GET', archive)['latest']}")["point"]["counts"]
        assert (counts["instances"], counts["incidents"]) == (1, 1)
        # The response to a request with a key is stored.
        key = {"Idempotency-Key": uuid4().hex}
        restore = customer.request("POST", f"/clusters/{cluster_id}/restore-to-time", {"as_of": as_of}, key).json()
        assert customer.wait_for_operation(restore)["state"] == "succeeded"
        for path in ("", "/operations", "/credentials", "/backups"):
            customer.api("GET", f"/clusters/{cluster_id}{path}")
        stack.manage("system", "reconcile", cluster_id, "--dry-run")
        bills = download_bills(stack, customer, cluster_id)

    assert set(find_canaries(canaries, files(stack.home.region))), "the engine has never seen the canaries"
    assert find_canaries({"event": canaries["event data"]}, files(stack.home.region)), "the cluster has lost its events"
    assert not find_canaries({"model": canaries["reported model"]}, files(stack.home.region)), "a report was stored"
    assert set(find_canaries(canaries, segments(stack.home))), "the backup does not hold the canaries"
    logs = list(files(RegionFolder(stack.home.region / "local").cluster(UUID(cluster_id)).node(0).log))
    assert any(content for _, content in logs), "the engine has no log"
    # Positive control: each search must find a string that is known to be there.
    control = {"cluster id": cluster_id}
    for name, chunks in {
        "dump": postgres_dump(stack),
        "files": postgres_files(stack.home),
        "tasks": monitor.chunks(),
        "webhooks": iter(events),
        "logs": files(stack.home.logs),
    }.items():
        assert find_canaries(control, chunks), f"the search of {name} finds nothing"
    for name, content in bills:
        assert b"watched" in content, f"{name} does not name the cluster"
    # The numbers of what was running are too short to search for, so the names of their fields stand in.
    counted = {"counts": '"subscriptions":', "counts of a response": "counted_at"}
    assert find_canaries(counted, manifests(stack.home))
    assert find_canaries(canaries, manifests(stack.home)) == []

    assert find_canaries({"route": "view/processes/<str:process_id>"}, files(stack.home.logs))
    metrics = requests.get(f"{stack.public_url}/metrics", timeout=60).content
    assert b"view/processes/<str:process_id>" in metrics
    assert find_canaries({"route": "view/processes/<str:process_id>"}, collector.chunks())
    assert find_canaries(control, collector.chunks())
    tasks = {span.span_id for span in collector.spans("provisioning.reconcile")}
    assert tasks & {span.parent_span_id for span in collector.spans("reconciliation")}
    # The engine's own log may name a key.
    key_only = {"instance key": view.instance_key}
    assert find_canaries(key_only, chain(postgres_dump(stack), monitor.chunks(), files(stack.home.logs))) == []

    # Secrets and access tokens must not be stored either.
    canaries |= {
        "client secret": variables["ZEEBE_CLIENT_SECRET"],
        "access token": token,
        "outside token": outside_token,
        **counted,
    }
    found = [
        *find_canaries(canaries, postgres_dump(stack)),
        *find_canaries(canaries, postgres_files(stack.home)),
        *find_canaries(canaries, redis_keys(stack.home)),
        *find_canaries(canaries, monitor.chunks()),
        *find_canaries(canaries, control_plane_files(stack.home)),
        *find_canaries(canaries, iter(logs)),
        *find_canaries(canaries | key_only, iter(bills)),
        *find_canaries(canaries | key_only, iter(events)),
        *find_canaries(canaries | key_only, collector.chunks()),
        *find_canaries(canaries | key_only, iter([("the metrics", metrics)])),
    ]
    assert found == []

    customer.wait_for_operation(customer.api("DELETE", f"/clusters/{cluster_id}?purge=true"))
    assert find_canaries({name: canaries[name] for name in CANARIES}, files(stack.home.region)) == []


def test_reports_of_lost_data_hold_no_workflow_data(stack: Stack, collector) -> None:
    canaries = {name: f"canary-{uuid4().hex}" for name in CANARIES[:8]}
    customer = stack.customer()
    stack.manage("owner", "shell", "-c", "from billing.models import Plan; Plan.objects.update(max_memory_mib=None)")
    with monitor_redis(stack.home) as monitor, running_cluster(stack, customer, **with_size("resilient")) as cluster:
        run_workflow(cluster.variables, stack.access_token(cluster.variables), canaries)
        backup = cluster.back_up()
        # An error about a damaged file might quote its content.
        damage = "\n".join(canaries.values()) * 20
        losses.restore_damaged_backup(cluster, backup, damage)
        losses.continue_after_lost_majority(stack, cluster)
        # The new log cannot rebuild what the history knows of the old one.
        losses.damage_history(stack, cluster, damage)

        assert find_canaries(canaries, files(cluster.folder.path))
        assert find_canaries({"decision": "cluster.continued_after_loss"}, postgres_dump(stack))
        stored = chain(postgres_dump(stack), postgres_files(stack.home), control_plane_files(stack.home))
        assert find_canaries(canaries, chain(stored, monitor.chunks(), collector.chunks())) == []


def test_a_report_of_refused_clients_holds_nothing_that_they_have_sent(stack: Stack, collector) -> None:
    canaries = {name: f"canary-{uuid4().hex}" for name in connection_requests.CANARIES}
    customer = stack.customer()
    with (
        monitor_redis(stack.home) as monitor,
        receive_events(customer) as events,
        running_cluster(stack, customer) as cluster,
        connection_requests.holding_all_connections(cluster, stack.access_token(cluster.variables), canaries) as shown,
    ):
        cluster.back_up()

        holder = f"The credential {cluster.variables['ZEEBE_CLIENT_ID']} holds"
        assert holder in shown
        assert "no valid token" in shown
        assert find_canaries({"holder": holder}, postgres_dump(stack))
        metrics = "the metrics", requests.get(f"{stack.public_url}/metrics", timeout=60).content
        stored = chain(postgres_dump(stack), postgres_files(stack.home), control_plane_files(stack.home))
        passed = chain(redis_keys(stack.home), monitor.chunks(), collector.chunks(), events, [metrics])
        assert find_canaries(canaries, chain(stored, passed, files(cluster.folder.node(0).log))) == []


@pytest.mark.servers
def test_a_source_that_goes_back_leaves_its_records_in_the_engine(stack: Stack, collector) -> None:
    canaries = {name: f"canary-{uuid4().hex}" for name in source_requests.CANARIES}
    customer = stack.customer()
    with (
        starting_kafka() as find_kafka,
        monitor_redis(stack.home) as monitor,
        receive_events(customer) as events,
        running_cluster(stack, customer) as cluster,
    ):
        source_requests.read_and_rewind(cluster, find_kafka(), canaries)
        # A backup has the source's offsets.
        cluster.back_up()

        assert find_canaries({"data": canaries["record data"]}, files(cluster.folder.path))
        assert find_canaries({"decision": "cluster.source_rewound"}, postgres_dump(stack))
        assert find_canaries({"route": "view/sources/<str:source_id>/rewind"}, files(stack.home.logs))
        metrics = "the metrics", requests.get(f"{stack.public_url}/metrics", timeout=60).content
        stored = chain(postgres_dump(stack), postgres_files(stack.home), control_plane_files(stack.home))
        passed = chain(redis_keys(stack.home), monitor.chunks(), collector.chunks(), events, [metrics])
        assert find_canaries(canaries, chain(stored, passed, files(cluster.folder.node(0).log))) == []
