"""FLOWPLANE_BROKER_URL, tested through Celery's connections."""

import socket
import subprocess

import pytest
from celery import Celery
from django.core.exceptions import ImproperlyConfigured
from kombu import Connection
from kombu.exceptions import OperationalError

from config.celery import app
from config.connections.broker import read_broker_url
from embedded.home import locate
from embedded.http_client import wait_for
from embedded.installing.programs import REDIS, provide_program
from provisioning import workqueue
from tests.config.connections.failover import Failover
from tools.scratch import free_port


def connect(url):
    broker = read_broker_url(url)
    return Connection(broker.url, ssl=broker.tls, transport_options=broker.transport_options)


def ping(url):
    with connect(url) as connection:
        return connection.default_channel.client.ping()


def test_the_servers_certificate_and_name_are_checked_unless_the_url_says_otherwise(relay, home, tls):
    def listen(host):
        port = relay(home.broker_socket, lambda client: tls.wrap_socket(client, server_side=True), host)
        return f"rediss://{host}:{port}"

    named, misnamed = listen("127.0.0.1"), listen("127.0.0.2")
    assert ping(f"{named}?ssl_ca_certs={home.certificate}")
    assert ping(f"{misnamed}?ssl_cert_reqs=CERT_NONE")
    for url in (named, f"{misnamed}?ssl_ca_certs={home.certificate}"):
        with pytest.raises(OperationalError, match="certificate verify failed"):
            ping(url)


def test_first_reachable_sentinel_names_the_master(relay, home, tmp_path):
    port, master, configuration = free_port(), relay(home.broker_socket), tmp_path / "sentinel.conf"
    configuration.write_text(
        f"bind 127.0.0.1\nport {port}\nrequirepass a;b\nsentinel monitor main 127.0.0.1 {master} 1\n"
    )

    def listens():
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0 or None

    with subprocess.Popen(
        [provide_program(locate().cache, REDIS), configuration, "--sentinel"], cwd=tmp_path
    ) as sentinel:
        try:
            wait_for(listens, seconds=60, what="The sentinel")
            for separator in (",", ";sentinel://"):
                hosts = f"127.0.0.1:{free_port()}{separator}127.0.0.1:{port}"
                assert ping(f"sentinel://{hosts}/0?master_name=main&sentinel_password=a;b")
        finally:
            sentinel.kill()


@pytest.fixture
def use_broker(monkeypatch):
    with Celery(set_as_current=False, fixups=[]) as other:

        def use(url):
            broker = read_broker_url(url)
            other.conf.update(broker_url=broker.url, broker_transport_options=broker.transport_options)
            monkeypatch.setattr(workqueue, "current_app", other)

        yield use


@pytest.mark.parametrize(
    ("options", "problem"),
    [
        ("--cluster-enabled yes --cluster-port {port}", "cluster mode"),
        ("--replicaof 127.0.0.1 {port}", "refuses to write"),
        ("--maxmemory 1", "refuses to write"),
    ],
)
def test_a_server_that_answers_pings_but_carries_no_message_is_reported(use_broker, tmp_path, options, problem):
    port = free_port()
    arguments = f"--bind 127.0.0.1 --port {port} {options.format(port=free_port())}".split()
    with subprocess.Popen(
        [provide_program(locate().cache, REDIS), *arguments], cwd=tmp_path, stdout=subprocess.PIPE
    ) as server:
        try:
            assert any(b"Ready to accept" in line for line in server.stdout)
            use_broker(f"redis://127.0.0.1:{port}")
            assert problem in workqueue.find_broker_problem()
        finally:
            server.kill()


@pytest.mark.faults
def test_a_silent_connection_is_replaced(use_broker, relay, home):
    failover = Failover()
    use_broker(f"redis://127.0.0.1:{relay(home.broker_socket, failover.accept)}")
    assert workqueue.find_broker_problem() == ""
    failover.lose_server_behind_proxy()
    assert "" in (workqueue.find_broker_problem() for _ in range(3))


def test_password_with_special_characters_reaches_celery_intact():
    connection = connect("redis://app:a;b@c[d%2F+=@[::1]:6380/3")
    assert (connection.userid, connection.password) == ("app", "a;b@c[d/+=")
    assert (connection.hostname, connection.port, connection.virtual_host) == ("::1", 6380, "3")


def test_a_user_without_a_password_is_written_with_a_colon():
    assert connect("redis://app:@host").userid == "app"


def test_a_worker_never_gives_up_on_the_broker():
    assert app.conf.broker_connection_max_retries is None


@pytest.mark.parametrize(
    ("url", "problem"),
    [
        ("redis.example:6379", "must start with redis://"),
        ("amqp://u:canary@host", "must start with redis://"),
        ("redis://:canary/x@host", "write / as %2F"),
        ("redis://canary@host", "has no : before its @"),
        ("rediss://app%3Acanary@host", "has no : before its @"),
        ("redis+socket://canary@/run/redis.sock", "has no : before its @"),
        ("sentinel://:canary@one;sentinel://canary@two?master_name=m", "has no : before its @"),
        ("sentinel://:canary@one?master_name=m?ssl=true", "inside the value of master_name"),
        ("redis://:canary@host?heartbeat=5;ssl_cert_reqs=required", "inside the value of heartbeat"),
        ("redis://:canary@host/0&ssl=true", "number of a database"),
        ("redis://:canary@host/queue", "number of a database"),
        ("redis://:canary@host?tls=true", "not supported: tls"),
        ("rediss://:canary@host?ssl_cert_reqs=requird", "invalid ssl_cert_reqs"),
        ("rediss://:canary@host?ssl_ca_certs=/absent", "file in ssl_ca_certs"),
        ("rediss://:canary@one;redis://two", "mixes several schemes"),
        ("sentinel://:canary@host:26379/0", "needs a master_name"),
        ("redis://:canary@host?connect_timeout=5", "not supported: connect_timeout"),
        ("rediss://:canary@host?ssl=false", "has ssl=false together with"),
        ("redis+socket:///run/redis.sock?db=1", "not supported: db"),
        ("redis+socket://run/redis.sock", "must name a socket"),
    ],
)
def test_error_names_the_variable_and_shows_no_secret(url, problem):
    with pytest.raises(ImproperlyConfigured, match=f"^FLOWPLANE_BROKER_URL .*{problem}") as error:
        read_broker_url(url)
    assert "canary" not in str(error.value)
