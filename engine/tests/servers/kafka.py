"""A real Kafka on loopback, from Maven coordinates. `python -m tests.servers.kafka` serves one until it is stopped."""

import argparse
import asyncio
import itertools
import signal
import socket
import subprocess
import sys
import tempfile
from contextlib import ExitStack, asynccontextmanager, contextmanager, suppress
from pathlib import Path

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, TopicPartition
from aiokafka.admin import AIOKafkaAdminClient, NewTopic
from tests.rpc.certificates import issue
from tests.servers.maven import java, provide_program

FILES = Path(__file__).parent / "kafka_files"
SHA256 = "9a799a4dc18072de8fed888cac43739681426dc3be2909b8187c816a3b2effef"
HOST, RELAY_HOST = "127.0.0.1", "127.0.0.2"
USERNAME, PASSWORD = "flowplane", "kafka-secret"


class Kafka:
    """A running broker. Its methods use the stock client, as a tenant's programs would.

    Attributes:
        address: without TLS.
        tls_address: with TLS, whose `certificate` is its own authority.
        sasl_address: with TLS, and PLAIN or SCRAM for USERNAME.
        relayed_address: without TLS. The broker sends its clients on to `relay_address`, where a test may run a Relay.
    """

    def __init__(self, addresses, relay_address, certificate):
        self.address, self.relayed_address = addresses["PLAIN"], addresses["RELAYED"]
        self.tls_address, self.sasl_address = addresses["TLS"], addresses["SASL"]
        self.relay_address, self.certificate = relay_address, certificate
        self._numbers = itertools.count(1)

    @asynccontextmanager
    async def admin(self):
        client = AIOKafkaAdminClient(bootstrap_servers=self.address)
        try:
            await client.start()
            yield client
        finally:
            await client.close()

    def create_topic(self, partitions=1, config=None):
        """Return the name of a new topic."""

        async def create(topic):
            async with self.admin() as admin:
                await admin.create_topics([NewTopic(topic, partitions, 1, topic_configs=config)])
            # The broker leads the partitions only a moment later, and the consumer waits for that.
            async with AIOKafkaConsumer(bootstrap_servers=self.address) as consumer:
                await consumer.end_offsets([TopicPartition(topic, number) for number in range(partitions)])
            return topic

        return asyncio.run(create(f"topic-{next(self._numbers)}"))

    def send(self, topic, *records, **options):
        """Each record is a value, or the arguments of the producer's `send`. `options` are those of the producer."""

        async def send():
            async with AIOKafkaProducer(bootstrap_servers=self.address, enable_idempotence=True, **options) as producer:
                arguments = [record if isinstance(record, dict) else {"value": record} for record in records]
                await asyncio.gather(*[await producer.send(topic, **each) for each in arguments])

        asyncio.run(send())

    def read(self, topic):
        """Return all records that a topic has now."""

        async def read():
            options = {"bootstrap_servers": self.address, "auto_offset_reset": "earliest", "fetch_max_wait_ms": 20}
            async with AIOKafkaConsumer(topic, **options) as consumer:
                partitions = [TopicPartition(topic, number) for number in consumer.partitions_for_topic(topic)]
                return [await consumer.getone() for _ in range(sum((await consumer.end_offsets(partitions)).values()))]

        return asyncio.run(read())


@contextmanager
def running_kafka(folder, port=0):
    """Yield a broker whose data is in a folder. `port` is that of its `address`."""
    program = provide_program("kafka", FILES / "pom.xml", SHA256, FILES / "Broker.java")
    with ExitStack() as stack:
        ports = {"PLAIN": port, "RELAYED": 0, "TLS": 0, "SASL": 0, "CONTROLLER": 0}
        addresses = {name: stack.enter_context(_reserve(HOST, number)) for name, number in ports.items()}
        relay_address = stack.enter_context(_reserve(RELAY_HOST, 0))
        certificate, key = issue()
        (folder / "broker.pem").write_bytes(key + certificate)
        properties = _write_properties(folder, addresses, relay_address)
        users = [f"--add-scram=SCRAM-SHA-{bits}=[name={USERNAME},password={PASSWORD}]" for bits in (256, 512)]
        formatting = "format", "--config", properties, "--cluster-id", "Zmxvd3BsYW5lLWthZmthLQ", *users
        options = "-Djava.net.preferIPv4Stack=true", "-Dorg.slf4j.simpleLogger.defaultLogLevel=error"
        command = [*java(program, 192), *options, "Broker", properties, *formatting]
        process = stack.enter_context(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        assert b"ready\n" in process.stdout, "Kafka did not start. Its errors are above."
        yield Kafka(addresses, relay_address, certificate.decode())


@contextmanager
def _reserve(host, port):
    # Bound but not listening: the broker can listen there, and the system will not reassign the port meanwhile.
    with socket.socket() as reserved:
        reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            reserved.bind((host, port))
        except (OSError, OverflowError) as error:
            sys.exit(f"Kafka cannot listen on port {port}: {error}. Choose another one, as in `make kafka PORT=9192`.")
        yield f"{host}:{reserved.getsockname()[1]}"


def _write_properties(folder, addresses, relay_address):
    def join(listeners):
        return ",".join(f"{name}://{address}" for name, address in listeners.items())

    login = f'org.apache.kafka.common.security.plain.PlainLoginModule required user_{USERNAME}="{PASSWORD}";'
    own = {
        "listeners": join(addresses),
        "advertised.listeners": join(addresses | {"RELAYED": relay_address}),
        "controller.quorum.voters": f"1@{addresses['CONTROLLER']}",
        "log.dirs": folder / "data",
        "ssl.keystore.location": folder / "broker.pem",
        "listener.name.sasl.plain.sasl.jaas.config": login,
    }
    file = folder / "server.properties"
    file.write_text((FILES / file.name).read_text() + "".join(f"{name}={value}\n" for name, value in own.items()))
    return file


def main():
    parser = argparse.ArgumentParser(description="Serve a Kafka broker on loopback. Its topics end with it.")
    parser.add_argument("--port", type=int, default=0, help="by default a free one")
    port = parser.parse_args().port
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with (
        suppress(KeyboardInterrupt),
        tempfile.TemporaryDirectory(prefix="kafka") as folder,
        running_kafka(Path(folder), port) as kafka,
    ):
        sys.stdout.write(f"Kafka listens on {kafka.address}\n")
        sys.stdout.flush()
        signal.pause()


if __name__ == "__main__":
    main()
