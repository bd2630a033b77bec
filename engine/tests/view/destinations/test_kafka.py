"""The settings of a Kafka, and connections to a real one."""

import asyncio
import logging
import math
import time
from contextlib import closing

import pytest
from flowplane_engine.view.destinations.kafka import connections, tokens
from flowplane_engine.view.destinations.kafka.producer import OutgoingRecord, Producer
from flowplane_engine.view.destinations.kafka.settings import KafkaConnection
from flowplane_engine.view.outbound.errors import RemoteFailed, TooLarge
from tests.node.server.certificates import issue
from tests.servers.kafka import PASSWORD, USERNAME
from tests.servers.proxy import VARIABLE, running_proxy
from tests.servers.relay import Relay

LOOPBACK = ["127.0.0.0/8", "::1/128"]
RECORD = OutgoingRecord(b"key", b"value", [("name", b"header")])


@pytest.fixture(autouse=True)
def patience(monkeypatch):
    """On a busy machine, a broker's first TLS handshake outlasts the usual limits, and these tests try only once."""
    monkeypatch.setattr(connections, "_CONNECT_SECONDS", 120)
    monkeypatch.setattr(connections, "TIMEOUT_SECONDS", 120)


def produce(topic, records=(RECORD,), networks=LOOPBACK, **settings):
    async def send():
        with closing(Producer(KafkaConnection(**settings).clean(LOOPBACK), networks, topic)) as producer:
            await producer.send(records)

    asyncio.run(send())


def with_sasl(kafka):
    credentials = {"username": USERNAME, "password": PASSWORD}
    return {"bootstrap_servers": kafka.sasl_address, "ca_certificate": kafka.certificate, **credentials}


def test_settings_are_taken_as_people_paste_them():
    servers = ' SASL_SSL://One.example.com:9093/, "two.example.com"\n[2606:4700::1]:443;two.example.com:9092 '
    typed = KafkaConnection(bootstrap_servers=servers, sasl_mechanism=" scram_sha_512", username=" ann ", password="p")
    assert typed.clean([]).describe() == {
        "bootstrap_servers": "one.example.com:9093,two.example.com:9092,[2606:4700::1]:443",
        "tls": True,
        "sasl_mechanism": "SCRAM-SHA-512",
    }


@pytest.mark.parametrize(
    ("settings", "sentence"),
    [
        ({"bootstrap_servers": " , "}, "1 to 10 bootstrap servers"),
        ({"bootstrap_servers": "kafka.example.com:port"}, "must be HOST:PORT"),
        ({"bootstrap_servers": "ann:secret@kafka.example.com:9092"}, "must be HOST:PORT"),
        ({"bootstrap_servers": "kafka.example.com/topic"}, "must be HOST:PORT"),
        ({"bootstrap_servers": "127.0.0.1:9092"}, "not public"),
        ({"tls": False}, "Without TLS"),
        ({"username": "ann"}, "both a user name and a password"),
        ({"sasl_mechanism": "gssapi"}, "must be one of PLAIN"),
        ({"ca_certificate": "text"}, "must be PEM"),
    ],
)
def test_bad_settings_are_refused(settings, sentence):
    with pytest.raises(ValueError, match=sentence):
        KafkaConnection(**{"bootstrap_servers": "kafka.example.com"} | settings).clean([])


@pytest.mark.parametrize("mechanism", ["", "scram-sha-256", "scram-sha-512"])
def test_a_record_arrives_over_tls_with_sasl_and_nothing_is_logged(kafka, mechanism, caplog):
    topic = kafka.create_topic()
    with caplog.at_level(logging.DEBUG):
        produce(topic, **with_sasl(kafka), sasl_mechanism=mechanism)
    assert [it for it in caplog.records if it.name.startswith("aiokafka")] == []
    assert [(it.key, it.value, list(it.headers)) for it in kafka.read(topic)] == [RECORD]


def test_a_record_goes_through_the_operators_proxy(kafka, monkeypatch):
    topic = kafka.create_topic()
    with running_proxy() as proxy:
        monkeypatch.setenv(VARIABLE, proxy.url)
        produce(topic, **with_sasl(kafka))
        proxy.response = b"HTTP/1.1 403 No\r\n\r\n"
        with pytest.raises(RemoteFailed, match="proxy refuses"):
            produce(topic, **with_sasl(kafka))
    assert len(kafka.read(topic)) == 1


def test_records_keep_their_order_and_a_batch_that_is_too_large_is_refused_whole(kafka):
    topic, settings = kafka.create_topic(3, {"max.message.bytes": "2000"}), {"bootstrap_servers": kafka.address}
    with pytest.raises(TooLarge):
        produce(topic, [RECORD, RECORD._replace(value=b"x" * 3000)], **settings, tls=False)
    produce(topic, [OutgoingRecord(b"%d" % (n % 5), b"%d" % n) for n in range(50)], **settings, tls=False)
    stored = kafka.read(topic)
    assert (len(stored), len({it.partition for it in stored}) > 1) == (50, True)
    for key in range(5):
        assert [int(it.value) for it in stored if int(it.key) == key] == list(range(key, 50, 5))


