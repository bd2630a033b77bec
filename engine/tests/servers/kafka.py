"""A real Kafka on loopback, from Maven coordinates. `python -m tests.servers.kafka` serves one until it is stopped."""

import argparse
import asyncio
import itertools
import json
import signal
import subprocess
import sys
import tempfile
from contextlib import ExitStack, asynccontextmanager, contextmanager, suppress
from pathlib import Path

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, TopicPartition
from aiokafka.admin import AIOKafkaAdminClient, NewTopic
from joserfc.jwk import ECKey
from tests.node.server.certificates import issue
from tests.servers.maven import java, provide_program
from tests.servers.processes import reserve_port

FILES = Path(__file__).parent / "kafka_files"
SHA256 = "cdb7b6cfff2ba96145f9cc49a89f9b50a9b68a342eb97fd3925c28acd87d172c"
HOST, RELAY_HOST = "127.0.0.1", "127.0.0.2"
USERNAME, PASSWORD = "flowplane", "kafka-secret"


class Kafka:
    """A running broker. Its methods use the stock client, as a tenant's programs would.

    Attributes:
        address: without TLS.
        tls_address: with TLS, whose `certificate` is its own authority.
        sasl_address: with TLS, and PLAIN or SCRAM for USERNAME.
        oauth_address: with TLS, and OAUTHBEARER for JWTs that `token_key` has signed. See Validator.java.
        mutual_address: with TLS, only for `client_certificate` and its `client_key`.
        relayed_address: without TLS. The broker sends its clients on to `relay_address`, where a test may run a Relay.
    """

    def __init__(self, addresses, relay_address, certificate):
        self.address, self.relayed_address = addresses["PLAIN"], addresses["RELAYED"]
        self.tls_address, self.sasl_address = addresses["TLS"], addresses["SASL"]
        self.controller_address = addresses["CONTROLLER"]
        self.relay_address, self.certificate = relay_address, certificate
        self.oauth_address, self.mutual_address = addresses["OAUTH"], addresses["MUTUAL"]
        self.token_key = ECKey.generate_key(auto_kid=True)
        self.client_certificate, self.client_key = (it.decode() for it in issue())
        self._numbers = itertools.count(1)

    @asynccontextmanager
    async def admin(self):
        client = AIOKafkaAdminClient(bootstrap_servers=self.address)
        try:
            await client.start()
            yield client
        finally:
            await client.close()

    def create_topic(self, partitions=1, config=None, replicas=None):
        """Return the name of a new topic. `replicas` has each partition's broker ids, the leader first."""

        async def create(topic):
            async with self.admin() as admin:
                await admin.create_topics(
                    [NewTopic(topic, -1, -1, dict(enumerate(replicas or [[1]] * partitions)), config)]
                )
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
def running_kafka(folder, host=HOST, port=0):
    """Yield a broker whose data is in a folder. `host` and `port` are those of its `address`."""
    with ExitStack() as stack:
        addresses = {"PLAIN": _reserve(stack, host, port)}
        addresses |= {
            name: _reserve(stack, HOST) for name in ("RELAYED", "TLS", "SASL", "OAUTH", "MUTUAL", "CONTROLLER")
        }
        relay_address = _reserve(stack, RELAY_HOST)
        certificate, key = issue()
        (folder / "broker.pem").write_bytes(key + certificate)
        kafka = Kafka(addresses, relay_address, certificate.decode())
        (folder / "clients.pem").write_text(kafka.client_certificate)
        (folder / "keys.json").write_text(json.dumps({"keys": [kafka.token_key.as_dict(private=False)]}))
        users = [f"--add-scram=SCRAM-SHA-{bits}=[name={USERNAME},password={PASSWORD}]" for bits in (256, 512)]
        stack.enter_context(_serving(folder, _make_properties(folder, addresses, relay_address), *users))
        yield kafka


@contextmanager
def second_broker(folder, kafka):
    """Add a broker with the id 2. It is killed at the end of the block."""
    with ExitStack() as stack:
        properties = {
            "node.id": 2,
            "process.roles": "broker",
            "listeners": f"PLAIN://{_reserve(stack, HOST)}",
            "controller.quorum.voters": f"1@{kafka.controller_address}",
        }
        with _serving(folder, properties):
            yield


def provide_kafka():
    return provide_program("kafka", FILES / "pom.xml", SHA256, FILES / "Broker.java", FILES / "Validator.java")


@contextmanager
def _serving(folder, properties, *formatting):
    file, properties = folder / "server.properties", properties | {"log.dirs": folder / "data"}
    file.write_text((FILES / file.name).read_text() + "".join(f"{name}={it}\n" for name, it in properties.items()))
    formatting = "format", "--config", file, "--cluster-id", "Zmxvd3BsYW5lLWthZmthLQ", *formatting
    options = "-Djava.net.preferIPv4Stack=true", "-Dorg.slf4j.simpleLogger.defaultLogLevel=error"
    options += (f"-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={(folder / 'keys.json').as_uri()}",)
    command = [*java(provide_kafka(), 192), *options, "Broker", file, *formatting]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        assert b"ready\n" in process.stdout, "Kafka did not start. Its errors are above."
        yield


def _reserve(stack, host, port=0):
    try:
        return f"{host}:{stack.enter_context(reserve_port(host, port))}"
    except (OSError, OverflowError) as error:
        sys.exit(f"Kafka cannot listen on port {port}: {error}. Choose another one, as in `make kafka PORT=9192`.")


def _make_properties(folder, addresses, relay_address):
    def join(listeners):
        return ",".join(f"{name}://{address}" for name, address in listeners.items())

    login = f'org.apache.kafka.common.security.plain.PlainLoginModule required user_{USERNAME}="{PASSWORD}";'
    return {
        "listeners": join(addresses),
        "advertised.listeners": join(addresses | {"RELAYED": relay_address}),
        "controller.quorum.voters": f"1@{addresses['CONTROLLER']}",
        "ssl.keystore.location": folder / "broker.pem",
        "listener.name.sasl.plain.sasl.jaas.config": login,
        "listener.name.mutual.ssl.truststore.location": folder / "clients.pem",
        "sasl.oauthbearer.jwks.endpoint.url": (folder / "keys.json").as_uri(),
    }


def main():
    parser = argparse.ArgumentParser(description="Serve a Kafka broker on loopback. Its topics end with it.")
    parser.add_argument("--port", type=int, default=0, help="by default a free one")
    parser.add_argument("--host", default=HOST, help="another address of this machine, for clients in pods")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with (
        suppress(KeyboardInterrupt),
        tempfile.TemporaryDirectory(prefix="kafka") as folder,
        running_kafka(Path(folder), options.host, options.port) as kafka,
    ):
        sys.stdout.write(f"Kafka listens on {kafka.address}\n")
        sys.stdout.flush()
        signal.pause()


if __name__ == "__main__":
    main()
