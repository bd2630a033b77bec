"""Run the example's documented commands against a standalone engine."""

import json
import os
import signal
import socket
import subprocess
import sys
import time
from pathlib import Path

import pytest

from tools.scratch import free_port

CHECKOUT = Path(__file__).resolve().parents[2]


@pytest.fixture
def node(tmp_path):
    """Yield a function that starts a node, always with the same address and data."""
    address = f"127.0.0.1:{free_port()}"
    command = [sys.executable, "-m", "flowplane_engine", "--data", tmp_path / "data", "--listen", address]
    processes = []

    def start():
        processes.append(subprocess.Popen(command, cwd=CHECKOUT / "engine"))
        wait_until_it_listens(address)
        return address, processes[-1]

    yield start
    for process in processes:
        process.terminate()
        assert process.wait(30) in (0, -signal.SIGKILL)


def wait_until_it_listens(address):
    host, port = address.split(":")
    for _ in range(3000):
        with socket.socket() as client:
            if client.connect_ex((host, int(port))) == 0:
                return
        time.sleep(0.01)
    raise AssertionError("The node does not listen.")


def run_example(address, folder, *command):
    result = subprocess.run(
        [sys.executable, "-m", "examples.order_fulfilment", "--folder", folder, *command],
        cwd=CHECKOUT,
        env={**os.environ, "ZEEBE_ADDRESS": address, "ZEEBE_INSECURE_CONNECTION": "true"},
        stdout=subprocess.PIPE,
        text=True,
        check=True,
    )
    events = [json.loads(line) for line in result.stdout.splitlines()]
    return {event.pop("event"): event for event in events}


def test_run_covers_fulfilment_refusal_retry_and_reminder(node, tmp_path):
    address, _ = node()

    summary = run_example(address, tmp_path / "shop", "run", "--count", "4")["summary"]

    assert summary.pop("seconds") > 0
    assert summary == {"orders": 4, "fulfilled": 3, "refused": 1, "payment_retried": 1, "warehouse_reminded": 1}


@pytest.mark.faults
def test_waiting_order_survives_an_engine_kill(node, tmp_path):
    address, process = node()
    run_example(address, tmp_path / "shop", "leave-waiting", "order-1")
    process.kill()
    process.wait()

    node()

    outcome = run_example(address, tmp_path / "shop", "ship", "order-1")["outcome"]
    assert (outcome["order_id"], outcome["outcome"]) == ("order-1", "fulfilled")