def test_each_failure_has_its_sentence(kafka):
    topic, anonymous = kafka.create_topic(), {"username": "", "password": ""}
    for changes, sentence in [
        ({"password": "wrong"}, "rejects the user name or the password"),
        ({"password": "wrong", "sasl_mechanism": "scram-sha-256"}, "rejects the user name or the password"),
        ({"ca_certificate": ""}, "certificate that is not trusted"),
        ({"bootstrap_servers": kafka.sasl_address.replace("127.0.0.1", "localhost")}, "for another host"),
        ({"bootstrap_servers": kafka.tls_address}, "expects no user name"),
        ({"bootstrap_servers": kafka.relay_address}, "accepts no connection"),
        ({"tls": False, "ca_certificate": ""}, "expects TLS or SASL"),
        (anonymous, "expects TLS or SASL"),
    ]:
        with pytest.raises(RemoteFailed, match=sentence):
            produce(topic, **with_sasl(kafka) | changes)


def test_the_next_bootstrap_server_is_tried(kafka):
    produce(topic := kafka.create_topic(), bootstrap_servers=f"{kafka.relay_address},{kafka.address}", tls=False)
    assert len(kafka.read(topic)) == 1


def test_an_advertised_broker_is_checked_too(kafka):
    topic, settings = kafka.create_topic(), {"bootstrap_servers": kafka.relayed_address, "tls": False}
    with Relay(kafka.relay_address, kafka.relayed_address) as relay:
        with pytest.raises(RemoteFailed, match=f"{kafka.relay_address} is unknown, or not allowed"):
            produce(topic, networks=["127.0.0.1/32"], **settings)
        assert relay.connections == 0
        produce(topic, **settings)
        assert relay.connections == 1


@pytest.mark.parametrize(("path", "requests"), [("/basic", 1), ("/body", 2)])
def test_a_record_arrives_with_oauth(kafka, token_endpoint, path, requests):
    settings = token_endpoint.settings | {"oauth_token_url": token_endpoint.url(path), "oauth_scope": "read write"}
    produce(topic := kafka.create_topic(), **settings, sasl_extensions="logicalCluster=lkc-1,identityPoolId=pool-1")
    assert (len(kafka.read(topic)), len(token_endpoint.requests)) == (1, requests)
    assert token_endpoint.requests[0] == {"grant_type": "client_credentials", "scope": "read write"}


def test_each_failure_of_oauth_has_its_sentence_and_spares_the_endpoint(kafka, token_endpoint, monkeypatch):
    monkeypatch.setattr(tokens, "_REJECTED_SECONDS", 3600)
    for changes, sentence, requests in [
        ({"oauth_client_secret": "wrong"}, "401. Check the client ID and secret.$", 2),
        ({"oauth_ca_certificate": ""}, "gave no token.*not trusted", 0),
        ({"oauth_audience": "other"}, "rejects the token", 1),
        ({"sasl_extensions": "logicalCluster=lkc-2"}, "rejects the token", 1),
        ({"bootstrap_servers": kafka.sasl_address}, "does not offer", 1),
        ({"bootstrap_servers": kafka.relay_address, "networks": ["127.0.0.2/32"]}, "gave no token.*not public", 0),
    ]:
        token_endpoint.requests.clear()
        with pytest.raises(RemoteFailed, match=sentence):
            produce("unused", **token_endpoint.settings | changes)
        assert len(token_endpoint.requests) == requests


def test_a_token_that_the_broker_no_longer_takes_is_replaced(kafka, token_endpoint, monkeypatch):
    monkeypatch.setattr(tokens, "_REJECTED_SECONDS", 0)
    token_endpoint.planned = [{"audience": "former"}]
    produce(kafka.create_topic(), **token_endpoint.settings)


@pytest.mark.parametrize("renews_early", [True, False])
def test_the_end_of_a_session_is_no_error(kafka, token_endpoint, monkeypatch, renews_early):
    async def send():
        with closing(Producer(KafkaConnection(**token_endpoint.settings).clean(LOOPBACK), LOOPBACK, topic)) as producer:
            await producer.send([RECORD])
            await asyncio.sleep(2.1)
            await producer.send([RECORD])

    if not renews_early:
        monkeypatch.setattr(connections, "_USED_SHARE_OF_SESSION", math.inf)
    topic, token_endpoint.planned = kafka.create_topic(), [{"seconds": 2}]
    asyncio.run(send())
    assert len(kafka.read(topic)) == 2


def test_a_token_for_msk_reaches_the_broker(kafka):
    settings = {"bootstrap_servers": kafka.oauth_address, "ca_certificate": kafka.certificate}
    settings |= {"aws_access_key_id": "id", "aws_secret_access_key": "secret"}
    produce(topic := kafka.create_topic(), **settings, aws_region="eu-west-1")
    with pytest.raises(RemoteFailed, match="rejects the AWS key"):
        produce(topic, **settings, aws_region="us-east-1")


def test_a_broker_takes_only_its_client_certificate_until_that_expires(kafka, monkeypatch):
    settings = {"bootstrap_servers": kafka.mutual_address, "ca_certificate": kafka.certificate}
    pair = {"client_certificate": kafka.client_certificate, "client_key": kafka.client_key}
    produce(topic := kafka.create_topic(), **settings, **pair)
    for certificate, sentence in [("", "needs a client"), (b"".join(issue()).decode(), "rejects the client")]:
        with pytest.raises(RemoteFailed, match=sentence):
            produce(topic, **settings, client_certificate=certificate)
    later = time.time() + 2 * 86_400
    monkeypatch.setattr(time, "time", lambda: later)
    with pytest.raises(RemoteFailed, match="certificate expired on"):
        asyncio.run(Producer(KafkaConnection(**settings, **pair), LOOPBACK, topic).send([]))
