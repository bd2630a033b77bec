"""TLS termination, with certificates that are replaced while the server runs."""

import gc
import socket
import ssl
import tracemalloc

import grpc
import pytest
from flowplane_engine.node.server import CertificateError, CertificateFiles, Limits
from google.protobuf.wrappers_pb2 import BytesValue, Int32Value
from tests.node.server.certificates import issue
from tests.node.server.service import Client, Service


class Files:
    """Where the server finds its certificate and key."""

    def __init__(self, folder):
        self.certificate, self.key = folder / "tls.crt", folder / "tls.key"

    def replace(self, path, content):
        temporary = path.with_suffix(".new")
        temporary.write_bytes(content)
        temporary.replace(path)

    def renew(self):
        """Replace both; return the certificate that clients have to trust."""
        certificate, key = issue()
        self.replace(self.certificate, certificate)
        self.replace(self.key, key)
        return certificate

    def read(self):
        return CertificateFiles(self.certificate, self.key)


@pytest.fixture
def files(tmp_path):
    return Files(tmp_path)


def connect(service, certificate):
    return Client(service.port, credentials=grpc.ssl_channel_credentials(certificate))


def test_calls_and_streams_pass_through_tls(files):
    certificate = files.renew()
    text = bytes(range(256)) * 4000

    with Service(certificate=files.read()) as service, connect(service, certificate) as client:
        assert client.echo(BytesValue(value=text)).value == text
        assert len(list(client.count(Int32Value(value=2000)))) == 2000


@pytest.fixture
def traced_without_collection():
    """A node collects garbage only once a minute, so hundreds of closed connections can pile up."""
    gc.disable()
    tracemalloc.start()
    yield
    tracemalloc.stop()
    gc.enable()


@pytest.mark.parametrize(
    "greeting",
    [
        pytest.param(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", id="http2"),
        pytest.param(b"GET /echo HTTP/1.1\r\nHost: a\r\n\r\n", id="http1"),
        pytest.param(b"GET /echo HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n", id="closed-by-server"),
        pytest.param(b"GET /absent HTTP/1.1\r\nHost: a\r\n\r\n", id="refused"),
        pytest.param(None, id="no-handshake"),
    ],
)
@pytest.mark.usefixtures("traced_without_collection")
def test_a_closed_connection_frees_its_buffer_of_256_kib_at_once(files, greeting):
    context = ssl.create_default_context(cadata=files.renew().decode())
    connections = 20
    with Service(certificate=files.read()) as service:
        before, _ = tracemalloc.get_traced_memory()
        for _ in range(connections):
            with socket.create_connection(("127.0.0.1", service.port)) as plain:
                service.wait_for_connections(1)
                if greeting:
                    with context.wrap_socket(plain, server_hostname="127.0.0.1") as client:
                        client.sendall(greeting)
                        assert client.recv(1024)
            service.wait_for_connections(0)
        after, _ = tracemalloc.get_traced_memory()
    assert (after - before) / connections < 64 * 1024


def test_a_replaced_certificate_is_shown_to_the_next_client_and_disturbs_no_other(files):
    first = files.renew()
    with Service(certificate=files.read()) as service, connect(service, first) as early:
        early.echo(BytesValue())
        second = files.renew()

        with connect(service, second) as late:
            assert late.echo(BytesValue(value=b"late")).value == b"late"
        assert early.echo(BytesValue(value=b"early")).value == b"early"
        with connect(service, first) as mistaken, pytest.raises(grpc.RpcError) as caught:
            mistaken.echo(BytesValue())
        assert caught.value.code() is grpc.StatusCode.UNAVAILABLE


def test_the_previous_certificate_is_used_until_both_files_are_replaced(files):
    first = files.renew()
    with Service(certificate=files.read()) as service:
        second, key = issue()
        files.replace(files.certificate, second)
        with connect(service, first) as client:
            client.echo(BytesValue())
        files.key.unlink()
        with connect(service, first) as client:
            client.echo(BytesValue())
        files.replace(files.key, key)
        with connect(service, second) as client:
            client.echo(BytesValue())


def test_a_certificate_that_cannot_be_used_is_refused_at_the_start(files):
    with pytest.raises(CertificateError, match="cannot be read"):
        files.read()
    files.renew()
    files.replace(files.key, issue()[1])
    with pytest.raises(CertificateError, match="belongs to another certificate"):
        files.read()
    files.replace(files.key, b"no key")
    with pytest.raises(CertificateError, match="PEM"):
        files.read()


def test_http_2_is_agreed_on_in_the_handshake(files):
    certificate = files.renew()
    context = ssl.create_default_context(cadata=certificate.decode())
    context.set_alpn_protocols(["http/1.1", "h2"])

    with (
        Service(certificate=files.read()) as service,
        socket.create_connection(("127.0.0.1", service.port), timeout=20) as plain,
        context.wrap_socket(plain, server_hostname="127.0.0.1") as client,
    ):
        assert client.selected_alpn_protocol() == "h2"


def test_a_client_that_does_not_finish_its_handshake_is_disconnected(files):
    files.renew()
    with (
        Service(Limits(handshake_seconds=0.2), certificate=files.read()) as service,
        socket.create_connection(("127.0.0.1", service.port), timeout=20) as silent,
    ):
        assert silent.recv(1) == b""


def test_a_client_without_tls_does_no_harm(files):
    certificate = files.renew()
    with Service(certificate=files.read()) as service:
        with Client(service.port) as plain, pytest.raises(grpc.RpcError):
            plain.echo(BytesValue())
        with connect(service, certificate) as client:
            assert client.echo(BytesValue(value=b"safe")).value == b"safe"
