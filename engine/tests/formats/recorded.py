"""Data as earlier commits wrote it: `python -m tests.formats.recorded FORMAT` records a new format, once.

After its release, a recording is never made again, because it stands for what users have on their disks.
"""

import json
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path

from flowplane_engine.support.clock import read_wall_ms
from pyzeebe.proto import gateway_pb2 as pb
from tests.core.partitions import key_at
from tests.formats.application import HALVES, leave_application
from tests.languages.bpmn.build import (
    ad_hoc,
    boundary,
    catch,
    condition,
    end,
    job_priority,
    message,
    process,
    receive_task,
    service_task,
    signal,
    start,
    timer,
    user_task,
)
from tests.languages.dmn.build import DISCOUNT, decision_task
from tests.node.cells.cells import Cells
from tests.node.cluster.nodes import Cluster
from tests.node.process import ROOT, NodeProcess
from tests.node.rest.client import Rest
from tests.view.client import ViewClient

# The commit that first wrote each data format.
FIRST_COMMITS = {
    1: "eb17792",
    2: "c808938",
    3: "c5c5d2f",
    4: "7d0f293",
    5: "8200efb",
    6: "5bedbeb",
    7: "f3bf351",
    8: "2eaf6a7",
}
# The release that first wrote each data format. docs/reference/engine-releases.md has the same list.
FIRST_RELEASES = {1: "1.0.0", 2: "1.1.0", 3: "1.2.0", 4: "1.3.0", 5: "1.7.0", 6: "1.8.0", 7: "1.9.0", 8: "1.10.0"}
# Formats 5 to 7 got further events before their releases.
RECORDED_COMMITS = FIRST_COMMITS | {5: "a47ba58", 6: "c940ba1", 7: "bd767ac"}
# The last commit of each earlier release, the oldest first.
LAST_COMMITS = {
    "1.0.0": "3d30b50",
    "1.1.0": "895fb7d",
    "1.2.0": "87cf293",
    "1.3.0": "4de1548",
    "1.4.0": "b0e75d8",
    "1.5.0": "573375c",
    "1.6.0": "d73873f",
    "1.7.0": "6452211",
    "1.8.0": "f2dd53b",
    "1.9.0": "681bad5",
}
PREVIOUS_RELEASE = list(LAST_COMMITS)[-1]
CENTURY_MS = 100 * 365 * 24 * 3_600_000
ORDERS = range(12)
# An order passes every kind of wait. Its buffered message and its timer outlast this test.
MODELS = (
    process(
        start(),
        service_task("pay"),
        receive_task("confirm", message("confirmed", "=order")),
        receive_task("insure", message("insured", "=order")),
        catch("release", signal("go")),
        service_task("ship"),
        end(),
    ),
    process(start(), catch("sleep", timer("P36500D")), end(), process_id="sleeper"),
)
DECIDING = process(start(), decision_task("rate", "discount"), end(), process_id="deciding")
TOOLS = ad_hoc("tools", [user_task("ask", native=True)], active='=["ask", "ask"]', results="all", result="=answer")
ASKING = process(
    start(), TOOLS, service_task("tell"), [boundary("enough", "tools", condition("=stop")), service_task("stopped")],
    process_id="asking",
)  # fmt: skip
_WITH_EARLIER_CLOCK = """
from flowplane_engine.__main__ import main
from flowplane_engine.support import clock
read_wall_ms = clock.read_wall_ms
clock.read_wall_ms = lambda: read_wall_ms() - {behind_ms}
main()
"""


def archive_of(version):
    return Path(__file__).with_name(f"format-{version}.tar.xz")


