"""Random kills of node and log server under load: nothing acknowledged is lost, and no command is applied twice."""

import itertools
import json
import os
import random
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import grpc
import pytest
from pyzeebe.proto import gateway_pb2 as pb
from pyzeebe.proto.gateway_pb2_grpc import GatewayStub
from tests.languages.bpmn.build import end, process, service_task, start

pytestmark = pytest.mark.faults

# Enough for several snapshots, and cuts of the log, among the kills.
PADDING = "x" * 1000


class Load:
    """Callers who send each order once, and workers who pay. Paid orders stay at their second task."""

    def __init__(self, gateway):
        self._gateway = gateway
        self._numbers = itertools.count()
        self.is_over = threading.Event()
        self.created = {}
        self.paid = []

    def repeat(self, work):
        while not self.is_over.is_set():
            try:
                work()
            except grpc.RpcError as error:
                # NOT_FOUND: the job's time was over, and another worker has completed it.
                if error.code() not in {grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.NOT_FOUND}:
                    raise
                time.sleep(0.02)

    def create(self):
        number = next(self._numbers)
        variables = json.dumps({"number": number, "padding": PADDING})
        request = pb.CreateProcessInstanceRequest(bpmnProcessId="process", version=-1, variables=variables)
        self.created[number] = self._gateway.CreateProcessInstance(request).processInstanceKey

    def pay(self):
        request = pb.ActivateJobsRequest(
            type="pay", worker="test", timeout=1000, maxJobsToActivate=8, requestTimeout=200
        )
        for response in self._gateway.ActivateJobs(request):
            for job in response.jobs:
                self._gateway.CompleteJob(pb.CompleteJobRequest(jobKey=job.key))
                self.paid.append(job.processInstanceKey)


def kill(node, victim, rng):
    if victim == "stop":
        assert node.stop() == 0
        node.start()
        return
    if victim != "node":
        node.log_server().kill()
    if victim != "log server":
        node.kill()
        if rng.random() < 0.25:
            node.launch()
            time.sleep(rng.uniform(0, 0.3))
            node.kill()
        node.start()


@pytest.mark.parametrize("kills", [6, pytest.param(100, marks=pytest.mark.chaos)])
@pytest.mark.timeout(1800)
def test_random_kills_under_load(node, kills):
    rng = random.Random(int(os.environ.get("SEED") or 1))
    node.deploy(process(start(), service_task("pay"), service_task("ship"), end()))
    victims = rng.choices(["node", "log server", "both"], k=kills)
    victims.insert(kills // 2, "stop")
    with node.connect() as channel, ThreadPoolExecutor(12) as pool:
        load = Load(GatewayStub(channel))
        clients = [pool.submit(load.repeat, work) for work in [load.create, load.pay] * 6]
        try:
            for victim in victims:
                enough = len(load.created) + rng.randint(20, 600)
                node.wait_until(lambda enough=enough: len(load.created) > enough)
                kill(node, victim, rng)
        finally:
            load.is_over.set()
        for client in clients:
            client.result()
    # What counts is what the files hold.
    node.kill()
    node.start()

    started, shipping, paying = node.instances_started(), node.take_jobs("ship"), []
    with suppress(AssertionError):
        # Jobs whose workers lost their connection come back when their time is over.
        node.wait_until(lambda: paying.extend(node.take_jobs("pay")) or len(paying) + len(shipping) >= started)
    found = [(json.loads(job.variables)["number"], job.processInstanceKey) for job in paying + shipping]
    print(f"{dict(Counter(victims))}: {len(load.created)} starts and {len(load.paid)} completions acknowledged")
    assert load.created.items() <= set(found)
    assert set(load.paid) <= {job.processInstanceKey for job in shipping}
    assert len(load.paid) == len(set(load.paid)) > 0
    assert len({number for number, _ in found}) == len({key for _, key in found}) == len(found) == started
