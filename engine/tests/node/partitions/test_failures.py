"""Failures that no input causes: a defect in the engine, a system that refuses, another writer in the log."""

import asyncio
import subprocess
import sys

import grpc
import pytest
from flowplane_engine.storage.log.errors import AnotherWriter
from flowplane_engine.storage.log.private import PrivateLogs
from flowplane_engine.storage.log.server import PrivateLogServer
from pyzeebe.proto import gateway_pb2 as pb
from tests.languages.bpmn.build import catch, end, process, service_task, start, timer

pytestmark = pytest.mark.faults

DEFECT = """
from flowplane_engine.core.state.state import State
create_job = State._create_job
def fail(state, event):
    create_job(state, event)
    if event.type == "canary":
        raise KeyError(event.type)
State._create_job = fail
"""
DEFECTS_OUTSIDE_OF_STEPS = """
from flowplane_engine.core.engine import Engine
from flowplane_engine.core.flow.tokens import Tokens
complete = Tokens.complete
job_headers = Engine.job_headers
def fail(tokens, instance, results):
    complete(tokens, instance, results)
    assert instance.element.id != "canary", instance.element.id
def describe(engine, job):
    assert job.owner.element.id != "unreadable"
    return job_headers(engine, job)
Tokens.complete = fail
Engine.job_headers = describe
"""
NO_ROLLBACK = """
from flowplane_engine.core.state.undo import waits
waits._remove = None
"""
DEFECT_IN_EXPRESSIONS = """
from flowplane_engine.core.variables.values import VariableReader
class Broken(dict):
    def get(self, name, *_):
        raise RuntimeError(name)
    __contains__ = __getitem__ = get
VariableReader.read = lambda *_: Broken()
"""
DEFECTS_BEFORE_CHANGES = """
from flowplane_engine.core.commands.deployments import Deployments
from flowplane_engine.core.execution.execution import Execution
find_process = Deployments.find_process
plan_job = Execution.plan_job
def find(deployments, process_id, *rest):
    assert process_id != "canary", process_id
    return find_process(deployments, process_id, *rest)
def plan(execution, instance, element, context):
    assert element.id != "canary", element.id
    return plan_job(execution, instance, element, context)
Deployments.find_process = find
Execution.plan_job = plan
"""
NO_FORK = """
import os
def fail():
    raise OSError(12, "Cannot allocate memory")
os.fork = fail
"""
UNWATCHED_FAILURES = """
import asyncio
from flowplane_engine.core.state.state import State
create_job = State._create_job
async def fail(text):
    raise KeyError(text)
def create(state, event):
    asyncio.create_task(fail(event.type))
    asyncio.get_running_loop().call_soon(int, event.type)
    create_job(state, event)
State._create_job = create
"""
LOGGING = """
import logging, threading
from flowplane_engine.support.redaction import start_logging
start_logging()
TEXT = "canary"
def fail(*_):
    raise KeyError(TEXT)
"""


def restart_with(node, change):
    node.kill()
    node.start("-c", f"{change}\nfrom flowplane_engine.__main__ import main\nmain()")
    node.deploy()


@pytest.mark.interpreted
def test_repeated_failures_in_the_middle_of_changes_interrupt_no_other_process(node):
    restart_with(node, DEFECT + DEFECTS_OUTSIDE_OF_STEPS)
    broken = {
        "step": service_task("canary"),
        "timer": catch("canary", timer("PT0S")),
        "command": service_task("canary", "complete"),
        "job": service_task("unreadable", "pay"),
    }
    node.deploy(*(process(start(), element, process_id=name) for name, element in broken.items()))
    replays = node.errors.count("log_read")
    healthy = set()

    for _ in range(5):
        for name in broken:
            node.create(process_id=name)
        with pytest.raises(grpc.RpcError, match="INTERNAL"):
            node.gateway.CompleteJob(pb.CompleteJobRequest(jobKey=node.take_jobs("complete")[0].key))
        healthy.add(node.create())

    assert node.waiting_instances() == healthy
    node.wait_until(lambda: b"flowplane_engine_incidents 15.0" in node.request("/metrics")[1])
    assert node.status()["failed_commands"] == 20
    assert node.errors.count("log_read") == replays
    assert "canary" not in node.errors