def check_out(commit, folder):
    """Return the program that runs the engine of a commit."""
    # The compiled copy of the engine lies in another folder of the checkout.
    checkout = subprocess.check_output(["git", "rev-parse", "--show-toplevel"], cwd=ROOT, text=True).strip()
    # Earlier commits have no flowplane_shared, so a pattern selects the packages.
    command = ["git", "archive", commit, "flowplane_*"]
    archive = subprocess.run(command, cwd=Path(checkout, "engine"), capture_output=True, check=True)
    subprocess.run(["tar", "-x", "-C", folder], input=archive.stdout, check=True)
    # The node's view and backups are further processes, which must run that commit too.
    prepare = f"import os, sys; sys.path.insert(0, {str(folder)!r}); os.environ['PYTHONPATH'] = sys.path[0]"
    # The first releases need this function, which some builds of Python lack.
    substitute = "lambda name, flags=1: ctypes.CDLL(None).memfd_create(name.encode(), flags)"
    prepare += f"; import ctypes; vars(os).setdefault('memfd_create', {substitute})"
    return "-P", "-c", f"{prepare}; from flowplane_engine.__main__ import main; main()"


def program_soon_after(recording: Path) -> tuple[str, str]:
    """Return the program of a node whose clock starts an hour after a recording was made.

    On the real clock, the recorded history would one day outlive its retention, and the view would delete it.
    """
    with tarfile.open(recording) as archive:
        starts_at = max(member.mtime for member in archive) + 3600
    behind_ms = read_wall_ms() - round(starts_at * 1000)
    return "-c", _WITH_EARLIER_CLOCK.format(behind_ms=behind_ms)


def publish(node, name, number):
    variables = f'{{"{name}": {number}}}'
    request = pb.PublishMessageRequest(
        name=name, correlationKey=f"order-{number}", variables=variables, timeToLive=CENTURY_MS
    )
    node.gateway.PublishMessage(request)


def leave_orders(node):
    """Leave orders at a job and at a message, half of them in a snapshot and half only in the log."""
    node.deploy(*MODELS)
    for half in (ORDERS[:6], ORDERS[6:]):
        assert node.request("/snapshot", "POST")[0] == 200
        node.create(process_id="sleeper")
        for number in half:
            node.create({"order": f"order-{number}"})
            publish(node, "insured", number)
        for index, job in enumerate(node.take_jobs(timeout_ms=1000)):
            if index % 2:
                node.gateway.CompleteJob(pb.CompleteJobRequest(jobKey=job.key))


def assert_orders_finish(client, other_instances=0):
    """Take every order through its remaining waits."""
    for number in ORDERS:
        client.publish("confirmed", f"order-{number}", {"confirmed": number}, message_id="once")
    shipped = {}

    def are_all_shipped():
        for job in client.poll("pay", timeout_ms=3000):
            client.complete(job)
        client.call("BroadcastSignal", pb.BroadcastSignalRequest(signalName="go"))
        shipped.update((job.key, json.loads(job.variables)) for job in client.poll("ship", timeout_ms=3000))
        return len(shipped) >= len(ORDERS)

    client.wait_until(are_all_shipped)
    expected = [{"order": f"order-{number}", "confirmed": number, "insured": number} for number in ORDERS]
    assert sorted(shipped.values(), key=lambda variables: variables["confirmed"]) == expected
    assert client.count_instances() == len(ORDERS) + 2 + other_instances
    # The same files keep their versions.
    assert [deployed.process.version for deployed in client.deploy(*MODELS).deployments] == [1, 1]


def decide(client, total):
    """Return the result of an instance that evaluates a decision."""
    start_request = pb.CreateProcessInstanceRequest(
        bpmnProcessId="deciding", version=-1, variables=f'{{"total": {total}}}'
    )
    request = pb.CreateProcessInstanceWithResultRequest(request=start_request, requestTimeout=60_000)
    return json.loads(client.call("CreateProcessInstanceWithResult", request).variables)["result"]


def leave_questions(node):
    """Leave two instances that each have one answer, an assigned task, and a condition."""
    with Rest(node.port) as rest:
        rest.deploy(ASKING)
        for _ in range(2):
            assert node.request("/snapshot", "POST")[0] == 200
            first, second = (it["userTaskKey"] for it in rest.find_tasks(processInstanceKey=rest.start("asking")))
            rest.post(f"user-tasks/{first}/completion", variables={"answer": 1})
            rest.post(f"user-tasks/{second}/assignment", assignee="ada")


