"""Sleeps that race with calls, timers, kills, revocations, restarts, backups and restores change no result."""

import json
import os
import random
import socket
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

import pytest
from tests.languages.bpmn.build import catch, end, message, process, service_task, start, timer
from tests.node.backup.conftest import prefix, store  # noqa: F401
from tests.node.backup.store import Prefix
from tests.node.sleep.sleepers import SleepyNode

ORDER = process(start(), catch("paid", message("paid", "=number")), service_task("ship"), end(), process_id="order")
# It is due just after the shortest sleep.
REMINDER = process(start(), catch("later", timer("PT11S")), service_task("remind"), end(), process_id="reminder")
# From before the request to sleep until after the process has become the waiter.
DELAYS = (-0.01, -0.001, 0, 0, 0.001, 0.003, 0.01, 0.03, 0.1, 0.3)
PAIRS = 4


def finish_jobs(client, job_type):
    poll = {"type": job_type, "timeout": 600_000, "maxJobsToActivate": 100, "requestTimeout": 60_000}
    jobs = client.post("jobs/activation", **poll)["jobs"]
    for job in jobs:
        client.post(f"jobs/{job['jobKey']}/completion")
    return sorted(job["variables"]["number"] for job in jobs)


def call(node, number):
    """Start an order, and finish the one before it."""
    with node.client() as client:
        client.start("order", number=number)
        earlier, node.open_order = node.open_order, number
        if earlier is None:
            return []
        client.post("messages/publication", name="paid", correlationKey=str(earlier))
        return finish_jobs(client, "ship")


def await_timer(node, _number):
    """Only the management port is asked until the timer has fired, and that wakes nobody."""
    if node.is_twin or node.position_when_ready == node.position_before_timer:
        node.wait_until(lambda: node.status()["position"] > node.position_before_timer)
    with node.client() as client:
        return finish_jobs(client, "remind")


def kill(node, number):
    if not node.is_twin:
        node.kill()
        node.start()
    return call(node, number)


def restart(node, number):
    if not node.is_twin:
        node.stop()
        node.start()
    return call(node, number)


def revoke(node, number):
    """Do as the control plane does, which wakes the node if the first attempt fails."""
    path = f"/revocations?after=0&through={number}&items=leaver{number}:{number}"
    try:
        node.request(path, "POST")
    except OSError:
        node.watch("nodes")
        node.request(path, "POST")
    with node.client(sub=f"leaver{number}") as leaver:
        return leaver.http.get("topology").status_code


def advance_backup(node, number):
    """Do as a reconciliation does, which wakes the node, and asks for a backup that it does not know."""
    path = f"/backup?number={number}"
    socket.create_connection(("127.0.0.1", node.port)).close()
    state = json.loads(node.request(path)[1]).get("state")
    if state not in ("running", "done"):
        node.request(path, "POST")
    return state == "done"


def restore(node, number):
    """Go on from a backup that was requested as the node fell asleep."""
    node.wait_until(lambda: advance_backup(node, number), 120)
    node.stop()
    node.options = (*node.first_options, *node.prefix.restoring(number, timeline=number))
    node.start()
    return call(node, number)


def race(node, event, number, delay):
    """Return the event's result, and whether the node has agreed to sleep."""

    def ask_to_sleep():
        time.sleep(max(-delay, 0))
        try:
            return bool(node.ask_to_sleep())
        except OSError, ValueError:
            return False

    node.wait_until(lambda: node.status()["sleep"] == "ready")
    node.position_when_ready = node.status()["position"]
    with ThreadPoolExecutor() as pool:
        asking = pool.submit(ask_to_sleep)
        time.sleep(max(delay, 0))
        return event(node, number), asking.result()


def read_outcome(node):
    with node.client() as client:
        instances = client.post("process-instances/search", page={"limit": 1000})["items"]
    return node.instances_started(), Counter((it["processDefinitionId"], it["state"]) for it in instances)


def compare_with_twin(folder, server, seed, sleeps, events):
    """Return how many sleeps each kind of event has raced with."""
    dice = random.Random(seed)
    slept = Counter()
    options = "--view", "yes", "--partitions", str(1 + seed % 2)
    own, other = Prefix(server), Prefix(server)
    with (
        SleepyNode(folder / f"sleeper-{seed}", *options, *own.options) as sleeper,
        SleepyNode(folder / f"twin-{seed}", *options, *other.options) as twin,
    ):
        for node in (sleeper, twin):
            node.is_twin = node is twin
            node.open_order = None
            node.prefix = other if node.is_twin else own
            node.first_options = node.options
            with node.client() as client:
                client.deploy(("order.bpmn", ORDER), ("reminder.bpmn", REMINDER))
        sleeper.allow_dozing()
        number = 0
        while slept.total() < sleeps:
            number += 1
            event = events[(number + seed) % len(events)]
            for node in (twin, sleeper) if event is await_timer else ():
                with node.client() as client:
                    client.start("reminder", number=number)
                node.position_before_timer = node.status()["position"]
            result, has_slept = race(sleeper, event, number, dice.choice(DELAYS))
            slept[event.__name__] += has_slept
            assert result == event(twin, number), f"seed {seed}, round {number}: {event.__name__}"
        assert read_outcome(sleeper) == read_outcome(twin)
        assert "ERROR" not in sleeper.errors
    return slept


@pytest.mark.faults
def test_a_few_sleeps_change_no_result(tmp_path, store, prefix):  # noqa: F811
    compare_with_twin(tmp_path, store, 0, 5, (restart, call, kill, revoke, restore))


@pytest.mark.chaos
@pytest.mark.timeout(3600)
def test_two_hundred_sleeps_change_no_result(tmp_path, store, prefix):  # noqa: F811
    first = PAIRS * int(os.environ.get("SEED", "1"))
    events = call, kill, call, revoke, call, restart, await_timer, restore

    with ThreadPoolExecutor(PAIRS) as pool:
        runs = [
            pool.submit(compare_with_twin, tmp_path, store, first + it, 200 // PAIRS, events) for it in range(PAIRS)
        ]

    slept = sum((run.result() for run in runs), Counter())
    assert slept.keys() == {event.__name__ for event in events}
