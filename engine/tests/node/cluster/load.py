"""A steady load from clients that retry, and the check of what they were told against what the cluster has."""

import json
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from itertools import count

from tests.languages.bpmn.build import boundary, end, message, process, receive_task, service_task, start, timer

# An order is paid by a worker, confirmed by a message that mostly crosses partitions, and stays at its last task.
ORDER = process(
    start(), service_task("pay"), receive_task("wait", message("confirmed", "=order")), service_task("ship"), end()
)
# Its deadline is always due, so the timer competes with each confirmation. After that, the order waits again.
IMPATIENT_ORDER = process(
    start(),
    service_task("pay"),
    receive_task("wait", message("confirmed", "=order")),
    service_task("ship"),
    [boundary("late", "wait", timer("PT0S")), receive_task("again", message("confirmed", "=order")), "ship"],
)


class Load:
    """A call that is retried after an unclear outcome may start a second instance, so each attempt has a number."""

    def __init__(self, cluster, padding=0, pause=0.1, model=ORDER):
        self.created = {}
        self.completions = Counter()
        self._cluster = cluster
        self._padding = "x" * padding
        self._pause = pause
        self._numbers = count()
        self._clients = []
        # Callers slow down for the workers, or a busy machine would take minutes to finish the orders.
        self._room = threading.Semaphore(10)
        self._is_awaited = threading.Event()
        cluster.deploy(model)

    @contextmanager
    def running(self):
        is_over = threading.Event()

        def repeat(work):
            while not is_over.is_set():
                work()

        with ThreadPoolExecutor(4) as pool:
            self._clients = [pool.submit(repeat, work) for work in (self._create, self._pay) * 2]
            try:
                yield self
            finally:
                is_over.set()
        for client in self._clients:
            client.result()

    def advance(self, orders=6):
        """Wait until this many more orders are paid. A client that has failed ends the test."""
        enough = len(self.completions) + orders
        self._is_awaited.set()
        self._cluster.wait_until(lambda: len(self.completions) >= enough or any(it.done() for it in self._clients))
        self._is_awaited.clear()
        for client in self._clients:
            if client.done():
                client.result()

    def _create(self):
        self._room.acquire(timeout=2)
        orders = []

        def make_variables():
            orders.append(f"order-{next(self._numbers)}")
            return {"order": orders[-1], "padding": self._padding}

        key = self._cluster.create(make_variables)
        self.created[orders[-1]] = key
        time.sleep(self._pause)
        # While a test waits for a node, orders take CPU time from that node.
        self._is_awaited.wait(5 * self._pause)

    def _pay(self):
        for job in self._cluster.poll("pay", limit=2, wait_ms=500, timeout_ms=3000):
            order = json.loads(job.variables)["order"]
            self._cluster.publish("confirmed", order, {"confirmed": order}, message_id=order)
            self.completions[job.processInstanceKey] += self._cluster.complete(job)
            self._room.release()

    def check(self, earlier=0):
        """Finish all orders, and check that each acknowledged command has taken effect once. Return the instances."""
        started, shipping = self._cluster.count_instances() - earlier, {}

        def are_all_shipping():
            self._pay()
            shipping.update((job.key, job) for job in self._cluster.poll("ship", timeout_ms=3000))
            return len(shipping) >= started

        self._cluster.wait_until(are_all_shipping)
        variables = {job.processInstanceKey: json.loads(job.variables) for job in shipping.values()}
        orders = {found["order"]: key for key, found in variables.items()}
        assert self.created.items() <= orders.items()
        assert len(orders) == len(variables) == len(shipping) == started
        assert all(found["confirmed"] == found["order"] for found in variables.values())
        assert max(self.completions.values()) == 1
        return set(variables)
