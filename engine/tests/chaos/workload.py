"""Clients that start orders, pay them and send them notes through any node, and record every attempt."""

import json
import random
import threading
import time
from collections import deque
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from itertools import count

import grpc
from pyzeebe.proto import gateway_pb2 as pb
from pyzeebe.proto.gateway_pb2_grpc import GatewayStub
from tests.chaos.history import LOCK_SECONDS, FinalOrder, History, Operation, Outcome
from tests.languages.bpmn.build import catch, end, event_subprocess, message, process, service_task, start, timer

# An order keeps the name of each completion and message that takes effect, and stays at its last task.
ORDER = process(
    start(),
    service_task("pay", outputs={"payments": "=append(payments, payment)"}),
    catch("pause", timer("PT0.2S")),
    service_task("ship"),
    end(),
    [
        event_subprocess(
            "noting",
            start("noted", message("note", "=order"), interrupting=False, outputs={"notes": "=append(notes, note)"}),
            end("kept"),
        )
    ],
)
# Enough for snapshots and truncations of the log among the faults.
_PADDING = "x" * 4000
_DAY_MS = 24 * 3_600_000
_CALL_SECONDS = 6
_OUTCOMES = {
    grpc.StatusCode.RESOURCE_EXHAUSTED: Outcome.REFUSED,
    grpc.StatusCode.NOT_FOUND: Outcome.DONE_BEFORE,
    grpc.StatusCode.ALREADY_EXISTS: Outcome.DONE_BEFORE,
    grpc.StatusCode.UNAVAILABLE: Outcome.UNKNOWN,
    grpc.StatusCode.DEADLINE_EXCEEDED: Outcome.UNKNOWN,
}