@pytest.mark.interpreted
def test_a_defect_in_an_expression_is_logged_and_counted(node):
    restart_with(node, DEFECT_IN_EXPRESSIONS)
    node.deploy(process(start(), service_task("work", "=canary"), process_id="broken"))

    node.create(process_id="broken")

    assert b"flowplane_engine_expression_failures_total 1.0" in node.request("/metrics")[1]
    assert "expression_failed reason=RuntimeError" in node.errors
    assert "canary" not in node.errors


def test_a_command_that_cannot_be_rolled_back_leaves_nothing(node):
    restart_with(node, DEFECT + NO_ROLLBACK)
    node.deploy(process(start(), service_task("canary"), end(), process_id="broken"))
    key = node.create()

    with pytest.raises(grpc.RpcError) as failed:
        node.create(process_id="broken")

    assert failed.value.code() is grpc.StatusCode.INTERNAL
    node.wait_until(lambda: node.status()["state"] == "serving")
    assert (node.instances_started(), node.waiting_instances()) == (1, {key})
    assert node.status()["failed_commands"] == 2
    assert "KeyError" in node.errors
    assert "canary" not in node.errors


def test_failures_that_have_changed_nothing_interrupt_no_other_process(node):
    restart_with(node, DEFECTS_BEFORE_CHANGES)
    node.deploy(process(start(), service_task("canary"), end(), process_id="broken"))
    healthy = set()

    for _ in range(5):
        node.create(process_id="broken")
        with pytest.raises(grpc.RpcError, match="INTERNAL"):
            node.create(process_id="canary")
        healthy.add(node.create())

    assert node.waiting_instances() == healthy
    assert b"flowplane_engine_incidents 5.0" in node.request("/metrics")[1]
    assert node.status()["failed_commands"] == 10
    assert "canary" not in node.errors


def test_a_failure_that_nothing_waits_for_is_logged_without_its_message(node):
    restart_with(node, UNWATCHED_FAILURES)
    node.deploy(process(start(), service_task("canary"), end(), process_id="broken"))
    node.create(process_id="broken")

    node.wait_until(lambda: "KeyError" in node.errors and "ValueError" in node.errors)
    assert "canary" not in node.errors
    assert "task_failed reason=KeyError at <string>:6 fail" in node.errors


@pytest.mark.parametrize(
    "failure",
    [
        "fail()",
        "threading.Thread(target=fail).start()",
        "type('Lost', (), {'__del__': fail})()",
        "logging.getLogger('library').error(TEXT, exc_info=KeyError(TEXT))",
        "raise ExceptionGroup(TEXT, [KeyError(TEXT)])",
    ],
)
def test_no_way_of_reporting_an_exception_shows_its_message(failure):
    result = subprocess.run([sys.executable, "-c", LOGGING + failure], capture_output=True, text=True, check=False)

    assert "task_failed reason=KeyError" in result.stderr
    assert "canary" not in result.stderr


def test_a_timer_that_cannot_be_rolled_back_becomes_an_incident(node):
    restart_with(node, DEFECT + NO_ROLLBACK)
    node.deploy(process(start(), catch("wait", timer("PT0.1S")), service_task("canary"), end(), process_id="broken"))

    node.create(process_id="broken")

    node.wait_until(lambda: b"flowplane_engine_incidents 1.0" in node.request("/metrics")[1])
    assert {node.create()} == node.waiting_instances()


def test_a_node_that_cannot_take_snapshots_continues_serving(node):
    restart_with(node, NO_FORK)

    for _ in range(12):
        node.create({"text": "x" * 1_000_000})

    assert node.request("/snapshot", "POST")[0] == 500
    assert node.instances_started() == 12


def test_a_record_of_an_unknown_kind_is_not_skipped(node):
    node.stop()

    async def write():
        logs = PrivateLogs(PrivateLogServer(node.folder / "log"), {1: 0})
        await logs.open()
        logs.confirm_intact()
        await logs.logs[1].append(b"of a later release")
        await logs.close()

    asyncio.run(write())

    assert node.fail_to_start()[0] == 5


def test_a_writer_that_has_missed_a_record_writes_nothing(tmp_path):
    async def write():
        server = PrivateLogServer(tmp_path)
        first, second = PrivateLogs(server, {1: 0}), PrivateLogs(server, {1: 0})
        try:
            await first.open()
            await second.open()
            await first.logs[1].append(b"first")
            with pytest.raises(AnotherWriter):
                await second.logs[1].append(b"second")
            await second.open()
            return [record async for record in second.logs[1].read(0, second.logs[1].last_position)]
        finally:
            await second.close()
            await first.close()

    assert asyncio.run(write()) == [b"first"]