def assert_questions_finish(node):
    with Rest(node.port) as rest:
        answered, stopped = rest.find_tasks(assignee="ada")
        rest.post(f"user-tasks/{answered['userTaskKey']}/completion", variables={"answer": 2})
        rest.send("PUT", f"element-instances/{stopped['processInstanceKey']}/variables", variables={"stop": True})
        assert [job["variables"]["all"] for job in rest.take_jobs("tell")] == [[1, 2]]
        assert len(rest.take_jobs("stopped")) == 1


def leave_controls(node):
    """Leave a limit and an instance stopped at it in a snapshot, and a pause only in the log."""
    with ViewClient(node.port) as client, Rest(node.port) as rest:
        leave_application(rest, HALVES[0])
        client.request("PATCH", "limits", json={"instance_megabytes": 1}).raise_for_status()
        node.create({"text": "x" * 2**20}, "sleeper")
        assert node.request("/snapshot", "POST")[0] == 200
        leave_application(rest, HALVES[1])
        client.request("POST", "processes/process/pause").raise_for_status()


def leave_flow_control(node):
    """Leave a limit of three jobs. A cluster variable and an activation are in a snapshot, and others in the log."""
    task = service_task("call", inputs={"all": "=camunda.vars.env"}, extensions=job_priority("=rank"))
    with ViewClient(node.port) as client:
        client.deploy(process(start(), task, process_id="limited"))
        limit = {"type": "call", "concurrent_jobs": 3, "jobs_per_second": 100}
        client.request("POST", "job-limits", json=limit).raise_for_status()
        for name, ranks in (("A", (1, 9)), ("B", (2, 8))):
            assert node.request("/snapshot", "POST")[0] == 200
            client.post("cluster-variables/global", name=name, value=name.lower())
            for rank in ranks:
                client.start("limited", rank=rank)
            client.post("jobs/activation", type="call", timeout=CENTURY_MS, maxJobsToActivate=1)


def leave_held_timers(cluster, version):
    """Leave two timers that wait for the first cell, one in a snapshot and one only in the log.

    From format 8 on, a write waits behind each.
    """
    late = [boundary("late", "wait", timer("PT0S")), service_task("unpaid", "result")]
    cluster.deploy(
        process(start(), receive_task("wait", message("paid", "=order")), service_task("paid", "result"), late)
    )
    orders = [key_at(1, 2, number) for number in range(2)]
    for order in orders:
        cluster.call("PublishMessage", pb.PublishMessageRequest(name="paid", correlationKey=order, timeToLive=60_000))
    cluster.wait_until(lambda: cluster.nodes[1].status()["format"] == version)
    cluster.kill_cell(1)
    for order in orders:
        assert cluster.nodes[1].request("/snapshot", "POST")[0] == 200
        key = cluster.create_on(2, {"order": order})
        assert not cluster.poll("result", wait_ms=500)
        if version >= 8:
            cluster.call("SetVariables", pb.SetVariablesRequest(elementInstanceKey=key, variables='{"note": "held"}'))


def record(version, folder):
    (data := folder / "data").mkdir()
    program = check_out(RECORDED_COMMITS[version], folder)
    if version >= 7:
        with Cells(data, program=program) as cluster:
            servers = [node.log_server() for node in cluster.nodes.values()]
            leave_held_timers(cluster, version)
    elif version != 2:
        with NodeProcess(data / "node-0", program=program) as node:
            if version == 3:
                node.deploy(DISCOUNT, DECIDING)
            leave_orders(node)
            if version == 4:
                leave_questions(node)
            if version == 5:
                leave_controls(node)
            if version == 6:
                leave_flow_control(node)
            servers = [node.log_server()]
    else:
        with Cluster(data, program=program) as cluster:
            leave_orders(cluster.nodes[0])
            cluster.wait_until_equal()
            servers = [node.log_server() for node in cluster.nodes.values()]
    for server in servers:
        server.wait(60)
    with tarfile.open(archive_of(version), "x:xz") as archive:
        for path in sorted(data.rglob("*")):
            if path.is_file() and not path.name.startswith("server.") and path.suffix not in {".ports", ".lock"}:
                archive.add(path, path.relative_to(data))


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as temporary:
        record(int(sys.argv[1]), Path(temporary))