class Workload:
    """Any other status than those above ends the run."""

    def __init__(self, cluster, seed, pause_seconds):
        self.history = History()
        self._cluster = cluster
        self._pause_seconds = pause_seconds
        self._random = random.Random(seed)
        # These outlast the nodes, as a client's channels do.
        self._channels = [node.connect() for node in cluster.nodes.values()]
        self._numbers = count()
        self._recent_orders = deque(maxlen=10)
        self._orders_with_keys = []
        self._clients = []
        self._turns = []
        self._began = time.monotonic()
        cluster.deploy(ORDER)

    @property
    def now(self):
        return time.monotonic() - self._began

    @contextmanager
    def running(self, more_clients=()):
        """Each further client is a function to repeat, and its pause in seconds."""
        is_over = threading.Event()

        def repeat(turn, work, pause):
            while not is_over.wait(pause):
                with turn:
                    work()

        clients = [(work, self._pause_seconds) for work in (self._start, self._pay, self._pay, self._note)] * 2
        clients += more_clients
        self._turns = [threading.Lock() for _ in clients]
        with ThreadPoolExecutor(len(clients)) as pool:
            self._clients = [pool.submit(repeat, turn, *it) for turn, it in zip(self._turns, clients, strict=True)]
            try:
                yield
            finally:
                is_over.set()
        self._check_clients()

    @contextmanager
    def going_back_to(self, moment):
        """Hold the clients back while the cluster is restored to this time."""
        with ExitStack() as stack:
            for turn in self._turns:
                stack.enter_context(turn)
            self.history.undo_after(moment)
            # A note for an order that was undone would have no receiver.
            self._recent_orders.clear()
            yield

    def wait_for_progress(self):
        """Wait until clients have started and paid further orders."""
        before = {kind: self.history.count(kind) for kind in ("start", "complete")}
        self.wait_until(lambda: all(self.history.count(kind) > done + 2 for kind, done in before.items()))

    def wait_until(self, condition):
        """A client's failure ends the wait."""
        self._cluster.wait_until(lambda: self._check_clients() or condition())

    def _check_clients(self):
        for client in self._clients:
            if client.done():
                client.result()

    # Clients ----------------------------------------------------------------------------------------------------------

    def _call(self, method, request, metadata=()):
        """Call any node once, and return when that began and ended, the outcome and the response."""
        stub, began = getattr(GatewayStub(self._random.choice(self._channels)), method), self.now
        try:
            response = stub(request, timeout=_CALL_SECONDS, metadata=metadata)
            response = list(response) if method == "ActivateJobs" else response
        except grpc.RpcError as error:
            if error.code() not in _OUTCOMES:
                raise
            return (began, self.now, _OUTCOMES[error.code()]), None
        return (began, self.now, Outcome.DONE), response

    def _record(self, kind, order, name, result, key=0):
        self.history.operations.append(Operation(kind, order, name, *result, key))
        return result[-1]

    def _start(self):
        order = f"order-{next(self._numbers)}"
        if self._random.random() < 0.5:
            self._attempt_start(order, has_key=False)
            return
        self._orders_with_keys.append(order)
        self._attempt_start(order, has_key=True)
        # The newest may still be on its way from the other client, and an old one has faults behind it.
        repeated = order, self._orders_with_keys[-1], self._random.choice(self._orders_with_keys)
        self._attempt_start(self._random.choice(repeated), has_key=True)

    def _attempt_start(self, order, *, has_key):
        variables = json.dumps({"order": order, "payments": [], "notes": [], "padding": _PADDING})
        request = pb.CreateProcessInstanceRequest(bpmnProcessId="process", version=-1, variables=variables)
        result, response = self._call("CreateProcessInstance", request, [("idempotency-key", order)] * has_key)
        outcome = self._record("start", order, order, result, response.processInstanceKey if response else 0)
        assert outcome is not Outcome.DONE_BEFORE, "The deployment is lost."
        if outcome is Outcome.DONE:
            self._recent_orders.append(order)

    def _pay(self, *, may_abandon=True):
        poll = pb.ActivateJobsRequest(
            type="pay",
            worker="payer",
            timeout=int(LOCK_SECONDS * 1000),
            maxJobsToActivate=5,
            requestTimeout=300,
            fetchVariable=["order"],
        )
        result, responses = self._call("ActivateJobs", poll)
        jobs = [(job.key, json.loads(job.variables)["order"]) for response in responses or () for job in response.jobs]
        for key, order in jobs:
            self._record("activate", order, "", result, key)
        for key, order in jobs:
            # Locks that are left to expire show whether a job comes back too early.
            if not may_abandon or self._random.random() > 0.3:
                name = f"payment-{next(self._numbers)}"
                completion = pb.CompleteJobRequest(jobKey=key, variables=json.dumps({"payment": name}))
                self._record("complete", order, name, self._call("CompleteJob", completion)[0], key)

    def _note(self):
        if not self._recent_orders:
            return
        order, name = self._random.choice(list(self._recent_orders)), f"note-{next(self._numbers)}"
        request = pb.PublishMessageRequest(
            name="note", correlationKey=order, messageId=name, timeToLive=_DAY_MS, variables=json.dumps({"note": name})
        )
        # A retry must be recognized, even if the first attempt was acknowledged.
        for _ in range(self._random.choice((1, 1, 2, 3))):
            self._record("publish", order, name, self._call("PublishMessage", request)[0])

    # The end ----------------------------------------------------------------------------------------------------------

    def finish(self, other_instances):
        """Pay the remaining orders, and return all. One that stays behind a minute beyond its lock is missing."""
        # Messages between partitions may be on their way.
        self._cluster.wait_until_idle()
        # The locks outlast the reading, or the first orders would come again and again. They end if a response is lost.
        lock_seconds = 10 + self.history.count("start") // 25
        orders, deadline = {}, time.monotonic() + lock_seconds + 60
        while len(orders) + other_instances < self._cluster.count_instances() and time.monotonic() < deadline:
            known = len(orders), len(self.history.operations)
            self._pay(may_abandon=False)
            orders |= self._read_orders(lock_seconds)
            if known != (len(orders), len(self.history.operations)):
                deadline = time.monotonic() + lock_seconds + 60
        for channel in self._channels:
            channel.close()
        return list(orders.values())

    def _read_orders(self, lock_seconds):
        """Return further orders at their last task."""
        poll = pb.ActivateJobsRequest(
            type="ship",
            worker="reader",
            timeout=lock_seconds * 1000,
            maxJobsToActivate=5000,
            requestTimeout=200,
            fetchVariable=["order", "payments", "notes"],
        )
        jobs = [job for response in self._cluster.call("ActivateJobs", poll) for job in response.jobs]
        return {job.key: FinalOrder(job.processInstanceKey, **json.loads(job.variables)) for job in jobs}
