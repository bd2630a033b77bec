"""Runs the Kafka of the engine's tests, whose package has the same name as this one and cannot be imported."""

import subprocess
import sys
from contextlib import contextmanager

from aiokafka import AIOKafkaProducer

from embedded.processes import stop_session
from embedded.setup import CHECKOUT


@contextmanager
def starting_kafka(host="127.0.0.1"):
    """Yield a function that waits for the address, so that Kafka and a cluster can start side by side."""
    command = [sys.executable, "-m", "tests.servers.kafka", "--host", host]
    with subprocess.Popen(
        command, cwd=CHECKOUT / "engine", stdout=subprocess.PIPE, text=True, start_new_session=True
    ) as server:
        try:
            yield lambda: _read_address(server)
        finally:
            stop_session(server)


def _read_address(server):
    """Maven prints to the same pipe if it has to fetch Kafka first."""
    before, _, address = server.stdout.readline().partition("Kafka listens on")
    assert address, f"Kafka did not start: {before}"
    return address.strip()


async def send_records(address, topic, values, *, key, headers=()):
    """Send texts with one key, so that they stay in order."""
    async with AIOKafkaProducer(bootstrap_servers=address) as producer:
        for value in values:
            await producer.send_and_wait(topic, value.encode(), key=key.encode(), headers=list(headers))
